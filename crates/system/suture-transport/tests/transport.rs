//! Certificates, and clients against servers that misbehave.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use suture_fleet_api::ErrorKind;
use suture_fleet_api::act::digest;
use suture_fleet_api::node::Peer;
use suture_transport::{
    Ca, Endpoint, Error, NodeClient, OperatorClient, csr, csr_key_digest, new_key, peer, validity,
};

const DAY: Duration = Duration::from_hours(24);
const INFO: &str = r#"{"fleet": "f", "version": "9", "now": "2030-01-01T00:00:00Z", "new": 1}"#;

fn ca() -> (Ca, String) {
    let (certificate, key) = Ca::generate(Timestamp::now()).unwrap();
    (Ca::load(&certificate, &key).unwrap(), certificate)
}

fn node() -> Peer {
    Peer { node: "wéb, OU=1".to_owned(), enrollment: digest(b"token") }
}

fn tls(ca: &Ca) -> Arc<ServerConfig> {
    ca.server_config(&["127.0.0.1".to_owned()], Timestamp::now()).unwrap()
}

/// The URL of a server that gives every request this answer.
fn server(tls: Arc<ServerConfig>, status: &str, body: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let answer =
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), stream);
            if BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                _ = stream.write_all(answer.as_bytes());
            }
        }
    });
    url
}

fn client(urls: &[String], ca: &str) -> OperatorClient {
    OperatorClient::new(&Endpoint { urls: urls.to_vec(), ca: ca.to_owned() }).unwrap()
}

#[track_caller]
fn assert_unavailable(url: String, ca: &str, words: &str) {
    let error = client(&[url], ca).info().unwrap_err();
    assert!(error.code == ErrorKind::Unavailable && error.message.contains(words), "{error:?}");
}

#[test]
fn a_certificate_tells_its_node_and_its_life() {
    let (ca, request) = (ca().0, csr(&new_key().unwrap()).unwrap());
    let (now, life) = ("2030-01-01T00:00:00Z".parse().unwrap(), Duration::from_secs(4));
    let certificate = ca.issue(&node(), &request, now, life).unwrap();
    assert_eq!(validity(&certificate).unwrap(), (now, now + life));
    let der = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    assert_eq!(peer(&der).unwrap(), (node(), now + life));
    assert!(matches!(ca.issue(&node(), &request, now, Duration::MAX), Err(Error::Time)));
}

#[test]
fn a_request_counts_only_with_its_own_signature() {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let key = KeyPair::from_pem(&new_key().unwrap()).unwrap();
    let mut der = CertificateParams::default().serialize_request(&key).unwrap().der().to_vec();
    let read = |der: &[u8]| {
        let text = BASE64_STANDARD.encode(der);
        csr_key_digest(&format!(
            "-----BEGIN CERTIFICATE REQUEST-----\r\n{text}\r\n-----END CERTIFICATE REQUEST-----"
        ))
    };
    assert_eq!(read(&der).unwrap(), csr_key_digest(&csr(&key.serialize_pem()).unwrap()).unwrap());
    *der.last_mut().unwrap() ^= 1;
    for len in 0..=der.len() {
        assert!(matches!(read(&der[..len]), Err(Error::Request)));
    }
}

#[test]
fn a_ca_needs_its_own_key_and_a_server_needs_names() {
    let (ca, pem) = ca();
    assert!(matches!(Ca::load(&pem, &new_key().unwrap()), Err(Error::OtherKey)));
    assert!(matches!(Ca::load(&pem, &pem), Err(Error::Key)));
    assert!(matches!(ca.server_config(&["host:7443".to_owned()], Timestamp::now()), Err(Error::Name(_))));
}

#[test]
fn a_node_is_no_server_and_no_ca_whatever_it_asks_for() {
    let ((ca, pem), key) = (ca(), KeyPair::from_pem(&new_key().unwrap()).unwrap());
    let mut wish = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    wish.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    wish.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let request = wish.serialize_request(&key).unwrap().pem().unwrap();
    let certificate = ca.issue(&node(), &request, Timestamp::now(), DAY).unwrap();
    assert!(matches!(Ca::load(&certificate, &key.serialize_pem()), Err(Error::NotCa)));
    let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
    let config = ServerConfig::builder_with_provider(tls(&ca).crypto_provider().clone())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::Pkcs8(key.serialize_der().into()));
    assert_unavailable(server(config.unwrap().into(), "200 OK", INFO), &pem, "no server certificate");
}

#[test]
fn a_client_trusts_only_its_ca_and_the_right_name() {
    let ((ca, pem), (other, _)) = (ca(), ca());
    assert_unavailable(server(tls(&other), "200 OK", INFO), &pem, "use the server's ca.pem");
    let elsewhere = ca.server_config(&["localhost".to_owned()], Timestamp::now()).unwrap();
    assert_unavailable(server(elsewhere, "200 OK", INFO), &pem, "`names` in server.toml");
    for url in ["http://127.0.0.1", "localhost:7443", "https://a:b@127.0.0.1", "https://127.0.0.1/v1", ""] {
        let error =
            OperatorClient::new(&Endpoint { urls: vec![url.to_owned()], ca: pem.clone() }).unwrap_err();
        assert!(error.message.contains("https://HOST:PORT"), "{error}");
    }
}

#[test]
fn a_server_renews_its_certificate_after_years_and_after_a_jump_back() {
    let (ca, pem) = ca();
    for hours in [-20_000, 5] {
        let started = Timestamp::now() + SignedDuration::from_hours(hours);
        let tls = ca.server_config(&["127.0.0.1".to_owned()], started).unwrap();
        assert_eq!(client(&[server(tls, "200 OK", INFO)], &pem).info().unwrap().version, "9");
    }
}

#[test]
fn strange_answers_are_plain_errors() {
    let (ca, pem) = ca();
    let redirect = format!("307 Go\r\nlocation: {}/v1/info", server(tls(&ca), "200 OK", INFO));
    for (status, body, words) in [
        (redirect.as_str(), "", "answered with 307"),
        ("200 OK", &" ".repeat(2 << 20), "more than 1048576 bytes"),
        ("200 OK", "<html>", "can't read the server's answer"),
        ("500 No", r#"{"code": "new", "message": "\u001b[2J"}"#, r"\u{1b}[2J"),
    ] {
        assert_unavailable(server(tls(&ca), status, body), &pem, words);
    }
}

#[test]
fn a_file_must_have_its_digest() {
    let ((ca, pem), key) = (ca(), new_key().unwrap());
    let certificate = ca.issue(&node(), &csr(&key).unwrap(), Timestamp::now(), DAY).unwrap();
    let endpoint = Endpoint { urls: vec![server(tls(&ca), "200 OK", "one")], ca: pem };
    let client = NodeClient::new(&endpoint, &certificate, &key).unwrap();
    assert_eq!(client.file(&digest(b"one")).unwrap(), b"one");
    assert!(client.file(&digest(b"two")).unwrap_err().message.contains("another SHA-256"));
}

#[test]
fn the_next_replica_is_asked_unless_one_refuses() {
    let (ca, pem) = ca();
    let good = server(tls(&ca), "200 OK", INFO);
    let failing = |status, code| server(tls(&ca), status, &format!(r#"{{"code": "{code}", "message": ""}}"#));
    assert!(client(&[failing("503 No", "unavailable"), good.clone()], &pem).info().is_ok());
    assert_eq!(
        client(&[failing("403 No", "forbidden"), good], &pem).info().unwrap_err().code,
        ErrorKind::Forbidden
    );
}

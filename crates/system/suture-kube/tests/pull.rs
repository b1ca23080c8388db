//! Pulls a file from a small registry on loopback.
#![cfg(feature = "clients")]

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::sync::atomic::{AtomicUsize, Ordering};

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use suture_kube::image::copy_file;
use suture_kube::pull::Access;

/// `ann:secret`.
const ANN: &str = "YW5uOnNlY3JldA==";
const PROGRAM: &str = "the build that runs";

/// Answers a request before the registry does: with the status line and headers, and the body.
type Guard = Box<dyn Fn(&str) -> Option<(String, &'static str)> + Send>;

#[derive(Default, Clone)]
struct Registry(BTreeMap<String, Vec<u8>>);

fn archive(content: &str) -> Vec<u8> {
    let (mut archive, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_gnu());
    header.set_size(content.len() as u64);
    archive.append_data(&mut header, "bin/app", content.as_bytes()).unwrap();
    archive.into_inner().unwrap()
}

fn on(mut descriptor: Value, architecture: &str) -> Value {
    descriptor["platform"] = json!({ "os": "linux", "architecture": architecture });
    descriptor
}

impl Registry {
    fn add(&mut self, kind: &str, content: impl Into<Vec<u8>>) -> Value {
        let content = content.into();
        let (digest, size) = (format!("sha256:{}", hex::encode(Sha256::digest(&content))), content.len());
        self.0.insert(digest.clone(), content);
        json!({ "mediaType": format!("application/vnd.oci.image.{kind}"), "digest": digest, "size": size })
    }

    fn image_of(&mut self, kind: &str, layer: Vec<u8>) -> Value {
        let (config, layer) = (self.add("config.v1+json", "{}"), self.add(kind, layer));
        self.add(
            "manifest.v1+json",
            json!({ "schemaVersion": 2, "config": config, "layers": [layer] }).to_string(),
        )
    }

    fn image(&mut self, content: &str) -> Value {
        self.image_of("layer.v1.tar", archive(content))
    }

    fn index(&mut self, manifests: &[Value]) -> Value {
        self.add("index.v1+json", json!({ "schemaVersion": 2, "manifests": manifests }).to_string())
    }

    /// Returns its host and port, for which `HOST` stands in the answers of the guard.
    fn serve(&self, guard: Guard) -> String {
        let (listener, blobs) = (TcpListener::bind("127.0.0.1:0").unwrap(), self.0.clone());
        let host = listener.local_addr().unwrap().to_string();
        let own = host.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten().map(BufReader::new) {
                if stream.fill_buf().unwrap().starts_with(&[0x16]) {
                    stream.get_mut().write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
                    continue;
                }
                let head: Vec<_> =
                    stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
                let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                let request = head.join("\n")
                    + &std::io::read_to_string(stream.by_ref().take(len.unwrap_or(0))).unwrap();
                let blob = blobs.iter().find(|(digest, _)| head[0].contains(*digest));
                let (status, body) = match (guard(&request), blob) {
                    (Some((status, body)), _) => (status.replace("HOST", &own), body.as_bytes()),
                    (None, Some((_, blob))) => ("200 OK".to_owned(), &blob[..]),
                    (None, None) => ("404 Not Found".to_owned(), &[][..]),
                };
                let head = format!(
                    "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                    body.len()
                );
                stream.get_mut().write_all(&[head.as_bytes(), body].concat()).unwrap();
            }
        });
        host
    }

    fn open(&self) -> String {
        self.serve(Box::new(|_| None))
    }
}

/// Issues a token for Ann's password, and for the refresh token `fresh`.
fn tokens(request: &str) -> Option<(String, &'static str)> {
    let is_asked =
        |method| request.starts_with(method) && request.contains("scope=repository%3Ateam%2Fapp%3Apull");
    let is_grant = request.contains("grant_type=refresh_token") && request.ends_with("refresh_token=fresh");
    if is_asked("GET /token") && request.contains(ANN) {
        Some(("200 OK".to_owned(), r#"{"token": "good"}"#))
    } else if is_asked("POST /token") && is_grant {
        Some(("200 OK".to_owned(), r#"{"access_token": "good"}"#))
    } else {
        let challenge =
            "401 Unauthorized\r\nwww-authenticate: Bearer realm=\"http://HOST/token\",service=\"a,b\"";
        (!request.contains("Bearer good")).then(|| (challenge.to_owned(), ""))
    }
}

/// An error has its cause and its remedy.
fn pull_with(image: &str, access: &Access) -> Result<(), String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let is_wanted = || fs::read(file.path()).unwrap() == PROGRAM.as_bytes();
    copy_file((image, "/bin/app"), access, file.as_file(), &is_wanted)
        .map(|()| assert!(is_wanted()))
        .map_err(|error| format!("{}; {}", error.why, error.remedy))
}

fn name(host: &str, image: &Value) -> String {
    format!("{host}/team/app@{}", image["digest"].as_str().unwrap())
}

fn pull(host: &str, image: &Value, logins: &Value) -> Result<(), String> {
    let config = tempfile::NamedTempFile::new().unwrap();
    let port = host.rsplit(':').next().unwrap();
    fs::write(&config, logins.to_string().replace("HOST", host).replace("PORT", port)).unwrap();
    let access =
        Access { plain: host.to_owned(), login_files: vec![config.path().into()], ..Access::default() };
    pull_with(&name(host, image), &access)
}

#[track_caller]
fn assert_fails(result: Result<(), String>, words: &[&str]) {
    let error = result.unwrap_err();
    assert!(words.iter().all(|word| error.contains(word)) && !error.contains("secret"), "{error}");
    assert_eq!(error.contains("docker login"), words.contains(&"docker login"), "{error}");
}

#[test]
fn the_running_build_is_found_in_any_index_and_in_any_frames() {
    let mut registry = Registry::default();
    let (right, other) = (registry.image(PROGRAM), registry.image("another variant"));
    let attestation = registry.image_of("in-toto+json", b"{}".to_vec());
    let absent = Registry::default().image("a mirror lacks it");
    let skippable = [0x50, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 7, 7];
    let frames = archive(PROGRAM)
        .chunks(520)
        .flat_map(|part| [skippable.to_vec(), compress_to_vec(part, CompressionLevel::Fastest)].concat())
        .collect();
    let variants =
        registry.index(&[on(other.clone(), "amd64"), on(absent, "amd64"), on(right.clone(), "amd64")]);
    let images = [
        registry.image_of("layer.v1.tar+zstd", frames),
        registry.index(std::slice::from_ref(&variants)),
        registry.index(&[attestation.clone(), right.clone()]),
        registry.index(&[on(right.clone(), "arm64"), on(other.clone(), "amd64")]),
        variants,
    ];
    let foreign = registry.index(&[on(right, "s390x"), attestation]);
    let host = registry.open();
    for image in images {
        pull(&host, &image, &json!({})).unwrap();
    }
    assert_fails(pull(&host, &foreign, &json!({})), &["no layers for Linux"]);
    assert_fails(pull(&host, &other, &json!({})), &["not the build that runs"]);
}

#[test]
fn each_matching_login_is_tried_and_a_refusal_names_its_cause() {
    let mut registry = Registry::default();
    let image = registry.image(PROGRAM);
    let (host, ann) = (registry.serve(Box::new(tokens)), json!({ "auth": ANN }));
    let wrong = json!({ "username": "ann", "password": "old secret" });
    for auths in [
        json!({ "*.0.0.1:PORT": ann }),
        json!({ "HOST/team": { "username": "ann", "password": "secret" } }),
        json!({ "HOST/team/app": wrong, "https://HOST/v2/": ann }),
        json!({ "HOST": { "auth": "MDA6", "identitytoken": "fresh" } }),
    ] {
        pull(&host, &image, &json!({ "auths": auths, "credsStore": "absent" })).unwrap();
    }
    for (logins, words) in [
        (json!({ "auths": { "HOST/other": ann } }), ["none is stored", "docker login"]),
        (json!({ "auths": { "HOST": wrong } }), ["refuses the login from `127.", "docker login"]),
        (
            json!({ "credHelpers": { "HOST": "absent" } }),
            ["can't be run", "install docker-credential-absent"],
        ),
        (json!({ "auths": { "HOST": { "auth": "secret" } } }), ["Base64", "correct that file"]),
        (json!({ "auths": "secret" }), ["line 1", "correct that file"]),
    ] {
        assert_fails(pull(&host, &image, &logins), &words);
    }
    let basic = |request: &str| {
        (!request.contains(ANN)).then(|| ("401 Unauthorized\r\nwww-authenticate: Basic".into(), ""))
    };
    pull(&registry.serve(Box::new(basic)), &image, &json!({ "auths": { "HOST": ann } })).unwrap();
}

#[test]
fn the_storage_behind_a_redirect_gets_no_login() {
    let mut registry = Registry::default();
    let image = registry.image(PROGRAM);
    let strict =
        |request: &str| request.contains("authorization").then(|| ("400 Bad Request".to_owned(), ""));
    for (storage, works) in
        [(registry.serve(Box::new(strict)), true), (registry.serve(Box::new(tokens)), false)]
    {
        let host = registry.serve(Box::new(move |request| {
            let path = request.split(' ').nth(1).filter(|path| path.contains("/blobs/"));
            tokens(request)
                .or(path.map(|path| (format!("307 Moved\r\nlocation: http://{storage}{path}"), "")))
        }));
        assert_eq!(pull(&host, &image, &json!({ "auths": { "HOST": { "auth": ANN } } })).is_ok(), works);
    }
}

#[test]
fn a_busy_registry_is_asked_again_but_not_for_ever() {
    let mut registry = Registry::default();
    let image = registry.image(PROGRAM);
    let busy = |times, seconds| {
        let count = AtomicUsize::new(0);
        let answer = format!("429 Too Many Requests\r\nretry-after: {seconds}");
        let guard =
            move |_: &str| (count.fetch_add(1, Ordering::Relaxed) < times).then(|| (answer.clone(), ""));
        pull(&registry.serve(Box::new(guard)), &image, &json!({}))
    };
    busy(3, 0).unwrap();
    assert_fails(busy(4, 0), &["limits the rate", "429"]);
    assert_fails(busy(1, 3600), &["try again later"]);
}

#[test]
fn a_mirror_stands_in_for_an_unreachable_registry() {
    let mut registry = Registry::default();
    let image = registry.image(PROGRAM);
    let mirror = registry.serve(Box::new(|request| {
        let is_mirrored = request.starts_with("GET /v2/hub/team/app/") && request.contains("?ns=127.0.0.1");
        (!is_mirrored).then(|| ("404 Not Found".to_owned(), ""))
    }));
    // The port stays reserved, and nothing listens on it.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let origin = closed.local_addr().unwrap().to_string();
    let through = |mirrors| {
        pull_with(&name(&origin, &image), &Access { plain: mirror.clone(), mirrors, ..Access::default() })
    };
    through(format!("{origin}={mirror}/hub/")).unwrap();
    through(format!("*={mirror}/empty, *={mirror}/hub")).unwrap();
    assert_fails(through(format!("other.test={mirror}/hub")), &["can't be reached", Access::MIRRORS]);
    assert_fails(through(format!("*=http://{mirror}")), &["not REGISTRY=MIRROR"]);
}

#[test]
fn other_failures_name_their_causes() {
    let mut registry = Registry::default();
    let image = registry.image(PROGRAM);
    let forged = registry
        .serve(Box::new(|request| request.contains("/blobs/").then(|| ("200 OK".to_owned(), "other"))));
    assert_fails(pull(&forged, &image, &json!({})), &["other content"]);
    assert_fails(pull(&Registry::default().open(), &image, &json!({})), &["doesn't have sha256:"]);
    assert_fails(pull_with(&name(&registry.open(), &image), &Access::default()), &[Access::PLAIN]);
    assert_fails(
        pull_with(image["digest"].as_str().unwrap(), &Access::default()),
        &["loaded or built on the node"],
    );
}

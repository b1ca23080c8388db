//! Verifies the database's certificate, and presents the server's own.
//!
//! rustls follows the rules of the web. PostgreSQL's manual makes certificates that break three of them:
//! one is its own authority, one has version 1, and both name the host only as their common name.
//! These count too, but only under the authorities of an `sslrootcert` file.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_postgres::config::SslMode;
use x509_parser::prelude::{GeneralName, ParsedExtension, X509Certificate, X509Version};

use super::url::Url;
use crate::database::error::{Error, Result};

/// The most authorities between a certificate of version 1 and its root.
const INTERMEDIATES_MAX: u32 = 4;

#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    /// The certificates of the `sslrootcert` file.
    own_roots: Vec<CertificateDer<'static>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The TLS settings for all hosts of a URL.
pub(super) fn config(url: &Url) -> Result<ClientConfig> {
    let provider = Arc::new(crypto::aws_lc_rs::default_provider());
    let own_roots = url.roots.as_deref().map(|path| certificates("sslrootcert", path)).transpose()?;
    let mut roots = RootCertStore::empty();
    if let Some(own_roots) = &own_roots {
        roots.add_parsable_certificates(own_roots.iter().cloned());
    } else if url.hosts.iter().any(|(_, config)| config.get_ssl_mode() != SslMode::Disable) {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    let algorithms = provider.signature_verification_algorithms;
    let verifier = Verifier {
        roots,
        own_roots: own_roots.unwrap_or_default(),
        checks_name: url.checks_name,
        algorithms,
    };
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| Error::Unavailable(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match &url.identity {
        Some((certificate, key)) => {
            builder.with_client_cert_resolver(Arc::new(identity(certificate, key, &provider)?))
        }
        None => builder.with_no_client_auth(),
    };
    // `sslnegotiation=direct` needs it.
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(config)
}

/// rustls can't compare a key with a certificate of version 1, so that is done here.
fn identity(certificate: &str, key: &str, provider: &CryptoProvider) -> Result<SingleCertAndKey> {
    let chain = certificates("sslcert", certificate)?;
    require_file("sslkey", key)?;
    let secret = PrivateKeyDer::from_pem_file(key)
        .map_err(|_| unusable("sslkey", key, "it has no readable key in PEM format without a passphrase"))?;
    let secret = provider.key_provider.load_private_key(secret);
    let secret = secret.map_err(|error| unusable("sslkey", key, &error.to_string()))?;
    let certified = chain.first().and_then(parsed).map(|first| first.tbs_certificate.subject_pki.raw);
    if secret.public_key().as_deref() != certified {
        return Err(unusable("sslkey", key, "it is not the key of the first certificate in `sslcert`"));
    }
    Ok(CertifiedKey::new(chain, secret).into())
}

fn certificates(key: &str, path: &str) -> Result<Vec<CertificateDer<'static>>> {
    require_file(key, path)?;
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let read = read.map_err(|error| unusable(key, path, &error.to_string()))?;
    if !read.iter().any(|certificate| parsed(certificate).is_some()) {
        return Err(unusable(key, path, "it has no certificate in PEM format"));
    }
    Ok(read)
}

fn require_file(key: &str, path: &str) -> Result<()> {
    let metadata = std::fs::metadata(path).map_err(|error| unusable(key, path, &error.to_string()))?;
    if metadata.is_file() { Ok(()) } else { Err(unusable(key, path, "it is not a file")) }
}

fn unusable(key: &str, path: &str, why: &str) -> Error {
    Error::Location(format!("`{key}` `{path}`: {why}"))
}

fn parsed<'d>(certificate: &'d CertificateDer<'_>) -> Option<X509Certificate<'d>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, certificate)| certificate)
}

fn is_valid(certificate: &X509Certificate<'_>, now: UnixTime) -> bool {
    let validity = certificate.validity();
    (validity.not_before.timestamp()..=validity.not_after.timestamp()).contains(&now.as_secs().cast_signed())
}

/// Whether an authority limits the names that it vouches for. Nothing applies that to a common name.
fn limits_names(authority: &X509Certificate<'_>) -> bool {
    !matches!(authority.name_constraints(), Ok(None))
}

/// Whether an intermediate certificate may sign for a server, with `below` other ones under it.
fn may_issue(authority: &X509Certificate<'_>, below: u32) -> bool {
    let allows = |extension: &x509_parser::prelude::X509Extension<'_>| match extension.parsed_extension() {
        ParsedExtension::BasicConstraints(basic) => basic.path_len_constraint.is_none_or(|len| below <= len),
        ParsedExtension::KeyUsage(usage) => usage.key_cert_sign(),
        ParsedExtension::ExtendedKeyUsage(usage) => usage.server_auth,
        ParsedExtension::ParseError { .. } => false,
        _ => !extension.critical,
    };
    authority.is_ca() && authority.extensions().iter().all(allows)
}

/// libpq's rule: the common name counts only without an alternative name of the host's kind.
fn names(certificate: &X509Certificate<'_>, host: &ServerName<'_>) -> bool {
    let Ok(alternatives) = certificate.subject_alternative_name() else { return false };
    let alternatives = alternatives.map_or(&[][..], |names| &names.value.general_names);
    let (text, is_address) = (host.to_str(), matches!(host, ServerName::IpAddress(_)));
    let fits = |name: &str| match (name.strip_prefix("*."), text.split_once('.')) {
        (Some(domain), Some((_, own))) if !is_address => domain.eq_ignore_ascii_case(own),
        _ => name.eq_ignore_ascii_case(&text),
    };
    let is_of_kind = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(_) => !is_address,
        GeneralName::IPAddress(_) => is_address,
        _ => false,
    };
    let common = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    alternatives.iter().any(|name| matches!(name, GeneralName::DNSName(name) if fits(name)))
        || (!alternatives.iter().any(is_of_kind) && common.is_some_and(fits))
}

impl Verifier {
    fn has_signed(&self, authority: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
        let key = &authority.public_key().subject_public_key.data;
        let (signed, signature) = (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
        authority.subject().as_raw() == certificate.issuer().as_raw()
            && self
                .algorithms
                .all
                .iter()
                .any(|algorithm| algorithm.verify_signature(key, signed, signature).is_ok())
    }

    /// Whether one of the user's roots stands behind a certificate that rustls can't follow.
    fn leads_to_root(&self, leaf: &X509Certificate<'_>, sent: &[CertificateDer<'_>], now: UnixTime) -> bool {
        let usable = |authority: &X509Certificate<'_>| is_valid(authority, now) && !limits_names(authority);
        let roots: Vec<_> = self.own_roots.iter().filter_map(parsed).filter(usable).collect();
        let sent: Vec<_> = sent.iter().filter_map(parsed).filter(usable).collect();
        let mut last = leaf;
        for below in 0..=INTERMEDIATES_MAX {
            if roots.iter().any(|root| self.has_signed(root, last)) {
                return true;
            }
            match sent.iter().find(|next| may_issue(next, below) && self.has_signed(next, last)) {
                Some(next) => last = next,
                None => break,
            }
        }
        false
    }

    /// The key of a certificate of version 1, which rustls doesn't read.
    fn bare_key<'d>(certificate: &'d CertificateDer<'_>) -> Option<SubjectPublicKeyInfoDer<'d>> {
        let certificate =
            parsed(certificate).filter(|certificate| certificate.version() == X509Version::V1)?;
        Some(certificate.tbs_certificate.subject_pki.raw.into())
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let leaf = parsed(end_entity).ok_or(CertificateError::BadEncoding)?;
        let is_root = self.own_roots.iter().any(|root| root == end_entity);
        if is_root || leaf.version() == X509Version::V1 {
            if !is_valid(&leaf, now) {
                let is_early = now.as_secs().cast_signed() < leaf.validity().not_before.timestamp();
                return Err(
                    if is_early { CertificateError::NotValidYet } else { CertificateError::Expired }.into()
                );
            }
            if !is_root && !self.leads_to_root(&leaf, intermediates, now) {
                return Err(CertificateError::UnknownIssuer.into());
            }
        } else {
            let leaf = ParsedCertificate::try_from(end_entity)?;
            verify_server_cert_signed_by_trust_anchor(
                &leaf,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        let mut authorities = self.own_roots.iter().chain(intermediates).filter_map(parsed);
        let is_plain = !self.own_roots.is_empty() && !authorities.any(|authority| limits_names(&authority));
        let is_named = is_plain && names(&leaf, host);
        if self.checks_name && !is_named {
            let leaf =
                ParsedCertificate::try_from(end_entity).map_err(|_| CertificateError::NotValidForName)?;
            verify_server_name(&leaf, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match Self::bare_key(certificate) {
            // The schemes of TLS 1.3 are a subset, and OpenSSL prefers them.
            Some(key) => {
                crypto::verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
            }
            None => crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match Self::bare_key(certificate) {
            Some(key) => {
                crypto::verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
            }
            None => crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

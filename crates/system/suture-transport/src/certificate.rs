//! Makes keys and signing requests, and reads certificates.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo};
use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use suture_fleet_api::act::digest;
use suture_fleet_api::node::Peer;
use x509_parser::prelude::{
    ASN1Time, AttributeTypeAndValue, FromDer, X509Certificate, X509CertificationRequest,
};

use crate::error::{Error, Result};

/// How long before its issue a certificate is valid. It covers clocks that are two hours behind.
pub(crate) const BACKDATED: SignedDuration = SignedDuration::from_mins(125);

/// 256 random bits in hexadecimal digits.
pub fn secret() -> String {
    hex::encode(random::<32>())
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("Linux has random numbers");
    bytes
}

/// A new private key in PEM.
pub fn new_key() -> Result<String> {
    Ok(key_pair()?.serialize_pem())
}

/// Browsers accept no certificates with Ed25519.
pub(crate) fn key_pair() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

/// A certificate signing request for this key, in PEM.
pub fn csr(key_pem: &str) -> Result<String> {
    let key = KeyPair::from_pem(key_pem).map_err(|_| Error::Key)?;
    Ok(CertificateParams::default().serialize_request(&key)?.pem()?)
}

/// The SHA-256 of the key that signed this request.
pub fn csr_key_digest(csr: &str) -> Result<String> {
    Ok(digest(&requested_key(csr)?.subject_public_key_info()))
}

/// The key of a signing request, if it has signed the request.
pub(crate) fn requested_key(csr: &str) -> Result<SubjectPublicKeyInfo> {
    let der = CertificateSigningRequestDer::from_pem_slice(csr.as_bytes()).map_err(|_| Error::Request)?;
    let (_, request) = X509CertificationRequest::from_der(&der).map_err(|_| Error::Request)?;
    SubjectPublicKeyInfo::from_der(request.certification_request_info.subject_pki.raw)
        .ok()
        .filter(|key| key.algorithm() == &PKCS_ECDSA_P256_SHA256 && request.verify_signature().is_ok())
        .ok_or(Error::Request)
}

/// When a certificate of the fleet's CA was issued, and when it expires.
pub fn validity(cert_pem: &str) -> Result<(Timestamp, Timestamp)> {
    let der = from_pem(cert_pem)?;
    let validity = parse(&der)?.tbs_certificate.validity;
    let issued = timestamp(validity.not_before)?.checked_add(BACKDATED).map_err(|_| Error::Time)?;
    Ok((issued, timestamp(validity.not_after)?))
}

/// The node that a certificate names, and when it expires. The caller has checked who signed it.
pub fn peer(der: &[u8]) -> Result<(Peer, Timestamp)> {
    let certificate = parse(der)?;
    let text = |part: Option<&AttributeTypeAndValue>| {
        part.and_then(|part| part.as_str().ok()).map(str::to_owned).ok_or(Error::NotNode)
    };
    let node = text(certificate.subject().iter_common_name().next())?;
    let enrollment = text(certificate.subject().iter_organizational_unit().next())?;
    Ok((Peer { node, enrollment }, timestamp(certificate.validity().not_after)?))
}

fn timestamp(time: ASN1Time) -> Result<Timestamp> {
    Timestamp::from_second(time.timestamp()).map_err(|_| Error::Time)
}

pub(crate) fn from_pem(pem: &str) -> Result<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|_| Error::Certificate)
}

pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>> {
    Ok(X509Certificate::from_der(der).map_err(|_| Error::Certificate)?.1)
}

/// Trust in this CA and no other.
pub(crate) fn roots(ca: CertificateDer) -> Result<Arc<RootCertStore>> {
    if !parse(&ca)?.is_ca() {
        return Err(Error::NotCa);
    }
    let mut roots = RootCertStore::empty();
    roots.add(ca)?;
    Ok(Arc::new(roots))
}

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

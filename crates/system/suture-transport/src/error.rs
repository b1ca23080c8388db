//! Why a key or a certificate can't be made or used.

use thiserror::Error;

/// The result of work with keys and certificates.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a key or a certificate can't be made or used.
#[derive(Debug, Error)]
pub enum Error {
    /// The text holds no certificate.
    #[error("the certificate is damaged, or not in PEM format")]
    Certificate,
    /// The text holds no private key.
    #[error("the private key is damaged, or not PKCS #8 in PEM format")]
    Key,
    /// The key belongs to another certificate.
    #[error("the private key doesn't belong to the certificate; take both from the same directory")]
    OtherKey,
    /// The certificate can't issue others.
    #[error("the certificate is not that of a CA; use the ca.pem that `suture server init` wrote")]
    NotCa,
    /// The certificate lacks the name or the enrollment of a node.
    #[error("the certificate is not that of a node")]
    NotNode,
    /// The signing request can't be used.
    #[error("the certificate signing request is damaged, or not signed with its own ECDSA P-256 key")]
    Request,
    /// A name of the server can't be in a certificate.
    #[error("{0:?} is no host name or IP address; give the server's name without scheme and port")]
    Name(String),
    /// A time can't be in a certificate.
    #[error("a certificate must be valid between the years 1970 and 9999; check its life and the clock")]
    Time,
    /// Signing failed.
    #[error("can't make a key or certificate: {0}")]
    Signing(#[from] rcgen::Error),
    /// TLS doesn't accept the key or certificate.
    #[error("can't set up TLS: {0}")]
    Tls(#[from] rustls::Error),
}

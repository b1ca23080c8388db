//! The certificate authority of a fleet.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::{PrivatePkcs8KeyDer, ServerName};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, ServerConfig};
use suture_fleet_api::act::digest;
use suture_fleet_api::node::Peer;

use crate::certificate::{self, BACKDATED, key_pair, provider, random};
use crate::error::{Error, Result};

const CA_LIFE: Duration = Duration::from_hours(30 * 365 * 24);
/// Some browsers refuse a server certificate that lasts for years.
const SERVER_LIFE: Duration = Duration::from_hours(90 * 24);
const SERVER_RENEWAL: SignedDuration = SignedDuration::from_hours(45 * 24);

/// Issues the certificates of nodes and servers.
#[derive(Clone)]
pub struct Ca {
    fleet_id: String,
    roots: Arc<RootCertStore>,
    issuer: Arc<Issuer<'static, KeyPair>>,
}

impl Ca {
    /// The certificate and the private key of a new CA, in PEM.
    pub fn generate(now: Timestamp) -> Result<(String, String)> {
        let key = key_pair()?;
        // Browsers tell CAs apart by name.
        let mut draft = draft(&format!("Suture fleet {}", hex::encode(random::<4>())), &[], now, CA_LIFE)?;
        draft.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        draft.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok((draft.self_signed(&key)?.pem(), key.serialize_pem()))
    }

    /// Reads what [`Self::generate`] made.
    pub fn load(cert_pem: &str, key_pem: &str) -> Result<Self> {
        let der = certificate::from_pem(cert_pem)?;
        let key = KeyPair::from_pem(key_pem).map_err(|_| Error::Key)?;
        if certificate::parse(&der)?.public_key().raw != key.subject_public_key_info() {
            return Err(Error::OtherKey);
        }
        let issuer = Arc::new(Issuer::from_ca_cert_der(&der, key)?);
        Ok(Self { fleet_id: digest(&der), roots: certificate::roots(der)?, issuer })
    }

    /// The SHA-256 of its certificate.
    pub fn fleet_id(&self) -> String {
        self.fleet_id.clone()
    }

    /// The certificate of a node, in PEM. Only the key comes from the request.
    pub fn issue(&self, peer: &Peer, csr: &str, now: Timestamp, life: Duration) -> Result<String> {
        let mut draft = draft(&peer.node, &[], now, life)?;
        draft.distinguished_name.push(DnType::OrganizationalUnitName, &peer.enrollment);
        Ok(self.sign(draft, &certificate::requested_key(csr)?, ExtendedKeyUsagePurpose::ClientAuth)?.pem())
    }

    /// Refuses names that a server's certificate can't have.
    pub fn check_names(names: &[String]) -> Result<()> {
        let wrong = names.iter().find(|name| ServerName::try_from(name.as_str()).is_err());
        if wrong.is_some() || names.is_empty() {
            return Err(Error::Name(wrong.cloned().unwrap_or_default()));
        }
        Ok(())
    }

    /// TLS for a server with these names. It renews its certificate, and admits clients without one.
    pub fn server_config(&self, names: &[String], now: Timestamp) -> Result<Arc<ServerConfig>> {
        Self::check_names(names)?;
        let current = Mutex::new((now, self.server_key(names, now)?));
        let clients = WebPkiClientVerifier::builder_with_provider(self.roots.clone(), provider())
            .allow_unauthenticated()
            .build()
            .map_err(|_| Error::NotCa)?;
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(clients)
            .with_cert_resolver(Arc::new(Renewing { ca: self.clone(), names: names.to_vec(), current }));
        // Agents reconnect when the server has changed, and the new one couldn't resume a session.
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }

    fn server_key(&self, names: &[String], now: Timestamp) -> Result<Arc<CertifiedKey>> {
        let key = key_pair()?;
        let draft = draft("Suture server", names, now, SERVER_LIFE)?;
        let chain = vec![self.sign(draft, &key, ExtendedKeyUsagePurpose::ServerAuth)?.into()];
        let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
        Ok(Arc::new(CertifiedKey::from_der(chain, key, &provider())?))
    }

    fn sign(
        &self,
        mut draft: CertificateParams,
        key: &impl PublicKeyData,
        purpose: ExtendedKeyUsagePurpose,
    ) -> Result<Certificate> {
        draft.is_ca = IsCa::ExplicitNoCa;
        draft.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        draft.extended_key_usages = vec![purpose];
        draft.use_authority_key_identifier_extension = true;
        Ok(draft.signed_by(key, &self.issuer)?)
    }
}

impl fmt::Debug for Ca {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ca").field("fleet_id", &self.fleet_id).finish_non_exhaustive()
    }
}

fn draft(subject: &str, hosts: &[String], now: Timestamp, life: Duration) -> Result<CertificateParams> {
    let date = |time: Result<Timestamp, jiff::Error>| {
        time.ok()
            .filter(|time| *time >= Timestamp::UNIX_EPOCH)
            .and_then(|time| SystemTime::try_from(time).ok())
            .ok_or(Error::Time)
    };
    let mut draft = CertificateParams::new(hosts)?;
    draft.distinguished_name.push(DnType::CommonName, subject);
    draft.serial_number = Some(random::<16>().to_vec().into());
    draft.not_before = date(now.checked_sub(BACKDATED))?.into();
    draft.not_after = date(now.checked_add(life))?.into();
    Ok(draft)
}

/// The certificate of a server, with its time of issue. It is replaced when old, or when the clock went back.
#[derive(Debug)]
struct Renewing {
    ca: Ca,
    names: Vec<String>,
    current: Mutex<(Timestamp, Arc<CertifiedKey>)>,
}

impl ResolvesServerCert for Renewing {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut current = self.current.lock().ok()?;
        let now = Timestamp::now();
        if !(SignedDuration::ZERO..SERVER_RENEWAL).contains(&now.duration_since(current.0))
            && let Ok(key) = self.ca.server_key(&self.names, now)
        {
            *current = (now, key);
        }
        Some(current.1.clone())
    }
}

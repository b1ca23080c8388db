//! What is known about the other end of a connection, and how much work it gets.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use jiff::Timestamp;
use suture_fleet_api::node::Peer;
use suture_fleet_api::{ApiError, ErrorKind};
use tokio::sync::Semaphore;

use crate::web::backend::Reply;
use crate::web::connections::{Owner, Slot};
use crate::web::refusals::Refusals;

/// How many anonymous or refused requests in a row are answered at once. It is enough to load the page.
const UNPACED: u64 = 32;
const PACE: Duration = Duration::from_millis(250);

/// The other end of a connection.
pub(crate) struct Caller {
    pub(crate) slot: Slot,
    address: SocketAddr,
    refusals: Arc<Refusals>,
    /// Anonymous callers share these, so that few of their requests are ahead of an agent's.
    turns: Arc<Semaphore>,
    certificate: OnceLock<(Peer, Timestamp)>,
    /// The anonymous or refused requests in a row.
    unproven: AtomicU64,
}

impl Caller {
    pub(crate) fn new(
        slot: Slot,
        address: SocketAddr,
        refusals: Arc<Refusals>,
        turns: Arc<Semaphore>,
    ) -> Self {
        Self { slot, address, refusals, turns, certificate: OnceLock::new(), unproven: AtomicU64::new(0) }
    }

    /// Takes the certificate that the handshake has verified.
    pub(crate) fn certify(&self, certificate: &[u8]) {
        if let Ok(named) = suture_transport::peer(certificate) {
            let (peer, _) = self.certificate.get_or_init(|| named);
            self.slot.assign(Owner::Node(peer.enrollment.clone()));
        }
    }

    /// The node, and how long its certificate still counts. A connection can outlast it.
    pub(crate) fn node(&self) -> Result<(Peer, Duration), ApiError> {
        let refuse = |why: &str| {
            ErrorKind::Unauthenticated.because(format!("{why}; join with a token from `suture fleet invite`"))
        };
        let (peer, expires) =
            self.certificate.get().ok_or_else(|| refuse("this request needs the certificate of a node"))?;
        let left = expires.duration_since(Timestamp::now()).try_into();
        Ok((
            peer.clone(),
            left.map_err(|_| refuse(&format!("the certificate of {} has expired", peer.node)))?,
        ))
    }

    /// Has the server check credentials. If they count, the connection gets an owner.
    pub(crate) async fn prove<T, R: Reply<T>>(
        &self,
        check: impl FnOnce() -> R,
        owner: impl FnOnce(&T) -> Owner,
    ) -> Result<T, ApiError> {
        let _turn = if self.slot.is_anonymous() { self.turns.acquire().await.ok() } else { None };
        check().await.inspect(|proof| self.slot.assign(owner(proof)))
    }

    /// Delays the next request of a caller who keeps asking without success or without credentials.
    pub(crate) async fn pace(&self) {
        if self.unproven.fetch_add(1, Ordering::Relaxed) >= UNPACED {
            tokio::time::sleep(PACE).await;
        }
    }

    pub(crate) fn served(&self) {
        if !self.slot.is_anonymous() {
            self.unproven.store(0, Ordering::Relaxed);
        }
    }

    pub(crate) fn refused(&self, cause: &'static str, why: impl Display) {
        match self.certificate.get() {
            Some((peer, _)) => {
                self.refusals.note(cause, Some(self.address), format_args!("node {}: {why}", peer.node));
            }
            None => self.refusals.note(cause, Some(self.address), why),
        }
    }
}

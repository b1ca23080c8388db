//! Lets the nodes of a consensus group change a rule at one agreed point.
//!
//! ```text
//! agent ─ Request ─► Node ─ Signal ─► a block ─► Ledger ─► Rules ─► suture_activation_is_active
//!       ◄─ Reply ───  │ its own disk             the chain's state   │
//!                     └─ Offer ─► a peer                             └─► the flag in messages
//! ```
//!
//! The chain decides. A [`Node`] stores what its operator wants, and sends that as [`Signal`]s. The
//! [`Ledger`] counts the signals in decided blocks. It depends on nothing else, so every node computes
//! the same [`Rules`] for each height. A node whose code lacks one of them gets a [`Stop`].
//!
//! The crate has no dependencies and doesn't allocate. The host program does storage, sockets and
//! signatures. The `README.md` of this crate lists what it must guarantee.
//!
//! # The decision function
//!
//! A patch calls [`suture_activation_is_active`] where the old and the new rule differ. It is never
//! inlined, and its symbol contains [`DECISION_SYMBOL`]. The C function has exactly that name.
//!
//! # Example
//!
//! ```
//! use suture_activation::{
//!     ChainId, Feature, Ledger, Member, MemberId, Node, Position, Support, suture_activation_is_active,
//! };
//!
//! let (chain, me) = (ChainId::new(b"demo")?, MemberId::from(1));
//! let members = [Member { id: me, power: 10 }];
//! let mut ledger: Ledger = Ledger::new(chain, 1);
//! let mut node = Node::new(chain, me);
//! // The patch changes the function of the host that returns this.
//! let support = Support::new().with("strict-keys".parse::<Feature>()?, 1..=1)?;
//!
//! let mut disk = Vec::new();
//! for line in ["arm strict-keys 1 height 5 95 2", "commit strict-keys 1 height 5 95 2"] {
//!     node.handle_line(line.as_bytes(), &ledger, &support, |bytes| {
//!         disk = bytes.to_vec();
//!         Ok::<(), std::io::Error>(())
//!     });
//! }
//! for height in 1..=6 {
//!     node.check(&ledger, &support)?;
//!     assert_eq!(suture_activation_is_active(ledger.rules(), "strict-keys", 1), height >= 5);
//!     let signals: Vec<_> = node.signals(&ledger, &support).map(|signal| (me, signal)).collect();
//!     ledger.apply(Position { height, term: 0, time: 0 }, &members, signals)?;
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![no_std]
#![forbid(unsafe_code)]

mod encoding;
mod error;
mod handshake;
mod ledger;
mod limits;
mod lines;
mod list;
mod names;
mod node;
mod refusal;
mod rules;
mod signal;
mod support;
mod terms;

pub use encoding::Bytes;
pub use error::Error;
pub use handshake::{Agreement, NEGOTIATION_SYMBOL, Nonce, Offer, Rejection, suture_activation_negotiated};
pub use ledger::{Ledger, Member};
pub use limits::{
    CALLED_OFF_MAX, FEATURES_MAX, LINE_MAX, MEMBERS_MAX, NAME_MAX, NODE_BYTES_MAX, OFFER_BYTES_MAX,
    OPEN_POINTS_MAX, RULES_BYTES_MAX, SIGNAL_BYTES_MAX, THRESHOLD_DEFAULT, THRESHOLD_MIN,
};
pub use lines::{Reply, Request, Standing, State};
pub use names::{ChainId, Feature, MemberId};
pub use node::Node;
pub use refusal::Refusal;
pub use rules::{DECISION_SYMBOL, Rule, Rules, Stop, suture_activation_is_active};
pub use signal::{Signal, Stance};
pub use support::Support;
pub use terms::{Position, Terms, Unit};

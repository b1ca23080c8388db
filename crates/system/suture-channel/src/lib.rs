//! Distributes bundles and the trust policy to nodes through an untrusted static web server.
//!
//! ```text
//!  keys of root ── init, rotate ─► pending root ─┐
//!  policy directory ─┐                           │
//!  bundle, statements ┴─ add ─► content ─────────┴─ publish, refresh ─► public/ ─ any web server ─► fetch ─► directory
//!        under embargo: archive ─► age ┘ ▲                                                            ▲
//!                                 reveal ┘                              pinned root, datastore, clock ┘
//! ```
//!
//! A channel is a TUF repository (The Update Framework, specification 1.0) with consistent
//! snapshots and the four standard roles. `targets` signs the trust policy and delegates the
//! bundles to the role `patches`. A fetch verifies only that the channel's owner published a file.
//! Statements and the local policy decide later whether a bundle may run. A policy in the channel
//! is validated before it is published and before it replaces a node's policy.
//!
//! All functions block: the asynchronous TUF client is internal. The caller passes the time.
#![forbid(unsafe_code)]

mod add;
mod channel_dir;
mod cleanup;
mod content;
mod directories;
mod embargo;
mod embargo_record;
mod error;
mod expiry;
mod fetch;
mod identity;
mod init;
mod key;
mod lifetime;
pub mod limits;
mod lock;
mod metadata;
pub mod name;
pub mod padded_archive;
mod pending_publication;
mod planned_write;
mod policy;
mod publish;
mod published;
mod refusals;
mod remove;
mod reveal;
mod role;
mod role_keys;
mod rotate;
mod seal;
mod show;
mod write_out;

pub use add::{add_bundle, add_policy};
pub use channel_dir::ChannelDir;
pub use content::Added;
pub use embargo::{Identities, Recipients};
pub use error::{ChannelError, Rejection};
pub use fetch::{Delivered, Delivery, Fetch, Fetched, UndecryptableBundle, fetch, fetched};
pub use init::{InitialSettings, init};
pub use key::{PublicKey, RoleSigner};
pub use lifetime::{Lifetime, Lifetimes};
pub use pending_publication::{Bundle, PendingPublication, Unknown};
pub use planned_write::Write;
pub use publish::{Plan, Publication, Scope, plan, publish, publish_if};
pub use refusals::{Dropped, forget_unverifiable};
pub use remove::{Held, RemovalResult, Removed, remove, remove_policy};
pub use reveal::{Revealed, reveal};
pub use role::Role;
pub use role_keys::Keys;
pub use rotate::{RootState, Rotation, rotate};
pub use seal::Embargo;
pub use show::{Overview, RoleView, SealedView, TargetView, show, show_root};
pub use url::Url;

//! Private keys where people keep them: OpenSSH key files and ssh-agent.
//!
//! ```text
//!  id_ed25519 ──► file ──► FileKey ──┐
//!  passphrase ────┘                  ├─► suture_trust::Signer
//!  SSH_AUTH_SOCK ─► agent ─► AgentKey ┘
//!  `suture key new` ─► new ─► id_ed25519, id_ed25519.pub
//! ```
//!
//! Secrets are zeroed on drop and never formatted. No error quotes a key file or a passphrase.
#![forbid(unsafe_code)]

mod agent;
mod file;
mod new;
mod passphrase;
mod random;

pub use agent::{Agent, AgentError, AgentKey};
pub use file::{FileKey, KeyFileError, is_private, read_public};
pub use new::NewKey;
pub use passphrase::{Passphrase, PassphraseError, PassphraseSource};
pub use random::{RandomError, salt};

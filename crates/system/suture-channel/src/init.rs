//! Creates a channel and signs its first root. Nothing is public yet.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use jiff::Timestamp;

use crate::rotate::{self, RootState};
use crate::{ChannelDir, ChannelError, Keys, Lifetimes, Role, RoleSigner, metadata};

/// The initial settings of a channel.
#[derive(Debug, Clone)]
pub struct InitialSettings {
    /// The validity period of each role's metadata.
    pub lifetimes: Lifetimes,
    /// The keys of all roles.
    pub keys: BTreeMap<Role, Keys>,
}

/// Creates a channel with a pending root.
///
/// All `signers` with a root key sign it. If they don't reach the threshold, others sign later with
/// [`crate::rotate()`].
///
/// # Errors
/// There is a channel already, a role has no keys, or the directory can't be written.
pub fn init(
    dir: &ChannelDir,
    founding: &InitialSettings,
    signers: &[&dyn RoleSigner],
    now: Timestamp,
) -> Result<RootState, ChannelError> {
    let keys = |role: Role| {
        let keys = founding.keys.get(&role);
        let keys = keys.cloned().unwrap_or(Keys { keys: Vec::new(), threshold: 1 });
        Keys::new(role, keys.keys, keys.threshold)
    };
    let top = Role::TOP.map(|role| Ok((role, keys(role)?)));
    let top = top.into_iter().collect::<Result<Vec<_>, ChannelError>>()?;
    let patches = keys(Role::Patches)?;
    let named: Vec<(Role, &Keys)> = top.iter().map(|(role, keys)| (*role, keys)).collect();
    let root = metadata::root(NonZeroU64::MIN, founding.lifetimes.root.after(now)?, &named, None)?;
    let _lock = dir.create()?;
    let state = rotate::put_pending(dir, root, Vec::new(), None, signers)?;
    // Written last, because the settings file marks the directory as a channel.
    dir.write_settings(founding.lifetimes, patches)?;
    Ok(state)
}

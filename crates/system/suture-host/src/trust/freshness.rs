//! Expiry of fetched files. A machine that can't reach its channel misses new refusals and
//! policies. Fetched files are therefore valid only until the channel's metadata expires.
//!
//! That time is in `channel.json`, beside the fetched `trust` and `bundles` directories. It
//! restricts applying a patch, never a rollback. Files that the operator has put elsewhere don't
//! expire.

use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use suture_channel::Fetched;

use super::channel_failure::failure;
use crate::Failure;

/// The largest backward step that counts as a normal clock correction.
const STEP_BACK_MAX: SignedDuration = SignedDuration::from_mins(5);

/// Why fetched files can't be trusted now.
pub struct Staleness {
    code: &'static str,
    /// The reason.
    pub why: String,
    help: &'static str,
}

/// Refuses a fetched trust directory or patch file that is stale.
pub fn require(trust: &Path, patch: &Path) -> Result<(), Failure> {
    match staleness(trust, patch)? {
        None => Ok(()),
        Some(Staleness { code, why, help }) => {
            Err(Failure::refused("the fetched files can't be used now").with_code(code).why(&why).help(help))
        }
    }
}

/// Returns why the trust directory or the patch file is stale, if it was fetched.
pub fn staleness(trust: &Path, patch: &Path) -> Result<Option<Staleness>, Failure> {
    let now = Timestamp::now();
    let patches = patch.canonicalize().ok();
    let patches = patches.as_deref().and_then(Path::parent);
    for part in [(trust.canonicalize().ok(), "trust"), (patches.map(Path::to_owned), "bundles")] {
        let Some(out) = fetched_into(&part) else { continue };
        let fetched = suture_channel::fetched(&out);
        let fetched = fetched.map_err(|error| failure("what was fetched can't be used", &error))?;
        if let Some(staleness) = fetched.and_then(|fetched| about(&out, fetched, now)) {
            return Ok(Some(staleness));
        }
    }
    Ok(None)
}

/// The possible output directory of a fetch: the parent of `directory`, if that is called `name`.
fn fetched_into((directory, name): &(Option<PathBuf>, &str)) -> Option<PathBuf> {
    let directory = directory.as_deref().filter(|directory| directory.ends_with(name))?;
    directory.parent().map(Path::to_owned)
}

fn about(out: &Path, Fetched { at, good_until }: Fetched, now: Timestamp) -> Option<Staleness> {
    let out = out.display();
    if now < at.saturating_sub(STEP_BACK_MAX).unwrap_or(at) {
        return Some(Staleness {
            code: "clock-set-back",
            why: format!("`{out}` was fetched at {at}, and the clock shows {now}: it was set back"),
            help: "set the clock right",
        });
    }
    (good_until <= now).then(|| Staleness {
        code: "stale",
        why: format!(
            "`{out}` was fetched at {at} and was good until {good_until}: a refusal or another policy may have come since"
        ),
        help: "run `suture fetch` again, or see `suture help fetched-files`; `suture revert` and `suture toggle FILE disable` always work",
    })
}

//! The trust policy in a channel. An unusable policy would stop every node from applying patches.
//! Adding, publishing and fetching therefore each parse it as a node does.
//!
//! A policy that lacks a file may still be valid and allow more. It is therefore replaced as a
//! whole ([`staged`]) and published with a digest of all its files.

pub(crate) mod staged;

use std::collections::BTreeMap;
use std::path::Path;
use std::str;

use sha2::{Digest as _, Sha256};
use suture_authorization::{Authority, AuthorityFiles};
use suture_policy::Source;
use tough::schema::Target;

use crate::{ChannelError, metadata};

/// Files by their names in the policy.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// The file that makes a directory a trust policy.
pub(crate) const ROOT: &str = "root.toml";
/// The help text for an unusable policy.
pub(crate) const HELP: &str = "`suture help trust-root-format` and `suture help policy-format` describe its files; `suture policy test` tests rules";
/// The custom field of the [`ROOT`] target that holds the digest of all policy files.
const DIGEST: &str = "policy_sha256";

/// Checks that nodes can use a policy: it names a principal, and its rules can be evaluated.
///
/// # Errors
/// The file at fault and its defect.
pub(crate) fn check(files: &Files) -> Result<(), String> {
    let mut root = None;
    let mut rules = Vec::new();
    for (name, content) in files {
        let text = str::from_utf8(content).map_err(|error| format!("{name}: it is not text: {error}"))?;
        if name == ROOT {
            root = Some(text);
        } else {
            rules.push(Source { name, text });
        }
    }
    let root = root.ok_or_else(|| format!("there is no {ROOT} in it"))?;
    let files = AuthorityFiles { root, rules: &rules, node: None, host: "node" };
    let authority = Authority::read(&files).map_err(|error| error.to_string())?;
    if authority.root.principals().is_empty() {
        // It would also lift every refusal that was ever signed.
        return Err(format!("{ROOT}: there is nobody in it"));
    }
    authority.check_configuration().map_err(|error| format!("its rules can't be evaluated: {error}"))
}

/// How metadata lists its files, by their names in the policy.
pub(crate) fn listed(files: &Files) -> impl Iterator<Item = (&str, Target)> {
    files.iter().map(|(name, content)| {
        let mut target = metadata::target(content);
        if name == ROOT {
            target.custom.insert(DIGEST.to_owned(), digest(files).into());
        }
        (name.as_str(), target)
    })
}

/// Checks `files` against the policy digest in `root`, the target entry of `root.toml`. Older
/// versions published no digest. In that case a policy without rules must not replace one with
/// rules in `old`, the previous fetch.
///
/// # Errors
/// The policy is incomplete or mixed.
pub(crate) fn check_whole(files: &Files, root: Option<&Target>, old: &Path) -> Result<(), String> {
    match root.and_then(|root| root.custom.get(DIGEST)) {
        Some(whole) if *whole == digest(files) => Ok(()),
        Some(_) => Err("its files are not those that were put in together".to_owned()),
        None if files.keys().eq([ROOT]) && old.join("policy").exists() => {
            Err("it has no rules any more, and nothing says that the default rules are meant".to_owned())
        }
        None => Ok(()),
    }
}

/// The output of `sha256sum root.toml *.cedar | sha256sum`, with the files sorted by name.
fn digest(files: &Files) -> String {
    let line =
        |(name, content): (&String, &Vec<u8>)| format!("{}  {name}\n", hex::encode(Sha256::digest(content)));
    hex::encode(Sha256::digest(files.iter().map(line).collect::<String>()))
}

/// The error for an unusable policy at `path`.
pub(crate) fn unusable(path: &Path, why: impl std::fmt::Display) -> ChannelError {
    let what = format!("the trust policy in `{}`", path.display());
    ChannelError::input(what, why, "fix it, and add it with `suture channel add --policy`")
}

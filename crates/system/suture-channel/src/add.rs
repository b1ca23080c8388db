//! Stages bundles and the trust policy. They become public with the next publication.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::content::{Added, policy_target, put};
use crate::limits::{POLICY_FILES_MAX, POLICY_LEN_MAX};
use crate::name::{self, Kind, STATEMENTS};
use crate::padded_archive::Packed;
use crate::policy::{self, staged};
use crate::refusals::RefusalStore;
use crate::seal::{self, Embargo};
use crate::{ChannelDir, ChannelError, Rejection, channel_dir, embargo_record, lock};

/// The subdirectory of a trust directory that holds the rules.
const POLICY_RULES: &str = "policy";
/// The machine-specific file of a trust directory. It is not published.
const POLICY_NODE: &str = "node.toml";
/// The directory with tests of the rules. It is not published.
const POLICY_TESTS: &str = "tests";

/// Puts a bundle and the statements about it into the channel, encrypted if it is under embargo. A
/// bundle of the same name is replaced.
///
/// # Errors
/// The name is invalid, or the directory can't be written. The statements omit a known refusal
/// ([`Rejection::RefusalDropped`]) or have an unverifiable line ([`Rejection::Doubtful`]). An
/// earlier embargo forbids it ([`Rejection::UnderEmbargo`], [`Rejection::Shortened`]). A bundle to
/// be embargoed is already public, or too long to encrypt.
pub fn add_bundle(
    dir: &ChannelDir,
    name: &str,
    bundle: &[u8],
    statements: Option<&[u8]>,
    embargo: Option<&Embargo>,
) -> Result<Added, ChannelError> {
    let input =
        |why: String| ChannelError::input(format!("the bundle `{}`", name.escape_debug()), why, "rename it");
    let kind = Kind::parse(&Kind::Bundle(name.to_owned()).target()).map_err(|why| input(why.to_string()))?;
    if name.ends_with(STATEMENTS)
        || matches!(&kind, Kind::Bundle(name) if name.len() + STATEMENTS.len() > crate::limits::NAME_LEN_MAX)
    {
        return Err(input("it is the name of a file of statements, or too long for one".to_owned()));
    }
    let _lock = lock::acquire(dir)?;
    if embargo.is_none() {
        refuse_sealed(dir, name, bundle)?;
    }
    RefusalStore::open(dir)?.keep(name, bundle, statements.unwrap_or_default())?;
    let mut files = vec![Packed { name: name.to_owned(), content: bundle.to_vec() }];
    let statements =
        statements.map(|content| Packed { name: format!("{name}{STATEMENTS}"), content: content.to_vec() });
    files.extend(statements);
    match embargo {
        Some(embargo) => seal::add(dir, name, &files, embargo),
        None => add_clear(dir, name, &files),
    }
}

/// Refuses to add an embargoed bundle in the clear. Only `reveal` may do that.
fn refuse_sealed(dir: &ChannelDir, name: &str, bundle: &[u8]) -> Result<(), ChannelError> {
    let digest = embargo_record::sha256(bundle);
    let found = embargo_record::records(dir)?.into_iter().find(|(entry, record)| {
        (entry.in_content && record.name == name) || (record.holds() && record.bundle_sha256() == digest)
    });
    match found {
        Some((_, record)) => Err(Rejection::UnderEmbargo { name: record.name, until: record.until }.into()),
        None => Ok(()),
    }
}

/// Replaces the staged trust policy with `root.toml` and `policy/*.cedar` of a trust directory. The
/// machine-specific `node.toml` and `policy/tests` are left out.
///
/// # Errors
/// `directory` is unreadable or holds no usable trust policy, or the channel can't be written.
pub fn add_policy(dir: &ChannelDir, directory: &Path) -> Result<Added, ChannelError> {
    let files = policy_files(directory)?;
    policy::check(&files).map_err(|why| {
        ChannelError::input(format!("the trust policy `{}`", directory.display()), why, policy::HELP)
    })?;
    let _lock = lock::acquire(dir)?;
    let mut replaced: BTreeSet<String> =
        staged::read(dir).unwrap_or_default().into_keys().map(policy_target).collect();
    replaced.extend(staged::strays(dir)?);
    staged::replace(dir, &files)?;
    let names: Vec<String> = files.into_keys().map(policy_target).collect();
    replaced.retain(|name| !names.contains(name));
    Ok(Added { names, replaced: replaced.into_iter().collect() })
}

/// Reads the policy files of a trust directory, by name.
fn policy_files(directory: &Path) -> Result<policy::Files, ChannelError> {
    let mut files = policy::Files::new();
    let rules = directory.join(POLICY_RULES);
    for path in entries(directory, directory)? {
        match path.file_name().unwrap_or_default().to_string_lossy().as_ref() {
            policy::ROOT if path.is_file() => files.extend([policy_file(directory, &path)?]),
            POLICY_NODE if path.is_file() => {}
            POLICY_RULES if path.is_dir() => {}
            other => {
                return Err(no_policy(directory, format!("`{}` is not part of one", other.escape_debug())));
            }
        }
    }
    if files.is_empty() {
        return Err(no_policy(directory, format!("there is no {} in it", policy::ROOT)));
    }
    let has_rules = rules.is_dir();
    let rules = if has_rules { entries(directory, &rules)? } else { Vec::new() };
    for path in rules {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_rule = path.is_file() && name::is_rule(&name);
        let stays_behind = path.is_dir() && name == POLICY_TESTS;
        if !is_rule && !stays_behind {
            let name = name.escape_debug();
            return Err(no_policy(directory, format!("`{POLICY_RULES}/{name}` is not a file of rules")));
        }
        if is_rule {
            files.extend([policy_file(directory, &path)?]);
        }
        if files.len() > POLICY_FILES_MAX {
            return Err(no_policy(directory, format!("there are more than {POLICY_FILES_MAX} files in it")));
        }
    }
    if has_rules && files.len() == 1 {
        // Nodes would silently fall back to the default rules.
        return Err(no_policy(directory, format!("`{POLICY_RULES}` has no rules in it")));
    }
    Ok(files)
}

fn policy_file(directory: &Path, path: &Path) -> Result<(String, Vec<u8>), ChannelError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    Kind::parse(&Kind::Policy(name.clone()).target()).map_err(|why| no_policy(directory, why.to_string()))?;
    let content = channel_dir::read(path, POLICY_LEN_MAX)?.unwrap_or_default();
    // Nodes get plain UTF-8, which every version can read.
    let text = suture_text::decoded(&content).map(String::into_bytes);
    Ok((name, text.unwrap_or(content)))
}

fn entries(policy: &Path, directory: &Path) -> Result<Vec<PathBuf>, ChannelError> {
    let unreadable = |error: std::io::Error| {
        no_policy(policy, format!("`{}` can't be read: {error}", directory.display()))
    };
    let entries = fs::read_dir(directory).map_err(unreadable)?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path()).map_err(unreadable));
    let mut paths: Vec<PathBuf> = paths.collect::<Result<_, _>>()?;
    paths.sort();
    Ok(paths)
}

fn no_policy(directory: &Path, why: String) -> ChannelError {
    let help = "give a trust directory: root.toml, rules in policy/*.cedar, and nothing else but node.toml";
    ChannelError::input(format!("the trust policy `{}`", directory.display()), why, help)
}

pub(crate) fn add_clear(dir: &ChannelDir, name: &str, files: &[Packed]) -> Result<Added, ChannelError> {
    let mut names = Vec::new();
    for file in files {
        let kind = Kind::Bundle(file.name.clone());
        put(dir, &kind, &file.content)?;
        names.push(kind.target());
    }
    // Statements about the replaced bundle don't apply to the new one.
    let statements = Kind::Bundle(format!("{name}{STATEMENTS}")).target();
    let mut replaced = Vec::new();
    if !names.contains(&statements) && dir.content().join(&statements).exists() {
        channel_dir::remove(&dir.content().join(&statements))?;
        replaced.push(statements);
    }
    Ok(Added { names, replaced })
}

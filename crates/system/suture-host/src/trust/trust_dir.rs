//! Reads the trust directory of this machine: the trusted signers and the rules.
//!
//! `root.toml` is the trust root. `policy/*.cedar` are the rules, and without them the default pack
//! applies. `node.toml` describes this machine. A fetched trust directory has none, so
//! `/etc/suture/node.toml` is used. Without a trust directory nothing is verified, and commands
//! warn about that.

use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use suture_authorization::{Authority, AuthorityFiles, NODE_BYTES_MAX, rules_digest};
use suture_policy::{Pack, Principal, Source, limits};
use suture_trust::TrustRoot;

use crate::{Failure, files};

/// Names the directory where no option does.
const VARIABLE: &str = "SUTURE_TRUST_DIR";
/// The default trust directory.
const SYSTEM: &str = "/etc/suture/trust";
/// The node description to use if the trust directory has none.
pub const SYSTEM_NODE: &str = "/etc/suture/node.toml";

/// Finds the trust directory: `given`, then `SUTURE_TRUST_DIR`, then the system's if it exists.
pub fn find(given: Option<&Path>) -> Option<PathBuf> {
    let environment = || std::env::var_os(VARIABLE).filter(|value| !value.is_empty()).map(PathBuf::from);
    let system = || Some(PathBuf::from(SYSTEM)).filter(|path| files::may_exist(path));
    given.map(Path::to_owned).or_else(environment).or_else(system)
}

/// Rules and the principals that they refer to.
pub struct RuleSet {
    /// Where the rules are from, for people.
    pub name: String,
    /// The rules.
    pub pack: Pack,
    /// The principals. Empty without a trust root.
    pub people: Vec<Principal>,
}

/// The rules of the trust directory in effect, or the default pack if there is none.
pub fn rules_or_default(given: Option<&Path>) -> Result<RuleSet, Failure> {
    if let Some(directory) = find(given) {
        let authority = read(&directory)?;
        let people = authority.principals(Timestamp::now());
        let name = format!("the rules of `{}`", directory.display());
        return Ok(RuleSet { name, pack: authority.pack, people });
    }
    let pack = suture_policy::default_pack()
        .map_err(|error| Failure::unexpected("the default rules can't be used").why(&error))?;
    Ok(RuleSet { name: "the default rules".to_owned(), pack, people: Vec::new() })
}

/// Reads a trust directory.
pub fn read(directory: &Path) -> Result<Authority, Failure> {
    let root = files::read_text_up_to(
        &directory.join("root.toml"),
        "the trust root",
        TrustRoot::TEXT_LEN_MAX as u64,
    )?;
    refuse_strays(directory)?;
    let rules = rules(&directory.join("policy"))?;
    let sources: Vec<Source<'_>> =
        rules.iter().map(|rule| Source { name: &rule.name, text: &rule.text }).collect();
    let nodes = [directory.join("node.toml"), PathBuf::from(SYSTEM_NODE)];
    let node = nodes.iter().find(|path| files::may_exist(path));
    let node =
        node.map(|path| files::read_text_up_to(path, "the node", NODE_BYTES_MAX as u64)).transpose()?;
    let host = nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned());
    let host = host.unwrap_or_else(|_| "localhost".to_owned());
    let files = AuthorityFiles { root: &root, rules: &sources, node: node.as_deref(), host: &host };
    let mut authority = Authority::read(&files).map_err(|error| {
        Failure::usage(format!("the trust directory `{}` can't be used", directory.display()))
            .why(&error)
            .help("`suture help trust-root-format` and `suture help policy-format` describe its files")
    })?;
    if !rules.is_empty() {
        authority.rules =
            rules_digest(rules.iter().map(|rule| (rule.name.as_str(), rule.content.as_slice())));
    }
    Ok(authority)
}

/// A file of rules.
struct Rule {
    name: String,
    /// The raw bytes, for the digest.
    content: Vec<u8>,
    /// The same as text.
    text: String,
}

/// Refuses rule files outside `policy`, where they would be silently ignored.
fn refuse_strays(directory: &Path) -> Result<(), Failure> {
    let is_rule = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "cedar");
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    match entries.find(is_rule) {
        None => Ok(()),
        Some(stray) => {
            Err(Failure::usage(format!("the trust directory `{}` can't be used", directory.display()))
                .why(&format!("the rules in `{}` have no effect there", stray.display()))
                .help("put them in the directory `policy`"))
        }
    }
}

/// Every rule file, in the order of names.
fn rules(directory: &Path) -> Result<Vec<Rule>, Failure> {
    if !files::may_exist(directory) {
        return Ok(Vec::new());
    }
    let failed = |error: std::io::Error| {
        Failure::usage(format!("the rules in `{}` can't be read", directory.display())).why(&error)
    };
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>).map_err(failed)?;
    let mut paths: Vec<PathBuf> = entries.into_iter().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "cedar"));
    paths.sort();
    if paths.is_empty() {
        // An empty directory is a mistake, and would silently mean the default pack.
        return Err(Failure::usage(format!("`{}` has no rules", directory.display()))
            .help("put *.cedar files there, or remove the directory to use the default pack"));
    }
    let read = |path: &PathBuf| {
        let content = files::read_bytes_up_to(path, "the rules", limits::FILE_BYTES_MAX as u64)?;
        let text = files::text(path, "the rules", &content)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Rule { name, content, text })
    };
    paths.iter().map(read).collect()
}

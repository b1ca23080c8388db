//! The contents of a trust directory: trust root, rules and node description.

use jiff::Timestamp;
use suture_policy::{
    Class, DEFAULT_PACK, Facts, Node, Pack, PackError, PatchFacts, PolicyRequest, Principal, RequestError,
    RequestKind, Source, Switch, Verdict, decide, default_pack,
};
use suture_trust::{Digest, RootError, TrustRoot};
use thiserror::Error;

use crate::statements;

/// Longest `node.toml` that is read, in bytes.
pub const NODE_BYTES_MAX: usize = 64 << 10;

/// The policy engine must accept every trust root of valid size.
const _: () = assert!(TrustRoot::PRINCIPALS_MAX <= suture_policy::limits::PRINCIPALS_MAX);

/// The files of a trust directory, read.
#[derive(Debug, Clone, Copy)]
pub struct AuthorityFiles<'a> {
    /// `root.toml`.
    pub root: &'a str,
    /// The `policy/*.cedar` files by name. If there are none, the default pack applies.
    pub rules: &'a [Source<'a>],
    /// `node.toml`, if there is one.
    pub node: Option<&'a str>,
    /// Name of the node where `node.toml` gives none.
    pub host: &'a str,
}

/// The trust root, rules and node against which patches are authorized.
#[derive(Debug)]
pub struct Authority {
    /// People and their keys.
    pub root: TrustRoot,
    /// The rules.
    pub pack: Pack,
    /// The digest of the rules: see [`rules_digest`].
    pub rules: Digest,
    /// This machine.
    pub node: Node,
}

/// Why a trust directory can't be used.
#[derive(Debug, Error)]
pub enum AuthorityError {
    /// The trust root.
    #[error("root.toml: {0}")]
    Root(#[from] RootError),
    /// The rules.
    #[error("{0}")]
    Pack(#[from] PackError),
    /// The description of the node.
    #[error("node.toml: {0}")]
    Node(String),
}

impl Authority {
    /// Reads the files of a trust directory.
    ///
    /// # Errors
    /// A file is invalid. The error gives the position.
    pub fn read(files: &AuthorityFiles<'_>) -> Result<Self, AuthorityError> {
        let root = TrustRoot::parse(files.root)?;
        let pack = if files.rules.is_empty() { default_pack()? } else { Pack::load(files.rules)? };
        let sources: &[Source<'_>] = if files.rules.is_empty() { &DEFAULT_PACK } else { files.rules };
        let rules = rules_digest(sources.iter().map(|file| (file.name, file.text.as_bytes())));
        let node = match files.node {
            Some(text) => node(text)?,
            None => Node { name: files.host.to_owned(), labels: Vec::new() },
        };
        Ok(Self { root, pack, rules, node })
    }

    /// Everybody in the trust root, as the rules see them at the time `now`.
    pub fn principals(&self, now: Timestamp) -> Vec<Principal> {
        self.root.principals().iter().map(|known| principal(known, now)).collect()
    }

    /// Evaluates a dummy request to detect an unusable configuration early. The decision is
    /// ignored.
    ///
    /// # Errors
    /// No request can be evaluated with this configuration.
    pub fn check_configuration(&self) -> Result<(), RequestError> {
        let now = Timestamp::UNIX_EPOCH;
        let facts = Facts {
            now: statements::moment(now),
            case: None,
            patch: Some(no_patch()),
            emergency: None,
            authors: Vec::new(),
        };
        let ask = RequestKind::Run { node: self.node.clone(), switch: Switch::On };
        let principals = self.principals(now);
        let request = PolicyRequest { ask: &ask, facts: &facts, statements: &[], principals: &principals };
        decide(&self.pack, &request).map(drop)
    }
}

/// Returns placeholder facts for an empty patch.
fn no_patch() -> PatchFacts {
    PatchFacts {
        digest: Digest::of(b"").to_string(),
        verdict: Verdict::Hot,
        computed: Class::Local,
        declared: Class::Local,
        bytes: 0,
        functions: 0,
        data: 0,
        types: 0,
        critical: 0,
        unmatched: 0,
        unconfirmed: 0,
        unknown_state: false,
        layouts: 0,
        hooks: false,
        encrypted: false,
        leaks: 0,
    }
}

/// Returns the digest of a policy, as `sha256sum *.cedar | sha256sum` computes it.
///
/// It hashes one line per file, with digest and name, sorted by name. Contents are hashed as raw
/// bytes, whatever their encoding.
pub fn rules_digest<'a>(files: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Digest {
    let line = |(name, content): (&'a str, &'a [u8])| (name, format!("{}  {name}\n", Digest::of(content)));
    let mut lines: Vec<(&str, String)> = files.into_iter().map(line).collect();
    lines.sort_unstable();
    Digest::of(lines.into_iter().map(|(_, line)| line).collect::<String>().as_bytes())
}

fn node(text: &str) -> Result<Node, AuthorityError> {
    if text.len() > NODE_BYTES_MAX {
        return Err(AuthorityError::Node(format!("it is longer than {NODE_BYTES_MAX} bytes")));
    }
    toml::from_str(text).map_err(|error| AuthorityError::Node(error.to_string()))
}

fn principal(known: &suture_trust::Principal, now: Timestamp) -> Principal {
    let roles = known.roles.iter().map(|role| role.as_str().to_owned()).collect();
    Principal { name: known.name.clone(), team: known.team.clone(), roles, can_sign: known.can_sign(now) }
}

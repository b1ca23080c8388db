//! Why a Go program can't be built from what it records.

use std::collections::BTreeMap;

use suture_text::page::listed;
use thiserror::Error;

/// An obstacle in the record of a Go program, or in one of its modules.
#[derive(Debug, Error)]
#[expect(missing_docs, reason = "each message says it")]
pub enum GoError {
    #[error("the running program doesn't record how it was built, as one from Go's modules does")]
    NoRecord,
    #[error("the running program is for {0}, and Suture rebuilds only programs for x86-64")]
    OtherCpu(String),
    #[error("the running program records a value of {name} that could start another program")]
    DoubtfulSetting { name: String, command: String },
    #[error("the running program has taken {} from a directory, so Go can't fetch it", module.escape_debug())]
    FromDirectory { module: String, revision: Option<String> },
    #[error("the running program is too large to link for each trial")]
    Large,
    #[error("{}", obstacles.iter().map(|(symbol, why)| explained(symbol, why)).collect::<Vec<_>>().join("; "))]
    Unavailable { obstacles: BTreeMap<String, String> },
    #[error("the running program has no code of {module}")]
    NotLinked { module: String },
    #[error("the running program doesn't record its version of {module}")]
    NoVersion { module: String },
    #[error("{name} can't be fetched: {said}")]
    NoModule { name: String, said: String },
    #[error(
        "the new version of {module} is written for Go 1.22, in which loops have another meaning than in the program's toolchain"
    )]
    OtherLanguage { module: String },
    #[error("the patch can't follow the go.mod of {release}: {why}")]
    Requirement { release: String, why: String },
    #[error(
        "the release with the fix changes more than {most} modules that may have a part of it: {}",
        listed(modules, 3)
    )]
    ManyModules { most: usize, modules: Vec<String> },
    #[error("{what} is the same in both versions")]
    Unchanged { what: String },
    #[error(
        "the fix changes a module outside the source tree, and no mount namespace can be made for its copy"
    )]
    NoNamespace,
}

/// An obstacle with its symbol, or with its package and a dot.
pub fn explained(symbol: &str, why: &str) -> String {
    let text =
        if symbol.is_empty() { why.to_owned() } else { format!("`{}`: {why}", symbol.trim_end_matches('.')) };
    suture_text::page::clean(&text)
}

impl GoError {
    pub(super) fn help(&self) -> String {
        match self {
            Self::NoRecord => "give --source, --run and --artifact; for a package of the distribution, use --pid or --installed".to_owned(),
            Self::OtherCpu(_) => "deploy a fixed build".to_owned(),
            Self::DoubtfulSetting { command, .. } => format!("check this command, and give it with --run: {command}"),
            Self::FromDirectory { revision, .. } => {
                let at = revision.as_ref().map(|own| format!(" at the revision {}", own.escape_debug()));
                format!("give its tree{} with --source, and changes of that tree with --patch", at.unwrap_or_default())
            }
            Self::Large | Self::Unavailable { .. } => "give the program's source tree with --source, or deploy a fixed release".to_owned(),
            Self::NotLinked { .. } => "`go version -m FILE` lists its modules; the standard library is `std`".to_owned(),
            Self::NoVersion { module } => format!("name both versions, as {module}@FROM..TO"),
            Self::NoModule { .. } => "check the name, and that `go` is 1.21 or later and reaches a module proxy".to_owned(),
            Self::OtherLanguage { .. } => "name an earlier version, or write the fix as a patch".to_owned(),
            Self::Requirement { .. } | Self::ManyModules { .. } => "install that release, or choose the files of the fix with `suture build --only`".to_owned(),
            Self::Unchanged { .. } => "check the versions; --only takes paths inside the module, such as http2/frame.go".to_owned(),
            Self::NoNamespace => "build as root or with user namespaces, or run `go mod vendor` and patch those files".to_owned(),
        }
    }
}

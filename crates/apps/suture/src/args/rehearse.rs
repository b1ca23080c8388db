//! `suture rehearse`: arguments.

use std::path::PathBuf;

use clap::{Args, ValueHint};

const FILE: &str = r#"The rehearsal file (a shell runs the commands):
  version = 1
  copy = ["server", "data", "checks"]  # relative to this file, or absolute
  start = "./server --data data"       # the build without the fix
  ready = "checks/ping"                # repeated until it exits with 0
  warm_up = "checks/replay"            # optional
  load = "checks/replay"               # must print the same with and without the patch
  tests = "checks/all"                 # optional; must pass with and without the patch
  probe = "checks/vuln"                # 0: safe; 1, or a crash of the service: vulnerable
                                       # it may call $HOLD after connecting, to test old connections
  verifies = ["CVE-2099-0001"]         # what the probe tests, if the bundle closes more than one
  # Optional: a snapshot from before the patch must load after it, and the reverse.
  snapshot.save = "checks/dump > $SNAPSHOT"
  snapshot.load = "checks/restore < $SNAPSHOT"
  snapshot.fingerprint = "checks/root" # prints the same for the same state
  # The defaults of the other keys:
  short_lived_workers = false
  lasting_repair = false
  environment = {}
  compare = { output = true, runs = 3, time_ratio = 1.5, memory_ratio = 1.25 }
  limits = { timeout = "5m", space_mib = 1024 }
  # For a stock package, two keys are enough. `ready` and `load` then only connect to its ports.
  # packages = ["pgbouncer=1.18.0-1"]  # needs root
  # unit = "pgbouncer"                 # in place of `start`"#;

/// Try a bundle on copies of the service, and sign the result
///
/// A probe must show the vulnerability without the patch, and not with it. One copy is patched and
/// reverted under load, and compared with an unpatched one and with the fixed build.
///
/// Each copy runs in a sandbox of bubblewrap. It has a loopback network, /usr and /etc read-only,
/// and a private copy of the files that you name. It can't reach your key or other processes.
///
/// With a key, a `rehearsed` statement is signed, passed or failed. A failed rehearsal has the exit
/// code 5. If something fails without the patch too, nothing is signed.
#[derive(Debug, Args)]
#[command(after_long_help = FILE)]
pub(crate) struct RehearseArgs {
    /// The bundle
    #[arg(value_name = "BUNDLE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// The rehearsal file
    #[arg(long, value_name = "FILE", default_value = "rehearsal.toml", value_hint = ValueHint::FilePath)]
    pub(crate) settings: PathBuf,

    /// The build with the fix, which one copy runs in place of the old build; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) fixed: Vec<PathBuf>,

    /// A bundle or delta that every copy gets first; can be repeated, oldest first
    #[arg(long = "base", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) bases: Vec<PathBuf>,

    /// A directory with `packages` that the archives don't have
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) sources: Option<PathBuf>,

    /// Where to keep their system [default: ~/.cache/suture]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) cache: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) signer: super::SignerArgs,

    /// Add the statement to this file [default: BUNDLE.intoto.jsonl]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) statements: Option<PathBuf>,
}

//! `suture check-recipe`: arguments.

use std::path::PathBuf;

use clap::{Args, ValueHint};

const FILE: &str = r#"A recipe:
  version = 1
  advisory = "CVE-2099-0001"
  component = "example.org/lib"        # a Go module, stdlib, or GROUP:ARTIFACT
  serves = ["1.4.0..1.4.7"]            # the running versions
  author = "the platform team"
  summary = "Limits the length of a name."
  existing = "Open sessions are checked at their next request."
  probe = "./probe long-name"          # 0: safe; 1, or a crash of the service: vulnerable
  # Optional: stricter, fixed, options, hook. In place of changes: not_affected or needs_restart.
  [[take]]
  releases = "1.4.7..1.4.8"            # or commit = "https://HOST/REPOSITORY/commit/HASH"
  files = ["gate/check.go:12,40-48"]   # the hunks at these lines of the new file
  [[edit]]
  file = "gate/check.go"
  find = ["func check(", "return"]
  before = "if len(name) > 64 { return false }"  # or replace, or after"#;

/// Build recipes, and try each with its probe on a warm copy of a service
///
/// The recipes become one patch. Each is rehearsed as the rehearsal.toml beside it says. That file finds
/// a Go program as `program`, or a jar and its neighbours in `lib`.
///
/// The exit code is 5 if a recipe is refused, or if its probe doesn't show the cure.
#[derive(Debug, Args)]
#[command(after_long_help = FILE)]
pub(crate) struct CheckRecipeArgs {
    /// The recipes
    #[arg(value_name = "RECIPE", required = true, value_hint = ValueHint::FilePath)]
    pub(crate) files: Vec<PathBuf>,

    /// The vulnerable Go program or jar
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) running: PathBuf,

    #[command(flatten)]
    pub(crate) places: super::short_way::PlacesArgs,
}

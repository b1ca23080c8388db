//! `suture diff`, and the options of each command that compares two builds.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use suture_host::comparison::{Choices, DataChoice, Settings, TypeChoice, field_value};

/// Compare two builds of a program, and write the delta between them
///
/// Make both builds with the same build system and options. Add three options to both; none of them
/// changes what the program does. The old build must be the deployed one:
///
/// -g, -ffunction-sections -fdata-sections (compiler), -Wl,--emit-relocs (linker)
///
/// `suture build` adds them by itself.
///
/// The verdict is HOT if the change can be applied to a running process. Otherwise it is FULL UPDATE: the
/// output names each reason and what to do about it, no delta is written, and the exit code is 3.
#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// The build that runs
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) old: PathBuf,

    /// The build with the fix
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) new: PathBuf,

    /// Where to write the delta; without this option the builds are only compared
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,

    /// Make a full update instead, which a rollout installs with a restart
    ///
    /// Old and new are each a program in any language, a Debian or RPM package, or a directory of packages.
    /// The file holds both versions, and goes into a dossier and a bundle as a delta does.
    #[arg(long, conflicts_with_all = ["data", "types", "on", "ignore_symbol", "classes", "on_load"])]
    pub(crate) full_update: bool,

    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// What the author decides about a comparison.
#[derive(Debug, Clone, Args)]
pub(crate) struct ComparisonArgs {
    /// Keep or overwrite the live value of a variable whose initial value changed
    ///
    /// Without this option such a change is refused. If a new variable may be the successor of one
    /// that is gone, `keep` says that it is, and `overwrite` that it is reinitialised. For a function,
    /// `keep` says that its old results are harmless (not for jars). Can be repeated.
    #[arg(long, value_name = "NAME=keep|overwrite")]
    pub(crate) data: Vec<DataChoice>,

    /// Allow the new layout of a type, and say why live objects fit it
    ///
    /// `hooks`: a `suture_pre_apply` hook in the fix converts the objects. Other threads run old
    /// code until it has finished, so it may only change what they don't use.
    ///
    /// `compatible: REASON`: new code can use old objects as they are. No member may have moved, and
    /// reviewers see the reason. Can be repeated.
    #[arg(long = "type", value_name = "NAME=hooks|compatible: REASON")]
    pub(crate) types: Vec<TypeChoice>,

    /// A delta that the processes have already, on top of which the new one is applied
    ///
    /// The old build is the one that was started, the new build has all fixes. Repeat the option for
    /// every patch that the processes have, the oldest first. The new delta contains only what they
    /// lack, and has to be reverted before them.
    #[arg(long = "base", alias = "on", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) on: Vec<PathBuf>,

    /// Which code is critical for consensus, file formats or protocols [default: ./suture.toml]
    ///
    /// A TOML file with a table `[critical]`. It has the lists `functions` and `files` with patterns
    /// such as "raft_*" and "src/consensus/*", or `none = "REASON"` if nothing is critical. Tables
    /// below it, such as `[critical.protocol]`, are separate groups.
    ///
    /// The output lists the call paths between critical code and the change. Without such a file, or
    /// with a pattern that fits nothing, policies treat the change as the strictest consensus class.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) critical: Option<PathBuf>,

    /// Ignore a function or variable that differs in every build, such as a build date
    ///
    /// Can be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) ignore_symbol: Vec<String>,

    /// Take only this class or package from the new jar, with the classes that it needs
    ///
    /// Can be repeated.
    #[arg(long = "class", value_name = "NAME")]
    pub(crate) classes: Vec<String>,

    /// Let a class that can't be rewritten get its fixed form when it loads
    ///
    /// A JVM that has loaded the class refuses the patch. Once loaded, the class keeps that form after a revert.
    #[arg(long)]
    pub(crate) on_load: bool,

    /// Say what a new field begins with in live objects
    ///
    /// VALUE is null, true, false, a number, a "text", a static field, or a method of the new jar that
    /// computes it from the object. Can be repeated.
    ///
    /// For Go, which needs `suture build`, it is `zero`, `old-code`, or an expression in which `o` is the object.
    /// PACKAGE.VARIABLE=first-use lets a new variable get its initial value when it is first used.
    #[arg(long = "value", value_name = "CLASS.FIELD=VALUE", value_parser = field_value)]
    pub(crate) values: Vec<(String, String)>,
}

impl ComparisonArgs {
    pub(crate) fn settings(&self) -> Settings {
        let Self { data, types, ignore_symbol, classes, on_load, values, on: bases, critical } = self.clone();
        Settings {
            choices: Choices { data, types, ignore_symbol, classes, on_load, values, ..Choices::default() },
            bases,
            critical,
        }
    }
}

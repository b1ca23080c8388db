//! Measures the figures in the documentation.
//!
//! The machine is shared, so each figure is printed beside a baseline from the same run. Only the
//! leak check (`cycles`), `updates`, `go-fixes`, `jvm-fixes` and the restarts of `fleet` assert anything.
#![expect(clippy::cast_precision_loss, reason = "times that people read have no 53 bits")]

mod agent;
mod audit;
mod authorization;
mod beside;
mod bundles;
mod calls;
mod cycles;
mod diffs;
mod fleet;
mod go;
mod go_fixes;
mod jvm;
mod outcomes;
mod packages;
mod pauses;
mod program;
mod statements;
mod stats;
mod updates;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Measures what the documents quote.
#[derive(Debug, Parser)]
struct Arguments {
    /// The `suture` program.
    #[arg(long)]
    suture: PathBuf,
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// How long threads of a target are kept from running by apply and revert
    Pauses {
        /// Operations of each kind for each row of the table
        #[arg(long, default_value_t = 10)]
        rounds: usize,
        /// Only rows of this mode, `paced` or `spin`
        #[arg(long)]
        mode: Option<String>,
    },
    /// What the agent needs, and how soon it patches a program that starts again
    Agent,
    /// A server with simulated agents: its load, rollbacks, restarts and bad patches
    Fleet(fleet::Options),
    /// What a call through a patched function costs
    Calls,
    /// How long a Go program is stopped, and what a call costs there
    Go,
    /// Time to read and check a bundle of ten megabytes
    Bundle,
    /// Time to verify a bundle with ten statements and to decide by the default policy
    Authorization,
    /// Time and memory of `suture diff` on a pair of builds
    Diff {
        /// The two builds
        #[arg(num_args = 2)]
        builds: Vec<PathBuf>,
    },
    /// Pauses and the time of `suture diff`, in turns with another release
    Beside {
        /// Its `suture` program
        other: PathBuf,
        /// Two builds to compare; repeatable
        #[arg(long, num_args = 2, value_names = ["OLD", "NEW"])]
        diff: Vec<PathBuf>,
    },
    /// What it costs to verify the statements about a bundle
    Statements,
    /// Appending to the audit log, proofs out of it, and its audit
    Audit {
        /// A directory on the disk that is to be measured
        #[arg(long, default_value = ".")]
        directory: PathBuf,
    },
    /// Which daemons of the distribution can be patched as they are shipped (hours; needs root)
    Packages {
        /// Where sources and builds stay
        #[arg(long)]
        directory: PathBuf,
        /// Only these packages
        names: Vec<String>,
    },
    /// Which security fixes of Rust crates go live by `cargo update`
    Updates {
        /// Where sources and builds stay
        #[arg(long)]
        directory: PathBuf,
        /// Only these crates
        names: Vec<String>,
    },
    /// Which security fixes of Go modules go live
    GoFixes {
        /// Where sources and builds stay
        #[arg(long)]
        directory: PathBuf,
        /// Only these programs or advisories
        names: Vec<String>,
    },
    /// Which security fixes of jars go live
    JvmFixes {
        /// Where deltas and logs stay
        #[arg(long)]
        directory: PathBuf,
        /// Take each release as a whole, with no option
        #[arg(long)]
        whole: bool,
        /// Only these jars or advisories
        names: Vec<String>,
    },
    /// How long a JVM is stopped, and its throughput and memory with a patch
    Jvm {
        /// Where deltas and logs stay
        #[arg(long)]
        directory: PathBuf,
    },
    /// How much longer a JVM takes to load classes while a patch waits for one
    JvmLoading {
        /// Where deltas and logs stay
        #[arg(long)]
        directory: PathBuf,
    },
    /// Apply and revert again and again on a loaded target, and see that nothing is lost
    Cycles {
        /// How often
        #[arg(long, default_value_t = 10_000)]
        count: usize,
        /// Only the target of this mode, `paced` or `spin`
        #[arg(long)]
        mode: Option<String>,
    },
}

/// Why a measurement could not be made.
type Failure = Box<dyn std::error::Error + Send + Sync>;

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let suture = &arguments.suture;
    let measured = match &arguments.what {
        What::Pauses { rounds, mode } => pauses::measure(suture, *rounds, mode.as_deref()),
        What::Agent => agent::measure(suture),
        What::Fleet(options) => fleet::measure(suture, options),
        What::Calls => program::Pair::build(suture).and_then(|pair| calls::measure(&pair)),
        What::Go => go::measure(suture),
        What::Bundle => bundles::measure(suture),
        What::Authorization => authorization::measure(suture),
        What::Diff { builds } => diffs::measure(suture, &builds[0], &builds[1]),
        What::Beside { other, diff } => beside::measure([suture, other], diff),
        What::Statements => statements::measure(),
        What::Audit { directory } => audit::measure(suture, directory),
        What::Packages { directory, names } => packages::measure(suture, directory, names),
        What::Updates { directory, names } => updates::measure(suture, directory, names),
        What::GoFixes { directory, names } => go_fixes::measure(suture, directory, names),
        What::JvmFixes { directory, whole, names } => jvm::fixes(suture, directory, *whole, names),
        What::Jvm { directory } => jvm::costs(suture, directory),
        What::JvmLoading { directory } => jvm::loading(suture, directory),
        What::Cycles { count, mode } => cycles::measure(suture, *count, mode.as_deref()),
    };
    match measured {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("bench: {failure}");
            ExitCode::FAILURE
        }
    }
}

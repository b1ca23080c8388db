//! The demo: a redis with a known vulnerability, as the distribution ships it, under load, is
//! patched, switched back and forth, and restored.
//!
//! ```text
//!  server (vulnerable build) ◄── redis-benchmark           load
//!        ▲   ▲         ▲────── open connections            must survive
//!        │   └──────────────── one client, timing itself   latency
//!  suture build or diff, apply, toggle, revert             as a user runs it
//! ```
//!
//! Every printed claim is checked. A failed check ends the demo with an error.

#![expect(clippy::cast_precision_loss, reason = "times and counts that people read have no 53 bits")]

mod agent;
mod drill;
mod figures;
mod fleet;
mod latency;
mod patching;
mod people;
mod plot;
mod probe;
mod resp;
mod scenario;
mod server;
mod site;
mod watched;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};

/// Patches a real security fix into a redis under load, and takes it back.
#[derive(Debug, Parser)]
struct Arguments {
    /// The `suture` program.
    #[arg(long)]
    suture: PathBuf,
    /// Directory in which `demo/build-redis` has built redis without and with a fix
    #[arg(long, conflicts_with_all = ["stock", "update"], required_unless_present_any = ["stock", "builds"])]
    redis: Option<PathBuf>,
    /// Directory with the programs of the package `redis-tools` as it was shipped
    #[arg(long, requires = "update")]
    stock: Option<PathBuf>,
    /// Versions of `redis-tools`: the one in that directory, and the security update
    #[arg(long, num_args = 2, value_names = ["SHIPPED", "UPDATE"])]
    update: Vec<String>,
    /// Where builds of packages are kept
    #[arg(long, default_value = "target/real/packages/cache")]
    cache: PathBuf,
    /// Where figures and plot go.
    #[arg(long)]
    out: PathBuf,
    /// Fewer keys and shorter waits; the same checks.
    #[arg(long)]
    short: bool,
    /// What the agent does, with the servers in --redis
    #[arg(long, requires = "redis")]
    agent: bool,
    /// Two rollouts over a fleet of the servers in --redis, and who starts and promotes them
    #[arg(long, requires = "redis", conflicts_with = "agent")]
    fleet: Option<Operator>,
    /// Drills on the chain that `demo/build-chain` has built in this directory
    #[arg(long, conflicts_with_all = ["redis", "stock"])]
    builds: Option<PathBuf>,
    /// Drills on this daemon instead, whose script has built it there
    #[arg(long, requires = "builds")]
    daemon: Option<drill::daemons::Kind>,
    /// Only these drills
    #[arg(requires = "builds")]
    drills: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Operator {
    /// The demo, with commands
    Demo,
    /// A person, on the dashboard
    Person,
}

/// Why the demo ended: something did not hold, or could not be done.
type Failure = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    if let Some(code) = drill::control::forward() {
        return code;
    }
    let arguments = Arguments::parse();
    let told = match &arguments.redis {
        None if let Some(builds) = &arguments.builds => {
            let Arguments { suture, out, drills, .. } = &arguments;
            match arguments.daemon {
                Some(kind) => drill::daemons::run(kind, suture, builds, out, drills),
                None => drill::chain::run(suture, builds, out, drills),
            }
        }
        Some(redis) if arguments.agent => agent::tell(&arguments.suture, redis, &arguments.out),
        Some(redis) if let Some(operator) = arguments.fleet => {
            fleet::tell(&arguments.suture, redis, &arguments.out, operator == Operator::Person)
        }
        _ => scenario::tell(&arguments),
    };
    match told {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("demo: {failure}");
            ExitCode::FAILURE
        }
    }
}

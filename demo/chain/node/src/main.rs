//! A validator of a key-value chain. It is a target for patches, and has five planted flaws.
//!
//! ```text
//! client ─► server ─► api ─► batch ─┐           ┌─► rules, state ─► store (block log, state file)
//! agent ──► socket ─────────────────┼─► node ───┤
//! peers ◄─► chain-engine (Malachite) ┘          └─► pool, gossip, handshake, members, metrics
//! ```

mod api;
mod batch;
mod block;
mod block_log;
mod files;
mod gossip;
mod handshake;
mod home;
mod load;
mod members;
mod metrics;
mod node;
mod outbox;
mod pool;
mod rules;
mod server;
mod snapshot;
mod socket;
mod state;
mod state_file;
mod store;
mod transaction;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::thread;

use clap::{Parser, Subcommand};

use crate::home::Home;
use crate::node::Node;

/// A key-value chain on the Malachite consensus engine. It has planted flaws: use it for drills only.
#[derive(Parser)]
enum Command {
    /// Write the settings and keys of a new chain
    Init(home::Init),
    /// Run a validator
    Run {
        /// The validator's directory
        home: PathBuf,
        /// Play a faulty validator: send each file in this directory to the peers, and delete it
        #[arg(long)]
        outbox: Option<PathBuf>,
    },
    /// Refuse code below a version for good, in a validator that doesn't run and in its peers
    Floor { home: PathBuf, feature: String, version: u32 },
    /// Write or load the state of a validator that doesn't run
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// Send transactions at a steady rate
    Load(load::Load),
}

#[derive(Subcommand)]
enum Snapshot {
    /// Write the validator's state to a file
    Write { home: PathBuf, file: PathBuf },
    /// Replace the validator's state by that in a file
    Load { home: PathBuf, file: PathBuf },
}

fn main() -> ExitCode {
    // A validator with a dead thread must not go on voting.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("chain: {panic}");
        std::process::exit(101);
    }));
    match carry_out(Command::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("chain: {error}");
            ExitCode::FAILURE
        }
    }
}

fn carry_out(command: Command) -> Result<(), String> {
    match command {
        Command::Init(init) => init.run()?,
        Command::Run { home, outbox } => run(&home, outbox)?,
        Command::Floor { home, feature, version } => {
            let (home, feature) = (Home::open(&home)?, feature.parse().map_err(|error| format!("{error}"))?);
            let store = |bytes: &[u8]| {
                files::replace(&home.promises(), bytes).inspect_err(|error| eprintln!("{error}"))
            };
            // Only one process gets the store, and a running validator would overwrite the floor.
            let _store = store::Store::open(&home)?;
            node::promises(&home)?.raise_floor(feature, version, store).map_err(|error| error.to_string())?;
        }
        Command::Load(load) => load.run(),
        Command::Snapshot(snapshot) => {
            let state = match snapshot {
                Snapshot::Write { home, file } => store::write_snapshot(&Home::open(&home)?, &file)?,
                Snapshot::Load { home, file } => store::load_snapshot(&Home::open(&home)?, &file)?,
            };
            println!("height {}, root {}", state.height(), hex::encode(state.root()));
        }
    }
    Ok(())
}

fn run(directory: &Path, outbox: Option<PathBuf>) -> Result<(), String> {
    let home = Arc::new(Home::open(directory)?);
    let node = Arc::new(Mutex::new(Node::open(Arc::clone(&home), outbox)?));
    let http =
        TcpListener::bind(home.http).map_err(|error| format!("can't listen at {}: {error}", home.http))?;
    let socket = socket::bind(&home.socket()).map_err(files::at(&home.socket()))?;
    let (for_api, for_socket) = (Arc::clone(&node), Arc::clone(&node));
    let api = thread::spawn(move || server::serve(&http, move |request| api::answer(&for_api, request)));
    thread::spawn(move || socket::serve(&socket, &for_socket));
    chain_engine::run(&home.engine, node)?;
    // After a fork the API stays, and says why the validator has stopped.
    api.join().map_err(|_| "the HTTP server has ended".to_owned())
}

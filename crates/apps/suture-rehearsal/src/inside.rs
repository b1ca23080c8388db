//! The part of a rehearsal that runs in a sandbox: receives a job, carries it out, and answers.

mod child;
mod connections;
mod coverage;
mod patching;
mod probe;
mod service;
mod snapshot;
mod trial;
mod unit;
mod update;

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::Path;

use nix::sys::resource::{Resource, setrlimit};
use suture_host::Failure;

pub use self::connections::connect;
use crate::messages::{Answer, Broken, Observed, SNAPSHOT};
use crate::settings::SUTURE;
use crate::transfer;

/// Carries out the job on standard input, and writes the answer to standard output. Call it before
/// this process opens any file.
pub fn serve() -> Result<(), Failure> {
    // Only the one or two processes that hold the sandbox come before it.
    let is_first = (2..=3).contains(&std::process::id());
    if !is_first
        || !std::env::current_exe().is_ok_and(|program| program.parent() == Path::new(SUTURE).parent())
    {
        return Err(Failure::usage("this command runs only in a sandbox").help("use `suture rehearse`"));
    }
    let job = seal().and_then(|()| transfer::receive(io::stdin().lock()));
    let answer: Answer = job.map_err(|error| unreceived(&error)).and_then(|job| trial::run(&job));
    send(&answer).map_err(|error| Failure::unexpected("the answer is lost").why(&error))
}

fn send(answer: &Answer) -> io::Result<()> {
    let mut pipe = io::stdout().lock();
    writeln!(pipe, "{}", serde_json::to_string(answer)?)?;
    if let Ok(Observed { saved: Some(saved), .. }) = answer {
        io::copy(&mut File::open(SNAPSHOT)?.take(saved.len), &mut pipe)?;
    }
    pipe.flush()
}

/// Closes the descriptors that the user's shell passed on, and keeps crashes from filling the space.
fn seal() -> io::Result<()> {
    suture_os::sandbox::close_inherited(&[])?;
    Ok(setrlimit(Resource::RLIMIT_CORE, 0, 0)?)
}

fn unreceived(error: &io::Error) -> Broken {
    let advice = match error.kind() {
        io::ErrorKind::StorageFull => "; raise `limits.space_mib`",
        io::ErrorKind::ReadOnlyFilesystem => "; name its directory in `copy`",
        _ => "",
    };
    Broken::Setup(format!("{error}{advice}"))
}

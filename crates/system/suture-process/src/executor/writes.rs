//! The writes of one stop.

use std::io;

use suture_livepatch::operation::{Commit, Expected};
use suture_livepatch::outcome::Refusal;
use suture_livepatch::switch::Write;

use crate::stop_the_world::StopError;
use crate::sys;
use crate::target::TargetProcess;
use crate::writer::Writer;

/// Rewrites the current bytes wherever the commit will write, which makes the pages resident and
/// private. It writes only patching's own data and code that has the expected bytes.
pub(super) fn prefault(target: &TargetProcess, writer: &Writer<'_>, commit: &Commit) -> io::Result<()> {
    for write in &commit.writes {
        let Write::Bytes { address, bytes } = write else { continue };
        let mut found = vec![0; bytes.len()];
        target.memory.read_exact(*address, &mut found)?;
        // Do not write back a breakpoint that another tool is just removing.
        let mut here = commit.expected.iter().filter(|expected| expected.address == *address);
        if here.any(|expected| expected.any_of.iter().all(|bytes| found != bytes)) {
            return Err(io::Error::other("a patch site holds unexpected bytes"));
        }
        writer.write(*address, &found)?;
    }
    Ok(())
}

/// Performs the writes `first` and those of a commit, if the patch sites hold the expected bytes. Continues only while
/// `all_stopped` holds.
pub(super) fn write(
    target: &TargetProcess,
    writer: &Writer<'_>,
    commit: &Commit,
    first: &[Write],
    all_stopped: &dyn Fn() -> bool,
) -> Result<(), StopError> {
    as_expected(target, commit)?;
    for write in first.iter().chain(&commit.writes) {
        if !all_stopped() {
            return Err(StopError::Action(io::Error::other("threads ran before all was written")));
        }
        match write {
            Write::Bytes { address, bytes } => {
                writer.write(*address, bytes).map_err(StopError::Action)?;
            }
            Write::Copy { from, to, len } => {
                let mut bytes = vec![0; *len as usize];
                target.memory.read_exact(*from, &mut bytes).map_err(StopError::Action)?;
                writer.write(*to, &bytes).map_err(StopError::Action)?;
            }
        }
    }
    Ok(())
}

fn as_expected(target: &TargetProcess, commit: &Commit) -> Result<(), StopError> {
    let addresses: Vec<u64> = commit.expected.iter().map(|expected| expected.address).collect();
    let found = target
        .memory
        .through(|thread| sys::read_pieces::<5>(thread, &addresses))
        .map_err(StopError::Action)?;
    for (expected, found) in commit.expected.iter().zip(found) {
        if !expected.any_of.contains(&found) {
            return Err(StopError::Refused(foreign(expected, found)));
        }
    }
    Ok(())
}

fn foreign(expected: &Expected, found: [u8; 5]) -> Refusal {
    Refusal::ForeignCode {
        function: expected.function.clone(),
        address: expected.address,
        expected: expected
            .any_of
            .iter()
            .map(|bytes| hex::encode(bytes.as_slice()))
            .collect::<Vec<_>>()
            .join(" or "),
        found: hex::encode(found),
    }
}

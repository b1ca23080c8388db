//! `suture audit witness`: C2SP tlog-witness, by hand instead of over the network.

use serde::Serialize;
use suture_audit_log::{Cosigned, KeyKind, Policy, SignedCheckpoint, Signer as _, VerifierKey, tree, verify};
use suture_audit_store::Reader;
use suture_host::Failure;
use suture_host::audit::log_key::LogKey;
use suture_host::audit::record::unusable;
use suture_host::files;
use suture_text::page::grouped;

use super::{checkpoint, directory, log_key};
use crate::args::audit::WitnessArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::output::{Kind, Output};

#[derive(Serialize)]
struct Document {
    schema: u32,
    origin: String,
    size: u64,
    /// The size of the previously cosigned checkpoint.
    since: u64,
    /// Public key of the witness, for policies.
    vkey: String,
}

pub(super) fn run(args: &WitnessArgs, console: &Console) -> Result<Exit, Failure> {
    let output =
        args.output.as_deref().map(|path| Output::new(path, Kind::Checkpoint, [args.state.as_path()]));
    let output = output.transpose()?;
    let directory = directory(args.log.directory.as_ref())?;
    let failed = |error| unusable(&directory, &error);
    let key = LogKey::of_witness(&args.key, &args.name)?;
    let vkey = VerifierKey::new(key.name(), KeyKind::Cosignature, &key.public_key()).map_err(|error| {
        Failure::usage(format!("`{}` can't be the name of a witness", args.name)).why(&error)
    })?;
    let policy = Policy::of_log(log_key(&args.log_key)?);

    let reader = Reader::open(&directory).map_err(failed)?;
    let mut newest = reader.checkpoint().clone();
    policy.judge_signatures(&newest).map_err(|error| {
        Failure::refused("the newest checkpoint can't be witnessed")
            .why(&error)
            .help("give the key of this log")
    })?;
    let since = check_consistency(args, &vkey, &newest, &reader)?;
    let now_s = u64::try_from(jiff::Timestamp::now().as_second()).unwrap_or(0);
    newest.cosign(&key, now_s).map_err(|error| Failure::unexpected("nothing was signed").why(&error))?;
    // Save the state before the cosignature is released.
    files::write(&args.state, newest.to_string().as_bytes())?;
    match &output {
        Some(output) => output.write(newest.to_string().as_bytes())?,
        None => drop(suture_audit_store::add_signatures(&directory, &newest).map_err(failed)?),
    }

    let tree = newest.checkpoint();
    let document =
        Document { schema: 1, origin: tree.origin.clone(), size: tree.size, since, vkey: vkey.to_string() };
    console.answer(&document, |_| {
        let size = grouped(tree.size);
        format!(
            "{} has witnessed {size} entries of {}\nin policies its key is\n  {vkey}\n",
            args.name, tree.origin
        )
    })?;
    Ok(Exit::Done)
}

/// Checks that `newest` is consistent with the last checkpoint that this witness cosigned. Returns
/// the size of that checkpoint.
fn check_consistency(
    args: &WitnessArgs,
    vkey: &VerifierKey,
    newest: &SignedCheckpoint,
    reader: &Reader,
) -> Result<u64, Failure> {
    if !files::may_exist(&args.state) {
        return Ok(0);
    }
    let state = checkpoint(&args.state)?;
    let (old, new) = (state.checkpoint(), newest.checkpoint());
    if !matches!(state.cosignature_of(vkey), Cosigned::At(_)) || old.origin != new.origin {
        return Err(Failure::usage(format!(
            "`{}` is not the state of this witness for this log",
            args.state.display()
        ))
        .why("it has no cosignature of its key, or is of another log")
        .help("each witness keeps a state of its own for each log"));
    }
    let refused = |why: &dyn std::fmt::Display| {
        let what =
            format!("the log is not consistent with the {} entries that were witnessed", grouped(old.size));
        Failure::refused(what)
            .why(&why)
            .help("keep the state file and a copy of the log: together they prove it")
    };
    if old.size > new.size {
        return Err(refused(&format!("it has {} entries now", grouped(new.size))));
    }
    let hashes = tree::consistency(old.size, new.size, &mut reader.nodes())
        .map_err(|error| Failure::usage("the log can't be read").why(&error).help(error.help()))?;
    verify::consistency((old.size, old.root), (new.size, new.root), &hashes)
        .map_err(|error| refused(&error))?;
    Ok(old.size)
}

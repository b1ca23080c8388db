//! `suture audit witness`: C2SP tlog-witness, by hand instead of over the network.

use serde::Serialize;
use suture_audit_log::{KeyKind, Policy, Signer as _, VerifierKey};
use suture_audit_store::Reader;
use suture_host::Failure;
use suture_host::audit::log_key::LogKey;
use suture_host::audit::public_files::log_key;
use suture_host::audit::record::unusable;
use suture_host::audit::witnesses::cosign;
use suture_text::page::grouped;

use super::directory;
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
    let (newest, since) = cosign(&reader, &policy, (&key, &vkey), &args.state)?;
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

//! `suture audit add-cosignature FILE`: adds the cosignatures of remote witnesses.

use serde::Serialize;
use suture_host::Failure;
use suture_host::audit::public_files::policy;
use suture_host::audit::witnesses::take_cosignatures;
use suture_text::page::grouped;

use super::directory;
use crate::args::audit::ReceiveArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    size: u64,
    /// Names of the witnesses whose cosignatures the newest checkpoint has now.
    witnesses: Vec<String>,
}

pub(super) fn run(args: &ReceiveArgs, console: &Console) -> Result<Exit, Failure> {
    let directory = directory(args.log.directory.as_ref())?;
    let policy = policy(&args.policy)?;
    let (newest, acceptance) = take_cosignatures(&directory, &policy, &args.file)?;
    let witnesses = acceptance.witnesses.into_iter().map(|(name, _)| name).collect();
    let document = Document { schema: 1, size: newest.checkpoint().size, witnesses };
    console.answer(&document, |_| {
        format!("the {} entries are witnessed by {}\n", grouped(document.size), document.witnesses.join(", "))
    })?;
    Ok(Exit::Done)
}

//! `suture build --to VERSION` for a jar.

use suture_builder::{Origins, Release};
use suture_host::Failure;
use suture_host::builds::failure;
use suture_host::comparison::BuildFile;

use super::{Kept, staged};
use crate::args::BuildArgs;
use crate::commands::comparison;
use crate::console::Console;
use crate::exit::Exit;
use crate::output::Output;

pub(super) fn run(
    release: Release,
    origins: Origins<'_>,
    args: &BuildArgs,
    output: Option<&Output>,
    console: &Console,
) -> Result<Exit, Failure> {
    let to = args.package.to.as_deref().ok_or_else(|| {
        Failure::usage("a published jar needs no preparation, and takes its fix from another version")
            .help("give --to VERSION; for a patch, build the jar from its source with --source, --run and --artifact")
    })?;
    let jars = staged(|on_stage| release.fetch(to, origins, on_stage)).map_err(|error| failure(&error))?;
    if let Some(directory) = &args.keep {
        Kept::new(directory, &jars.path)?.write(&jars.pair)?;
    }
    let [old, new] = [&jars.pair.old, &jars.pair.new].map(|content| BuildFile { path: &jars.path, content });
    comparison::run(&old, &new, &args.comparison, output, console, Some(&jars.pair.provenance))
}

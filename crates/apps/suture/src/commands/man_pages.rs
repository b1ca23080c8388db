//! `suture man-pages DIR`: a page for each command, for packages.

use suture_host::{Failure, files};

use crate::args::{ManPagesArgs, described};
use crate::exit::Exit;

pub(super) fn run(args: &ManPagesArgs) -> Result<Exit, Failure> {
    clap_mangen::generate_to(described(), &args.directory)
        .map_err(|error| files::unwritable(&args.directory, &error))?;
    Ok(Exit::Done)
}

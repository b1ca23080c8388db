//! `suture diff --old FILE --new FILE`.

use suture_host::Failure;
use suture_host::comparison::{BuildFile, Compared};
use suture_host::files;

use super::comparison;
use crate::args::DiffArgs;
use crate::console::{Console, Spinner};
use crate::exit::Exit;

pub(super) fn run(args: &DiffArgs, console: &Console) -> Result<Exit, Failure> {
    if args.full_update {
        return super::update::make(args, console);
    }
    let inputs = [args.old.as_path(), &args.new];
    let output = comparison::output(args.output.as_deref(), &inputs, &args.comparison)?;
    let old = files::read_build(&args.old, "the old build")?;
    let new = files::read_build(&args.new, "the new build")?;
    let old = BuildFile { path: &args.old, content: &old };
    let new = BuildFile { path: &args.new, content: &new };
    let progress = Spinner::start(comparison::COMPARING);
    let compared = Compared::of(&old, &new, &args.comparison.settings(), None)?;
    drop(progress);
    comparison::answer(&compared, output.as_ref(), console)
}

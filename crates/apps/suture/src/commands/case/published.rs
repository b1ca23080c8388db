//! Fills in the options of `suture case new` from a published advisory.

use suture_advisory::incoming::{BYTES_MAX, Published};
use suture_case::names::{CaseId, IDS_MAX};
use suture_case::values::Line;
use suture_fleet_api::proposal::plain;
use suture_host::{Failure, files};

use crate::args::case::{ChangeArgs, NewArgs};

/// A distribution lists each package of each platform.
const VERSIONS_MAX: usize = 16;

/// The id of the case and what is written into it. An option counts more than the advisory.
pub(super) fn completed(args: &NewArgs) -> Result<(CaseId, ChangeArgs), Failure> {
    let read = |path: &std::path::PathBuf| {
        Published::read(&files::read_text_up_to(path, "the advisory", BYTES_MAX)?).map_err(|why| {
            Failure::usage(format!("the advisory `{}` can't be used", path.display()))
                .why(&why)
                .help("give one document in OSV 1 or CSAF 2")
        })
    };
    let (advisory, mut asked) =
        (args.from.as_ref().map(read).transpose()?.unwrap_or_default(), args.changes.clone());
    let id = args.id.clone().map_or_else(|| plain(&format!("{:.60}", advisory.id)).parse(), Ok);
    let id = id.map_err(|why: String| {
        Failure::usage("the advisory's id names no case").why(&why).help("give the case an id")
    })?;
    let line = |text: &String| (!text.is_empty()).then(|| Line::fitting(text));
    let lines = |all: &[String]| {
        let more = all
            .len()
            .checked_sub(VERSIONS_MAX + 1)
            .map(|more| format!("and {} more in {}", more + 1, advisory.id));
        all.iter().take(VERSIONS_MAX).chain(&more).filter_map(line).collect::<Vec<_>>()
    };
    asked.title = asked.title.or(line(&advisory.title));
    asked.program = asked.program.or(line(&advisory.program));
    asked.affected.extend(lines(&advisory.affected));
    asked.fixed.extend(lines(&advisory.fixed));
    if asked.ids.is_empty() && advisory.ids.len() > IDS_MAX {
        return Err(Failure::usage(format!("the advisory names more than {IDS_MAX} vulnerabilities"))
            .help("choose those of this case with --id"));
    } else if asked.ids.is_empty() {
        asked.ids.extend(advisory.ids);
    }
    asked.cvss_v3 = asked.cvss_v3.or(advisory.cvss_v3);
    asked.cvss_v4 = asked.cvss_v4.or(advisory.cvss_v4);
    Ok((id, asked))
}

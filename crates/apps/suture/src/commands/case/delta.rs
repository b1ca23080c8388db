//! Reads why a fix has no delta, for the case record.

use std::path::Path;

use serde::Deserialize;
use suture_case::model::FullUpdate;
use suture_case::values::{Line, List};
use suture_delta::report::Verdict;
use suture_host::Failure;
use suture_host::files;

/// Longest document of an analysis, in bytes.
const ANALYSIS_BYTES_MAX: u64 = 64 << 20;

/// The relevant fields of the JSON output of `diff` and `build`.
#[derive(Deserialize)]
struct Analysis {
    verdict: Verdict,
    reasons: Vec<String>,
}

/// Why there is no delta, from the document of a `diff` or `build`.
pub(super) fn refusal(path: &Path) -> Result<FullUpdate, Failure> {
    let text = files::read_text_up_to(path, "the analysis", ANALYSIS_BYTES_MAX)?;
    let failure =
        || Failure::usage(format!("`{}` is not an analysis that asks for a full update", path.display()));
    let analysis: Analysis = serde_json::from_str(&text).map_err(|error| {
        failure().why(&error).help("`suture diff --json` and `suture build --json` print one")
    })?;
    if analysis.verdict == Verdict::Hot {
        return Err(failure()
            .why(&"it says that the change can be applied as a live patch")
            .help("give its delta with --delta"));
    }
    Ok(FullUpdate { reasons: List::first_of(analysis.reasons.iter().map(|reason| Line::fitting(reason))) })
}

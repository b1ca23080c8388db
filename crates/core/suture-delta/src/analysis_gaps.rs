//! Gaps in the impact analysis: ways in which a delta may reach marked code without a reported
//! path.

use crate::model::Delta;
use crate::report::{EdgeKind, Report};

impl Report {
    /// One sentence for each gap in the analysis from the change to the marks. Empty without marks.
    pub fn unseen(&self) -> Vec<String> {
        if !self.has_marks() {
            return Vec::new();
        }
        let mut unseen = Vec::new();
        let is_followed = |way| self.followed.contains(&way);
        if ![EdgeKind::Calls, EdgeKind::New, EdgeKind::Data].into_iter().all(is_followed) {
            unseen.push(
                "the delta was made by an earlier suture, which followed the calls of replaced functions alone"
                    .to_owned(),
            );
        } else if !is_followed(EdgeKind::Inlined) {
            unseen.push(
                "debug information is missing, without which inlined copies of marked functions can't be seen"
                    .to_owned(),
            );
        }
        let open = self.readers.iter().filter(|readers| !readers.complete);
        unseen.extend(open.map(|readers| of_object(&readers.object)));
        unseen
    }

    /// Whether any marks were searched for. Deltas of the first format name no groups.
    fn has_marks(&self) -> bool {
        self.none_critical.is_none() && !(self.marked.is_empty() && self.critical.is_empty())
    }
}

impl Delta {
    /// The gaps of the report, plus each overwritten object whose readers the report does not list.
    pub fn unseen(&self) -> Vec<String> {
        let report = &self.meta.report;
        let mut unseen = report.unseen();
        if !report.has_marks() {
            return unseen;
        }
        let is_reported = |name: &str| report.readers.iter().any(|readers| readers.object == name);
        let unreported = self.meta.overwrites.iter().filter(|object| !is_reported(&object.name));
        unseen.extend(unreported.map(|object| of_object(&object.name)));
        unseen.dedup();
        unseen
    }
}

fn of_object(name: &str) -> String {
    format!("{name} changes where it stands, and who uses it can't be computed")
}

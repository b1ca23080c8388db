//! Compares the code of running processes with their builds and patches, without stopping them.
//!
//! ```text
//!  bundles ─► deltas ─► patches   each patch image against its delta, linked again
//!                │         └─► what the patches wrote ─► code   each mapping against its file
//!                └────► fix       a build that claims a fix against the delta's code
//!                       other_builds   the same for any other build of that program
//! ```

mod bytes;
mod code;
mod fix;
mod other_builds;
mod patches;

use self::other_builds::OtherBuilds;
pub(super) use self::other_builds::other_builds;
use crate::engine::live::audit::{Auditor, Known};

pub(super) fn auditor(known: &Known) -> Auditor<'_> {
    let bundles =
        known.bundles.iter().map(|ids| ids.iter().map(|id| (id.as_str(), &known.deltas[id])).collect());
    let mut others = OtherBuilds::new(bundles.collect());
    Box::new(move |pid, found| {
        let target = &super::examine(pid)?;
        let written = patches::compare(target, &known.deltas, &known.withdrawn, found);
        fix::compare(target, &known.deltas, found);
        others.compare(target, found);
        code::compare(target, &written, found);
        Ok(())
    })
}

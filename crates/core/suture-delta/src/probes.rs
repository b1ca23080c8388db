//! Probes (uprobes of perf, bpftrace and monitoring agents) on functions that a patch replaces.

use crate::model::{Meta, Site};

/// Warns of functions whose first instruction the jump replaces. A uprobe set there later executes
/// the instruction from the file and continues in the middle of the jump.
#[must_use]
pub fn closed_to_probes(meta: &Meta) -> Option<String> {
    const NAMED_MAX: usize = 3;
    let is_closed = |site: &&Site| site.jump_address == site.address;
    let names: Vec<&str> = meta.sites.iter().filter(is_closed).map(|site| site.name.as_str()).collect();
    let (shown, rest) = names.split_at(names.len().min(NAMED_MAX));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    let remedy =
        if meta.kind.is_go() { "" } else { "; builds with -fcf-protection=branch have no such functions" };
    (!names.is_empty()).then(|| {
        format!(
            "set no probe (uprobe: perf, bpftrace) on the entry of {}{more} while the patch is on: it would crash the process{remedy}",
            shown.join(", ")
        )
    })
}

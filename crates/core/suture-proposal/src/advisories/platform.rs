//! Says why a build lacks the code that an advisory locates.

use suture_advisory::incoming::Import;
use suture_fleet_api::software::Linked;

pub(super) fn other_platform(affected: &[String], running: &str) -> Option<String> {
    let is_other = |name: &String| !name.is_empty() && !name.eq_ignore_ascii_case(running);
    (!affected.is_empty() && !running.is_empty() && affected.iter().all(is_other))
        .then(|| format!("only builds for {} are affected", affected.join(", ")))
}

pub(super) fn absence(import: &Import, module: &str, linked: &Linked) -> Option<String> {
    let Import { path, symbols, goos, goarch } = import;
    other_platform(goos, &linked.os).or_else(|| other_platform(goarch, &linked.arch)).or_else(|| {
        if linked.has_folded(module) {
            return None;
        }
        if !linked.has_package(path) {
            return (!path.is_empty()).then(|| format!("{path} is not linked"));
        }
        (!symbols.is_empty() && !symbols.iter().any(|symbol| linked.has_symbol(path, symbol)))
            .then(|| format!("no vulnerable function of {path} is linked"))
    })
}

//! Makes the fix that takes crates of a Rust program to other versions: the change of its lock file.

use std::path::Path;
use std::process::Command;

use crate::error::BuildError;
use crate::package::{tool, watched};
use crate::{ModuleChange, ModuleFix, crate_lock, patch, tree};

const LOCK: &str = "Cargo.lock";

/// Whether cargo builds a source tree from locked versions.
pub fn has_locked_crates(source: &Path) -> bool {
    source.join(LOCK).is_file()
}

/// The diff that `cargo update --precise` makes in a copy of the tree.
pub fn update_crates(source: &Path, changes: &[ModuleChange]) -> Result<ModuleFix, BuildError> {
    let failed = || BuildError::doing("copying the source tree");
    let scratch = tempfile::tempdir().map_err(failed())?;
    let copy = scratch.path();
    watched(&mut |_| (), |watch, _| {
        tree::copy(watch, source, copy).map_err(failed())?;
        let before = crate_lock::read(&source.join(LOCK))?;
        for ModuleChange { module, from, to } in changes {
            let now = crate_lock::read(&copy.join(LOCK))?;
            let name = match from.as_ref().map(|from| crate_lock::outdated(module, [from, to], &before, &now))
            {
                None => module.clone(),
                Some(Some(version)) => format!("{module}@{version}"),
                Some(None) => continue,
            };
            let mut cargo = Command::new("cargo");
            cargo.args(["update", "--quiet", &format!("--package={name}"), &format!("--precise={to}")]);
            tool::run(watch, cargo.current_dir(copy))?;
        }
        let diff = patch::between(LOCK, &[source.join(LOCK), copy.join(LOCK)])?;
        let raised = crate_lock::read(&copy.join(LOCK))?.difference(&before).cloned().collect();
        Ok(ModuleFix { diff, raised, ..ModuleFix::default() })
    })
}

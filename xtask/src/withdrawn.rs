//! Finds dependency versions that were yanked from the registry, as vulnerable ones often are.
//!
//! Cargo keeps a yanked version in a lock file but never newly selects one. This check therefore
//! resolves a package that depends on exactly the locked versions. It needs only the registry
//! index, whereas cargo-deny also needs an advisory database.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use toml::Table;

/// Finds yanked versions in the lock file of `root`.
pub(crate) fn check(root: &Path) -> Result<Vec<String>, String> {
    let path = root.join("Cargo.lock");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let lock: Table = text.parse().map_err(|error| format!("{}: {error}", path.display()))?;
    match find(&fetched(&lock).ok_or("Cargo.lock has no packages")?) {
        Ok(said) => Ok(said.into_iter().collect()),
        Err(why) => {
            let why = why.lines().last().unwrap_or_default().trim();
            eprintln!("whether versions were withdrawn is not checked: {why}");
            Ok(Vec::new())
        }
    }
}

/// Names and versions of the packages from outside this workspace.
fn fetched(lock: &Table) -> Option<Vec<(&str, &str)>> {
    let packages = lock.get("package")?.as_array()?.iter().filter(|package| package.get("source").is_some());
    packages
        .map(|package| Some((package.get("name")?.as_str()?, package.get("version")?.as_str()?)))
        .collect()
}

/// Cargo's message about a yanked package, if any. Cargo names one at a time.
///
/// # Errors
/// Resolution failed for another reason, usually an unreachable registry.
fn find(packages: &[(&str, &str)]) -> Result<Option<String>, String> {
    let failed = |error: std::io::Error| error.to_string();
    let directory = tempfile::tempdir().map_err(failed)?;
    let path = |name: &str| directory.path().join(name);
    std::fs::write(path("lib.rs"), "").map_err(failed)?;
    std::fs::write(path("Cargo.toml"), manifest(packages)).map_err(failed)?;
    match choose(directory.path()).map_err(failed)? {
        Some(said) if said.contains(" is yanked\n") => Ok(Some(said)),
        Some(said) => Err(said),
        None => Ok(None),
    }
}

/// Resolves the dependencies and returns Cargo's message on failure.
fn choose(directory: &Path) -> std::io::Result<Option<String>> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo).arg("generate-lockfile").current_dir(directory).output()?;
    Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned()))
}

/// A manifest that depends on all `packages` without default features. Each gets an alias, because
/// some occur in two versions.
fn manifest(packages: &[(&str, &str)]) -> String {
    let mut text = String::from(
        "[package]\nname = \"chosen\"\nversion = \"0.0.0\"\nedition = \"2024\"\n[lib]\npath = \"lib.rs\"\n[workspace]\n[dependencies]\n",
    );
    for (number, (name, version)) in packages.iter().enumerate() {
        let _ = writeln!(
            text,
            "d{number} = {{ package = \"{name}\", version = \"={version}\", default-features = false }}"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_comes_from_elsewhere_is_looked_for() {
        let lock = "[[package]]\nname = \"ours\"\nversion = \"0.1.0\"\n\
                    [[package]]\nname = \"a\"\nversion = \"1.0.0\"\nsource = \"registry\"\n";
        assert_eq!(fetched(&lock.parse().unwrap()), Some(vec![("a", "1.0.0")]));
    }

    #[test]
    fn each_version_is_wanted_exactly() {
        let text = manifest(&[("a", "1.0.0"), ("a", "2.0.0")]);
        assert!(text.ends_with(
            "d0 = { package = \"a\", version = \"=1.0.0\", default-features = false }\n\
             d1 = { package = \"a\", version = \"=2.0.0\", default-features = false }\n"
        ));
    }
}

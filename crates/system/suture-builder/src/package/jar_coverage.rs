//! Finds what the fixed release of a jar changes outside that jar.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use suture_classes::jar::Jar;
use suture_fleet_api::software::Component;
use suture_text::page::listed;

use super::debian::{self, Debian};
use super::distribution::{Origins, Package};
use super::jars::{Jars, Release};
use super::watched;
use crate::coverage::Coverage;
use crate::error::BuildError;
use crate::provenance::Shipped;
use suture_identify::Contents;

/// The package of the distribution that has a jar.
pub struct DebianSource(Package);

impl Release {
    /// Its package, unless it comes from Maven.
    pub fn debian_source(&self) -> Result<Option<DebianSource>, BuildError> {
        let Self::Debian(program) = self else { return Ok(None) };
        Ok(Some(DebianSource(program.package(&Debian)?)))
    }
}

impl Jars {
    /// The libraries that the new jar bundles in other versions than the old one.
    pub fn newly_bundled(&self) -> Vec<Component> {
        let [old, new] = [&self.pair.old, &self.pair.new].map(|content| {
            let jar = Jar::open(content.as_slice(), content.len() as u64).ok();
            jar.map_or_default(|jar| Contents::of_jar(&jar, &self.path.to_string_lossy()).into_parts().0)
        });
        // A name without a group is a guess from the name of the old file.
        let is_new = |component: &Component| !old.contains(component) && !component.name.starts_with(':');
        new.into_iter().filter(is_new).collect()
    }

    /// The other files that Debian's update changes, or the dependencies that Maven's release raises.
    pub fn coverage(
        &self,
        source: Option<&DebianSource>,
        origins: Origins<'_>,
    ) -> Result<Coverage, BuildError> {
        let [package, version, to] = self.releases()?;
        if let Some(DebianSource(package)) = source {
            return watched(&mut |_| (), |watch, _| debian::of_binary_update(watch, package, to, origins));
        }
        let raised = raised_dependencies([&self.path, &Self::fixed_beside(&self.path)], [version, to])?;
        let why = || {
            format!(
                "the fix may be in {}, which {package} {to} requires and the patch doesn't contain",
                listed(&raised, 3)
            )
        };
        Ok(Coverage { otherwise: (!raised.is_empty()).then(why), ..Coverage::default() })
    }

    /// The name, the old version and the new version.
    fn releases(&self) -> Result<[&str; 3], BuildError> {
        match &self.pair.provenance.package {
            Some(Shipped { package, version, update: Some(to), .. }) => Ok([package, version, to]),
            _ => Err(unknown()),
        }
    }
}

/// The jars that a new release of Maven requires in other versions, if their changes may concern it.
/// Each of the two `jars` lies beside those that it requires.
pub(super) fn raised_dependencies(
    jars @ [old, new]: [&Path; 2],
    [from, to]: [&str; 2],
) -> Result<Vec<String>, BuildError> {
    let ([before, after], content) =
        (jars.map(|jar| dependencies(jar).map_err(failed())), fs::read(new).map_err(failed())?);
    // Projects release all their jars with one version, whether they have changed or not.
    let is_unaffected_sibling = |name: &str| {
        let earlier = old.with_file_name(name.replace(&format!("-{to}"), &format!("-{from}")));
        let (Ok(old), Ok(new)) = (fs::read(earlier), fs::read(new.with_file_name(name))) else {
            return false;
        };
        suture_classes::calls_changed_code(&content, [&old, &new]) == Some(false)
    };
    Ok(after?.difference(&before?).filter(|name| !is_unaffected_sibling(name)).cloned().collect())
}

fn failed() -> impl FnOnce(std::io::Error) -> BuildError {
    BuildError::doing("comparing the dependencies of the jar")
}

fn unknown() -> BuildError {
    failed()(std::io::Error::other("its release is unknown"))
}

/// The names of the jars that Maven has put beside this one.
fn dependencies(jar: &Path) -> std::io::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for entry in suture_os::files::directory_of(jar).read_dir()? {
        let path = entry?.path();
        if path != jar && path.extension().is_some_and(|extension| extension == "jar") {
            names.extend(path.file_name().map(|name| name.to_string_lossy().into_owned()));
        }
    }
    Ok(names)
}

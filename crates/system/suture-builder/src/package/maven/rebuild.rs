//! Builds a published jar with a change of its source.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use suture_advisory::recipe::is_inner_path;
use tempfile::TempDir;

use super::javac::Compiler;
use super::sources::{Sources, files, write};
use super::{Coordinates, junit, undeclared};
use crate::changes::{Changes, Upstream as _, differing};
use crate::error::{BuildError, PortError};
use crate::package::jars::{BY_MAVEN, Jars, pair};
use crate::package::watched;
use crate::provenance::{Shipped, Tool};
use crate::test_run::Outcomes;
use crate::{Pair, patch, tree};

fn failed() -> impl FnOnce(std::io::Error) -> BuildError {
    BuildError::doing("changing the source of the jar")
}

fn has_no_twin<T>(result: &Result<T, BuildError>) -> bool {
    matches!(result, Err(BuildError::Port(PortError::NoTwin { .. })))
}

/// Reads the jars of the processes that run a jar.
pub type Beside = Box<dyn FnOnce() -> Vec<Vec<u8>>>;

/// Compiles changed sources into one published jar.
pub struct Rebuilder {
    /// The releases of that jar.
    pub sources: Sources,
    /// They join its libraries once its own source fails to compile. A POM may not name all that its jar uses.
    pub beside: Option<Beside>,
    /// The running jar and the source of each sibling that a change may reach into, by its name.
    siblings: BTreeMap<String, (Vec<u8>, PathBuf)>,
    /// Those of them whose libraries have not been needed yet.
    unfetched: Vec<Coordinates>,
    compiler: Compiler,
    libraries: TempDir,
    /// The content that runs, if that is known. It is proven before the first build.
    running: Option<Vec<u8>>,
    proven: Option<Vec<u8>>,
    /// The libraries of its tests, once they are fetched.
    test_libraries: Option<TempDir>,
}

impl Rebuilder {
    /// `running` is its content, if that is known.
    pub fn new(coordinates: Coordinates, running: Option<Vec<u8>>) -> Result<Self, BuildError> {
        let (compiler, libraries) = (Compiler::find()?, tempfile::tempdir().map_err(failed())?);
        Ok(Self {
            sources: Sources::new(coordinates)?,
            beside: None,
            siblings: BTreeMap::new(),
            unfetched: Vec::new(),
            compiler,
            libraries,
            running,
            proven: None,
            test_libraries: None,
        })
    }

    /// Lets changes have files of the siblings in these sources, which must outlive all builds.
    pub fn admit_siblings(&mut self, sources: &mut Sources) -> Result<(), BuildError> {
        for sibling in &mut sources.siblings {
            self.siblings.insert(sibling.running.file(), (sibling.jar(None)?, sibling.tree(None)?));
            self.unfetched.push(sibling.running.clone());
        }
        Ok(())
    }

    /// Where the old jar lies beside its libraries, after the first build.
    pub fn path(&self) -> PathBuf {
        self.libraries.path().join(self.sources.running.file())
    }

    /// The builds with a unified diff of the sources jar.
    pub(in crate::package) fn with_patch(mut self, fix: &[u8]) -> Result<Jars, BuildError> {
        let scratch = tempfile::tempdir().map_err(failed())?;
        let trees = [self.sources.tree(None)?, scratch.path().join("tree")];
        watched(&mut |_| (), |watch, _| {
            fs::create_dir(&trees[1])
                .and_then(|()| tree::copy(watch, &trees[0], &trees[1]))
                .map_err(failed())?;
            patch::apply(watch, &trees[1], scratch.path(), fix)
        })?;
        let changes = differing(&trees, &files(&trees[0]) | &files(&trees[1]));
        if let Some(file) = changes.keys().find(|file| !is_inner_path(&file.to_string_lossy())) {
            return Err(PortError::Outside { file: file.display().to_string() }.into());
        }
        Ok(Jars::new(self.build(&changes, fix)?, self.path(), self.libraries))
    }

    /// Runs tests of one file on a jar with this content.
    pub fn test(
        &mut self,
        content: &[u8],
        suite: &junit::Suite<'_>,
        names: &[&str],
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        let libraries = match &mut self.test_libraries {
            Some(libraries) => libraries,
            none => {
                let libraries = tempfile::tempdir().map_err(failed())?;
                self.sources.test_libraries(libraries.path())?;
                none.insert(libraries)
            }
        };
        undeclared::add(suite.file.sides[1].as_deref().into_iter(), &[], libraries.path())?;
        let path = libraries.path().join(self.sources.running.file());
        fs::write(&path, content).map_err(failed())?;
        junit::run(&self.compiler, &path, suite, names, deadline)
    }

    /// The builds with these changes, whose diff is `fix`.
    pub fn build(&mut self, changes: &Changes, fix: &[u8]) -> Result<Pair, BuildError> {
        let (tree, path, coordinates) = (self.sources.tree(None)?, self.path(), &self.sources.running);
        let old: &Vec<u8> = match &mut self.proven {
            Some(old) => old,
            none => none.insert(
                coordinates
                    .as_running(&self.sources.libraries(self.libraries.path())?, self.running.as_deref())?,
            ),
        };
        let (mut trees, mut siblings) = (vec![tree], Vec::new());
        for (name, (content, theirs)) in &self.siblings {
            if changes.keys().any(|file| theirs.join(file).is_file() && !trees[0].join(file).is_file()) {
                write(&self.libraries.path().join(name), content).map_err(failed())?;
                trees.push(theirs.clone());
                siblings.push(content.clone());
            }
        }
        let joined =
            (!siblings.is_empty()).then(|| suture_classes::siblings::join(old, &siblings, true)).transpose();
        let joined = joined.map_err(|error| failed()(std::io::Error::other(error)))?;
        let rebuild =
            |compiler: &Compiler| compiler.rebuild((joined.as_ref().unwrap_or(old), &path), &trees, changes);
        let mut new = rebuild(&self.compiler);
        if has_no_twin(&new) {
            let (libraries, before) = (self.libraries.path(), files(self.libraries.path()));
            // These names sort last, so the libraries of the POM come first.
            let others = self.beside.take().map_or_default(|read| read());
            for (at, content) in
                others.iter().enumerate().filter(|(_, own)| Some(*own) != self.running.as_ref())
            {
                write(&libraries.join(format!("~{at}.jar")), content).map_err(failed())?;
            }
            let texts = changes.values().filter_map(|[old, _]| old.as_deref());
            undeclared::add(texts, &std::mem::take(&mut self.unfetched), libraries)?;
            if files(libraries) != before {
                new = rebuild(&self.compiler);
            }
        }
        let mut version = self.compiler.version();
        // Some code comes out as it was published only with the compiler that its makers have used.
        for other in has_no_twin(&new).then(|| self.compiler.others()).into_iter().flatten() {
            let result = rebuild(&other);
            if !has_no_twin(&result) {
                (new, version) = (result, other.version());
                break;
            }
        }
        let new = new?;
        let shipped = Shipped {
            package: coordinates.name(),
            source: coordinates.name(),
            version: coordinates.version().to_owned(),
            update: None,
            accepted: Vec::new(),
            also_changed: Vec::new(),
        };
        let mut pair = pair(
            shipped,
            format!("{BY_MAVEN}{coordinates}"),
            Path::new(&coordinates.file()),
            old.clone(),
            new,
        );
        pair.provenance = pair.provenance.with_builds(fix, &pair.old, &pair.new);
        pair.provenance.tools.push(Tool { name: "javac".to_owned(), version });
        Ok(pair)
    }
}

/// These changes as a unified diff.
pub fn diff(changes: &Changes) -> Result<Vec<u8>, BuildError> {
    let mut diff = Vec::new();
    for (file, sides) in changes {
        let scratch = tempfile::tempdir().map_err(failed())?;
        let paths = ["old", "new"].map(|side| scratch.path().join(side));
        for (path, content) in paths.iter().zip(sides) {
            content.iter().try_for_each(|content| write(path, content)).map_err(failed())?;
        }
        diff.extend(patch::between(&file.to_string_lossy(), &paths)?);
    }
    Ok(diff)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::changes::read;

    /// Whether a jar can be built with another text in the place of one. It is not compressed.
    fn is_built_with_edit(name: &str, file: &str, text: &str) -> bool {
        const EDITED: &str = "a text of the fix";
        let mut rebuilder = Rebuilder::new(Coordinates::parse(name).unwrap(), None).unwrap();
        let old = read(&rebuilder.sources.tree(None).unwrap(), file.as_ref()).unwrap();
        let new = str::from_utf8(&old).unwrap().replace(&format!("{text:?}"), &format!("{EDITED:?}"));
        let changes = [(file.into(), [Some(old), Some(new.into_bytes().into())])].into();
        String::from_utf8_lossy(&rebuilder.build(&changes, &[]).unwrap().new).contains(EDITED)
    }

    #[test]
    fn an_enum_of_a_compiler_before_java_15_can_change() {
        assert!(is_built_with_edit("org.slf4j:slf4j-api:1.7.30", "org/slf4j/event/Level.java", "TRACE"));
    }

    #[test]
    fn a_file_compiles_although_the_pom_lacks_its_library() {
        let file = "org/springframework/http/server/reactive/WriteResultPublisher.java";
        assert!(is_built_with_edit("org.springframework:spring-web:6.2.0", file, "No subscriber"));
    }
}

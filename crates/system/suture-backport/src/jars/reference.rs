//! Compares the port of a jar's fix with upstream's releases, method by method.
//!
//! Maven's advisories name no methods. All that the fixing release changes therefore count as vulnerable, with their callers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use suture_advisory::incoming::{FixLocation, mentions};
use suture_classes::jar::Jar;
use suture_classes::reach::{Id, Ids, Methods, Outlines};

use crate::judge::Doubt;
use crate::text::statements::with_imports;
use suture_builder::BuildError;
use suture_builder::changes::{Changes, Upstream as _, differing, read};
use suture_builder::maven::is_stamp_or_document;
use suture_builder::maven::sources::Sources;

/// The methods of each release, and of the running version.
#[derive(Default)]
pub(super) struct Published {
    versions: BTreeMap<Option<String>, Rc<Methods>>,
    pub(super) outlines: Outlines,
}

impl Published {
    fn get(&mut self, sources: &Sources, version: Option<&str>) -> Result<Rc<Methods>, BuildError> {
        let key = version.map(str::to_owned);
        if !self.versions.contains_key(&key) {
            let unreadable =
                || BuildError::doing("reading a published jar")(std::io::ErrorKind::InvalidData.into());
            self.versions.insert(
                key.clone(),
                Rc::new(Methods::of(&sources.jar(version)?, &mut self.outlines).ok_or_else(unreadable)?),
            );
        }
        Ok(Rc::clone(&self.versions[&key]))
    }
}

pub(super) struct Reference {
    pub(super) release: String,
    /// The release before that, if it is known.
    pub(super) before: Option<String>,
    /// The sources of the running and the fixed version.
    trees: [PathBuf; 2],
    pub(super) running: Rc<Methods>,
    pub(super) fixed: Rc<Methods>,
    /// The methods that the fixing release changes.
    changed: Ids,
    /// Those of them that a port must have, whatever its test shows.
    required: Ids,
}

impl Reference {
    pub(super) fn new(
        sources: &mut Sources,
        published: &mut Published,
        fix: &FixLocation,
    ) -> Result<Self, BuildError> {
        let release = fix.release.as_ref().unwrap_or(&fix.version).clone();
        let before = fix.release.as_ref().and_then(|release| sources.previous(release).ok()?);
        let (running, fixed) = (published.get(sources, None)?, published.get(sources, Some(&release))?);
        let changed = fixed.changed(&*published.get(sources, before.as_deref())?);
        Ok(Self {
            trees: [sources.tree(None)?, sources.tree(Some(&release))?],
            release,
            before,
            running,
            fixed,
            changed,
            required: Ids::new(),
        })
    }

    /// Whether a source file has changed since the `running` version, but only in the version that it states.
    pub(super) fn is_stamp(&self, file: &str, running: &str) -> bool {
        let changes = differing(&self.trees, [PathBuf::from(file)]);
        changes.iter().any(|(path, sides)| is_stamp_or_document(path, sides, [running, &self.release]))
    }

    /// The source files in which the fixing release changes methods.
    pub(super) fn changed_files(&self) -> BTreeSet<&str> {
        let all = self.changed.iter().map(|id| self.fixed.file(id));
        all.filter(|file| suture_advisory::recipe::is_inner_path(file)).collect()
    }

    /// Those of them that have a name.
    pub(super) fn files_with(&self, name: &str) -> BTreeSet<&str> {
        let has = |file: &&str| {
            read(&self.trees[1], file.as_ref())
                .is_some_and(|text| mentions(&String::from_utf8_lossy(&text), name))
        };
        self.changed_files().into_iter().filter(has).collect()
    }

    /// Requires the release's changes in all that the jar's `classes` reach, and in the files that have a `foreign` name.
    pub(super) fn require(&mut self, classes: &BTreeSet<&str>, foreign: &[&str]) {
        let files: BTreeSet<_> = foreign.iter().flat_map(|name| self.files_with(name)).collect();
        let reached = self.fixed.callees(self.fixed.in_classes(classes), &|_| true);
        let is_required = |id: &&Id| reached.contains(*id) || files.contains(self.fixed.file(id));
        self.required = self.changed.iter().filter(is_required).cloned().collect();
    }

    /// A port in which its files, and those that their changed methods need, are as the fixed release has them.
    pub(super) fn completed(&self, port: &Changes) -> Changes {
        let own = self.changed.iter().filter(|id| port.contains_key(Path::new(self.fixed.file(id))));
        let needed = &self.fixed.reached(&own.cloned().collect()) & &self.fixed.changed(&self.running);
        let files = needed
            .iter()
            .map(|id| self.fixed.file(id))
            .filter(|file| suture_advisory::recipe::is_inner_path(file));
        differing(&self.trees, files.map(PathBuf::from).chain(port.keys().cloned()))
    }

    /// The files of a port, and those in which the release changes the code around their changed methods.
    pub(super) fn neighbours(&self, port: &Changes) -> BTreeSet<PathBuf> {
        let own = self.changed.iter().filter(|id| port.contains_key(Path::new(self.fixed.file(id))));
        let near = &self.around(&own.cloned().collect()) & &self.changed;
        near.iter().map(|id| self.fixed.file(id).into()).chain(port.keys().cloned()).collect()
    }

    fn around(&self, own: &Ids) -> Ids {
        &self.fixed.around(own) | &self.required
    }

    /// The source files that upstream has added since the running version.
    fn new_files(&self) -> BTreeSet<&str> {
        let mut all = &self.fixed.files() - &self.running.files();
        all.retain(|file| suture_advisory::recipe::is_inner_path(file));
        all
    }

    /// Those of them that a jar lacks. Later tests may use them.
    pub(super) fn lacked_by(&self, jar: &Jar<&[u8]>) -> Changes {
        let files = self.new_files().into_iter().map(PathBuf::from);
        differing(
            &self.trees,
            files.filter(|file| jar.summary(&file.with_extension("class").to_string_lossy()).is_none()),
        )
    }

    /// A port with the imports and files that it names, if upstream has added them since the running version.
    pub(super) fn with_new_names(&self, mut port: Changes) -> Changes {
        for (file, [old, new]) in
            port.iter_mut().filter(|(file, _)| file.extension().is_some_and(|end| end == "java"))
        {
            let released = read(&self.trees[1], file);
            if let [Some(old), Some(ported), Some(released)] =
                [&*old, &*new, &released].map(|side| str::from_utf8(side.as_ref()?).ok())
            {
                *new = Some(with_imports([old, ported, released]).into_bytes().into());
            }
        }
        let mut new = self.new_files();
        new.retain(|file| !port.contains_key(Path::new(file)));
        let mut texts: Vec<_> = port.values().filter_map(|[_, text]| text.clone()).collect();
        while let Some(text) = texts.pop() {
            let text = String::from_utf8_lossy(&text);
            let is_named = |file: &&str| {
                Path::new(file).file_stem().is_some_and(|name| mentions(&text, &name.to_string_lossy()))
            };
            let added = differing(&self.trees, new.extract_if(.., is_named).map(PathBuf::from));
            texts.extend(added.values().filter_map(|[_, text]| text.clone()));
            port.extend(added);
        }
        port
    }

    /// The methods that a port changes. Its jar has only those siblings in which it changes something.
    fn edited(&self, port: &Methods) -> Ids {
        let mut all = port.changed(&self.running);
        all.retain(|id| !port.file(id).is_empty());
        all
    }

    /// `ports` are the port in its trial and by itself, and `picked` is the jar with its commits or its recipe.
    pub(super) fn doubt(&self, ports: &[(Changes, Rc<Methods>)], picked: Option<&Methods>) -> Option<Doubt> {
        if self.changed.is_empty() {
            return Some(Doubt::unknown(&format!("{} changes no method", self.release)));
        }
        let (mut lacking, mut untouched) = (self.fixed.reached(&self.changed), self.changed.clone());
        for (changes, methods) in ports {
            // Another compiler makes other code of the same source.
            let has_source = |file: &Path| {
                let ours =
                    changes.get(file).map_or_else(|| read(&self.trees[0], file), |[_, new]| new.clone());
                ours.is_some() && ours == read(&self.trees[1], file)
            };
            lacking = &lacking & &self.fixed.changed(methods);
            lacking.retain(|id| !has_source(self.fixed.file(id).as_ref()));
            untouched = &untouched - &self.edited(methods);
        }
        // A test can't stand in for a change that the release makes around the commits' own methods.
        let own = picked.map_or_default(|picked| &self.edited(picked) & &self.changed);
        let missed = &self.around(&own) & &(&untouched & &lacking);
        let is_testable = !own.is_empty() && missed.is_empty();
        // A reason names only the first few, so those nearest to the fix come first.
        let of_release = &(&lacking & &self.changed) - &missed;
        let earlier = &lacking - &self.changed;
        Doubt::about(
            &self.release,
            &[missed, of_release, earlier].map(|ids| self.fixed.shown(&ids)).concat(),
            is_testable,
        )
    }

    /// The newest release of the line, and its further changes to the patched methods and their callees.
    pub(super) fn later(
        &self,
        sources: &mut Sources,
        published: &mut Published,
        port: Option<&Methods>,
    ) -> Result<(String, Vec<String>), BuildError> {
        let newest = sources.newest(&self.release)?;
        let patched = port.map_or_else(|| self.changed.clone(), |port| self.edited(port));
        let later = &self.fixed.callees(patched, &|_| false)
            & &self.fixed.changed(&*published.get(sources, Some(&newest))?);
        Ok((newest, self.fixed.shown(&later)))
    }
}

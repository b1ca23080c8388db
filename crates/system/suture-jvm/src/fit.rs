//! Checks that a delta is for a JVM, and fits it to the other jars and the earlier patches of that JVM.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};
use suture_classes::copies::{self, Prints};
use suture_classes::jar::Jar;
use suture_classes::{ChangedResults, Contents};
use suture_delta::jvm::{Condition, HostClass};
use suture_delta::{Delta, Kind};

use crate::jars::{Window, remembered};
use crate::process::Jvm;
use crate::record::{Listing, Patch};
use crate::refusal::Refusal;
use crate::request;

/// How long a JVM may take to tell where its classes come from.
const ANSWER_MAX: Duration = Duration::from_secs(10);

impl Jvm {
    /// Whether it has the old jar of a delta, or a jar with all classes of that.
    pub fn has_jar_of(&self, delta: &Delta) -> bool {
        self.jars().iter().any(|jar| jar.build_id == delta.meta.old.build_id)
            || self.sources().archives.iter().any(|archive| has_classes_of(&archive.file, delta))
    }

    /// The file of such a jar that its class loader has closed. Only the agent knows those.
    fn closed_jar_of(&self, delta: &Delta) -> Option<std::fs::File> {
        let hosts = delta.meta.kind.classes().into_iter().flat_map(|classes| &classes.hosts);
        let packages: BTreeSet<_> =
            hosts.map(|host| host.name.rsplit_once('/').unwrap_or_default().0.to_owned()).collect();
        let ask = || {
            let request = request::code_sources(self.record()?.serial, &Vec::from_iter(packages));
            self.ask(&request, Instant::now() + ANSWER_MAX, ANSWER_MAX)
        };
        let answer = ask().unwrap_or_default();
        let paths = answer.strip_prefix("sources").unwrap_or_default().split(' ').filter_map(archive_of);
        paths.filter_map(|path| self.open(Path::new(&path))).find(|file| has_classes_of(file, delta))
    }

    /// Checks that a delta is for this JVM, and notes its added classes. Returns it as the agent is to get it.
    pub(crate) fn admit(
        &self,
        id: &str,
        delta: &Delta,
        listing: &mut Listing,
    ) -> Result<(Patch, Delta), Refusal> {
        let (old, prints) = (&delta.meta.old, copies::prints(delta));
        let mut fitted = listing.with_fresh_names(delta).into_owned();
        let wrong_build = || self.wrong_build(id, delta, &prints);
        let Kind::Jar(classes) = &mut fitted.meta.kind else { return Err(wrong_build()) };
        if !self.has_jar_of(delta) {
            let file = self.closed_jar_of(delta).ok_or_else(wrong_build)?;
            let jars = Window::of(&file)
                .into_iter()
                .flat_map(|whole| whole.parts())
                .filter_map(|(_, part)| part.jar());
            classes
                .conditions
                .extend(jars.flat_map(|jar| suture_classes::closed_jar_conditions(delta, &jar)));
        }
        classes.conditions.extend(self.stored_results(delta));
        classes.conditions.extend(self.other_versions(delta));
        let classes = classes.clone();
        for class in &classes.added {
            let digest = digest(fitted.content(class.content).unwrap_or_default());
            if listing.added.insert(class.name.clone(), digest.clone()).is_some_and(|before| before != digest)
            {
                let why = format!(
                    "an earlier patch has added another class {}, which a JVM can't forget",
                    class.name.replace('/', ".")
                );
                let help = "give the class another name in the fix, or restart the process";
                return Err(Refusal::new("foreign-code", why, help));
            }
        }
        let patch = Patch {
            id: id.to_owned(),
            name: old.name.clone(),
            build_id: old.build_id.clone(),
            is_on: false,
            was_on: false,
            changed_at: 0,
            by: String::new(),
            functions: delta.meta.report.changed.iter().map(|method| method.name.clone()).collect(),
            hosts: classes.hosts.iter().map(|host| host.name.clone()).collect(),
            bases: delta.meta.on.clone(),
            prints,
            conditions: classes.conditions,
        };
        Ok((patch, fitted))
    }

    fn wrong_build(&self, id: &str, delta: &Delta, prints: &Prints) -> Refusal {
        let (old, jars) = (&delta.meta.old, self.jars());
        let other = jars
            .iter()
            .find(|jar| jar.is_version_of(&old.name))
            .map(|jar| format!("; its {} is build {}", jar.name().escape_debug(), jar.build_id));
        let other = other.or_else(|| {
            let (jar, class) = self.copies(id, prints).into_iter().next()?;
            let class = class.replace('/', ".");
            Some(format!("; its {} has the old code as {}", jar.name().escape_debug(), class.escape_debug()))
        });
        Refusal::new(
            "wrong-build",
            format!("no jar of the process is build {}{}", old.build_id, other.unwrap_or_default()),
            "make the delta against the jar that runs; `suture ps --json` shows the build-ids",
        )
    }

    /// The refusals for the hosts in other jars than the delta's own, if the JVM has them in another version.
    fn other_versions(&self, delta: &Delta) -> Vec<Condition> {
        let (own, hosts) =
            (Contents::of(delta), delta.meta.kind.classes().into_iter().flat_map(|all| &all.hosts));
        let differs = |host: &&HostClass| {
            let of_jar = |jar: &Jar<Window>| {
                Vec::from_iter(jar.read(&format!("{}.class", host.name)).map(|file| digest(&file)))
            };
            let (found, old) =
                (self.search(&format!("class {}", host.name), &of_jar), delta.content(host.old));
            found.iter().any(|(_, found)| Some(found) != old.map(digest).as_ref())
        };
        let foreign = hosts.filter(|host| !own.is_empty() && !own.has(&host.name));
        foreign
            .filter(differs)
            .map(|host| certain(&host.name, "is in another jar, of which the JVM has another version"))
            .collect()
    }

    /// The conditions under which its other jars and directories have stored a result that the delta changes.
    fn stored_results(&self, delta: &Delta) -> Vec<Condition> {
        let (mut all, mut seen, mut entries) =
            (Vec::new(), BTreeSet::new(), ChangedResults::entries(delta).to_owned());
        // Each round reads the classes that call a method of the round before.
        while !entries.is_empty() {
            let results = ChangedResults::of(delta, &entries);
            let of_jar = |jar: &Jar<Window>| {
                let paths = jar
                    .names()
                    .filter(|path| path.strip_suffix(".class").is_some_and(|name| results.is_foreign(name)));
                Vec::from_iter(serde_json::to_string(
                    &results.follow(paths.filter_map(|path| jar.read(path).ok())),
                ))
            };
            let answers = self.search(
                &format!("results {} {}", delta.meta.old.build_id, digest(entries.as_bytes())),
                &of_jar,
            );
            let mut found: Vec<_> =
                answers.iter().filter_map(|(_, text)| serde_json::from_str(text).ok()).collect();
            found.extend(self.sources().directories.iter().map(|own| results.follow(own.class_files())));
            entries.clear();
            for (conditions, next) in found {
                all.extend(conditions);
                entries.extend(
                    next.into_iter().filter(|entry| seen.insert(ChangedResults::subject(entry).to_owned())),
                );
            }
        }
        all
    }
}

impl Listing {
    /// Whether the class of this name that a patch has added has this file. `None` if no patch has added one.
    pub(crate) fn has_class(&self, name: &str, file: &[u8]) -> Option<bool> {
        self.added.get(name).map(|known| *known == digest(file))
    }

    /// A delta in which no added class has the name of another one that the JVM has got.
    pub(crate) fn with_fresh_names<'d>(&self, delta: &'d Delta) -> Cow<'d, Delta> {
        suture_classes::with_fresh_names(delta, &|name, file| self.has_class(name, file) == Some(false))
            .map_or(Cow::Borrowed(delta), Cow::Owned)
    }
}

/// A refusal that needs no fact.
pub(crate) fn certain(class: &str, why: &str) -> Condition {
    Condition { function: class.replace('/', "."), why: why.to_owned(), facts: Vec::new(), refuses: true }
}

fn digest(file: &[u8]) -> String {
    hex::encode(&Sha256::digest(file)[..16])
}

/// Whether an archive, or a jar in it, has the classes of a delta's old jar.
fn has_classes_of(file: &std::fs::File, delta: &Delta) -> bool {
    let (old, first) = (&delta.meta.old, delta.meta.kind.classes().and_then(|classes| classes.hosts.first()));
    let host = format!("{}.class", first.map_or("", |host| &host.name));
    let has_them = |jar: &Jar<Window>| {
        jar.build_id() == old.build_id
            || jar.names().any(|path| path.ends_with(&host)) && Contents::of(delta).are_in(jar)
    };
    // The delta of an earlier release lists no classes, and has a question of its own.
    let question =
        format!("classes {} {}", old.build_id, Contents::of(delta).has(host.trim_end_matches(".class")));
    !remembered(file, &question, &|jar| Vec::from_iter(has_them(jar).then(String::new))).is_empty()
}

/// The outermost file of a code source, such as `jar:file:/app.jar!/lib/a.jar!/`.
fn archive_of(url: &str) -> Option<String> {
    let path =
        ["file:", "nested:"].iter().find_map(|scheme| url.trim_start_matches("jar:").strip_prefix(scheme))?;
    let path = path.split('!').next()?.trim_end_matches('/');
    Some(percent_encoding::percent_decode_str(path).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_code_source_names_its_outermost_file() {
        for url in
            ["file:/a%20b.jar", "jar:file:/a%20b.jar!/lib/c.jar!/", "jar:nested:/a%20b.jar/!lib/c.jar!/"]
        {
            assert_eq!(super::archive_of(url).as_deref(), Some("/a b.jar"), "{url}");
        }
        assert_eq!(super::archive_of("jrt:/java.sql"), None);
    }
}

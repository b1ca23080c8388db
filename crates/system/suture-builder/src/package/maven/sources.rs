//! The sources jars of an artifact, and the libraries that its compiler needs.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::{Releases, is_inner_path};
use suture_classes::jar::{Jar, is_description};

use super::{Coordinates, add_available, copy_dependencies, copy_each, copy_jars, maven, write_project};
use crate::changes::{Changes, Upstream, differing};
use crate::cleanup::WorkDirectory;
use crate::error::BuildError;
use crate::package::jar_coverage::raised_dependencies;
use crate::package::watched;

const SOURCES: &str = "sources";
const POM_FILE: &str = "effective.xml";
const EFFECTIVE_POM: &str = "org.apache.maven.plugins:maven-help-plugin:3.5.2:effective-pom";

/// Fetches the releases of an artifact.
pub struct Sources {
    /// The version that runs.
    pub running: Coordinates,
    directory: WorkDirectory,
    /// The version that each version or range has led to, or what Maven has said.
    resolved: BTreeMap<String, Result<String, String>>,
    /// The same for the ranges to the end of a line, whose releases are needed without their sources.
    newest: BTreeMap<String, Result<String, String>>,
    /// Its POM with all that it inherits. It is empty if Maven can't tell.
    pom: OnceCell<String>,
    /// Other artifacts of its project. Its jars and trees have their classes and Java files too.
    pub(super) siblings: Vec<Self>,
    /// The versions whose trees have got those files.
    joined: BTreeSet<String>,
}

/// The range from a release to the end of its line.
fn since(release: &str) -> String {
    format!("[{release},{}.999999]", release.split('.').take(2).collect::<Vec<_>>().join("."))
}

fn failed() -> impl FnOnce(std::io::Error) -> BuildError {
    BuildError::doing("fetching the sources of the jar")
}

/// The regular files below a directory.
pub(super) fn files(tree: &Path) -> BTreeSet<PathBuf> {
    let entries =
        walkdir::WalkDir::new(tree).into_iter().flatten().filter(|entry| entry.file_type().is_file());
    entries.filter_map(|entry| Some(entry.path().strip_prefix(tree).ok()?.to_owned())).collect()
}

pub(super) fn write(file: &Path, content: &[u8]) -> std::io::Result<()> {
    fs::create_dir_all(suture_os::files::directory_of(file)).and_then(|()| fs::write(file, content))
}

impl Sources {
    pub(super) fn new(running: Coordinates) -> Result<Self, BuildError> {
        Ok(Self {
            running,
            directory: WorkDirectory::new(tempfile::tempdir().map_err(failed())?),
            resolved: BTreeMap::new(),
            newest: BTreeMap::new(),
            pom: OnceCell::new(),
            siblings: Vec::new(),
            joined: BTreeSet::new(),
        })
    }

    /// The name of the artifact, without its group.
    pub fn artifact(&self) -> &str {
        &self.running.0[1]
    }

    /// The same artifact together with others of its group and version, unless one of them isn't published.
    pub fn with_siblings(&self, artifacts: &BTreeSet<String>) -> Result<Self, BuildError> {
        let ([group, _, version], mut all) = (&self.running.0, Self::new(self.running.clone())?);
        for name in artifacts.iter().map(|artifact| format!("{group}:{artifact}:{version}")) {
            let unknown = || self.running.missing(version, format!("{name} is no name of Maven"));
            all.siblings.push(Self::new(Coordinates::parse(&name).ok_or_else(unknown)?)?);
        }
        all.tree(None).map(|_| all)
    }

    /// Whether a file name is that of a jar of a sibling.
    pub fn is_sibling(&self, file: &str, version: &str) -> bool {
        self.siblings.iter().any(|own| own.running.in_version(version).is_ok_and(|own| own.file() == file))
    }

    /// Fetches in one run of Maven what a comparison with the releases of these fixes needs. Each part that fails is tried again later.
    pub fn prefetch(&mut self, fixes: &[FixLocation]) -> Result<(), BuildError> {
        let mut wanted = BTreeSet::from([self.running.version().to_owned()]);
        let (mut with_libraries, mut lines) = (wanted.clone(), BTreeSet::new());
        for fix in fixes {
            let release = fix.release.as_ref().unwrap_or(&fix.version);
            if self.running.in_version(release).is_ok() {
                let pair = [release.clone(), self.before(release)];
                with_libraries.extend(
                    pair.clone().into_iter().filter(|_| fix.recipe.is_none() && fix.release.is_some()),
                );
                wanted.extend(pair);
                lines.insert(since(release));
            }
        }
        let kind = self.running.1.as_deref();
        let alone = wanted
            .iter()
            .map(|own| [kind, Some(SOURCES)].map(|kind| self.artifact_of(own, kind).element(false)).concat());
        let lists = alone
            .chain(lines.iter().map(|own| self.artifact_of(own, kind).element(false)))
            .chain(with_libraries.iter().map(|own| self.artifact_of(own, kind).element(true)))
            .collect::<Vec<_>>();
        let place = tempfile::tempdir_in(self.directory.path()).map_err(failed())?;
        let mut directories = copy_each(&lists, &self.pom_request(), place.path())?.into_iter();
        for (wanted, directory) in wanted.iter().zip(&mut directories) {
            if let Ok(version) = self.store(&directory)? {
                let jar = self.running.in_version(&version)?.file();
                // Otherwise `jar` fetches it.
                let _ = fs::rename(directory.join(&jar), self.directory.path().join(jar));
                self.resolved.extend([wanted, &version].map(|key| (key.clone(), Ok(version.clone()))));
            }
        }
        for (line, directory) in lines.into_iter().zip(&mut directories) {
            self.newest.extend(self.keep_jar(&directory).map(|version| (line, Ok(version))));
        }
        for (wanted, directory) in with_libraries.iter().zip(directories) {
            if let Some(Ok(version)) = self.resolved.get(wanted) {
                // Otherwise `among_libraries` fetches them.
                let _ = fs::rename(directory, self.libraries_of(version));
            }
        }
        self.pom = fs::read_to_string(place.path().join(POM_FILE)).map_or_default(OnceCell::from);
        Ok(())
    }

    fn libraries_of(&self, version: &str) -> PathBuf {
        self.directory.path().join(format!("{version} with libraries"))
    }

    /// The path of a release's jar, beside those that it requires.
    pub fn among_libraries(&self, version: &str) -> Result<PathBuf, BuildError> {
        let (release, directory) = (self.running.in_version(version)?, self.libraries_of(version));
        let path = directory.join(release.file());
        if path.exists() { Ok(path) } else { release.copy_into(&directory) }
    }

    /// The jars that the later release requires in other versions, if their changes may concern it.
    pub fn raised_dependencies(
        &self,
        Releases { from, to, .. }: &Releases,
    ) -> Result<Vec<String>, BuildError> {
        raised_dependencies([&self.among_libraries(from)?, &self.among_libraries(to)?], [from, to])
    }

    /// The published name of a release. Advisories often leave out a suffix, such as that of Jetty's `9.4.56.v20240826`.
    pub fn published_name(&mut self, release: &str) -> Result<String, BuildError> {
        let suffix = |version: &str| {
            version
                .trim_start_matches(|c: char| c.is_ascii_digit() || c == '.')
                .chars()
                .take(2)
                .collect::<String>()
        };
        let kind = suffix(self.running.version()).replace(|c: char| c.is_ascii_digit(), "");
        if kind.is_empty() || !suffix(release).is_empty() || self.running.in_version(release).is_err() {
            return Ok(release.to_owned());
        }
        match self.unpack(&format!("[{release},{release}.1)")) {
            Ok(found) if found.starts_with(release) && suffix(&found).starts_with(&kind) => Ok(found),
            Err(error @ BuildError::Interrupted { .. }) => Err(error),
            _ => Ok(release.to_owned()),
        }
    }

    /// The range from the running version up to a release.
    fn before(&self, release: &str) -> String {
        format!("[{},{release})", self.running.version())
    }

    /// A version or a range of the artifact.
    fn artifact_of(&self, wanted: &str, classifier: Option<&str>) -> Coordinates {
        let [group, artifact, _] = &self.running.0;
        Coordinates([group, artifact, wanted].map(str::to_owned), classifier.map(str::to_owned))
    }

    /// The release before this one, if both are of one line, or each begins one. Otherwise it need not be an ancestor.
    pub fn previous(&mut self, release: &str) -> Result<Option<String>, BuildError> {
        let found = self.unpack(&self.before(self.running.in_version(release)?.version()))?;
        let numbers = |version: &str| version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
        let [before, after]: [Vec<u64>; 2] = [&found, release].map(numbers);
        // A pre-release may have the fix already.
        let begins_line = |numbers: &[u64]| numbers.iter().skip(2).all(|number| *number == 0);
        let shared = if begins_line(&before) && begins_line(&after) { 1 } else { 2 };
        let is_ancestor = before != after && before.get(..shared) == after.get(..shared);
        Ok((is_ancestor || found == self.running.version()).then_some(found))
    }

    /// The last release of the same line.
    pub fn newest(&mut self, release: &str) -> Result<String, BuildError> {
        let line = since(self.running.in_version(release)?.version());
        if !self.newest.contains_key(&line) {
            let into = tempfile::tempdir_in(self.directory.path()).map_err(failed())?;
            let wanted = self.artifact_of(&line, self.running.1.as_deref()).element(false);
            let found = copy_dependencies(&wanted, into.path())?
                .and_then(|()| self.keep_jar(into.path()).ok_or_else(|| "it has no jar".to_owned()));
            self.newest.insert(line.clone(), found);
        }
        Ok(self.newest[&line].clone().map_err(|said| self.running.missing(&line, said))?)
    }

    /// Takes the jar in a directory for [`Self::jar`], and returns its version.
    fn keep_jar(&self, directory: &Path) -> Option<String> {
        let end = self.running.1.as_ref().map_or_default(|kind| format!("-{kind}")) + ".jar";
        let version = self.version_in(directory, &end)?;
        let jar = self.running.in_version(&version).ok()?.file();
        fs::rename(directory.join(&jar), self.directory.path().join(jar)).ok().map(|()| version)
    }

    /// The version of the artifact's file with this end.
    fn version_in(&self, directory: &Path, end: &str) -> Option<String> {
        let start = format!("{}-", self.artifact());
        let version =
            |file: &PathBuf| Some(file.to_str()?.strip_prefix(&start)?.strip_suffix(end)?.to_owned());
        files(directory).iter().filter_map(version).find(|found| is_inner_path(found))
    }

    /// The published jar of a release, or of the running version.
    pub fn jar(&self, version: Option<&str>) -> Result<Vec<u8>, BuildError> {
        let (release, into) =
            (self.running.in_version(version.unwrap_or(self.running.version()))?, self.directory.path());
        if !into.join(release.file()).exists() {
            copy_dependencies(&release.element(false), into)?
                .map_err(|said| self.running.missing(release.version(), said))?;
        }
        let own = fs::read(into.join(release.file())).map_err(failed())?;
        let siblings =
            self.siblings.iter().map(|sibling| sibling.jar(version)).collect::<Result<Vec<_>, _>>()?;
        if siblings.is_empty() {
            return Ok(own);
        }
        suture_classes::siblings::join(&own, &siblings, false)
            .map_err(|error| failed()(std::io::Error::other(error)))
    }

    /// Returns the version, of which the last counts if `wanted` is a range.
    fn unpack(&mut self, wanted: &str) -> Result<String, BuildError> {
        if !self.resolved.contains_key(wanted) {
            let result = self.download(wanted)?;
            self.resolved.extend(result.iter().map(|version| (version.clone(), result.clone())));
            self.resolved.insert(wanted.to_owned(), result);
        }
        Ok(self.resolved[wanted].clone().map_err(|said| self.running.missing(wanted, said))?)
    }

    fn download(&self, wanted: &str) -> Result<Result<String, String>, BuildError> {
        let into = tempfile::tempdir().map_err(failed())?;
        match copy_dependencies(&self.artifact_of(wanted, Some(SOURCES)).element(false), into.path())? {
            Ok(()) => self.store(into.path()),
            Err(said) => Ok(Err(said)),
        }
    }

    /// Unpacks the sources jar in a directory, and returns its version.
    fn store(&self, directory: &Path) -> Result<Result<String, String>, BuildError> {
        let artifact = &self.running.0[1];
        let Some(version) = self.version_in(directory, "-sources.jar") else {
            return Ok(Err("it has no sources jar".to_owned()));
        };
        if matches!(self.resolved.get(&version), Some(Ok(_))) {
            return Ok(Ok(version));
        }
        let content =
            fs::read(directory.join(format!("{artifact}-{version}-sources.jar"))).map_err(failed())?;
        let damaged = |error| failed()(std::io::Error::other(error));
        let jar = Jar::open(content.as_slice(), content.len() as u64).map_err(damaged)?;
        for name in jar.names().filter(|name| is_inner_path(name) && !is_description(name)) {
            let mut content = jar.read(name).map_err(damaged)?;
            // Line ends depend on the machine that made the release.
            if let Some(text) = str::from_utf8(&content).ok().filter(|_| super::javac::is_java(name.as_ref()))
            {
                content = suture_text::with_line_feeds(text).into_owned().into();
            }
            write(&self.directory.path().join(&version).join(name), &content).map_err(failed())?;
        }
        Ok(Ok(version))
    }

    /// Puts the running jar into a directory, with the libraries that it was compiled against.
    pub(super) fn libraries(&self, into: &Path) -> Result<PathBuf, BuildError> {
        let (own, optional) = (self.running.element(true), self.uninherited(false)?);
        // Most files compile without the optional ones, of which some may be unpublished.
        if optional.is_empty() || copy_dependencies(&(own + &optional.concat()), into)?.is_err() {
            let path = self.among_libraries(self.running.version())?;
            copy_jars(suture_os::files::directory_of(&path), into).map_err(failed())?;
            add_available(&optional, into)?;
        }
        Ok(into.join(self.running.file()))
    }

    /// Puts the libraries of the jar's tests into a directory, with `JUnit`'s launcher.
    pub(super) fn test_libraries(&self, into: &Path) -> Result<(), BuildError> {
        let launcher = Coordinates::parse(super::junit::LAUNCHER).map(|launcher| launcher.element(false));
        let least = self.running.element(true) + &launcher.unwrap_or_default();
        // Some libraries of tests are unpublished modules of the project.
        let others = self.uninherited(true)?;
        if copy_dependencies(&(least.clone() + &others.concat()), into)?.is_err() {
            copy_dependencies(&least, into)?
                .map_err(|said| BuildError::doing("fetching JUnit")(std::io::Error::other(said)))?;
            add_available(&others, into)?;
        }
        Ok(())
    }

    /// The address of the Git repository that its POM names.
    pub fn repository(&self) -> Result<Option<String>, BuildError> {
        self.pom().map(repository)
    }

    fn uninherited(&self, with_tests: bool) -> Result<Vec<String>, BuildError> {
        Ok(optional_dependencies(self.pom()?, with_tests).iter().map(|found| found.element(true)).collect())
    }

    /// Maven only reads the artifact's POM here. As the project of a build, it would load its extensions.
    fn pom_request(&self) -> [String; 3] {
        [
            EFFECTIVE_POM.to_owned(),
            format!("-Doutput={POM_FILE}"),
            format!("-Dartifact={}", self.running.0.join(":")),
        ]
    }

    fn pom(&self) -> Result<&str, BuildError> {
        if let Some(text) = self.pom.get() {
            return Ok(text);
        }
        let place = tempfile::tempdir().map_err(failed())?;
        write_project("fix", "", place.path())?;
        let answered = watched(&mut |_| (), |watch, _| maven(watch, &self.pom_request(), place.path()))?;
        let text = answered.ok().and_then(|()| fs::read_to_string(place.path().join(POM_FILE)).ok());
        Ok(self.pom.get_or_init(|| text.unwrap_or_default()))
    }
}

/// Maven appends the path of a module to the addresses that it inherits.
fn repository(pom: &str) -> Option<String> {
    let document = roxmltree::Document::parse(pom).ok()?;
    let scm = document.root_element().children().find(|node| node.has_tag_name("scm"))?;
    let address = scm
        .children()
        .find(|node| node.has_tag_name("connection"))?
        .text()?
        .trim()
        .strip_prefix("scm:git:")?;
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let address = address.split_once('@').map_or(address, |(_, rest)| rest).replacen(':', "/", 1);
    let parts: Vec<_> = address.split('/').collect();
    let path = match parts[0] {
        "github.com" | "bitbucket.org" => parts.get(..3)?.join("/").trim_end_matches(".git").to_owned(),
        _ => parts[..parts
            .iter()
            .position(|part| part.strip_suffix(".git").is_some())
            .map_or(parts.len(), |at| at + 1)]
            .join("/"),
    };
    is_inner_path(&path).then(|| format!("https://{path}"))
}

impl Upstream for Sources {
    fn tree(&mut self, version: Option<&str>) -> Result<PathBuf, BuildError> {
        let checked = self.running.in_version(version.unwrap_or(self.running.version()))?;
        let version = self.unpack(checked.version())?;
        let tree = self.directory.path().join(&version);
        for sibling in self.siblings.iter_mut().filter(|_| !self.joined.contains(&version)) {
            let theirs = sibling.tree(Some(&version))?;
            for file in
                files(&theirs).iter().filter(|file| super::javac::is_java(file) && !tree.join(file).exists())
            {
                fs::read(theirs.join(file))
                    .and_then(|text| write(&tree.join(file), &text))
                    .map_err(failed())?;
            }
        }
        self.joined.insert(version);
        Ok(tree)
    }

    /// Documents, and files that only state the version, are left out.
    fn between(&mut self, Releases { from, to, .. }: &Releases) -> Result<Changes, BuildError> {
        let trees = [self.tree(Some(from))?, self.tree(Some(to))?];
        let mut changes = differing(&trees, &files(&trees[0]) | &files(&trees[1]));
        changes.retain(|path, sides| !super::is_stamp_or_document(path, sides, [from, to]));
        Ok(changes)
    }
}

/// The dependencies in a POM that its users don't inherit. The launcher has its own version of `JUnit`.
fn optional_dependencies(pom: &str, with_tests: bool) -> Vec<Coordinates> {
    let Ok(document) = roxmltree::Document::parse(pom) else { return Vec::new() };
    let lists = document.root_element().children().filter(|node| node.has_tag_name("dependencies"));
    let read = |dependency: roxmltree::Node<'_, '_>| {
        let value = |name| dependency.children().find(|node| node.has_tag_name(name))?.text();
        let is_wanted = match value("scope") {
            None | Some("compile") => value("optional") == Some("true"),
            Some("runtime") => with_tests && value("optional") == Some("true"),
            Some("test") => with_tests && !value("groupId")?.contains("junit"),
            Some(scope) => scope == "provided",
        };
        let classifier = value("classifier").map_or_default(|name| format!(":jar:{name}"));
        let name = [value("groupId")?, value("artifactId")?, value("version")?].join(":") + &classifier;
        Coordinates::parse(&name).filter(|_| is_wanted && value("type").is_none_or(|kind| kind == "jar"))
    };
    lists.flat_map(|list| list.children()).filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_is_read_without_the_path_of_its_module() {
        let read = |address| {
            repository(&format!("<project><scm><connection>scm:{address}</connection></scm></project>"))
        };
        for address in [
            "git:git@github.com:a/b.git/core",
            "git:git://github.com/a/b/core",
            "git:ssh://git@github.com/a/b",
        ] {
            assert_eq!(read(address).as_deref(), Some("https://github.com/a/b"), "{address}");
        }
        assert_eq!(
            read("git:https://example.org/repos/b.git/core").as_deref(),
            Some("https://example.org/repos/b.git")
        );
        assert_eq!(
            ["svn:https://example.org/b", "git:file:///etc", "git:https://a/../b"].map(read),
            [None, None, None]
        );
    }

    #[test]
    fn a_release_gets_the_suffix_that_maven_has_published() {
        let running = Coordinates::parse("org.eclipse.jetty:jetty-io:9.4.53.v20231009").unwrap();
        let mut sources = Sources::new(running).unwrap();
        let names =
            ["9.4.56", "9.4.55.v20240627", "9.4.999"].map(|name| sources.published_name(name).unwrap());
        assert_eq!(names, ["9.4.56.v20240826", "9.4.55.v20240627", "9.4.999"]);
    }

    #[test]
    fn a_pom_is_read_although_it_names_jars_by_the_detected_platform() {
        let sources =
            Sources::new(Coordinates::parse("io.netty:netty-handler:4.1.113.Final").unwrap()).unwrap();
        assert_eq!(sources.repository().unwrap().as_deref(), Some("https://github.com/netty/netty"));
    }

    #[test]
    fn an_unpublished_library_leaves_out_no_other() {
        let lists = ["org.example.none:none:1", "org.slf4j:slf4j-api:1.7.30"]
            .map(|name| Coordinates::parse(name).unwrap().element(true));
        let into = tempfile::tempdir().unwrap();
        add_available(&lists, into.path()).unwrap();
        assert_eq!(files(into.path()), ["~slf4j-api-1.7.30.jar".into()].into());
    }

    #[test]
    fn only_the_compiler_needs_optional_and_provided_jars() {
        let all = [
            ("plain", ""),
            ("optional", "<optional>true</optional>"),
            ("provided", "<scope>provided</scope>"),
            ("test", "<scope>test</scope><optional>true</optional>"),
            ("logger", "<scope>runtime</scope><optional>true</optional>"),
            ("native", "<scope>provided</scope><classifier>${os}</classifier>"),
        ];
        let all = all.map(|(name, more)| {
            format!("<dependency><groupId>g</groupId><artifactId>{name}</artifactId><version>1</version>{more}</dependency>")
        });
        let pom = format!("<project xmlns='x'><dependencies>{}</dependencies></project>", all.concat());
        assert_eq!(optional_dependencies(&pom, true).len(), 4);
        let found = optional_dependencies(&pom, false);
        assert_eq!(
            found.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["g:optional:1", "g:provided:1"]
        );
    }
}

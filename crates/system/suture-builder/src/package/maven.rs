//! Fetches jars with `mvn`, so that the user's mirrors and logins count.

mod javac;
pub mod junit;
pub mod rebuild;
pub(super) mod release;
pub mod sources;
mod undeclared;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_classes::jar::{Jar, is_description};
use suture_fleet_api::software::Component;

use super::jars::Jars;
use super::{tool, watched};
use crate::changes::Content;
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::patch;
use suture_identify::{Contents, classifier};

const PLUGIN: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0";
/// The name that os-maven-plugin has for this machine's CPU.
const DETECTED_ARCH: &str = if cfg!(target_arch = "aarch64") { "aarch_64" } else { "x86_64" };
/// Repositories beside Maven Central, each after a part of the coordinates that it has.
const REPOSITORIES: [(&str, &str); 6] = [
    ("org.hyperledger.besu", "https://hyperledger.jfrog.io/artifactory/besu-maven/"),
    ("tech.pegasys.teku", "https://artifacts.consensys.net/public/teku/maven/"),
    ("tech.pegasys", "https://artifacts.consensys.net/public/maven/maven/"),
    ("io.libp2p", "https://dl.cloudsmith.io/public/libp2p/jvm-libp2p/maven/"),
    ("io.confluent", "https://packages.confluent.io/maven/"),
    ("-ccs", "https://packages.confluent.io/maven/"),
];

/// One version of a jar: its group, its name, that version, and its classifier. No part has a character with a meaning in XML or in a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coordinates([String; 3], Option<String>);

impl fmt::Display for Coordinates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(":"))?;
        self.1.iter().try_for_each(|classifier| write!(f, ":jar:{classifier}"))
    }
}

impl Coordinates {
    /// Reads `GROUP:ARTIFACT:VERSION[:jar:CLASSIFIER]`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let is_plain = |part: &str| {
            part.starts_with(|first: char| first.is_ascii_alphanumeric())
                && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_+".contains(&byte))
        };
        let parts: Vec<_> =
            text.split(':').map(|part| is_plain(part).then_some(part)).collect::<Option<_>>()?;
        match parts.split_first_chunk()? {
            (main, []) => Some(Self(main.map(str::to_owned), None)),
            (main, ["jar", classifier]) => {
                Some(Self(main.map(str::to_owned), Some((*classifier).to_owned())))
            }
            _ => None,
        }
    }

    /// The last release in the line of this version.
    pub fn newest_release(self) -> Option<String> {
        sources::Sources::new(self.clone()).and_then(|mut sources| sources.newest(self.version())).ok()
    }

    /// Those that Maven has written into a jar.
    pub(super) fn of_jar(content: &[u8], path: &str) -> Option<Self> {
        let (components, ..) =
            Contents::of_jar(&Jar::open(content, content.len() as u64).ok()?, path).into_parts();
        Self::parse(&coordinates(components.first()?, path))
    }

    pub(super) fn name(&self) -> String {
        self.0[..2].join(":")
    }

    /// Its version.
    pub fn version(&self) -> &str {
        &self.0[2]
    }

    fn file(&self) -> String {
        format!("{}.jar", [&self.0[1..], self.1.as_slice()].concat().join("-"))
    }

    /// Its entry among the dependencies of a POM.
    fn element(&self, is_transitive: bool) -> String {
        const ALONE: &str =
            "<exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>";
        let ([group, artifact, version], classifier) = (&self.0, self.1.as_deref().unwrap_or_default());
        format!(
            "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version>\
             <classifier>{classifier}</classifier>{}</dependency>",
            if is_transitive { "" } else { ALONE }
        )
    }

    /// The content that runs, if it has the classes of the published jar at `path`. Without one, that jar.
    ///
    /// Other files may differ, because a patch starts from the content that runs.
    pub(super) fn as_running(&self, path: &Path, runs: Option<&[u8]>) -> Result<Vec<u8>, BuildError> {
        let published = std::fs::read(path).map_err(BuildError::doing("fetching the jars"))?;
        let Some(runs) = runs else { return Ok(published) };
        let other = |why| PackageError::OtherJar { jar: self.to_string(), why };
        let open = |content| {
            Jar::open(content, <[u8]>::len(content) as u64).map_err(|error| other(error.to_string()))
        };
        let (own, its) = (open(&published)?, open(runs)?);
        let is_class = |name: &&str| name.strip_suffix(".class").is_some() && !is_description(name);
        match own
            .names()
            .chain(its.names())
            .filter(is_class)
            .find(|name| own.read(name).ok() != its.read(name).ok())
        {
            Some(name) => Err(other(format!("{} differs", name.escape_debug())).into()),
            None => Ok(runs.to_vec()),
        }
    }

    /// Puts this jar with those that it needs into a directory, and returns its path.
    pub fn copy_into(&self, directory: &Path) -> Result<PathBuf, BuildError> {
        copy_dependencies(&self.element(true), directory)?
            .map_err(|said| self.missing(self.version(), said))?;
        Ok(directory.join(self.file()))
    }

    /// The same, and the version `to` at [`Jars::fixed_beside`], whose content it also returns.
    pub(super) fn fetch(&self, to: &str, into: &Path) -> Result<(PathBuf, Vec<u8>), BuildError> {
        let (fixed, failed) = (self.in_version(to)?, || BuildError::doing("fetching the jars"));
        let (old, place) = (into.join(self.file()), tempfile::tempdir().map_err(failed())?);
        let new = Jars::fixed_beside(&old);
        let directory = suture_os::files::directory_of(&new);
        let fetched = copy_each(&[self, &fixed].map(|own| own.element(true)), &[], place.path())?;
        for ((own, from), into) in [self, &fixed].into_iter().zip(fetched).zip([into, directory]) {
            if from.join(own.file()).exists() {
                copy_jars(&from, into).map_err(failed())?;
            } else {
                // A run of its own tells why it fails.
                copy_dependencies(&own.element(true), into)?
                    .map_err(|said| self.missing(own.version(), said))?;
            }
        }
        std::fs::rename(directory.join(fixed.file()), &new).map_err(failed())?;
        Ok((old, std::fs::read(new).map_err(failed())?))
    }

    /// The diff between the sources of this version and those of `to`, without what their builds have added.
    pub(super) fn source_change(
        &self,
        watch: &Watch,
        to: &str,
        scratch: &Path,
    ) -> Result<Vec<u8>, BuildError> {
        let failed = || BuildError::doing("comparing the sources");
        let sources = |own: &Self| {
            maven(watch, &[format!("{PLUGIN}:copy"), format!("-Dartifact={own}:jar:sources")], scratch)?
                .map_err(|said| self.missing(to, said))?;
            std::fs::read(scratch.join(format!("{}-{}-sources.jar", own.0[1], own.0[2]))).map_err(failed())
        };
        let files = [sources(self)?, sources(&self.in_version(to)?)?];
        let [old, new] = files.each_ref().map(|file| {
            Jar::open(file.as_slice(), file.len() as u64).map_err(|error| self.missing(to, error.to_string()))
        });
        let (jars, sides, mut diff) =
            ([old?, new?], ["old", "new"].map(|side| scratch.join(side)), Vec::new());
        let names: BTreeSet<_> =
            jars.iter().flat_map(Jar::names).filter(|name| !name.starts_with("META-INF/")).collect();
        for name in names {
            let texts = jars.each_ref().map(|jar| jar.read(name).unwrap_or_default());
            if texts[0] != texts[1] && !texts.iter().any(|text| text.contains(&0)) {
                sides
                    .iter()
                    .zip(texts)
                    .try_for_each(|(side, text)| std::fs::write(side, text))
                    .map_err(failed())?;
                diff.extend(patch::between(name, &sides)?);
            }
        }
        Ok(diff)
    }

    /// The same artifact in another version.
    pub fn in_version(&self, to: &str) -> Result<Self, PackageError> {
        let other = Self::parse(&format!("{}:{to}", self.name())).filter(|_| to != "candidate");
        other
            .map(|other| Self(other.0, self.1.clone()))
            .ok_or_else(|| self.missing(to, "that is no version of Maven".to_owned()))
    }

    /// The error for a version that Maven has failed to fetch.
    pub fn missing(&self, to: &str, said: String) -> PackageError {
        PackageError::NoJar { jar: self.to_string(), to: to.to_owned(), said: with_repository(said) }
    }
}

/// The jars with these build-ids and coordinates. One is left out if it can't be fetched, or is published as another build.
pub fn published_jars(names: &BTreeMap<String, String>) -> Vec<Vec<u8>> {
    let wanted: Vec<_> =
        names.iter().filter_map(|(build, name)| Some((build, Coordinates::parse(name)?))).collect();
    let lists: Vec<_> = wanted.iter().map(|(_, name)| name.element(false)).collect();
    let Some(place) = tempfile::tempdir().ok().filter(|_| !lists.is_empty()) else { return Vec::new() };
    let read = |((build, name), directory): (&(&String, Coordinates), PathBuf)| {
        let content = std::fs::read(directory.join(name.file())).ok()?;
        let found = Jar::open(content.as_slice(), content.len() as u64).ok()?.build_id();
        (found == **build).then_some(content)
    };
    wanted.iter().zip(copy_each(&lists, &[], place.path()).unwrap_or_default()).filter_map(read).collect()
}

/// Whether a file of a sources jar is a document, or differs between two releases only in that it states their versions.
pub fn is_stamp_or_document(path: &Path, sides: &[Content; 2], [from, to]: [&str; 2]) -> bool {
    let [old, new] =
        sides.each_ref().map(|side| String::from_utf8_lossy(side.as_deref().unwrap_or_default()));
    let path = path.to_string_lossy();
    path.contains("Version") && old.replace(from, to) == new
        || suture_classes::is_stamp_or_document(&path, [old.as_bytes(), new.as_bytes()])
}

/// Adds the repository of the artifact that a message names, if it is known. That artifact may be a dependency.
fn with_repository(message: String) -> String {
    match REPOSITORIES.iter().find(|(part, _)| message.contains(part)) {
        Some((_, address)) => format!("{message}; add the repository {address} to Maven's settings.xml"),
        None => message,
    }
}

pub(super) fn coordinates(Component { name, version, .. }: &Component, path: &str) -> String {
    let classifier = classifier(path, version).map(|classifier| format!(":jar:{classifier}"));
    format!("{name}:{version}{}", classifier.unwrap_or_default())
}

fn write_project(name: &str, content: &str, into: &Path) -> Result<(), BuildError> {
    let project = format!(
        "<project><modelVersion>4.0.0</modelVersion><groupId>suture</groupId><artifactId>{name}</artifactId><version>1</version>\
         {content}</project>"
    );
    sources::write(&into.join("pom.xml"), project.as_bytes()).map_err(BuildError::doing("fetching the jars"))
}

fn copy_dependencies(dependencies: &str, into: &Path) -> Result<Result<(), String>, BuildError> {
    write_project("fix", &format!("<dependencies>{dependencies}</dependencies>"), into)?;
    watched(&mut |_| (), |watch, _| maven(watch, &[format!("{PLUGIN}:copy-dependencies")], into))
}

fn copy_jars(from: &Path, into: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(into)?;
    let mut jars =
        sources::files(from).into_iter().filter(|file| file.extension().is_some_and(|end| end == "jar"));
    jars.try_for_each(|file| std::fs::copy(from.join(&file), into.join(file)).map(drop))
}

/// Copies each list into a directory of its own, if it can, and gives Maven `more` to do. Starting it takes longer than most lists do.
fn copy_each(lists: &[String], more: &[String], into: &Path) -> Result<Vec<PathBuf>, BuildError> {
    let (mut modules, mut directories) = (String::new(), Vec::new());
    for (at, list) in lists.iter().enumerate() {
        let name = format!("list{at}");
        write_project(&name, &format!("<dependencies>{list}</dependencies>"), &into.join(&name))?;
        modules.extend(["<module>", &name, "</module>"]);
        directories.push(into.join(name));
    }
    write_project("fix", &format!("<packaging>pom</packaging><modules>{modules}</modules>"), into)?;
    let arguments = [&["--fail-never".to_owned(), format!("{PLUGIN}:copy-dependencies")], more].concat();
    watched(&mut |_| (), |watch, _| maven(watch, &arguments, into)).map(|_| directories)
}

/// Adds the jars of those lists that can be fetched. Their names sort last, so the jars that were there come first.
fn add_available(lists: &[String], into: &Path) -> Result<(), BuildError> {
    let failed = || BuildError::doing("fetching the jars");
    if lists.is_empty() {
        return Ok(());
    }
    let place = tempfile::tempdir().map_err(failed())?;
    for directory in copy_each(lists, &[], place.path())? {
        for file in sources::files(&directory) {
            if file.extension().is_some_and(|end| end == "jar") && !into.join(&file).exists() {
                std::fs::copy(directory.join(&file), into.join(format!("~{}", file.display())))
                    .map_err(failed())?;
            }
        }
    }
    Ok(())
}

/// The inner error is what Maven says.
fn maven(
    watch: &Watch,
    arguments: &[impl AsRef<std::ffi::OsStr>],
    into: &Path,
) -> Result<Result<(), String>, BuildError> {
    // Maven takes options and extensions from the nearest such directory, which anybody could make in /tmp.
    std::fs::create_dir_all(into.join(".mvn")).map_err(BuildError::doing("fetching the jars"))?;
    let mut command = Command::new("mvn");
    command.args(["--batch-mode", "--quiet", "--strict-checksums", "-DoutputDirectory=."]);
    // A POM may name jars by what an extension detects. Maven loads none here, and rejects the POM without a value.
    command.arg("-Dos.detected.name=linux").arg(format!("-Dos.detected.arch={DETECTED_ARCH}"));
    command.arg(format!("-Dos.detected.classifier=linux-{DETECTED_ARCH}"));
    // A download ends before the optimising compiler pays off.
    let options = format!("-XX:TieredStopAtLevel=1 {}", std::env::var("MAVEN_OPTS").unwrap_or_default());
    command.args(arguments).env("MAVEN_OPTS", options);
    let output = tool::output(watch, command.current_dir(into))?;
    if output.status.success() {
        return Ok(Ok(()));
    }
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let first =
        said.lines().find(|line| line.contains("Could not")).or(said.lines().next()).unwrap_or_default();
    let cause = first.find("Could not").map_or(first, |start| &first[start..]);
    Ok(Err(format!("{:.300}", suture_text::page::clean(cause))))
}

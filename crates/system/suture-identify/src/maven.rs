//! The artifacts in a jar, from Maven's records, its manifest, its file name and its Java packages.
//!
//! No repository is asked. An artifact whose group the jar doesn't record is named `:ARTIFACT`.

mod file_name;
mod packages;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use suture_classes::jar::{Jar, JarError, ReaderAt};

use self::file_name::FileName;
pub use self::file_name::classifier;
use super::identifiers::Maven;
use super::{Contents, PARTS_MAX, Remedy};

const PROPERTIES_BYTES_MAX: u64 = 64 << 10;
const VERSION_ATTRIBUTES: [&str; 3] = ["implementation-version", "bundle-version", "version"];
const NAME_ATTRIBUTES: [&str; 4] =
    ["implementation-title", "bundle-symbolicname", "bundle-name", "automatic-module-name"];
/// Projects whose archives put the project and a path before an artifact: `besu-evm.jar` is `org.hyperledger.besu:evm`.
/// Each has the start of its file names, the directory of its classes, and its groups.
const PREFIXED: [(&str, &str, &[&str]); 2] = [
    ("besu-", "org/hyperledger/besu/", &["org.hyperledger.besu", "org.hyperledger.besu.internal"]),
    ("teku-", "tech/pegasys/teku/", &["tech.pegasys.teku.internal"]),
];

/// A [`Jar`] with any reader.
pub(super) trait JarFiles {
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_>;
    /// `None` if the file is missing, damaged or longer than `bytes_max`.
    fn content(&self, name: &str, bytes_max: u64) -> Option<Vec<u8>>;
    fn manifest(&self) -> Result<BTreeMap<String, String>, JarError>;
    fn module_version(&self) -> Option<String>;
}

impl<R: ReaderAt> JarFiles for Jar<R> {
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(self.names())
    }

    fn content(&self, name: &str, bytes_max: u64) -> Option<Vec<u8>> {
        self.summary(name).filter(|(len, _)| *len <= bytes_max).and_then(|_| self.read(name).ok())
    }

    fn manifest(&self) -> Result<BTreeMap<String, String>, JarError> {
        self.manifest()
    }

    fn module_version(&self) -> Option<String> {
        self.module_version()
    }
}

#[derive(Debug, Clone)]
struct Artifact {
    group: String,
    name: String,
    version: String,
}

impl Artifact {
    fn new(group: &str, name: &str, version: &str) -> Self {
        Self { group: group.to_owned(), name: name.to_owned(), version: version.to_owned() }
    }
}

/// What a jar says about itself, apart from Maven's records.
struct Evidence<'j> {
    file: FileName<'j>,
    manifest: BTreeMap<String, String>,
    /// The versions in its manifest, or else in files such as `kafka-version.properties` and `module-info.class`.
    versions: Vec<String>,
    directories: BTreeSet<&'j str>,
}

pub(super) fn read(jar: &dyn JarFiles, path: &str, found: &mut Contents) {
    let damaged = |found: &mut Contents, name: &str| {
        found.lacks(None, &format!("its {name} can't be read"), Remedy::Advice("install the jar again"));
    };
    let properties =
        |name: &str| Some(suture_text::properties::parse(&jar.content(name, PROPERTIES_BYTES_MAX)?));
    let mut artifacts = Vec::new();
    for name in jar
        .names()
        .filter(|name| name.ends_with("/pom.properties") && name.contains("META-INF/maven/"))
        .take(PARTS_MAX)
    {
        let record = properties(name).unwrap_or_default();
        match ["groupId", "artifactId", "version"].map(|key| record.get(key).map(|value| value.trim())) {
            [Some(group), Some(name), Some(version)] => artifacts.push(Artifact::new(group, name, version)),
            _ => damaged(found, name),
        }
    }
    let manifest = jar.manifest().inspect_err(|_| damaged(found, "manifest")).unwrap_or_default();
    let stated =
        VERSION_ATTRIBUTES.iter().filter_map(|key| manifest.get(*key)?.trim_matches('"').split(' ').next());
    let mut versions: Vec<_> = stated.map(str::to_owned).collect();
    if versions.is_empty() {
        let files = jar.names().filter(|name| name.ends_with("version.properties")).take(8);
        versions.extend(files.filter_map(|name| properties(name)?.remove("version")));
        versions.extend(jar.module_version());
    }
    versions.retain(|version| version.starts_with(char::is_numeric));
    let directories = jar.names().filter_map(|name| Some(name.rsplit_once('/')?.0)).collect();
    let evidence = Evidence { file: FileName::parse(path), manifest, versions, directories };
    let doubt = evidence.put_first(&mut artifacts);
    if let Some(version) = evidence.manifest.get("spring-boot-version") {
        artifacts.push(Artifact::new("org.springframework.boot", "spring-boot-loader", version));
    }
    for artifact in &artifacts {
        found.add(&Maven, &format!("{}:{}", artifact.group, artifact.name), &artifact.version);
    }
    if let Some(reason) = doubt {
        found.lacks(None, reason, Remedy::State(&Maven));
    }
    for package in packages::unexplained(jar.names(), &artifacts, evidence.attribute("export-package")) {
        let reason =
            format!("{} bundles this Java package without a record of its version", evidence.file.artifact);
        found.lacks(Some(&package), &reason, Remedy::State(&Maven));
    }
}

impl Evidence<'_> {
    fn attribute(&self, name: &str) -> &str {
        self.manifest.get(name).map_or("", String::as_str)
    }

    /// The title in the manifest, if it has the form of an artifact's name.
    fn title(&self) -> Option<&str> {
        let title = self.attribute("implementation-title");
        (!title.is_empty() && title.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-')))
            .then_some(title)
    }

    /// Puts the jar's own artifact before the recorded ones. Returns the reason if that artifact is in doubt.
    fn put_first(&self, artifacts: &mut Vec<Artifact>) -> Option<&'static str> {
        let named = |name: &str| artifacts.iter().position(|artifact| artifact.name == name);
        let renamed = || match (&artifacts[..], self.file.version) {
            ([only], Some(version)) => self.file.artifact.contains(&only.name) && version == only.version,
            ([only], None) => {
                self.title().is_none() && (self.versions.is_empty() || self.confirms(&only.version))
            }
            _ => false,
        };
        if let Some(index) =
            named(self.file.artifact).or_else(|| named(self.title()?)).or_else(|| renamed().then_some(0))
        {
            artifacts.swap(0, index);
            return None;
        }
        let (guessed, doubt) = self.of_tomcat().map_or_else(|| self.guess(), |known| (known, None));
        artifacts.extend(guessed.iter().flat_map(|own| self.unprefixed(own)));
        artifacts.splice(..0, guessed);
        doubt
    }

    /// The other names under which a jar of a project in [`PREFIXED`] may be published.
    fn unprefixed(&self, Artifact { name, version, .. }: &Artifact) -> Vec<Artifact> {
        let project = PREFIXED.iter().filter(|(start, classes, _)| {
            name.starts_with(start) && self.directories.iter().any(|own| own.starts_with(classes))
        });
        let endings = || name.match_indices('-').take(4).map(|(at, _)| &name[at + 1..]);
        let groups = project.flat_map(|(.., groups)| *groups);
        groups.flat_map(|group| endings().map(|ending| Artifact::new(group, ending, version))).collect()
    }

    /// Tomcat's own archive has other file names than its artifacts, such as `catalina.jar`.
    fn of_tomcat(&self) -> Option<Vec<Artifact>> {
        let bundle = self.attribute("bundle-symbolicname").strip_prefix("org.apache.tomcat-");
        let (name, version) =
            match (bundle, self.attribute("implementation-title").starts_with("Apache Tomcat")) {
                _ if self.file.version.is_some() => return None,
                (name, true) => {
                    (name.unwrap_or(self.file.artifact.trim_start_matches("tomcat-")), self.versions.first()?)
                }
                (name, false) => (name?, self.manifest.get("bundle-version")?),
            };
        // Many advisories name only the server as a whole.
        let server = (name == "catalina").then(|| Artifact::new("org.apache.tomcat", "tomcat", version));
        Some([Artifact::new("", &format!("tomcat-{name}"), version)].into_iter().chain(server).collect())
    }

    fn guess(&self) -> (Vec<Artifact>, Option<&'static str>) {
        let (mut names, recorded) = (vec![self.file.artifact], self.versions.first().map(String::as_str));
        match self.title() {
            Some(title) if names[0].starts_with(title) => {}
            Some(title) if self.file.version.is_none() || names[0].ends_with(&format!(".{title}")) => {
                names[0] = title;
            }
            title => names.extend(title),
        }
        let contradiction =
            recorded.filter(|_| self.file.version.is_none_or(|version| !self.confirms(version)));
        let versions: Vec<_> = contradiction.into_iter().chain(self.file.version).collect();
        let doubt = match versions.len() {
            0 => Some(Contents::UNIDENTIFIED),
            1 if self.confirms_name(names[0]) => None,
            1 => Some("its content doesn't confirm the artifact that its file name suggests"),
            _ => Some("its file name and its content state different versions"),
        };
        let all =
            names.iter().flat_map(|name| versions.iter().map(|version| Artifact::new("", name, version)));
        (all.collect(), doubt)
    }

    /// A manifest may write a version with dots only, pad it with zeros, and add the id of its build.
    fn confirms(&self, version: &str) -> bool {
        let version = version.replace('-', ".");
        self.versions.iter().any(|recorded| {
            let recorded = recorded.replace('-', ".");
            recorded
                .strip_prefix(&version)
                .is_some_and(|rest| rest.trim_end_matches(".0").is_empty() || rest.starts_with(".v"))
        })
    }

    fn confirms_name(&self, name: &str) -> bool {
        let titles = NAME_ATTRIBUTES.map(|key| self.attribute(key));
        if self.file.version.is_none() {
            // Such a file may have been given any name.
            return titles.contains(&name);
        }
        // Some packagers put the group before the artifact.
        if name.split_once('.').is_some_and(|(first, _)| packages::is_domain(first)) {
            return titles.iter().any(|title| title.split(';').next() == Some(name)) && !name.contains('-');
        }
        let text = titles
            .iter()
            .chain(&self.directories)
            .copied()
            .collect::<Vec<_>>()
            .join("/")
            .to_ascii_lowercase();
        let (text, words) = (text.replace('.', ""), words(name));
        titles.contains(&name)
            || !words.is_empty()
                && words.iter().all(|word| text.contains(word.strip_suffix('s').unwrap_or(word)))
    }
}

/// The distinctive words of a name, in lower case.
fn words(name: &str) -> Vec<String> {
    let name = name.to_ascii_lowercase();
    let all = name.split(['-', '_', '.']).map(|word| word.trim_end_matches("jni"));
    let is_distinctive =
        |word: &&str| word.starts_with(char::is_alphabetic) && !["api", "core", "java", "jvm"].contains(word);
    all.filter(is_distinctive).take(16).map(str::to_owned).collect()
}

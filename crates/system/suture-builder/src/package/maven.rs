//! Fetches jars with `mvn`, so that the user's mirrors and logins count.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_classes::jar::Jar;
use suture_text::properties;

use super::tool;
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;

const PLUGIN: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0";

/// One version of a jar: its group, its name and that version. No part has a character with a meaning in XML or in a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coordinates([String; 3]);

impl fmt::Display for Coordinates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(":"))
    }
}

impl Coordinates {
    /// Reads `GROUP:ARTIFACT:VERSION`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let is_plain = |part: &String| {
            part.starts_with(|first: char| first.is_ascii_alphanumeric())
                && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_+".contains(&byte))
        };
        let parts: [String; 3] = text.split(':').map(str::to_owned).collect::<Vec<_>>().try_into().ok()?;
        parts.iter().all(is_plain).then_some(Self(parts))
    }

    /// Those that Maven has written into a jar, unless it has merged several.
    pub(super) fn of_jar(content: &[u8]) -> Option<Self> {
        let jar = Jar::open(content, content.len() as u64).ok()?;
        let mut records = jar
            .names()
            .filter(|path| path.starts_with("META-INF/maven/") && path.ends_with("/pom.properties"));
        let record = properties::parse(&jar.read(records.next().filter(|_| records.next().is_none())?).ok()?);
        Self::parse(&format!(
            "{}:{}:{}",
            record.get("groupId")?,
            record.get("artifactId")?,
            record.get("version")?
        ))
    }

    pub(super) fn name(&self) -> String {
        self.0[..2].join(":")
    }

    pub(super) fn version(&self) -> &str {
        &self.0[2]
    }

    fn file(&self) -> String {
        format!("{}-{}.jar", self.0[1], self.0[2])
    }

    /// Puts this jar with those that it needs into a directory. Returns its path, and the content of the version `to`.
    pub(super) fn fetch(
        &self,
        watch: &Watch,
        to: &str,
        into: &Path,
    ) -> Result<(PathBuf, Vec<u8>), BuildError> {
        let missing = |said: String| PackageError::NoJar { jar: self.to_string(), to: to.to_owned(), said };
        let fixed = Self::parse(&format!("{}:{to}", self.name())).filter(|_| to != "candidate");
        let fixed = fixed.ok_or_else(|| missing("that is no version of Maven".to_owned()))?;
        let [group, artifact, version] = &self.0;
        let project = format!(
            "<project><modelVersion>4.0.0</modelVersion><groupId>suture</groupId><artifactId>fix</artifactId><version>1</version>\
             <dependencies><dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version>\
             </dependency></dependencies></project>"
        );
        let failed = || BuildError::doing("fetching the jars");
        std::fs::write(into.join("pom.xml"), project).map_err(failed())?;
        // Maven takes options and extensions from the nearest such directory, which anybody could make in /tmp.
        std::fs::create_dir(into.join(".mvn")).map_err(failed())?;
        let mut command = Command::new("mvn");
        command.args([
            "--batch-mode",
            "--quiet",
            "--strict-checksums",
            "-DoutputDirectory=.",
            &format!("-Dartifact={fixed}"),
        ]);
        command.args(["copy-dependencies", "copy"].map(|goal| format!("{PLUGIN}:{goal}"))).current_dir(into);
        let output = tool::output(watch, &mut command)?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let first = said
                .lines()
                .find(|line| line.contains("Could not"))
                .or(said.lines().next())
                .unwrap_or_default();
            let cause = first.find("Could not").map_or(first, |start| &first[start..]);
            return Err(missing(format!("{:.300}", suture_text::page::clean(cause))).into());
        }
        let new = std::fs::read(into.join(fixed.file())).map_err(failed())?;
        // The comparison must not take it for a library of the program.
        std::fs::remove_file(into.join(fixed.file())).map_err(failed())?;
        Ok((into.join(self.file()), new))
    }
}

//! Reads `scan.toml`: the versions that the operator states, and the findings that the operator accepts.

use std::path::Path;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde::Deserialize;
use suture_fleet_api::software::{Acceptance, Component, Gap, LoadedFile};
use suture_identify::identifiers::Identifier;
use suture_identify::{Contents, Remedy, Unknown};
use suture_text::WrittenTime;
use toml::Spanned;

use super::digests::is_protected;
use crate::files;

pub(super) const FILE: &str = "/etc/suture/scan.toml";
const BYTES_MAX: u64 = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Settings {
    versions: Vec<Version>,
    /// Each with the process that it is limited to.
    accepted: Vec<(Option<String>, Acceptance)>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    schema: Option<Spanned<u32>>,
    version: Vec<Spanned<Version>>,
    accept: Vec<Spanned<Accept>>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Version {
    build: String,
    package: Option<String>,
    name: String,
    #[serde(rename = "version")]
    number: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Accept {
    subject: String,
    reason: String,
    until: WrittenTime,
    process: Option<String>,
}

impl Settings {
    /// Nothing in an unusable file counts.
    pub(super) fn read(path: &Path) -> Result<Self, Gap> {
        if !files::may_exist(path) {
            return Ok(Self::default());
        }
        let gap = |reason: &str, remedy| {
            Gap::new(path.display().to_string(), suture_text::page::clean(reason), remedy)
        };
        if [path, suture_os::files::directory_of(path)]
            .iter()
            .flat_map(|path| path.metadata())
            .any(|found| !is_protected(&found))
        {
            let reason = "the file is ignored, because other users than root can change it";
            return Err(gap(reason, "run `chown root` and `chmod go-w` on the file and its directory"));
        }
        let text = files::read_regular_up_to(path, "the file", BYTES_MAX)
            .and_then(|bytes| files::text(path, "the file", &bytes));
        let parsed = text.map_err(|failure| failure.in_one_line()).and_then(|text| Self::parse(&text));
        parsed.map_err(|why| gap(&why, "correct the file; `suture help scan-settings` describes it"))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let at = |offset: usize, why: &str| {
            let line = text.get(..offset).unwrap_or_default().split('\n').count();
            format!("the file is ignored because of line {line}: {why:.300}")
        };
        let written: Written = toml::from_str(text).map_err(|error| {
            at(error.span().unwrap_or_default().start, &suture_text::mistake(error.message()))
        })?;
        if let Some(schema) = written.schema.filter(|schema| *schema.get_ref() != 1) {
            return Err(at(
                schema.span().start,
                &format!("it has schema {}, and this release reads schema 1", schema.get_ref()),
            ));
        }
        let versions = written
            .version
            .iter()
            .map(|entry| entry.get_ref().checked().map_err(|why| at(entry.span().start, why)));
        let accepted = written
            .accept
            .iter()
            .map(|entry| entry.get_ref().checked().map_err(|why| at(entry.span().start, why)));
        Ok(Self {
            versions: versions.collect::<Result<_, _>>()?,
            accepted: accepted.collect::<Result<_, _>>()?,
        })
    }

    /// The acceptances for a process with these names. Expired ones are left to the verdict.
    pub(super) fn accepted(&self, names: &[String]) -> Vec<Acceptance> {
        let applies = |process: &str| names.iter().any(|name| name == process.trim_end_matches(".service"));
        let entries = self.accepted.iter().filter(|(process, _)| process.as_deref().is_none_or(applies));
        entries.map(|(_, acceptance)| acceptance.clone()).collect()
    }

    /// Gives a file its contents. Each unknown part becomes a stated component or a gap.
    ///
    /// The settings name a file by its build-id or by its `digest`.
    pub(super) fn complete(
        &self,
        blank: &LoadedFile,
        contents: Contents,
        digest: impl FnOnce() -> String,
    ) -> LoadedFile {
        let (components, unknown, linked) = contents.into_parts();
        let digest = std::cell::LazyCell::new(digest);
        let names_it =
            |name: &str| name.eq_ignore_ascii_case(&blank.build) || name.eq_ignore_ascii_case(&digest);
        let mut file = LoadedFile { components, linked, ..blank.clone() };
        for Unknown { part, reason, remedy } in unknown {
            let remedy = match remedy {
                Remedy::Advice(advice) => advice.to_owned(),
                Remedy::State(identifier) => {
                    let part = part.as_deref();
                    let entries = self.versions.iter().filter(|entry| names_it(&entry.build));
                    let stated: Vec<_> =
                        entries.filter_map(|entry| entry.component(identifier, part)).collect();
                    if !stated.is_empty() {
                        identifier.replace_guess(&mut file.components, part, stated);
                        continue;
                    }
                    format!(
                        "add these lines to {FILE}: `[[version]]`, `build = \"{}\"`, {}, `version = \"VERSION\"`",
                        if blank.build.is_empty() { &*digest } else { &blank.build },
                        identifier.stated_keys(part)
                    )
                }
            };
            file.gaps.push(Gap::new(part.as_ref().unwrap_or(&file.path), reason, remedy));
        }
        file
    }
}

impl Version {
    fn checked(&self) -> Result<Self, &'static str> {
        let is_word = |word: &str| {
            word.starts_with(char::is_alphanumeric)
                && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+~:/".contains(&byte))
        };
        if self.build.is_empty() || hex::decode(&self.build).is_err() {
            Err("`build` must be the build-id or digest that the scan prints")
        } else if !is_word(&self.name) || self.name == "GROUP:ARTIFACT" {
            Err(
                "`name` must be the path of a Go module, or a jar's group and artifact, such as \"org.example:lib\"",
            )
        } else if !is_word(&self.number) || !self.number.trim_start_matches('v').starts_with(char::is_numeric)
        {
            Err("`version` must be a version, such as \"1.2.3\"")
        } else {
            Ok(self.clone())
        }
    }

    /// The stated component, if this entry is about that part of its file.
    fn component(&self, identifier: &dyn Identifier, part: Option<&str>) -> Option<Component> {
        let is_meant = part == self.package.as_deref() || part == Some(self.name.as_str());
        let version = identifier.stated_version(&self.name, &self.number).filter(|_| is_meant)?;
        Some(Component {
            ecosystem: identifier.ecosystem(),
            name: self.name.clone(),
            version,
            source: String::new(),
        })
    }
}

impl Accept {
    fn checked(&self) -> Result<(Option<String>, Acceptance), &'static str> {
        if [&self.subject, &self.reason].into_iter().chain(&self.process).any(|text| text.trim().is_empty()) {
            return Err("`subject`, `reason` and `process` must not be empty");
        }
        let day = || {
            Some(
                Date::strptime("%F", &self.until.0)
                    .ok()?
                    .at(23, 59, 59, 0)
                    .to_zoned_datetime(TimeZone::UTC)
                    .ok()?
                    .timestamp(),
            )
        };
        let until =
            self.until.0.parse().ok().or_else(day).ok_or("`until` must be a date, such as 2027-03-31")?;
        let [subject, reason] = [&self.subject, &self.reason].map(|text| text.trim().to_owned());
        Ok((self.process.clone(), Acceptance { subject, reason, until }))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// A file as the first release with this format reads it.
    const SAMPLE: &str = include_str!("../../../../../fixtures/released/scan/scan.toml");

    #[test]
    fn a_stated_version_holds_for_one_build() {
        let empty = [&b"PK\x05\x06"[..], &[0; 18]].concat();
        let contents = Contents::of_jar(&suture_classes::jar::Jar::open(&empty, 22).unwrap(), "lib-9.jar");
        let settings = Settings::parse(SAMPLE).unwrap();
        let [stated, other] = ["ab12", "cd34"]
            .map(|id| settings.complete(&LoadedFile::default(), contents.clone(), || id.into()));
        assert_eq!(
            (stated.components.len(), &*stated.components[0].version, stated.gaps.len()),
            (1, "1.2", 0)
        );
        assert!(other.gaps[0].remedy.contains("`build = \"cd34\"`"), "{other:?}");
        let identified = LoadedFile { build: "ef56".into(), ..LoadedFile::default() };
        assert_eq!(settings.complete(&identified, contents, || "ab12".into()).gaps, []);
    }

    #[test]
    fn an_acceptance_needs_a_protected_file_and_its_process() {
        let directory = tempfile::tempdir().unwrap();
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o755)).unwrap();
        let path = directory.path().join("scan.toml");
        fs::write(&path, format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n"))).unwrap();
        let read = |mode| {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode))
                .map(|()| Settings::read(&path))
                .unwrap()
        };
        assert_eq!(
            read(0o644).unwrap().accepted(&["web".into()])[0].until.to_string(),
            "2027-03-31T23:59:59Z"
        );
        assert_eq!(read(0o644).unwrap().accepted(&["mail".into()]), []);
        assert!(read(0o664).unwrap_err().reason.contains("other users"));
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (from, to, expected) in [
            ("process", "proces", "line 10: unknown field `proces`"),
            ("until = 2027-03-31", "", "line 6: missing field `until`"),
            ("2027-03-31", "\"never\"", "line 6: `until` must"),
            ("Not reachable", " ", "must not be empty"),
            ("\"1.2\"", "1.2", "line 4: a text belongs here"),
            ("1.2", "VERSION", "line 1: `version` must"),
            ("AB12", "", "`build` must"),
            ("[[version]]", "schema = 2\n[[version]]", "schema 2"),
        ] {
            let error = Settings::parse(&SAMPLE.replace(from, to)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}

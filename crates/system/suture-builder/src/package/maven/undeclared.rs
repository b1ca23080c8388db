//! Fetches the usual libraries that a source file imports. The POMs of Gradle and Ant name neither optional ones nor those of tests.

use std::path::Path;

use super::sources::files;
use super::{Coordinates, add_available};
use crate::error::BuildError;

/// The beginning of a package's name, and an artifact that has it. The versions are fixed, so that a reviewer gets the same build.
const LIBRARIES: [(&str, &str); 14] = [
    ("com.google.errorprone.", "com.google.errorprone:error_prone_annotations:2.54.0"),
    ("jakarta.mail.", "jakarta.mail:jakarta.mail-api:2.1.5"),
    ("jakarta.servlet.", "jakarta.servlet:jakarta.servlet-api:6.1.0"),
    ("javax.annotation.", "com.google.code.findbugs:jsr305:3.0.2"),
    ("javax.servlet.", "javax.servlet:javax.servlet-api:4.0.1"),
    ("org.assertj.", "org.assertj:assertj-core:3.27.7"),
    ("org.awaitility.", "org.awaitility:awaitility:4.4.1"),
    ("org.easymock.", "org.easymock:easymock:5.7.0"),
    ("org.hamcrest.", "org.hamcrest:hamcrest:3.0"),
    ("org.jspecify.", "org.jspecify:jspecify:1.0.1"),
    ("org.mockito.", "org.mockito:mockito-junit-jupiter:5.25.0"),
    ("org.reactivestreams.", "org.reactivestreams:reactive-streams:1.0.4"),
    ("reactor.core.", "io.projectreactor:reactor-core:3.9.1"),
    ("reactor.test.", "io.projectreactor:reactor-test:3.9.1"),
];

/// Those that the texts import, unless a directory has them in any version.
fn missing<'t>(texts: impl Iterator<Item = &'t [u8]>, directory: &Path) -> Vec<Coordinates> {
    let lines = texts.flat_map(|text| text.split(|byte| *byte == b'\n'));
    let imports: Vec<_> = lines
        .filter_map(|line| str::from_utf8(line).ok()?.trim().strip_prefix("import "))
        .map(|name| name.trim_start_matches("static "))
        .collect();
    let present = files(directory);
    let is_present = |own: &Coordinates| {
        present.iter().any(|file| file.to_string_lossy().trim_start_matches('~').starts_with(&own.0[1]))
    };
    let imported = LIBRARIES.iter().filter(|(package, _)| imports.iter().any(|own| own.starts_with(package)));
    imported.filter_map(|(_, name)| Coordinates::parse(name)).filter(|own| !is_present(own)).collect()
}

/// Adds them to a directory, with the libraries of some `more` artifacts. The jars that were there come first.
pub(super) fn add<'t>(
    texts: impl Iterator<Item = &'t [u8]>,
    more: &[Coordinates],
    into: &Path,
) -> Result<(), BuildError> {
    let lists: Vec<_> = more.iter().chain(&missing(texts, into)).map(|own| own.element(true)).collect();
    add_available(&lists, into)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_imported_library_that_is_absent_is_missing() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("~easymock-4.3.jar"), "").unwrap();
        let text = b"import static org.assertj.core.api.Assertions.*;\r\nimport org.easymock.Mock;\n// import org.mockito.Mock;";
        let found = missing([&text[..]].into_iter(), directory.path());
        assert_eq!(Vec::from_iter(found.iter().map(Coordinates::name)), ["org.assertj:assertj-core"]);
        assert!(LIBRARIES.iter().all(|(_, name)| Coordinates::parse(name).is_some()));
    }
}

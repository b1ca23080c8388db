//! The parts of the file name `ARTIFACT-VERSION-CLASSIFIER.jar`.

/// How classifiers begin. Any other word after a version is a part of that version, such as `jre` or `RC1`.
const CLASSIFIERS: [&str; 18] = [
    "all",
    "exec",
    "fat",
    "jakarta",
    "jar",
    "jdk15",
    "linux",
    "macos",
    "native",
    "no_aop",
    "nodeps",
    "osx",
    "plain",
    "shaded",
    "standalone",
    "test",
    "uber",
    "win",
];

pub(super) struct FileName<'p> {
    pub(super) artifact: &'p str,
    pub(super) version: Option<&'p str>,
}

impl<'p> FileName<'p> {
    pub(super) fn parse(path: &'p str) -> Self {
        let stem = stem(path);
        let starts = || stem.match_indices('-').map(|(at, _)| at + 1);
        let word = |at: usize| stem[at..].split('-').next().unwrap_or_default();
        let numbers = || starts().filter(|at| word(*at).starts_with(char::is_numeric));
        // An artifact may have a number in its name, as `log4j-1.2-api` does.
        let follows_name = |at: usize| {
            stem[..at - 1].rsplit('-').next().is_some_and(|word| word.starts_with(char::is_alphabetic))
        };
        let dotted = numbers().rfind(|at| word(*at).contains('.') && follows_name(*at));
        let Some(start) = dotted.or_else(|| numbers().next()) else {
            return Self { artifact: stem, version: None };
        };
        let end =
            starts().find(|at| *at > start && CLASSIFIERS.iter().any(|known| word(*at).starts_with(known)));
        Self {
            artifact: &stem[..start - 1],
            version: Some(&stem[start..end.map_or(stem.len(), |at| at - 1)]),
        }
    }
}

/// The classifier in the path of a jar with a known version.
pub fn classifier<'p>(path: &'p str, version: &str) -> Option<&'p str> {
    Some(stem(path).split_once(&format!("-{version}-"))?.1)
}

fn stem(path: &str) -> &str {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

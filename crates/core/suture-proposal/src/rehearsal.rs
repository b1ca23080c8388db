//! The rehearsal files that are derived: for a service of the distribution, another program, a jar, and a running daemon.

use std::collections::BTreeSet;

use suture_fleet_api::software::{Ecosystem, LoadedFile, Service};
use toml::{Table, Value};

use crate::update::{Update, is_plain};

/// The name and the source of a service that only loads the classes of a jar.
pub const LOADER: (&str, &str) = ("Loader.java", include_str!("rehearsal/Loader.java"));

/// The file with the classes that it must not load.
pub const DEFERRED: &str = "lib/deferred";

/// Units that start no service with the settings of their package, and a command that does.
const STARTS: [(&str, &str); 3] = [
    ("ssh", "ssh-keygen -A; exec /usr/sbin/sshd -D -e"),
    ("zookeeper", "/usr/share/zookeeper/bin/zkServer.sh start-foreground"),
    (
        "haproxy",
        r"printf 'listen a\nmode http\nbind :8080\nhttp-request return status 200\n' > a.cfg; haproxy -db -f a.cfg",
    ),
];

/// The packages of a service: that of its unit first, and those of the `exact` files in their versions.
///
/// A rehearsal can install only Debian packages.
pub fn packages(service: &Service, exact: impl Fn(&LoadedFile) -> bool) -> Option<Vec<String>> {
    if service
        .files
        .iter()
        .filter_map(LoadedFile::package)
        .any(|package| package.ecosystem != Ecosystem::Debian)
    {
        return None;
    }
    let versions = service
        .files
        .iter()
        .filter(|file| exact(file))
        .map(|file| file.package().map(|own| format!("{}={}", own.name, own.version)));
    Some(
        [service.unit.as_ref()?.package.clone()]
            .into_iter()
            .chain(versions.collect::<Option<BTreeSet<_>>>()?)
            .collect(),
    )
}

/// `None` if no package says how the service is started.
pub fn of_package(update: &Update, service: &Service) -> Option<String> {
    let (unit, builds) = (service.unit.as_ref()?, update.builds());
    let packages = packages(service, |file| builds.contains(&file.build))?;
    let start =
        STARTS.iter().find(|(name, _)| *name == unit.name).map(|(_, start)| ("start", Value::from(*start)));
    Some(file([("packages", packages.into()), start.unwrap_or(("unit", unit.name.as_str().into()))]))
}

/// For jars of an unknown program. Beside the file lie [`LOADER`], and `lib` with these jars and those that they need.
pub fn of_jars(names: &[&str]) -> Option<String> {
    let start = format!("exec java -Xmx256m -cp 'lib/*' {} lib/{}", LOADER.0, names.join(" lib/"));
    names
        .iter()
        .all(|name| is_plain(name))
        .then(|| file([("copy", vec!["lib", LOADER.0].into()), ("start", start.into())]))
}

/// For a program that serves without any argument. It lies beside the file, as `program`.
pub fn of_program() -> String {
    file([("copy", vec!["program"].into()), ("start", "./program".into())])
}

/// How a running daemon was started.
#[derive(Debug, Default)]
pub struct Invocation {
    /// Its working directory.
    pub directory: String,
    /// Its program and its arguments.
    pub words: Vec<String>,
    /// The directories that its copy gets empty.
    pub empty: BTreeSet<String>,
    /// The files that it gets. Each lies beside the rehearsal file as `files/INDEX`.
    pub files: Vec<String>,
}

/// For a copy beside the daemon itself. That must not starve it, and its timing says nothing. `None` for a word with a NUL.
pub fn of_daemon(Invocation { directory, words, empty, files }: &Invocation) -> Option<String> {
    let quoted = |word: &String| shlex::try_quote(word).ok().map(std::borrow::Cow::into_owned);
    let mut lines = vec!["echo 1000 > /proc/self/oom_score_adj".to_owned()];
    for path in empty.iter().chain([directory]) {
        lines.push(format!("mkdir -p {} || true", quoted(path)?));
    }
    // The fixed build is there already.
    for (index, path) in files.iter().enumerate() {
        lines.push(format!("[ -e {0} ] || install -D files/{index} {0}", quoted(path)?));
    }
    let command = words.iter().map(quoted).collect::<Option<Vec<_>>>()?.join(" ");
    lines.push(format!("cd {} || true; exec {command}", quoted(directory)?));
    Some(format!(
        "version = 1\ncopy = [\"files\"]\nstart = {}\nshort_lived_workers = true\n\
         compare = {{ runs = 1, time_ratio = 1000.0, memory_ratio = 1000.0 }}\nlimits = {{ timeout = \"30s\" }}\n",
        Value::from(lines.join("\n"))
    ))
}

/// Connections alone take too little time to compare it closely.
fn file(keys: [(&str, Value); 2]) -> String {
    let keys: Table = keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    format!(
        "version = 1\n{keys}short_lived_workers = true\ncompare = {{ time_ratio = 5.0, memory_ratio = 2.0 }}\nlimits = {{ timeout = \"2m\" }}\n"
    )
}

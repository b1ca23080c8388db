//! Finds the classes that a jar uses: in the jars beside it, in those of `CLASSPATH`, and in a JDK.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

/// Gives the file of a class by a name such as `java/util/List`. No jar is opened before the first question.
pub fn beside(jar: &Path) -> impl Fn(&str) -> Option<Vec<u8>> {
    let archives = LazyCell::new(move || {
        let own = jar.canonicalize().unwrap_or_default();
        let jdk = jdk().into_iter().flat_map(|home| [home.join("jmods"), home.join("jre/lib")]);
        let given = std::env::var_os("CLASSPATH").unwrap_or_default();
        let (wild, mut paths): (Vec<_>, Vec<_>) =
            std::env::split_paths(&given).partition(|own| own.ends_with("*"));
        let directories = wild
            .iter()
            .map(PathBuf::as_path)
            .chain([jar])
            .map(|own| suture_os::files::directory_of(own).to_owned());
        for directory in jdk.chain(directories) {
            let files = std::fs::read_dir(directory)
                .into_iter()
                .flatten()
                .flatten()
                .filter_map(|file| file.path().canonicalize().ok());
            let files = files.filter(|path| {
                *path != own && path.extension().is_some_and(|end| end == "jar" || end == "jmod")
            });
            paths.extend(files.collect::<std::collections::BTreeSet<_>>());
        }
        // Each is opened again for a class that it has, so that few files are open.
        let names = |path: PathBuf| {
            Some((suture_jvm::open_jar(&path)?.names().map(str::to_owned).collect::<Vec<_>>(), path))
        };
        paths.into_iter().filter_map(names).collect::<Vec<_>>()
    });
    move |class| {
        let wanted = [format!("{class}.class"), format!("classes/{class}.class")];
        archives.iter().find_map(|(names, path)| {
            let name = wanted.iter().find(|name| names.binary_search(name).is_ok())?;
            suture_jvm::open_jar(path)?.read(name).ok()
        })
    }
}

/// `JAVA_HOME`, or else the JDK of `javac`.
fn jdk() -> Option<PathBuf> {
    std::env::var_os("JAVA_HOME").map(PathBuf::from).or_else(|| {
        let compiler = std::env::split_paths(&std::env::var_os("PATH")?)
            .find_map(|directory| directory.join("javac").canonicalize().ok())?;
        compiler.ancestors().nth(2).map(Path::to_owned)
    })
}

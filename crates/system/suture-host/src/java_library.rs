//! Finds the classes that a jar uses: in the jars beside it, in those of `CLASSPATH`, and in a JDK.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

use ristretto_jimage::Image;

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
    let runtime = LazyCell::new(|| Runtime::open(&jdk()?));
    move |class| {
        if let Some(file) = runtime.as_ref().and_then(|runtime| runtime.class(class)) {
            return Some(file);
        }
        let wanted = [format!("{class}.class"), format!("classes/{class}.class")];
        archives.iter().find_map(|(names, path)| {
            let name = wanted.iter().find(|name| names.binary_search(name).is_ok())?;
            suture_jvm::open_jar(path)?.read(name).ok()
        })
    }
}

/// The classes of Java 9 or later. A JRE has no `jmods`, and since Java 24 a JDK needs none.
struct Runtime {
    image: Image,
    modules: Vec<String>,
}

impl Runtime {
    fn open(home: &Path) -> Option<Self> {
        let release = std::fs::read_to_string(home.join("release")).ok()?;
        let modules = release.lines().find_map(|line| line.strip_prefix("MODULES="))?;
        let modules = modules.trim_matches('"').split_whitespace().map(str::to_owned).collect();
        Some(Self { image: Image::from_file(&home.join("lib/modules")).ok()?, modules })
    }

    /// A class that `jlink` has compressed counts as absent.
    fn class(&self, name: &str) -> Option<Vec<u8>> {
        let in_module = |module| self.image.get_resource(&format!("/{module}/{name}.class")).ok();
        let file = self.modules.iter().find_map(in_module)?.data().to_vec();
        file.starts_with(&[0xca, 0xfe, 0xba, 0xbe]).then_some(file)
    }
}

/// `JAVA_HOME`, or else the home of `javac` or `java`.
fn jdk() -> Option<PathBuf> {
    std::env::var_os("JAVA_HOME").map(PathBuf::from).or_else(|| {
        let path = std::env::var_os("PATH")?;
        let find = |name| std::env::split_paths(&path).find_map(|own| own.join(name).canonicalize().ok());
        find("javac").or_else(|| find("java"))?.ancestors().nth(2).map(Path::to_owned)
    })
}

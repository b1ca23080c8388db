//! Finds the classes that a jar uses: in the jars beside it, in those of `CLASSPATH`, and in a JDK.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ristretto_jimage::Image;
use suture_os::files::directory_of;

/// Gives the file of a class by a name such as `java/util/List`. No jar is opened before the first question.
pub fn beside(jar: &Path) -> impl Fn(&str) -> Option<Vec<u8>> {
    let archives = LazyCell::new(move || {
        let jdk = jdk().into_iter().flat_map(|home| [home.join("jmods"), home.join("jre/lib")]);
        let given = std::env::var_os("CLASSPATH").unwrap_or_default();
        let (wild, paths): (Vec<_>, Vec<_>) =
            std::env::split_paths(&given).partition(|own| own.ends_with("*"));
        let directories =
            wild.iter().map(PathBuf::as_path).chain([jar]).map(|own| directory_of(own).to_owned());
        let found = jdk.chain(directories).flat_map(|directory| archives_in(&directory, jar));
        paths.into_iter().chain(found).filter_map(Archive::of).collect::<Vec<_>>()
    });
    let runtime = LazyCell::new(|| Runtime::open(&jdk()?));
    move |class| {
        let of_runtime = runtime.as_ref().and_then(|runtime| runtime.class(class));
        of_runtime.or_else(|| archives.iter().find_map(|archive| archive.class(class)))
    }
}

/// The same for the jars beside a fixed jar. `old` has another version of each, so a new dependency doesn't count.
pub fn new_versions(jar: &Path, old: &dyn Fn(&str) -> Option<Vec<u8>>) -> impl Fn(&str) -> Option<Vec<u8>> {
    let archives = LazyCell::new(move || {
        let is_known = |archive: &Archive| {
            let mut classes = archive.names.iter().filter_map(|name| name.strip_suffix(".class"));
            classes.any(|class| !class.ends_with("-info") && old(class).is_some())
        };
        let all = archives_in(directory_of(jar), jar).into_iter().filter_map(Archive::of);
        all.filter(is_known).collect::<Vec<_>>()
    });
    move |class| archives.iter().find_map(|archive| archive.class(class)).or_else(|| old(class))
}

fn archives_in(directory: &Path, except: &Path) -> BTreeSet<PathBuf> {
    let except = except.canonicalize().unwrap_or_default();
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = files.filter_map(|file| file.path().canonicalize().ok());
    paths
        .filter(|path| *path != except && path.extension().is_some_and(|end| end == "jar" || end == "jmod"))
        .collect()
}

/// It is opened again for a class that it has, so that few files are open.
struct Archive {
    names: Vec<String>,
    path: PathBuf,
}

impl Archive {
    fn of(path: PathBuf) -> Option<Self> {
        Some(Self { names: suture_jvm::open_jar(&path)?.names().map(str::to_owned).collect(), path })
    }

    fn class(&self, class: &str) -> Option<Vec<u8>> {
        let wanted = [format!("{class}.class"), format!("classes/{class}.class")];
        let name = wanted.iter().find(|name| self.names.binary_search(name).is_ok())?;
        suture_jvm::open_jar(&self.path)?.read(name).ok()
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

//! Lists the loaded classes, and finds those that no known jar has, as after a class loader has closed its jar.
//!
//! `HotSpot` describes its structures for debuggers (`vmStructs.cpp`). They are read while the JVM runs, without attaching to it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object as _, ObjectSymbol as _, ReadCache};

use crate::process::Jvm;

const FIELDS_MAX: u64 = 10_000;
/// The most loaders and classes. A list that is changed while it is read could have a cycle.
const ITEMS_MAX: usize = 2_000_000;
const NAMES_MAX: usize = 500_000;
/// The JVM may unload a class while it is read.
const ATTEMPTS: usize = 3;
/// The beginnings of the runtime's other classes. They count only in the boot loader, which never closes a jar.
const OF_BOOT_LOADER: [&str; 5] = ["javax/", "com/sun/", "com/oracle/", "com/azul/", "org/omg/"];
/// Parts of the names of proxies, lambdas and hidden classes.
const GENERATED: [&str; 4] = ["$$", "$Proxy", "$ByteBuddy$", "+0x"];
/// Only the boot loader has this class. It may load the jar of an agent beside another loader.
const OBJECT: &str = "java/lang/Object";

/// The fields that give the name of a class.
const NAME: [&str; 3] = ["Klass::_name", "Symbol::_length", "Symbol::_body"];
/// The fields that list the loaders and their classes.
const LISTS: [&str; 4] = [
    "ClassLoaderDataGraph::_head",
    "ClassLoaderData::_next",
    "ClassLoaderData::_klasses",
    "Klass::_next_link",
];
/// Java 8 describes only the tree of all subclasses of `Object`.
const TREE: [&str; 4] = [
    "SystemDictionary::_well_known_klasses[SystemDictionary::Object_klass_knum]",
    "Klass::_subklass",
    "Klass::_next_sibling",
    "InstanceKlass::_class_loader_data",
];

/// The address of each static field, and the offset of each other one.
type Layout = BTreeMap<String, u64>;
/// The names of classes by their loaders.
type Loaded = BTreeMap<u64, BTreeSet<String>>;

struct Memory(File);

impl Memory {
    fn bytes<const LEN: usize>(&self, address: u64, offset: u64) -> io::Result<[u8; LEN]> {
        let mut bytes = [0; LEN];
        self.0.read_exact_at(&mut bytes, address.wrapping_add(offset)).map(|()| bytes)
    }

    fn word(&self, address: u64, offset: u64) -> io::Result<u64> {
        self.bytes(address, offset).map(u64::from_le_bytes)
    }

    /// The C string at an address. It is empty if it is longer than any name that is looked up.
    fn name(&self, address: u64) -> String {
        let bytes = self.bytes::<64>(address, 0).unwrap_or([0; 64]);
        CStr::from_bytes_until_nul(&bytes).unwrap_or_default().to_string_lossy().into_owned()
    }

    /// It is empty if the JVM doesn't describe its structures, as `OpenJ9` doesn't.
    fn layout(&self, exports: &BTreeMap<String, u64>) -> io::Result<Layout> {
        let names = [
            "s",
            "EntryArrayStride",
            "EntryTypeNameOffset",
            "EntryFieldNameOffset",
            "EntryAddressOffset",
            "EntryOffsetOffset",
        ];
        let (mut values, mut layout) = ([0; 6], Layout::new());
        for (value, name) in values.iter_mut().zip(names) {
            let Some(address) = exports.get(name) else { return Ok(layout) };
            *value = self.word(*address, 0)?;
        }
        let [table, stride, type_name, field_name, address, offset] = values;
        for index in (0..FIELDS_MAX).take_while(|_| table != 0) {
            let entry = table.wrapping_add(index.wrapping_mul(stride));
            let (owner, field) = (self.word(entry, type_name)?, self.word(entry, field_name)?);
            if owner == 0 {
                break;
            }
            let name = format!("{}::{}", self.name(owner), self.name(field));
            let is_static = [LISTS[0], TREE[0]].contains(&&*name);
            layout.insert(name, self.word(entry, if is_static { address } else { offset })?);
        }
        Ok(layout)
    }

    /// Appends a linked list, whose first item is in a field at `start`.
    fn list(&self, start: [u64; 2], next: u64, all: &mut Vec<u64>) -> io::Result<()> {
        let mut item = self.word(start[0], start[1])?;
        while item != 0 {
            if all.len() == ITEMS_MAX {
                return Err(too_many());
            }
            all.push(item);
            item = self.word(item, next)?;
        }
        Ok(())
    }

    /// Each class with its loader.
    fn classes(&self, layout: &Layout) -> io::Result<Vec<(u64, u64)>> {
        let (mut classes, mut loaders) = (Vec::new(), Vec::new());
        if let Ok([head, next, first, next_class]) = fields(layout, LISTS) {
            let mut all = Vec::new();
            self.list([head, 0], next, &mut all)?;
            for loader in all {
                self.list([loader, first], next_class, &mut classes)?;
                loaders.resize(classes.len(), loader);
            }
        } else {
            let [object, first, next, loader] = fields(layout, TREE)?;
            self.list([object, 0], next, &mut classes)?;
            while let Some(class) = classes.get(loaders.len()).copied() {
                self.list([class, first], next, &mut classes)?;
                loaders.push(self.word(class, loader)?);
            }
        }
        Ok(classes.into_iter().zip(loaders).collect())
    }

    fn loaded(&self, layout: &Layout, is_wanted: fn(&str) -> bool) -> io::Result<(Loaded, u64)> {
        let ([name, length, body], mut loaded) = (fields(layout, NAME)?, Loaded::new());
        let (mut boot, mut count) = (0, 0);
        for (class, loader) in self.classes(layout)? {
            let symbol = self.word(class, name)?;
            let mut text = vec![0; u16::from_le_bytes(self.bytes(symbol, length)?).min(1000).into()];
            self.0.read_exact_at(&mut text, symbol.wrapping_add(body))?;
            let text = String::from_utf8_lossy(&text);
            if text == OBJECT {
                boot = loader;
            } else if is_wanted(&text) {
                count += usize::from(loaded.entry(loader).or_default().insert(text.into_owned()));
            }
            if count > NAMES_MAX {
                return Err(too_many());
            }
        }
        Ok((loaded, boot))
    }
}

fn is_from_jar(class: &str) -> bool {
    !suture_classes::is_of_no_jar(class) && !GENERATED.iter().any(|part| class.contains(part))
}

fn too_many() -> io::Error {
    io::Error::other("it has too many classes")
}

fn fields<const COUNT: usize>(layout: &Layout, names: [&str; COUNT]) -> io::Result<[u64; COUNT]> {
    let values: Vec<_> = names.iter().filter_map(|name| layout.get(*name).copied()).collect();
    let why = "only a HotSpot JVM for Java 8 or later describes them";
    values.try_into().map_err(|_| io::Error::new(io::ErrorKind::Unsupported, why))
}

/// The directory of a class.
fn package(class: &str) -> &str {
    class.rsplit_once('/').unwrap_or_default().0
}

/// The packages of the classes that these jars don't account for. Each jar accounts for one loader.
fn unaccounted<'l>(loaded: &'l Loaded, boot: u64, jars: &[String]) -> BTreeSet<&'l str> {
    let mut sources: BTreeMap<_, Vec<_>> =
        loaded.values().flatten().map(|class| (&**class, Vec::new())).collect();
    let mut packages = BTreeSet::new();
    for (jar, classes) in jars.iter().enumerate() {
        for class in classes.split_terminator(';') {
            packages.insert(package(class));
            if let Some(jars) = sources.get_mut(class) {
                jars.push(jar);
            }
        }
    }
    let (mut found, mut users) = (BTreeSet::new(), BTreeMap::<_, BTreeMap<_, _>>::new());
    for (loader, classes) in loaded {
        // Frameworks and live patches add classes to the packages of a loader's jars.
        let has_jar = *loader == boot || classes.iter().any(|class| !sources[&**class].is_empty());
        let is_of_runtime =
            |class: &str| *loader == boot && OF_BOOT_LOADER.iter().any(|start| class.starts_with(start));
        for class in classes.iter().filter(|class| !is_of_runtime(class)) {
            let jars = &sources[&**class];
            if jars.is_empty() && !(has_jar && packages.contains(package(class))) {
                found.insert(package(class));
            } else if !jars.is_empty() && *loader != boot {
                users.entry(jars).or_default().entry(loader).or_insert(package(class));
            }
        }
    }
    // More loaders than jars have these classes, as after a plugin was loaded again from another version.
    let shared = users.into_iter().filter(|(jars, loaders)| loaders.len() > jars.len());
    found.extend(shared.flat_map(|(_, loaders)| loaders.into_values()));
    found
}

/// The addresses of the variables `gHotSpotVMStruct*`, by the rest of their names.
fn exports(library: File, bias: u64) -> io::Result<BTreeMap<String, u64>> {
    let content = ReadCache::new(library);
    let library =
        ElfFile64::<LittleEndian, _>::parse(&content).map_err(|error| io::Error::other(error.to_string()))?;
    let named = library.dynamic_symbols().filter_map(|symbol| {
        let rest = symbol.name().ok()?.strip_prefix("gHotSpotVMStruct")?;
        Some((rest.to_owned(), bias.wrapping_add(symbol.address())))
    });
    Ok(named.collect())
}

impl Jvm {
    /// Its classes, and the boot loader.
    fn read_classes(&self, is_wanted: fn(&str) -> bool) -> io::Result<(Loaded, u64)> {
        let (library, bias) = self.library().ok_or_else(|| io::Error::other("libjvm.so can't be opened"))?;
        let memory = Memory(File::open(self.path("mem"))?);
        let layout = memory.layout(&exports(library, bias)?)?;
        let read = || memory.loaded(&layout, is_wanted);
        (1..ATTEMPTS).fold(read(), |last, _| last.or_else(|_| read()))
    }

    /// The names of the classes that any of its loaders has, such as `org/example/Gate`.
    pub fn loaded_classes(&self) -> io::Result<BTreeSet<String>> {
        let (loaded, _) =
            self.read_classes(|class| !class.starts_with('[') && !class.starts_with("java/"))?;
        Ok(loaded.into_values().flatten().collect())
    }

    /// The packages of the loaded classes that its [`Self::sources`] don't account for.
    pub fn packages_without_source(&self) -> io::Result<BTreeSet<String>> {
        let (loaded, boot) = self.read_classes(is_from_jar)?;
        let jars: Vec<_> = self.classes_of_jars().into_iter().map(|(_, classes)| classes).collect();
        let directories = self.sources().directories;
        let mut packages = unaccounted(&loaded, boot, &jars);
        packages.retain(|package| !directories.iter().any(|directory| directory.has_package(package)));
        Ok(packages.into_iter().map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::process::{Command, Stdio};

    use super::*;

    /// It loads a class of each package of the runtime, and a plugin whose loader it closes later.
    const HOST: &str = r#"import java.net.*;
        import java.nio.file.*;
        import java.util.*;
        public class Host {
          static Set<Path> packages = new HashSet<>();
          static void load(Path root) throws Exception {
            for (Path file : (Iterable<Path>) Files.walk(root)::iterator) {
              String name = root.relativize(file).toString().replace('/', '.');
              if (name.endsWith(".class") && !packages.contains(file.getParent())) {
                try {
                  Class.forName(name.replace(".class", ""), false, Host.class.getClassLoader());
                  packages.add(file.getParent());
                } catch (ClassNotFoundException | LinkageError absent) {}
              }
            }
          }
          public static void main(String[] arguments) throws Exception {
            Path jar = Paths.get(System.getProperty("java.home"), "lib/rt.jar");
            if (Files.exists(jar)) {
              try (FileSystem files = FileSystems.newFileSystem(jar, (ClassLoader) null)) { load(files.getPath("/")); }
            } else {
              for (Path module : Files.newDirectoryStream(Paths.get(URI.create("jrt:/java.base")).getParent())) load(module);
            }
            if (packages.size() < 500) throw new AssertionError(packages);
            URLClassLoader loader = new URLClassLoader(new URL[] {new URL("file:plugin.jar")});
            Object plugin = loader.loadClass("com.sun.mail.Plugin");
            for (int step = 0; step < 2; step++) {
              System.out.println();
              System.in.read();
              loader.close();
            }
            plugin.hashCode();
          }
        }"#;

    #[test]
    fn only_a_closed_jar_is_found_beside_the_runtime() {
        let (directory, java_8) =
            (tempfile::tempdir().unwrap(), suture_test_support::foreign("conda", &["openjdk=8"]).join("bin"));
        std::fs::write(directory.path().join("Host.java"), HOST).unwrap();
        std::fs::write(directory.path().join("Plugin.java"), "package com.sun.mail; class Plugin {}")
            .unwrap();
        let script =
            r#""$0/javac" -J-XX:TieredStopAtLevel=1 -d . *.java; "$0/jar" cf plugin.jar com; rm -r com"#;
        let mut shell = Command::new("sh");
        assert!(shell.args(["-ec", script]).arg(&java_8).current_dir(&directory).status().unwrap().success());
        for java in [java_8.join("java"), "java".into()] {
            let mut command = Command::new(&java);
            command.args(["-XX:TieredStopAtLevel=1", "Host"]).current_dir(&directory);
            let mut host = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            let found = [(); 2].map(|()| {
                host.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
                let jvm = Jvm::of(host.id().cast_signed()).unwrap();
                let packages = jvm.packages_without_source().unwrap();
                assert!(jvm.loaded_classes().unwrap().contains("com/sun/mail/Plugin"));
                io::Write::write_all(host.stdin.as_mut().unwrap(), b"\n").unwrap();
                Vec::from_iter(packages).join(" ")
            });
            assert!(host.wait().unwrap().success());
            assert_eq!(found, ["", "com/sun/mail"], "{}", java.display());
        }
    }

    #[test]
    fn each_loader_needs_a_jar_of_its_own() {
        // The first loader is the boot loader.
        for (loaders, jars, expected) in [
            ("|a/A a/Added|b/B", "a/A; b/B;", ""),
            ("|a/A c/C", "a/A;", "c"),
            ("|a/A|a/Plugin", "a/A;", "a"),
            ("|a/A|b/B|b/B", "a/A; b/B;", "b"),
            ("|a/A b/B|b/C", "a/A; b/B;b/C;", "b"),
            ("|a/A|b/B|b/B", "a/A; b/B; b/B;", ""),
            ("a/A|a/B", "a/A;a/B;", ""),
            ("com/sun/a/A b/B|com/sun/c/C", "", "b com/sun/c"),
        ] {
            let classes =
                loaders.split('|').map(|names| names.split_whitespace().map(str::to_owned).collect());
            let loaded: Loaded = (0..).zip(classes).collect();
            let jars: Vec<_> = jars.split(' ').map(str::to_owned).collect();
            assert_eq!(Vec::from_iter(unaccounted(&loaded, 0, &jars)).join(" "), expected, "{loaders}");
        }
    }
}

//! Recognizes programs whose runtime keeps tables about their code: Go and the JVM.
//!
//! Go's collector looks up each return address in its tables, so a Go program takes only deltas that bring theirs.
//! A JVM makes code and stacks that no unwind table describes.

use crate::Build;

/// The start of Go's build information (`debug/buildinfo`), with the pointer size of x86-64.
const GO_BUILD_INFO: &[u8; 15] = b"\xff Go buildinf:\x08";
/// The alignment of that information, in bytes.
pub const GO_BUILD_INFO_ALIGN: usize = 16;
/// Stripping keeps these sections. `-buildid=` leaves the note out.
const GO_SECTIONS: [&str; 3] = [".go.buildinfo", ".note.go.buildid", ".gopclntab"];
/// The entry of a JVM, and that of the library behind its launchers.
const JVM_ENTRIES: [&str; 2] = ["JNI_CreateJavaVM", "JLI_Launch"];

/// A runtime that takes no patch of C, C++ or Rust.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runtime {
    /// Go, with or without cgo, as a program or a library.
    Go,
    /// The Java virtual machine, its launchers, and its class files.
    Jvm,
}

impl Runtime {
    /// The code of the refusal, for files and processes alike.
    pub const CODE: &str = "unsupported-runtime";
    /// The way out.
    pub const HELP: &str = "install the fixed version, and restart the process";

    /// The runtime of a linked build.
    pub fn of_build(build: &Build<'_>) -> Option<Self> {
        if GO_SECTIONS.iter().any(|name| build.section(name).is_some()) {
            return Some(Self::Go);
        }
        build.dynamic_symbols().iter().any(|symbol| JVM_ENTRIES.contains(&symbol.name)).then_some(Self::Jvm)
    }

    /// The runtime of a file: a build, a class file, or a jar.
    pub fn of_file(content: &[u8]) -> Option<Self> {
        let has = |text: &[u8]| content.windows(text.len()).any(|bytes| bytes == text);
        match content {
            // A universal binary of macOS has the same magic, and then a count below Java's first version.
            [0xca, 0xfe, 0xba, 0xbe, _, _, 0, 45..=255, ..] => Some(Self::Jvm),
            [b'P', b'K', 3, 4, ..] => (has(b"META-INF/MANIFEST.MF") || has(b".class")).then_some(Self::Jvm),
            _ => match Build::parse(content).ok()? {
                build if build.sections().is_empty() => go_build_info_at(content).map(|_| Self::Go),
                build => Self::of_build(&build),
            },
        }
    }

    /// The reason of the refusal. `subject` names the file or the module.
    pub fn reason(self, subject: &str) -> String {
        match self {
            Self::Go => {
                format!("{subject} has Go code, and Suture can then patch only Go code in the program itself")
            }
            Self::Jvm => {
                format!("{subject} is part of a JVM or of a Java program, in which Suture patches only jars")
            }
        }
    }
}

/// The minor versions of Go whose runtimes the tests patch.
const GO_TESTED: [u32; 8] = [19, 21, 22, 23, 24, 25, 26, 27];

/// What a Go program records about its build.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GoBuildInfo<'d> {
    /// The toolchain, such as `go1.19.8`. Empty before Go 1.18, which stores it elsewhere.
    pub version: &'d str,
    /// The lines that `go version -m` prints.
    pub modules: &'d str,
}

/// A module that a Go program was built from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GoModuleVersion<'d> {
    /// Its path, or for a replacement a directory.
    pub path: &'d str,
    /// Its version.
    pub version: &'d str,
    /// The digest of its files. Empty if they came from a directory.
    pub sum: &'d str,
}

impl<'d> GoBuildInfo<'d> {
    /// Finds it in `data`, which must begin at an aligned address. What lies after the end of `data` stays empty.
    pub fn find(data: &'d [u8]) -> Option<Self> {
        const HEADER_LEN: usize = 32;
        const IS_INLINE: u8 = 2;
        /// The lines stand between two markers of this length.
        const MARKER_LEN: usize = 16;
        let at = go_build_info_at(data)?;
        let mut rest = data
            .get(at + HEADER_LEN..)
            .filter(|_| data[at + GO_BUILD_INFO.len()] & IS_INLINE != 0)
            .unwrap_or_default();
        let mut text = || {
            let digits = rest.split_off(..=rest.iter().take(4).position(|byte| *byte < 0x80)?)?;
            rest.split_off(..digits.iter().rev().fold(0, |len, byte| len << 7 | usize::from(byte & 0x7f)))
        };
        let (version, modules) =
            (text(), text().and_then(|text| text.get(MARKER_LEN..text.len().checked_sub(MARKER_LEN)?)));
        let [version, modules] = [version, modules]
            .map(|text| text.and_then(|text| str::from_utf8(text).ok()).unwrap_or_default());
        Some(Self { version, modules })
    }

    /// That of a linked build.
    pub fn of_build(build: &Build<'d>) -> Option<Self> {
        Self::find(build.section(GO_SECTIONS[0])?.data)
    }

    /// The refusal of a version that was not tested. `subject` names the file or the module.
    pub fn untested(&self, subject: &str) -> Option<String> {
        let minor = self
            .version
            .strip_prefix("go1.")
            .and_then(|rest| rest.split(['.', ' ', '-']).next()?.parse().ok());
        let version = if self.version.is_empty() {
            "a Go before 1.18".to_owned()
        } else {
            self.version.escape_debug().to_string()
        };
        let [first, second, .., last] = GO_TESTED;
        (!minor.is_some_and(|minor| GO_TESTED.contains(&minor)))
            .then(|| format!("{subject} was built with {version}, and Suture patches Go 1.{first} and 1.{second} to 1.{last}"))
    }

    /// The name under which Go fetches its toolchain.
    pub fn toolchain(&self) -> &'d str {
        self.version.split([' ', '-']).next().unwrap_or_default()
    }

    /// The import path of the main package.
    pub fn package(&self) -> Option<&'d str> {
        self.modules.lines().find_map(|line| line.strip_prefix("path\t"))
    }

    /// Its modules, the main one first, each with its replacement.
    pub fn module_versions(&self) -> Vec<(GoModuleVersion<'d>, Option<GoModuleVersion<'d>>)> {
        let mut all: Vec<(_, Option<_>)> = Vec::new();
        for mut words in self.modules.lines().map(|line| line.split('\t')) {
            let [kind, path, version, sum] = [(); 4].map(|()| words.next().unwrap_or_default());
            let module = GoModuleVersion { path, version, sum };
            match (kind, all.last_mut()) {
                ("mod" | "dep", _) => all.push((module, None)),
                ("=>", Some((_, replacement))) => *replacement = Some(module),
                _ => {}
            }
        }
        all
    }

    /// Flags and variables of the build, with their values.
    pub fn settings(&self) -> impl Iterator<Item = (&'d str, &'d str)> + use<'d> {
        self.modules.lines().filter_map(|line| line.strip_prefix("build\t")?.split_once('='))
    }

    /// The value of one of them.
    pub fn setting(&self, name: &str) -> Option<&'d str> {
        self.settings().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    /// The first thing that makes the compiler or the runtime of another build differ.
    pub fn difference(&self, other: &Self) -> Option<String> {
        if self.version != other.version {
            return Some(format!("their toolchains, {} and {}", self.version, other.version));
        }
        let names = self.settings().chain(other.settings()).map(|(name, _)| name);
        let mut names = names.filter(|name| !name.starts_with("vcs") && *name != "-ldflags");
        names.find(|name| self.setting(name) != other.setting(name)).map(|name| format!("the setting {name}"))
    }
}

/// The offset of Go's build information in `data`, which must begin at an aligned address.
pub fn go_build_info_at(data: &[u8]) -> Option<usize> {
    Some(
        data.as_chunks::<GO_BUILD_INFO_ALIGN>()
            .0
            .iter()
            .position(|chunk| chunk.starts_with(GO_BUILD_INFO))?
            * GO_BUILD_INFO_ALIGN,
    )
}

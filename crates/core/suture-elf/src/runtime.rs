//! Recognizes programs whose runtime keeps tables about their code: Go and the JVM.
//!
//! Go's collector looks up each return address in its tables, and ends the process at one of a patch.
//! A JVM makes code and stacks that no unwind table describes.

use std::fmt;

use crate::Build;

/// The start of Go's build information (`debug/buildinfo`), with the pointer size of x86-64.
const GO_BUILD_INFO: &[u8; 15] = b"\xff Go buildinf:\x08";
/// The alignment of that information, in bytes.
pub const GO_BUILD_INFO_ALIGN: usize = 16;
/// Stripping keeps these sections. `-buildid=` leaves the note out.
const GO_SECTIONS: [&str; 3] = [".go.buildinfo", ".note.go.buildid", ".gopclntab"];
/// The entry of a JVM, and that of the library behind its launchers.
const JVM_ENTRIES: [&str; 2] = ["JNI_CreateJavaVM", "JLI_Launch"];

/// A runtime that Suture can't patch.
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
                build if build.sections().is_empty() => has_go_build_info(content).then_some(Self::Go),
                build => Self::of_build(&build),
            },
        }
    }

    /// The reason of the refusal. `subject` names the file or the module.
    pub fn reason(self, subject: &str) -> String {
        format!("{subject} is {self}, which Suture can't patch")
    }
}

impl fmt::Display for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Go => "a Go program",
            Self::Jvm => "part of a JVM or of a Java program",
        })
    }
}

/// Whether `data` holds Go's build information. It must begin at an aligned address.
pub fn has_go_build_info(data: &[u8]) -> bool {
    data.chunks_exact(GO_BUILD_INFO_ALIGN).any(|chunk| chunk.starts_with(GO_BUILD_INFO))
}

//! Derives the command that builds a Go program from what the program records.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use suture_elf::Build;
use suture_elf::runtime::GoBuildInfo;

use crate::error::{BuildError, GoError};
use crate::wrappers::quoted;

const VARIABLES: [&str; 9] = [
    "CGO_ENABLED",
    "CGO_CFLAGS",
    "CGO_CPPFLAGS",
    "CGO_CXXFLAGS",
    "CGO_LDFLAGS",
    "GOAMD64",
    "GOEXPERIMENT",
    "GOFIPS140",
    "GOOS",
];
const FLAGS: [&str; 6] = ["-asmflags", "-buildmode", "-gcflags", "-ldflags", "-tags", "-trimpath"];
/// The package of a program that was built from a list of files.
const FROM_FILES: &str = "command-line-arguments";
/// The first line of a written `go.mod`.
pub(crate) const MODULE: &str = "module twin\n";

/// How a Go program was built.
#[derive(Debug, Clone, Copy)]
pub struct Recipe<'d> {
    pub(crate) info: GoBuildInfo<'d>,
    /// The linker's options for what the file lacks. In older versions, they move its tables.
    stripping: [Option<&'static str>; 2],
    /// The runtime's table of functions, which has the names of the source files.
    table: &'d [u8],
}

impl<'d> Recipe<'d> {
    /// Reads the record of a program.
    pub fn of(program: &'d [u8]) -> Result<Self, BuildError> {
        let build = Build::parse(program).map_err(|_| GoError::NoRecord)?;
        let has = |names: &[&str]| names.iter().any(|name| build.section(name).is_some());
        let stripping = match (has(&[".symtab"]), has(&[".debug_info", ".zdebug_info"])) {
            (false, _) => Some("-s -w"),
            (true, has_types) => (!has_types).then_some("-w"),
        };
        let stripping = [stripping, (!has(&[".note.go.buildid"])).then_some("-buildid=")];
        let is_module = |info: &GoBuildInfo<'_>| {
            info.package() == Some(FROM_FILES)
                || info.package().is_some_and(super::modules::is_path) && !info.module_versions().is_empty()
        };
        Ok(Self {
            info: GoBuildInfo::of_build(&build).filter(is_module).ok_or(GoError::NoRecord)?,
            stripping,
            table: [".gopclntab", ".data.rel.ro.gopclntab"]
                .iter()
                .find_map(|name| build.section(name))
                .map_or(&[], |section| section.data),
        })
    }

    /// The file that [`Self::command`] makes.
    pub fn artifact(&self) -> PathBuf {
        let is_major =
            |part: &&str| part.strip_prefix('v').is_some_and(|number| number.parse::<u32>().is_ok());
        self.info
            .package()
            .unwrap_or_default()
            .rsplit('/')
            .find(|part| !is_major(part) && *part != FROM_FILES)
            .unwrap_or("program")
            .into()
    }

    /// The command, for the tree of its main module or for one that [`Self::write_tree`] has made.
    pub fn command(&self, has_own_tree: bool) -> Result<String, BuildError> {
        self.stamped_command(has_own_tree, &[])
    }

    /// The same, with values for string variables that the program doesn't record.
    pub(crate) fn stamped_command(
        &self,
        has_own_tree: bool,
        stamps: &[(String, String)],
    ) -> Result<String, BuildError> {
        let settings = |names: &'static [&str]| {
            let named = self.info.settings().filter(move |(name, _)| names.contains(name));
            named.map(|(name, value)| (name, as_given(name, &unquoted(value))))
        };
        let word = |(name, value): (&str, String)| format!("{name}={}", plain_or_quoted(&value));
        let toolchain = ("GOTOOLCHAIN", self.info.toolchain().to_owned());
        let mut words = vec![word(toolchain.clone())];
        words.extend(settings(&VARIABLES).map(word));
        words.push(format!("go build -buildvcs={}", self.info.setting("vcs").is_some()));
        words.extend((!has_own_tree).then(|| "-mod=mod".to_owned()));
        words.extend(settings(&FLAGS).map(word));
        // With -trimpath, Go doesn't record the linker's options.
        let stamps = stamps.iter().map(|(name, value)| {
            let quote = if value.contains('"') { '\'' } else { '"' };
            format!("-X {quote}{name}={value}{quote}")
        });
        let options: Vec<_> = self.stripping.into_iter().flatten().map(str::to_owned).chain(stamps).collect();
        let is_unrecorded =
            self.info.setting("-trimpath").is_some() && self.info.setting("-ldflags").is_none();
        let unrecorded = (is_unrecorded && !options.is_empty()).then(|| ("-ldflags", options.join(" ")));
        words.extend(unrecorded.clone().map(word));
        let artifact = plain_or_quoted(&self.artifact().to_string_lossy());
        let command = format!("{} -o {artifact} {}", words.join(" "), self.quoted_arguments());
        let mut recorded = settings(&VARIABLES).chain(settings(&FLAGS)).chain([toolchain]).chain(unrecorded);
        match recorded.find(|(name, value)| !super::flags::is_allowed(name, value)) {
            Some((name, _)) => Err(GoError::DoubtfulSetting { name: name.to_owned(), command }.into()),
            None => Ok(command),
        }
    }

    /// The variables that select the toolchain and the files of a package.
    pub(crate) fn variables(&self) -> Result<Vec<String>, BuildError> {
        let recorded =
            self.info.settings().filter(|(name, _)| VARIABLES.contains(name) && !name.ends_with("FLAGS"));
        let word = |(name, value)| super::flags::is_allowed(name, value).then(|| format!("{name}={value}"));
        Ok(recorded
            .chain([("GOTOOLCHAIN", self.info.toolchain())])
            .map(word)
            .collect::<Option<_>>()
            .ok_or(GoError::NoRecord)?)
    }

    /// The source files that have code, in the order of the linker.
    fn files(&self) -> impl Iterator<Item = &'d str> {
        self.table.split(|byte| *byte == 0).filter(|name| name.ends_with(b".go")).flat_map(str::from_utf8)
    }

    /// Whether it was built from a list of files, and so has no main module.
    pub(crate) fn is_from_files(&self) -> bool {
        self.info.package() == Some(FROM_FILES)
    }

    /// The main package, or the files that were named in its place. Those are linked last.
    pub(crate) fn arguments(&self) -> Vec<String> {
        if !self.is_from_files() {
            return Vec::from_iter(self.info.package().map(str::to_owned));
        }
        let files: Vec<_> = self.files().filter_map(|file| file.rsplit_once('/')).collect();
        let directory = files
            .iter()
            .find(|(directory, _)| *directory == ".")
            .or(files.last())
            .map(|(directory, _)| directory);
        files
            .iter()
            .filter(|(other, _)| Some(other) == directory)
            .map(|(_, name)| format!("./{name}"))
            .collect()
    }

    fn quoted_arguments(&self) -> String {
        self.arguments().iter().map(|word| plain_or_quoted(word)).collect::<Vec<_>>().join(" ")
    }

    /// The path of the main module's `tree` in a build without `-trimpath`.
    pub(crate) fn directory(&self, tree: &Path) -> Option<PathBuf> {
        let package = if self.is_from_files() {
            ""
        } else {
            self.info.package()?.strip_prefix(self.info.module_versions().first()?.0.path)?
        };
        let main = self.files().filter_map(|file| {
            let (directory, name) =
                file.rsplit_once('/').filter(|_| file.starts_with('/') && !file.contains("@v"))?;
            directory.strip_suffix(package).filter(|_| tree.join(format!(".{package}/{name}")).is_file())
        });
        main.last().map(PathBuf::from)
    }

    /// The command that downloads the modules of the program. It compiles nothing.
    pub(crate) fn download(&self, has_own_tree: bool) -> String {
        let [cgo, tags] = ["CGO_ENABLED", "-tags"].map(|name| {
            self.info.setting(name).filter(|value| super::flags::is_allowed(name, value)).unwrap_or_default()
        });
        let (work, mode) = if has_own_tree { ("", "") } else { ("GOWORK=off", "-mod=mod") };
        let package = self.quoted_arguments();
        format!("{work} CGO_ENABLED={cgo} go list -deps -buildvcs=false {mode} -tags={tags} {package}")
    }

    /// Whether the command may compile C.
    pub(crate) fn has_cgo(&self) -> bool {
        self.info.settings().filter(|(name, _)| *name == "CGO_ENABLED").map(|(_, value)| value).ne(["0"])
    }

    /// Whether [`Self::write_tree`] has made this tree.
    pub(crate) fn has_written(tree: &Path) -> bool {
        fs::read(tree.join("go.mod")).is_ok_and(|text| text.starts_with(MODULE.as_bytes()))
    }

    /// Writes a module that requires each module of the program, in its version and with its digest.
    pub fn write_tree(&self, directory: &Path) -> Result<(), BuildError> {
        if self.is_from_files() {
            return Err(
                GoError::FromDirectory { module: "its main package".to_owned(), revision: None }.into()
            );
        }
        let (mut requirements, mut sums) = (self.language(), String::new());
        for (module, replacement) in self.info.module_versions() {
            let used = replacement.unwrap_or(module);
            if used.sum.is_empty() {
                let revision = self.info.setting("vcs.revision").map(str::to_owned);
                return Err(GoError::FromDirectory { module: module.path.to_owned(), revision }.into());
            }
            let _ = writeln!(requirements, "require {:?} {:?}", module.path, module.version);
            if replacement.is_some() {
                let _ =
                    writeln!(requirements, "replace {:?} => {:?} {:?}", module.path, used.path, used.version);
            }
            let _ = writeln!(sums, "{} {} {}", used.path, used.version, used.sum);
        }
        fs::write(directory.join("go.mod"), format!("{MODULE}{requirements}"))
            .and_then(|()| fs::write(directory.join("go.sum"), sums))
            .map_err(BuildError::doing("writing the module of the running program"))
    }

    /// The lines of `go.mod` that give the program its defaults of `GODEBUG`. Before Go 1.23, only the version can.
    fn language(&self) -> String {
        let defaults = self.info.setting("DefaultGODEBUG").unwrap_or_default();
        let toolchain = self.info.toolchain().trim_start_matches("go");
        match super::versions::minor(toolchain) {
            ..21 => "go 1.19\n".to_owned(),
            21 | 22 if defaults.contains("panicnil=1") => "go 1.20\n".to_owned(),
            22 if defaults.contains("httpmuxgo121=1") => "go 1.21.13\n".to_owned(),
            21 | 22 => format!("go {toolchain}\n"),
            _ => defaults
                .split_terminator(',')
                .fold(format!("go {toolchain}\n"), |lines, one| lines + "godebug " + one + "\n"),
        }
    }
}

/// A recorded setting without the tag that `GOFIPS140` adds by itself.
fn as_given(name: &str, value: &str) -> String {
    value
        .split(',')
        .filter(|tag| name != "-tags" || !tag.starts_with("fips140v"))
        .collect::<Vec<_>>()
        .join(",")
}

/// Go quotes a value that has a space or a quote.
fn unquoted(value: &str) -> String {
    let inner = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.map_or_else(|| value.to_owned(), |inner| inner.replace("\\\"", "\""))
}

fn plain_or_quoted(text: &str) -> String {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./,".contains(&byte));
    if is_plain { text.to_owned() } else { quoted(Path::new(text)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "path\texample.org/node/v2\nmod\texample.org/node/v2\tv2.0.1\th1:a=\n";

    fn command(lines: &str) -> Result<String, String> {
        let recipe = Recipe {
            info: GoBuildInfo { version: "go1.22.1 X:arenas", modules: &format!("{HEAD}{lines}") },
            stripping: [None; 2],
            table: &[],
        };
        recipe.command(true).map_err(|error| error.to_string())
    }

    #[test]
    fn recorded_values_stay_text() {
        let lines = "build\t-ldflags=\"-s -X 'main.v=$(id)'\"\nbuild\t-tags=a,b\nbuild\tCGO_CFLAGS=\nbuild\tLD_PRELOAD=x\n";
        let expected = r"GOTOOLCHAIN=go1.22.1 CGO_CFLAGS= go build -buildvcs=false -ldflags='-s -X '\''main.v=$(id)'\''' -tags=a,b -o node example.org/node/v2";
        assert_eq!(command(lines).as_deref(), Ok(expected));
    }

    #[test]
    fn a_setting_that_can_name_a_program_is_left_to_the_user() {
        for line in [
            "-ldflags=-extld=/tmp/x",
            "-ldflags=\"-extldflags @/tmp/x\"",
            "CGO_CFLAGS=-fplugin=x",
            "CGO_CFLAGS=\"-B /tmp/x\"",
            "-ldflags=\"\\x2dextld x\"",
        ] {
            assert!(
                command(&format!("build\t{line}\n")).is_err_and(|why| why.contains("could start")),
                "{line}"
            );
        }
    }
}

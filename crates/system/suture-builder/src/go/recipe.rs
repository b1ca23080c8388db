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
/// The first line of a written `go.mod`.
const MODULE: &str = "module twin\n";

/// How a Go program was built.
#[derive(Debug, Clone, Copy)]
pub struct Recipe<'d> {
    pub(super) info: GoBuildInfo<'d>,
    /// The linker's options for what the file lacks. In older versions, they move its tables.
    stripping: Option<&'static str>,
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
        let is_module = |info: &GoBuildInfo<'_>| {
            info.package().is_some_and(super::modules::is_path) && !info.module_versions().is_empty()
        };
        Ok(Self {
            info: GoBuildInfo::of_build(&build).filter(is_module).ok_or(GoError::NoRecord)?,
            stripping,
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
            .find(|part| !is_major(part))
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
        let options: Vec<_> = self.stripping.map(str::to_owned).into_iter().chain(stamps).collect();
        let is_unrecorded =
            self.info.setting("-trimpath").is_some() && self.info.setting("-ldflags").is_none();
        let unrecorded = (is_unrecorded && !options.is_empty()).then(|| ("-ldflags", options.join(" ")));
        words.extend(unrecorded.clone().map(word));
        let [artifact, package] =
            [&self.artifact().to_string_lossy(), self.info.package().unwrap_or_default()]
                .map(plain_or_quoted);
        let command = format!("{} -o {artifact} {package}", words.join(" "));
        let mut recorded = settings(&VARIABLES).chain(settings(&FLAGS)).chain([toolchain]).chain(unrecorded);
        match recorded.find(|(name, value)| !super::flags::is_allowed(name, value)) {
            Some((name, _)) => Err(GoError::DoubtfulSetting { name: name.to_owned(), command }.into()),
            None => Ok(command),
        }
    }

    /// The command that downloads the modules of the program. It compiles nothing.
    pub(crate) fn download(&self, has_own_tree: bool) -> String {
        let [cgo, tags] = ["CGO_ENABLED", "-tags"].map(|name| {
            self.info.setting(name).filter(|value| super::flags::is_allowed(name, value)).unwrap_or_default()
        });
        let (work, mode) = if has_own_tree { ("", "") } else { ("GOWORK=off", "-mod=mod") };
        let package = plain_or_quoted(self.info.package().unwrap_or_default());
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
            stripping: None,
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

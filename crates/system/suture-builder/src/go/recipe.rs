//! Derives the command that builds a Go program from what the program records.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use suture_elf::runtime::{GoBuildInfo, GoModuleVersion};
use suture_elf::{Build, ElfError};
use suture_go::FunctionTable;

use super::findings::{Findings, Key};
use super::flags::is_allowed;
use super::modules::{Linked, is_path, is_release};
use crate::error::{BuildError, GoError};
use crate::wrappers::quoted;

const VARIABLES: [&str; 10] = [
    "CGO_ENABLED",
    "CGO_CFLAGS",
    "CGO_CPPFLAGS",
    "CGO_CXXFLAGS",
    "CGO_LDFLAGS",
    "GOAMD64",
    "GOARM64",
    "GOEXPERIMENT",
    "GOFIPS140",
    "GOOS",
];
const FLAGS: [&str; 6] = ["-asmflags", "-buildmode", "-gcflags", "-ldflags", "-tags", "-trimpath"];
/// The package of a program that was built from a list of files.
const FROM_FILES: &str = "command-line-arguments";
/// The first line of a written `go.mod`.
pub(crate) const MODULE: &str = "module twin\n";
/// The generated main package of a partial twin.
pub(crate) const PARTS: &str = "suture-parts";

/// How a Go program was built.
#[derive(Debug, Clone, Copy)]
pub struct Recipe<'d> {
    pub(crate) program: &'d [u8],
    /// What the program records about its build.
    pub info: GoBuildInfo<'d>,
    pub(crate) findings: Findings<'d>,
    /// The linker's options for what the file lacks. In older versions, they move its tables.
    stripping: [Option<&'static str>; 2],
    is_static: bool,
    pub(crate) table: Option<FunctionTable<'d>>,
}

impl<'d> Recipe<'d> {
    /// Reads the record of a program that can have a twin.
    pub fn of(program: &'d [u8]) -> Result<Self, BuildError> {
        Self::read(program, Build::parse(program))
    }

    /// The same for a program that is only identified or replaced, and so may be for aarch64.
    pub fn of_any_cpu(program: &'d [u8]) -> Result<Self, BuildError> {
        Self::read(program, Build::parse_any_cpu(program))
    }

    fn read(program: &'d [u8], build: Result<Build<'d>, ElfError>) -> Result<Self, BuildError> {
        let build = build.map_err(|error| match error {
            ElfError::WrongArchitecture(cpu) => GoError::OtherCpu(cpu),
            _ => GoError::NoRecord,
        })?;
        let has = |names: &[&str]| names.iter().any(|name| build.section(name).is_some());
        let stripping = match (has(&[".symtab"]), has(&[".debug_info", ".zdebug_info"])) {
            (false, _) => Some("-s -w"),
            (true, has_types) => (!has_types).then_some("-w"),
        };
        let has_package = |info: &GoBuildInfo<'_>| info.package().is_some_and(is_path);
        Ok(Self {
            program,
            info: GoBuildInfo::of_build(&build).filter(has_package).ok_or(GoError::NoRecord)?,
            findings: Findings::default(),
            stripping: [stripping, (!has(&[".note.go.buildid"])).then_some("-buildid=")],
            is_static: !build.is_dynamic(),
            table: FunctionTable::of(&build),
        })
    }

    /// The same with the result of [`Self::find`].
    #[must_use]
    pub fn with(self, findings: &'d str) -> Self {
        Self { findings: Findings(findings), ..self }
    }

    /// The same with the findings that a derived command has.
    #[must_use]
    pub fn as_in(self, command: &'d str) -> Self {
        Self { findings: Findings::of_command(command), ..self }
    }

    /// Whether a module is the main one. A program from a list of files has it among the others.
    pub(crate) fn is_main(&self, module: &str) -> bool {
        let mut all = self.info.module_versions().into_iter();
        let main = all.find(|(own, replacement)| {
            !self.is_from_files() || own.version == "(devel)" && replacement.is_none()
        });
        main.is_some_and(|(main, _)| main.path == module)
    }

    /// The modules that came from directories, the main one first, each with the version that the record claims.
    pub(crate) fn local_modules(&self) -> Vec<GoModuleVersion<'d>> {
        let main = self.info.modules.lines().find_map(|line| line.strip_prefix("mod\t")?.split('\t').next());
        let is_local = |(required, replacement): &Linked<'_>| {
            let used = replacement.unwrap_or(*required);
            used.sum.is_empty()
                && is_path(required.path)
                && (!is_release(used.version, false) || !self.is_from_files() && main == Some(used.path))
        };
        let mut all: Vec<_> =
            self.info.module_versions().into_iter().filter(is_local).map(|(required, _)| required).collect();
        all.sort_by_cached_key(|module| !self.is_main(module.path));
        all
    }

    /// Its modules with the versions that were found. One that stays unknown has no version.
    pub fn modules(&self) -> Vec<Linked<'d>> {
        let local = self.local_modules();
        let found = |(required, replacement): Linked<'d>| {
            let version = match self.findings.version(required.path) {
                _ if !local.contains(&required) => return (required, replacement),
                None if replacement.is_some() => return (required, replacement),
                None => Some(required.version).filter(|version| is_release(version, true)),
                version => version,
            };
            (GoModuleVersion { version: version.unwrap_or("(devel)"), ..required }, None)
        };
        self.info.module_versions().into_iter().map(found).collect()
    }

    /// Why the published modules can't give the whole program.
    pub(crate) fn lacks_source(&self) -> Option<GoError> {
        let revision = self.info.setting("vcs.revision").map(str::to_owned);
        let mut all = self.modules().into_iter();
        if self.is_from_files() && self.findings.get(Key::Main).is_none() {
            return Some(GoError::FromDirectory { module: "its main package".to_owned(), revision: None });
        } else if all.len() == 0 {
            return Some(GoError::NoRecord);
        }
        let (module, _) =
            all.find(|(required, replacement)| !is_release(replacement.unwrap_or(*required).version, false))?;
        Some(GoError::FromDirectory { module: module.path.to_owned(), revision })
    }

    /// Whether its published modules and its record can give the identical file, as after `go install`.
    pub(crate) fn is_repeatable(&self) -> bool {
        let all = self.info.module_versions();
        !self.is_from_files()
            && self.findings.get(Key::Parts).is_none()
            && !all.is_empty()
            && all.iter().all(|(required, replacement)| !replacement.unwrap_or(*required).sum.is_empty())
            && self.settings().all(|(name, value)| is_allowed(name, &value))
    }

    /// The file that [`Self::command`] makes.
    pub fn artifact(&self) -> PathBuf {
        let is_major =
            |part: &&str| part.strip_prefix('v').is_some_and(|number| number.parse::<u32>().is_ok());
        let mut parts = self.info.package().unwrap_or_default().rsplit('/');
        let name = parts.find(|part| !is_major(part) && *part != FROM_FILES).unwrap_or("program");
        Path::new(self.findings.get(Key::Into).unwrap_or_default()).join(name)
    }

    /// The recorded variables and flags.
    fn settings(&self) -> impl Iterator<Item = (&'d str, String)> + use<'d> {
        let info = self.info;
        let named =
            move |names: &'static [&str]| info.settings().filter(move |(name, _)| names.contains(name));
        named(&VARIABLES).chain(named(&FLAGS)).map(|(name, value)| (name, as_given(name, &unquoted(value))))
    }

    /// The command, for the tree of its main module or for one that [`Self::write_tree`] has made.
    pub fn command(&self, has_own_tree: bool) -> Result<String, BuildError> {
        if has_own_tree && !self.is_from_files() && self.info.module_versions().is_empty() {
            return Err(GoError::NoRecord.into());
        } else if has_own_tree || self.is_repeatable() {
            return self.stamped_command(has_own_tree, &[]);
        }
        // The twin is proven function by function, so its paths and the options of the program's link don't matter.
        let unchecked =
            if super::versions::minor(self.info.toolchain()) >= 23 { " -checklinkname=0" } else { "" };
        Ok(format!("{} -ldflags='-compressdwarf=false{unchecked}' {}", self.go("build")?, self.operands()))
    }

    /// A command of `go` with the settings that change Go code, and with no paths in the result.
    pub(crate) fn go(&self, command: &str) -> Result<String, BuildError> {
        let is_of_link = |name: &str| ["-ldflags", "-trimpath"].contains(&name);
        let kept = self.settings().filter(|(name, value)| {
            !is_of_link(name) && (!name.starts_with("CGO_") || is_allowed(name, value))
        });
        self.line(&format!("{command} -buildvcs=false -mod=mod -trimpath"), kept.collect(), "")
    }

    /// The command that repeats the link too, with values for string variables that the program doesn't record.
    pub(crate) fn stamped_command(
        &self,
        has_own_tree: bool,
        stamps: &[(String, String)],
    ) -> Result<String, BuildError> {
        // With -trimpath, Go doesn't record the linker's options.
        let stamps = stamps.iter().map(|(name, value)| {
            let quote = if value.contains('"') { '\'' } else { '"' };
            format!("-X {quote}{name}={value}{quote}")
        });
        let is_static = self.is_static
            && !has_own_tree
            && !self.is_repeatable()
            && self.info.setting("CGO_ENABLED") == Some("1");
        let fixed = self.stripping.into_iter().flatten().chain(is_static.then_some("-extldflags=-static"));
        let options: Vec<_> = fixed.map(str::to_owned).chain(stamps).collect();
        let is_unrecorded =
            self.info.setting("-trimpath").is_some() && self.info.setting("-ldflags").is_none();
        let unrecorded = (is_unrecorded && !options.is_empty()).then(|| ("-ldflags", options.join(" ")));
        let mode = if has_own_tree { "" } else { " -mod=mod" };
        let command = format!("build -buildvcs={}{mode}", self.info.setting("vcs").is_some());
        self.line(&command, self.settings().chain(unrecorded).collect(), &format!(" {}", self.operands()))
    }

    fn line(
        &self,
        command: &str,
        mut settings: Vec<(&str, String)>,
        end: &str,
    ) -> Result<String, BuildError> {
        settings.insert(0, ("GOTOOLCHAIN", self.info.toolchain().to_owned()));
        // Commands for x86-64 are stored without it.
        settings.extend(
            self.info.setting("GOARCH").filter(|cpu| *cpu == "arm64").map(|cpu| ("GOARCH", cpu.to_owned())),
        );
        let words = |are_flags: bool| {
            let chosen = settings.iter().filter(move |(name, _)| name.starts_with('-') == are_flags);
            chosen.map(|(name, value)| format!("{name}={}", plain_or_quoted(value)))
        };
        let command =
            words(false).chain([format!("go {command}")]).chain(words(true)).collect::<Vec<_>>().join(" ")
                + end;
        match settings.iter().find(|(name, value)| !is_allowed(name, value)) {
            Some((name, _)) => Err(GoError::DoubtfulSetting { name: (*name).to_owned(), command }.into()),
            None => Ok(command),
        }
    }

    fn operands(&self) -> String {
        let artifact = plain_or_quoted(&self.artifact().to_string_lossy());
        format!("-o {artifact} {}{}", self.quoted_arguments(), self.findings.comment())
    }

    /// The flags with which another command finds the program's packages in the cache.
    pub(crate) fn compiler_flags(&self) -> Vec<String> {
        let is_of_compiler = |name: &str| name.starts_with('-') && name != "-ldflags";
        let kept = self.settings().filter(|(name, value)| is_of_compiler(name) && is_allowed(name, value));
        kept.map(|(name, value)| format!("{name}={value}")).collect()
    }

    /// The variables that select the toolchain and the files of a package.
    pub(crate) fn variables(&self) -> Result<Vec<String>, BuildError> {
        let recorded =
            self.info.settings().filter(|(name, _)| VARIABLES.contains(name) && !name.ends_with("FLAGS"));
        let word = |(name, value)| is_allowed(name, value).then(|| format!("{name}={value}"));
        Ok(recorded
            .chain([("GOTOOLCHAIN", self.info.toolchain())])
            .map(word)
            .collect::<Option<_>>()
            .ok_or(GoError::NoRecord)?)
    }

    /// The source files that have code, in the order of the linker.
    fn files(&self) -> impl Iterator<Item = &'d str> {
        self.table
            .into_iter()
            .flat_map(|table| table.files())
            .filter(|name| Path::new(name).extension().is_some_and(|end| end == "go"))
    }

    /// Where the toolchain and the module cache lay during a build without `-trimpath`.
    pub(crate) fn toolchain_directories(&self) -> [Option<&'d Path>; 2] {
        let absolute = || self.files().filter(|file| file.starts_with('/'));
        let root = absolute().find_map(|file| file.strip_suffix("/src/runtime/proc.go"));
        let modules = self
            .info
            .module_versions()
            .into_iter()
            .map(|(required, replacement)| replacement.unwrap_or(required));
        let cache = modules.filter(|used| !used.sum.is_empty()).find_map(|used| {
            // The cache writes `A` as `!a`.
            let escaped = |letter: char| {
                if letter.is_ascii_uppercase() {
                    format!("!{}", letter.to_ascii_lowercase())
                } else {
                    letter.into()
                }
            };
            let directory: String =
                format!("/{}@{}/", used.path, used.version).chars().map(escaped).collect();
            absolute().find_map(|file| Some(file.split_once(&directory)?.0))
        });
        [root, cache].map(|path| path.map(Path::new))
    }

    /// Whether it was built from a list of files, and so has no main module.
    pub fn is_from_files(&self) -> bool {
        self.info.package() == Some(FROM_FILES)
    }

    /// The main package, or the files that were named in its place. Those are linked last.
    pub(crate) fn arguments(&self) -> Vec<String> {
        if self.findings.get(Key::Parts).is_some() {
            return vec![format!("./{PARTS}")];
        } else if let Some(package) = self.findings.get(Key::Main) {
            return vec![package.to_owned()];
        } else if !self.is_from_files() {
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
        let [cgo, tags] = ["CGO_ENABLED", "-tags"]
            .map(|name| self.info.setting(name).filter(|value| is_allowed(name, value)).unwrap_or_default());
        let (work, mode) = if has_own_tree { ("", "") } else { ("GOWORK=off", "-mod=mod") };
        let package = self.quoted_arguments();
        let lenient = if self.findings.get(Key::Parts).is_some() { "-e " } else { "" };
        format!(
            "{work} CGO_ENABLED={cgo} go list {lenient}-deps -buildvcs=false {mode} -tags={tags} {package}"
        )
    }

    /// Whether the command may compile C.
    pub fn has_cgo(&self) -> bool {
        self.info.settings().filter(|(name, _)| *name == "CGO_ENABLED").map(|(_, value)| value).ne(["0"])
    }

    /// Whether [`Self::write_tree`] has made this tree.
    pub(crate) fn has_written(tree: &Path) -> bool {
        fs::read(tree.join("go.mod")).is_ok_and(|text| text.starts_with(MODULE.as_bytes()))
    }

    /// Writes a module that requires each module of the program, in its version and with its digest.
    pub fn write_tree(&self, directory: &Path) -> Result<(), BuildError> {
        let (mut requirements, mut sums, local) = (self.language(), String::new(), self.local_modules());
        // For a directory that stays unknown, a partial twin tries the version that was required.
        for (module, replacement) in self.modules().into_iter().filter(|(module, replacement)| {
            is_release(module.version, false)
                || replacement.is_some_and(|other| is_release(other.version, false))
        }) {
            let used = replacement.filter(|other| is_release(other.version, false)).unwrap_or(module);
            let _ = writeln!(requirements, "require {:?} {:?}", module.path, module.version);
            // No requirement could raise a module from a directory.
            if replacement.is_some() || local.iter().any(|own| own.path == module.path) {
                let _ =
                    writeln!(requirements, "replace {:?} => {:?} {:?}", module.path, used.path, used.version);
            }
            if !used.sum.is_empty() {
                let _ = writeln!(sums, "{} {} {}", used.path, used.version, used.sum);
            }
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
            program: &[],
            findings: Findings::default(),
            stripping: [None; 2],
            is_static: false,
            table: None,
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

//! Finds what the builder needs on this machine: the source tree, and the program that runs.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use suture_builder::{BuildError, Program, Recipe};
use suture_elf::Build;
use suture_elf::runtime::Runtime;
use suture_livepatch::modules::Module;
use suture_process::TargetProcess;

use crate::audit::act::INTERRUPTED;
use crate::engine::jvm;
use crate::engine::native::explanation;
use crate::{Failure, files};

/// The source tree of a build.
pub enum Tree<'a> {
    /// The user's.
    Own(&'a Path),
    /// One that only names the modules of a Go program.
    Derived(suture_builder::cleanup::WorkDirectory),
}

impl<'a> Tree<'a> {
    /// The own one, or else one for the Go program that runs, with the versions that its command names.
    pub fn of(own: Option<&'a Path>, running: Option<&[u8]>, command: &str) -> Result<Self, Failure> {
        if let Some(own) = own {
            return Ok(Self::Own(own));
        }
        let directory = tempfile::tempdir()
            .map_err(|why| Failure::unexpected("no temporary directory can be made").why(&why))?;
        let written = Recipe::of(running.unwrap_or_default())
            .and_then(|recipe| recipe.as_in(command).write_tree(directory.path()));
        written
            .map(|()| Self::Derived(suture_builder::cleanup::WorkDirectory::new(directory)))
            .map_err(|error| failure(&error))
    }

    /// Where it lies.
    pub fn path(&self) -> &Path {
        match self {
            Self::Own(path) => path,
            Self::Derived(directory) => directory.path(),
        }
    }
}

fn pid_of(named: &Path) -> Option<i32> {
    named.to_str().and_then(|text| text.parse().ok()).filter(|_| !named.exists())
}

/// The path under which `artifact` is compared. The libraries of a jar lie beside the one that runs.
pub fn place_of_build(running: Option<&Path>, artifact: &Path) -> PathBuf {
    let name = artifact.file_name().unwrap_or_default();
    let jar = running.and_then(|named| match pid_of(named) {
        Some(pid) => jvm::jar(pid, &name.to_string_lossy())
            .map(|(path, _)| Path::new(&format!("/proc/{pid}/cwd")).join(path)),
        None => named.extension().is_some_and(|end| end == "jar").then(|| named.to_owned()),
    });
    jar.map_or_else(|| artifact.to_owned(), |jar| jar.with_file_name(name))
}

/// Reads the running program: the file `named`, or for a PID that process's copy of `artifact`.
pub fn running(named: &Path, artifact: Option<&Path>) -> Result<Vec<u8>, Failure> {
    const ROLE: &str = "the running program";
    let Some(pid) = pid_of(named) else { return files::read(named, ROLE) };
    let name = artifact.and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    if let Some((_, content)) = jvm::jar(pid, &name) {
        return Ok(content);
    }
    let process = examined(pid)?;
    let library = process.modules.iter().find(|module| !module.is_executable && module.name == name);
    let Some(library) = library else { return files::read(Path::new(&format!("/proc/{pid}/exe")), ROLE) };
    // Only root can open a mapping, which works even after its file was replaced.
    let mapped = mapped(pid, library.base).filter(|link| link.exists());
    files::read(&mapped.unwrap_or_else(|| format!("/proc/{pid}/root{}", library.path).into()), ROLE)
}

/// Examines the process that a delta is for. Nobody waits for builds that it would refuse.
fn examined(pid: i32) -> Result<TargetProcess, Failure> {
    let process = TargetProcess::examine(pid).map_err(|refusal| {
        explanation::because(Failure::usage(format!("process {pid} can't be examined")), pid, &refusal)
    })?;
    let Some(refusal) = process.unsupported_runtime() else { return Ok(process) };
    let failure = Failure::not_live_patchable(format!("process {pid} can't be patched"));
    Err(explanation::because(failure.with_code(refusal.code()), pid, &refusal))
}

/// Reads a process's executable or library through `/proc`, because the file at its path may have
/// been replaced.
pub fn of_process(pid: i32, library: Option<&Path>) -> Result<Program, Failure> {
    const DELETED: &str = " (deleted)";
    let failed = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("the program of process {pid} can't be found")).why(why)
    };
    let started = SystemTime::now() - suture_os::process::age(pid).unwrap_or_default();
    if jvm::obstacle(pid).is_some()
        && library.is_none_or(|file| file.extension().is_some_and(|end| end == "jar"))
    {
        let (path, content) =
            library.and_then(|file| jvm::jar(pid, &file.to_string_lossy())).ok_or_else(|| {
                failed(&"it is a JVM, and --installed names none of its jars")
                    .help("`suture doctor PID` lists them")
            })?;
        return Ok(Program::running(path.into(), content, started));
    }
    let process = examined(pid)?;
    let place = |module: &Module| PathBuf::from(module.path.strip_suffix(DELETED).unwrap_or(&module.path));
    let is_wanted = |module: &&Module| match library {
        Some(library) => place(module) == library,
        None => module.is_executable,
    };
    let module = process.modules.iter().find(is_wanted).ok_or_else(|| match library {
        Some(library) => failed(&format!("it has not loaded `{}`", library.display()))
            .help("`suture ps --json --pid PID` names what it has"),
        None => failed(&"it runs no program"),
    })?;
    let link = if module.is_executable {
        PathBuf::from(format!("/proc/{pid}/exe"))
    } else {
        mapped(pid, module.base)
            .ok_or_else(|| failed(&"its mapped files can't be seen, which needs the rights of root"))?
    };
    let content = files::read(&link, "the program of the package")?;
    // The rebuild is compared with the file, so the file must match the process's memory.
    let drift = Build::parse(&content).ok().and_then(|build| process.drift(module, &build));
    if let Some(drift) = drift {
        return Err(Failure::usage(format!("process {pid} doesn't run `{}` as it was shipped", place(module).display()))
            .why(&drift)
            .help("remove probes and detach debuggers; to make the delta anyway, name the file alone with --installed"));
    }
    Ok(Program::running(place(module), content, started))
}

/// The link to the file that is mapped at an address.
fn mapped(pid: i32, address: u64) -> Option<PathBuf> {
    let begin = format!("{address:x}-");
    let mut links = std::fs::read_dir(format!("/proc/{pid}/map_files")).ok()?.flatten();
    links.find(|link| link.file_name().to_string_lossy().starts_with(&begin)).map(|link| link.path())
}

/// The failure of a command whose builds have failed.
pub fn failure(error: &BuildError) -> Failure {
    let what = "the two builds can't be made";
    let failure = match error {
        BuildError::Failed { .. } | BuildError::CommandFailed { .. } => Failure::unexpected(what),
        BuildError::Package(error) if error.is_unexpected() => Failure::unexpected(what),
        BuildError::NoSandbox { .. } => Failure::unexpected(what).with_code("no-sandbox"),
        BuildError::Interrupted { .. } => Failure::unexpected(what).with_code(INTERRUPTED),
        BuildError::UnsupportedRuntime { .. } => Failure::not_live_patchable(what).with_code(Runtime::CODE),
        _ => Failure::usage(what),
    };
    failure.why(error).help(error.help())
}

//! Reads the build's artifact and checks that it has everything the comparison needs.

use std::path::Path;
use std::time::SystemTime;

use suture_elf::Build;
use suture_elf::debug::DebugSections;
use suture_elf::runtime::Runtime;
use suture_go::GoBuild;
use suture_identify::is_jar;

use crate::error::BuildError;
use crate::go::{self, Links};
use crate::sandbox::{Sandbox, files};
use crate::scratch::Scratch;

/// When the artifact in the copy was made, if it is there.
pub(crate) fn made_at(scratch: &Scratch, artifact: &Path) -> Option<SystemTime> {
    scratch.work().join(artifact).metadata().and_then(|metadata| metadata.modified()).ok()
}

/// The content of the artifact, which the build must have made since `earlier`.
pub(crate) fn take(
    scratch: &Scratch,
    artifact: &Path,
    earlier: Option<SystemTime>,
) -> Result<Vec<u8>, BuildError> {
    let path = scratch.work().join(artifact);
    if !path.is_file() {
        let left_out = scratch.left_out().to_vec();
        return Err(BuildError::NoArtifact { artifact: artifact.to_owned(), left_out });
    }
    let content =
        read(scratch, artifact).map_err(BuildError::doing(format!("reading {}", artifact.display())))?;
    check_runtime(artifact, &content)?;
    let content = with_link_map(&scratch.links(), scratch.sandbox(), content)?;
    let build = (!is_jar(&content))
        .then(|| if go::is_go(&content) { Build::parse_any_cpu(&content) } else { Build::parse(&content) })
        .transpose()
        .map_err(|error| BuildError::NotABuild { artifact: artifact.to_owned(), why: error.to_string() })?;
    if earlier.is_some() && earlier == made_at(scratch, artifact) {
        return Err(BuildError::NotMadeAnew { artifact: artifact.to_owned() });
    }
    match build.as_ref().and_then(lacking) {
        Some((missing, cure)) => {
            Err(BuildError::FlagsMissed { artifact: artifact.to_owned(), missing, cure })
        }
        None => Ok(content),
    }
}

pub(crate) fn read(scratch: &Scratch, artifact: &Path) -> std::io::Result<Vec<u8>> {
    let work = scratch.work();
    if scratch.sandbox().is_some() {
        files::read(&work, artifact)
    } else {
        std::fs::read(work.join(artifact))
    }
}

/// Completes a program of Go that one of `links` has made. Any other file stays as it is.
pub(crate) fn with_link_map(
    links: &Links,
    sandbox: Option<&Sandbox>,
    content: Vec<u8>,
) -> Result<Vec<u8>, BuildError> {
    if !go::is_go(&content) || check_runtime(Path::new(""), &content).is_err() {
        return Ok(content);
    }
    Ok(links
        .complete(&content, sandbox)
        .map_err(BuildError::doing("making the link map of a Go program"))?
        .unwrap_or(content))
}

/// Go doesn't link a program again that is up to date, and then there would be no link map.
pub(crate) fn remove_if_go(scratch: &Scratch, artifact: &Path) -> Result<(), BuildError> {
    let path = scratch.work().join(artifact);
    let is_inside = |path: &Path| path.canonicalize().is_ok_and(|path| path.starts_with(scratch.work()));
    if path.ancestors().take(2).all(is_inside)
        && read(scratch, artifact).is_ok_and(|content| go::is_go(&content))
    {
        std::fs::remove_file(&path).map_err(BuildError::doing("removing the program of an earlier build"))?;
    }
    Ok(())
}

/// Refuses a file of a JVM that is no jar, one of Go that takes no patch, and the output of BOLT.
pub(crate) fn check_runtime(artifact: &Path, content: &[u8]) -> Result<(), BuildError> {
    let subject = format!("`{}`", artifact.display());
    let why = match (Runtime::of_file(content), Build::parse(content)) {
        (Some(Runtime::Go), Ok(build)) => {
            suture_go::obstacle(GoBuild { build: &build, file: content }, &subject)
                .map(|refusal| refusal.message)
        }
        (_, Ok(build)) if build.is_from_bolt() => {
            return Err(BuildError::FromBolt { artifact: artifact.to_owned() });
        }
        (runtime, _) => runtime.filter(|_| !is_jar(content)).map(|runtime| runtime.reason(&subject)),
    };
    why.map_or(Ok(()), |why| Err(BuildError::UnsupportedRuntime { why }))
}

/// Returns the first requirement that a build lacks, and the remedy.
pub(crate) fn lacking(build: &Build<'_>) -> Option<(&'static str, &'static str)> {
    if Runtime::of_build(build) == Some(Runtime::Go) {
        return build.section(suture_go::link_map::SECTION).is_none().then_some((
            "a link map",
            "let the command call `go build` or `go install` as `go`, through PATH, and change nothing in the program after that",
        ));
    }
    if build.relocations().is_empty() {
        return Some((
            "the relocations of its linker",
            "set LDFLAGS=-Wl,--emit-relocs, such as in --run 'make LDFLAGS=-Wl,--emit-relocs' \
             (cargo: RUSTFLAGS='-C link-arg=-Wl,--emit-relocs')",
        ));
    }
    if build.symbols().len() < 2 {
        return Some(("a symbol table", "see that nothing strips it (`strip`, `-s`, `install -s`)"));
    }
    let has_debug = DebugSections::load(build).is_ok_and(|sections| !sections.is_empty());
    (!has_debug).then_some((
        "debug information",
        "set CFLAGS and CXXFLAGS to what they are with `-g -ffunction-sections -fdata-sections` (cargo: debug = 2)",
    ))
}

//! The proof that a twin is the shipped program. No delta is made without it.

use std::path::Path;

use suture_elf::{Build, twin};

use super::distribution::Package;
use super::program::Program;
use crate::artifact;
use crate::error::{BuildError, PackageError, TwinDifference};

pub(super) fn parse<'d>(file: &Path, content: &'d [u8]) -> Result<Build<'d>, BuildError> {
    Build::parse(content)
        .map_err(|why| BuildError::NotABuild { artifact: file.to_owned(), why: why.to_string() })
}

/// The twin `made` with the build-id of the shipped program, if all loaded bytes are equal or
/// accepted. A twin whose data has only moved gets the layout of the shipped program.
pub(super) fn proven(
    program: &Program,
    made: &[u8],
    accepted: &[String],
    package: &Package,
    substitutes: Option<Vec<String>>,
) -> Result<Vec<u8>, BuildError> {
    let file = &program.file;
    let (shipped, build) = (&parse(file, &program.content)?, &parse(file, made)?);
    if let Some((missing, _)) = artifact::lacking(build) {
        return Err(PackageError::FlagsIgnored { file: file.clone(), missing }.into());
    }
    let sections = twin::differences(shipped, build);
    let parts = twin::parts(shipped, build).unwrap_or_default();
    let is_accepted = !parts.is_empty() && parts.iter().all(|part| accepted.contains(part));
    let is_shipped =
        |twin: &Vec<u8>| Build::parse(twin).is_ok_and(|twin| twin::differences(shipped, &twin).is_empty());
    let twin = if sections.is_empty() || is_accepted {
        Some(made.to_vec())
    } else {
        twin::laid_out_as(shipped, build, made).filter(is_shipped)
    };
    let stamped = twin.as_ref().and_then(|twin| twin::with_build_id_of(shipped, twin));
    // Processes are then recognised by a digest, which tolerates no difference.
    if let Some(twin) = twin.filter(|_| stamped.is_none() && shipped.build_id().is_none()) {
        let has_its_id = parse(file, &twin)?.id() == shipped.id();
        return has_its_id
            .then_some(twin)
            .ok_or_else(|| PackageError::NoBuildId { file: file.clone() }.into());
    }
    stamped.ok_or_else(|| {
        let version = format!("{} {}", package.source, package.version);
        PackageError::NoTwin(Box::new(TwinDifference {
            file: file.clone(),
            version,
            sections,
            parts,
            resized: twin::resized(shipped, build),
            substitutes,
            unfetched: None,
        }))
        .into()
    })
}

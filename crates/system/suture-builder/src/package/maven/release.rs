//! Fetches both versions of the jars of a full update, and checks that the new ones fit the rest of the class path.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use suture_classes::class_path::{Broken, newly_broken};
use suture_classes::jar::Jar;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};

use super::{Coordinates, coordinates, copy_dependencies, with_repository};
use crate::release::{Order, Packed, Replacement, failed};
use crate::{BuildError, running};
use suture_identify::Contents;

type Files = BTreeMap<String, Vec<u8>>;

/// Puts the old jars into the first directory, and the new ones into the second.
pub(crate) fn fetch(order: &Order, sides: &[PathBuf; 2]) -> Result<Option<Packed>, BuildError> {
    let pair = |file: &Replacement| {
        let [(from, to)] = file.changes.as_slice() else { return None };
        let old = Coordinates::parse(&coordinates(from, &file.path))?;
        old.in_version(to).ok().map(|new| (old, new))
    };
    let pairs: Option<(Vec<_>, Vec<_>)> = order.files.iter().map(pair).collect();
    let (old, new) = pairs.ok_or_else(|| failed("a jar has no coordinates of Maven"))?;
    let ([olds, news], mut rejected, mut contents) =
        ([download(&old)?, download(&new)?], Vec::new(), Vec::new());
    for ((file, old), new) in order.files.iter().zip(&old).zip(&new) {
        let installed = local(&file.path, &file.build).filter(|_| order.is_local);
        let is_published = |before: &[u8]| {
            is_build(before, &file.build)
                || installed.iter().any(|own| running::as_twin(before, own).is_some())
        };
        let why = match (olds.get(&old.file()), news.get(&new.file())) {
            (Some(before), Some(after)) if is_published(before) => {
                fs::write(sides[0].join(old.file()), installed.as_ref().unwrap_or(before)).map_err(failed)?;
                fs::write(sides[1].join(new.file()), after).map_err(failed)?;
                contents.push([before, after]);
                continue;
            }
            (None, _) => with_repository(format!("Maven can't fetch {old}")),
            (_, None) => with_repository(format!("Maven can't fetch {new}")),
            _ => format!("{} is not the published {old}, and its changes would be lost", file.path),
        };
        rejected.push((file.changes[0].clone(), why));
    }
    if !rejected.is_empty() {
        return Ok(Some(Packed::Rejected(rejected)));
    }
    if order.beside.is_empty() { Ok(None) } else { misfit(order, &new, &contents) }
}

/// What keeps the new jars from linking with the others.
fn misfit(
    order: &Order,
    new: &[Coordinates],
    contents: &[[&Vec<u8>; 2]],
) -> Result<Option<Packed>, BuildError> {
    let (others, mut absent) = (others(order)?, resolve(new, true)?.unwrap_or_default());
    let artifact = |component: &Component| component.name.rsplit(':').next().map(str::to_owned);
    absent.retain(|name, content| {
        let wanted = Contents::of_file(content, name).into_parts().0.first().and_then(artifact);
        !order.beside.iter().flat_map(|file| &file.components).any(|present| artifact(present) == wanted)
    });
    let all = |side: usize| {
        contents
            .iter()
            .map(|both| both[side])
            .chain(others.iter().map(|(_, content)| content))
            .map(|content| open(content))
            .collect::<Result<Vec<_>, _>>()
    };
    let offered = absent.values().map(|content| open(content)).collect::<Result<Vec<_>, _>>()?;
    let Some(Broken { user, provider, what }) = newly_broken(&all(0)?, &all(1)?, &offered) else {
        return Ok(None);
    };
    if let Some((file, _)) = provider.checked_sub(new.len()).and_then(|at| others.get(at))
        && let Some(to) = newest_of_line(file)?
    {
        return Ok(Some(Packed::Needs(file.components[0].clone(), to)));
    }
    let names: Vec<_> = new
        .iter()
        .map(Coordinates::file)
        .chain(others.iter().map(|(file, _)| file.name().to_owned()))
        .chain(absent.into_keys())
        .collect();
    let lack = if provider < new.len() + others.len() {
        "lacks"
    } else {
        "has, but that jar is not on the class path"
    };
    let why = format!("{} needs {what}, which {} {lack}", names[user], names[provider]);
    let blamed = new.get(user).or(new.get(provider)).map(Coordinates::version);
    let family = order.changes().filter(|(_, to)| blamed.is_none_or(|version| version == to));
    Ok(Some(Packed::Rejected(family.map(|change| (change.clone(), why.clone())).collect())))
}

fn published(file: &LoadedFile) -> Option<Coordinates> {
    let first = file.components.first().filter(|first| first.ecosystem == Ecosystem::Maven)?;
    Coordinates::parse(&coordinates(first, &file.path))
}

/// The jars that stay, as far as this machine or Maven has them.
fn others(order: &Order) -> Result<Vec<(&LoadedFile, Vec<u8>)>, BuildError> {
    let staying =
        order.beside.iter().filter(|file| order.files.iter().all(|replaced| replaced.build != file.build));
    let found: Vec<_> = staying.map(|file| (file, local(&file.path, &file.build))).collect();
    let missing =
        found.iter().filter(|(_, content)| content.is_none()).filter_map(|(file, _)| published(file));
    let mut fetched = download(&missing.collect::<Vec<_>>())?;
    Ok(found
        .into_iter()
        .filter_map(|(file, content)| {
            Some((file, content.or_else(|| fetched.remove(&published(file)?.file()))?))
        })
        .collect())
}

/// The last version with the same first two numbers, if that is another.
fn newest_of_line(file: &LoadedFile) -> Result<Option<String>, BuildError> {
    let Some(mut range) = published(file) else { return Ok(None) };
    let line = range.version().split('.').take(2).collect::<Vec<_>>().join(".");
    range.0[2] = format!("({},{line}.999999)", range.version());
    let found = resolve(&[range], false)?.unwrap_or_default().pop_first();
    Ok(found.and_then(|(name, content)| Some(Coordinates::of_jar(&content, &name)?.version().to_owned())))
}

fn open(content: &[u8]) -> Result<Jar<&[u8]>, BuildError> {
    Jar::open(content, content.len() as u64).map_err(failed)
}

fn is_build(content: &[u8], build: &str) -> bool {
    open(content).is_ok_and(|jar| jar.build_id() == build)
}

/// A node may have named the path.
fn local(path: &str, build: &str) -> Option<Vec<u8>> {
    let path = Some(Path::new(path))
        .filter(|path| path.extension().is_some_and(|end| end == "jar") && path.is_file())?;
    fs::read(path).ok().filter(|content| is_build(content, build))
}

/// Those of the jars that exist. Maven fetches all or none.
fn download(jars: &[Coordinates]) -> Result<Files, BuildError> {
    if jars.is_empty() {
        return Ok(Files::new());
    }
    match resolve(jars, false)? {
        None if jars.len() > 1 => {
            let (first, second) = jars.split_at(jars.len() / 2);
            Ok(download(first)?.into_iter().chain(download(second)?).collect())
        }
        found => Ok(found.unwrap_or_default()),
    }
}

fn resolve(jars: &[Coordinates], is_transitive: bool) -> Result<Option<Files>, BuildError> {
    let (work, list): (_, String) =
        (tempfile::tempdir().map_err(failed)?, jars.iter().map(|jar| jar.element(is_transitive)).collect());
    if copy_dependencies(&list, work.path())?.is_err() {
        return Ok(None);
    }
    let names = super::sources::files(work.path())
        .into_iter()
        .filter(|name| name.extension().is_some_and(|end| end == "jar"));
    names
        .map(|name| Ok((name.display().to_string(), fs::read(work.path().join(name)).map_err(failed)?)))
        .collect::<Result<_, _>>()
        .map(Some)
}

//! Recognises the old code of a patch in another jar, even if shading has moved it to another package.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};
use suture_classfile::{Class, Instruction, Method, Value};
use suture_delta::Delta;

use crate::jar::{Jar, ReaderAt};

/// A method of fewer instructions may be the same in two unrelated classes of one name.
const DISTINCT_LEN: usize = 16;

/// For each class that a patch changes, a digest of each method that it replaces.
pub type Prints = BTreeMap<String, Vec<String>>;

/// Those of a delta.
pub fn prints(delta: &Delta) -> Prints {
    let class = |symbol| Class::read(delta.content(symbol)?).ok();
    let hosts = delta.meta.kind.classes().into_iter().flat_map(|own| &own.hosts).filter_map(|host| {
        let (old, new) = (class(host.old)?, class(host.new)?);
        let replaced = old.methods.iter().filter(|own| new.method(&own.name, &own.descriptor) != Some(own));
        Some((host.name.clone(), replaced.map(print).collect()))
    });
    hosts.collect()
}

/// The classes of a jar that still have the old code. One long method shows that, or else most of the short ones.
pub fn find<R: ReaderAt>(jar: &Jar<R>, prints: &Prints) -> Vec<String> {
    // By what shading has put in place of the beginning of the package: the classes, and how many methods are the old ones.
    let mut copies = BTreeMap::<&str, Option<(Vec<String>, usize)>>::new();
    let mut found = BTreeSet::new();
    for (host, wanted) in prints {
        let end = format!("/{}.class", host.rsplit('/').next().unwrap_or_default());
        for path in jar.names().filter(|path| path.ends_with(&end)) {
            let name = crate::jar::on_class_path(path).trim_end_matches(".class");
            let shared = name.rsplit('/').zip(host.rsplit('/')).take_while(|(one, other)| one == other);
            let start = &name[..name.len().saturating_sub(shared.map(|(own, _)| own.len() + 1).sum())];
            let Some(class) = jar.read(path).ok().and_then(|bytes| Class::read(&bytes).ok()) else {
                continue;
            };
            let own: Vec<_> = class.methods.iter().map(print).collect();
            let is_distinct = |method: &Method| {
                method.code.as_ref().is_some_and(|code| code.instructions.len() >= DISTINCT_LEN)
            };
            if class
                .methods
                .iter()
                .zip(&own)
                .any(|(method, print)| is_distinct(method) && wanted.contains(print))
            {
                found.insert(name.to_owned());
            }
            let copy = copies.entry(start).or_insert_with(|| Some(Default::default()));
            *copy = copy.take().filter(|_| wanted.iter().all(|one| own.contains(one))).map(
                |(mut names, count)| {
                    names.push(name.to_owned());
                    (names, count + wanted.len())
                },
            );
        }
    }
    let total: usize = prints.values().map(Vec::len).sum();
    found.extend(
        copies.into_values().flatten().filter(|(_, count)| 2 * count > total).flat_map(|(names, _)| names),
    );
    found.into_iter().collect()
}

/// No package shows in it.
fn print(method: &Method) -> String {
    let last = |name: &'_ str| name.rsplit(['/', '.']).next().unwrap_or_default().to_owned();
    let mut text = method.name.clone();
    for instruction in method.code.iter().flat_map(|code| &code.instructions) {
        let _ = match instruction {
            Instruction::Member(opcode, used) => {
                write!(text, " {opcode} {} {}", last(&used.owner), used.name)
            }
            Instruction::Type(opcode, class) => write!(text, " {opcode} {}", last(class)),
            Instruction::Load(Value::Class(class)) | Instruction::Arrays(class, _) => {
                write!(text, " {}", last(class))
            }
            Instruction::Load(Value::Text(name))
                if !name.contains(' ') && name.matches(['/', '.']).count() > 1 =>
            {
                write!(text, " {}", last(name))
            }
            Instruction::Dynamic(dynamic) => {
                let texts: Vec<_> =
                    dynamic.bootstrap.iter().filter(|own| matches!(own, Value::Text(_))).collect();
                write!(text, " {} {texts:?}", dynamic.name)
            }
            Instruction::Load(Value::MethodType(_) | Value::Handle(..) | Value::Dynamic(_)) => Ok(()),
            other => write!(text, " {other:?}"),
        };
    }
    hex::encode(&Sha256::digest(text)[..8])
}

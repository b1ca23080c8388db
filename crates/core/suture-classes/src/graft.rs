//! Puts the change between two compilations of some source files into a published jar.
//!
//! The first compilation, the *twin*, is of the published source. Compilers differ in details, so only the members that the fix
//! changes are taken, and for each of them the twin must equal the published code. All others stay as they were published.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use suture_classfile::access::{PRIVATE, SYNTHETIC};
use suture_classfile::opcode::INVOKEINTERFACE;
use suture_classfile::{Class, Entry, Instruction, Method, shown};

use crate::jar::{Jar, is_class, is_description, is_signature};
use crate::{enums, names};

/// The content of files, by their paths in a jar.
pub type Files = BTreeMap<String, Vec<u8>>;

/// A file in which the twin differs from the published jar.
#[derive(Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// Its path in the jar.
    pub path: String,
    /// The difference.
    pub why: String,
}

/// The published jar with the changes from `twin` to `fixed`. It has no signature.
pub fn graft(published: &Jar<&[u8]>, twin: &Files, fixed: &Files) -> Result<Vec<u8>, Mismatch> {
    let paths = published.names().chain(twin.keys().chain(fixed.keys()).map(String::as_str));
    let mut files = Files::new();
    for path in paths.filter(|path| !is_signature(path)).collect::<BTreeSet<_>>() {
        let mismatch = |why: String| Mismatch { path: path.to_owned(), why };
        let running = published.summary(path).map(|_| published.read(path)).transpose();
        let content =
            match (running.map_err(|error| mismatch(error.to_string()))?, twin.get(path), fixed.get(path)) {
                (running, old, new) if old == new => running,
                (running, old, new) if running.as_ref() == old => new.cloned(),
                (Some(running), Some(old), Some(new)) if is_class(path) => {
                    Some(class([&running, old, new]).map_err(mismatch)?)
                }
                (Some(_), Some(_), None) if is_class(path) => None,
                _ => return Err(mismatch("the jar has another file there".to_owned())),
            };
        files.extend(content.map(|content| (path.to_owned(), content)));
    }
    archive(&files).map_err(|error| Mismatch { path: String::new(), why: error.to_string() })
}

/// The constants whose values change. The compiler has copied them into their users, which must be compiled too.
pub fn changed_constants(twin: &Files, fixed: &Files) -> Vec<String> {
    let pairs =
        twin.iter().filter_map(|(path, old)| Class::read(old).ok().zip(Class::read(fixed.get(path)?).ok()));
    let of_class = |(old, new): (Class, Class)| {
        old.fields.into_iter().filter(move |field| {
            let later = new.field(&field.name, &field.descriptor).and_then(|field| field.constant.as_ref());
            field.access & PRIVATE == 0 && field.constant.is_some() && field.constant.as_ref() != later
        })
    };
    pairs.flat_map(of_class).map(|field| shown(&field.name)).collect()
}

/// The source files and resources in which two releases differ, apart from stamps and documents.
pub fn changed_sources([old, new]: [&Jar<&[u8]>; 2]) -> BTreeSet<String> {
    let paths = old.names().chain(new.names());
    let differing = paths.filter(|path| !is_description(path) && old.summary(path) != new.summary(path));
    let source = |path: &str| match [old, new].map(|jar| Class::read(&jar.read(path).ok()?).ok()) {
        [Some(old), Some(new)] if differs_only_in_lines([&old, &new]) => None,
        [Some(class), _] | [_, Some(class)] if is_class(path) => Some(names::file(&class)),
        _ => {
            let sides = [old, new].map(|jar| jar.read(path).unwrap_or_default());
            (!crate::is_stamp_or_document(path, sides.each_ref().map(Vec::as_slice))).then(|| path.to_owned())
        }
    };
    differing.filter_map(source).collect()
}

fn class(files: [&[u8]; 3]) -> Result<Vec<u8>, String> {
    let [running, twin, fixed] = files.map(|file| Class::read(file).map_err(|error| error.to_string()));
    let running = running?;
    let is_earlier = running.methods.iter().all(|method| method.name != enums::LIST);
    let [twin, fixed] = [twin?, fixed?].map(|class| {
        if is_earlier { enums::with_inline_list(class).map_err(|error| error.to_string()) } else { Ok(class) }
    });
    let (twin, fixed) = (twin?, fixed?);
    if differs_only_in_lines([&twin, &fixed]) {
        return Ok(files[0].to_vec());
    }
    let fields = |class: &Class| {
        class.fields.iter().map(|field| (field.name.clone(), field.constant.clone())).collect::<BTreeSet<_>>()
    };
    if !running.supertypes().eq(twin.supertypes()) || fields(&running) != fields(&twin) {
        return Err("its fields or supertypes differ".to_owned());
    }
    let mut file = fixed.file.clone();
    let mut entries = std::mem::take(&mut file.methods).into_iter();
    let removed =
        running.methods.iter().filter(|method| fixed.method(&method.name, &method.descriptor).is_none());
    for Method { name, descriptor, access, .. } in fixed.methods.iter().chain(removed) {
        let [published, old, new] = [&running, &twin, &fixed].map(|class| class.method(name, descriptor));
        let is_proven = published.map(|method| &method.code) == old.map(|method| &method.code);
        // New code may call a numbered helper, which must then be the same one.
        let is_numbered = access & SYNTHETIC != 0 && name.ends_with(|last: char| last.is_ascii_digit());
        if !is_proven && (old != new || is_numbered && is_called_by_change(name, [&twin, &fixed])) {
            return Err(format!("{} differs", names::member(&running.name, name)));
        }
        let entry = entries.next();
        let Some(method) = (if old == new { published } else { new }) else { continue };
        let mut entry = entry.unwrap_or_else(|| Entry::new(&mut file.pool, method.access, name, descriptor));
        entry.access = method.access;
        if let Some(code) = method.code.as_ref().filter(|_| !is_proven) {
            entry.set_code(&mut file.pool, code).map_err(|error| error.to_string())?;
        }
        file.methods.push(entry);
    }
    let needs_java_8 = |instruction: &Instruction| match instruction {
        Instruction::Member(opcode, used) => used.is_of_interface && *opcode != INVOKEINTERFACE,
        other => matches!(other, Instruction::Dynamic(_)),
    };
    if !fixed
        .methods
        .iter()
        .flat_map(|method| &method.code)
        .flat_map(|code| &code.instructions)
        .any(needs_java_8)
    {
        file.version = running.file.version;
    }
    if twin.file.access == fixed.file.access {
        file.access = running.file.access;
    }
    file.write().map_err(|error| error.to_string())
}

pub(crate) fn differs_only_in_lines(sides: [&Class; 2]) -> bool {
    let [old, new] = sides.map(|class| {
        let file = &class.file;
        let attributes =
            file.fields.iter().chain(&file.methods).map(|entry| &entry.attributes).chain([&file.attributes]);
        let metadata: Vec<_> = attributes.map(|all| file.metadata(all).ok()).collect();
        (
            file.access,
            &class.parent,
            &class.interfaces,
            &class.annotations,
            &class.fields,
            &class.methods,
            metadata,
        )
    });
    old == new
}

/// An accessor has its callers in other classes, so it always counts.
fn is_called_by_change(helper: &str, [twin, fixed]: [&Class; 2]) -> bool {
    let changed =
        fixed.methods.iter().filter(|method| twin.method(&method.name, &method.descriptor) != Some(method));
    helper.starts_with("access$")
        || changed.flat_map(|method| &method.code).flat_map(names::uses).any(|(_, used)| used.name == helper)
}

/// A jar of these files, without dates or compression.
pub fn archive(files: &Files) -> Result<Vec<u8>, rawzip::Error> {
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (name, content) in files {
        let (mut entry, settings) = archive.new_file(name).start()?;
        let mut writer = settings.wrap(&mut entry);
        writer.write_all(content)?;
        let (_, description) = writer.finish()?;
        entry.finish(description)?;
    }
    archive.finish()
}

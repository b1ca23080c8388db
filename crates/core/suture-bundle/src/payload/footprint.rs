//! Computes what a delta changes in its build, and what it needs to stay as it is.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use suture_delta::Delta;
use suture_delta::model::{Hooks, Relocation, RelocationKind, Resolution, Section, SectionKind, Target};
use suture_patch::{Change, Footprint};
use suture_trust::Digest;

/// The footprint of a delta whose dossier says that it `closes` these vulnerabilities.
pub(super) fn of(delta: &Delta, closes: &[String]) -> Footprint {
    let (meta, report) = (&delta.meta, &delta.meta.report);
    let mut walk = Walk {
        delta,
        entries: meta.sites.iter().map(|site| (site.code, site.address)).collect(),
        relies_on: BTreeSet::new(),
        calls_own_build: false,
    };
    let Hooks { pre_apply, post_apply, pre_revert, post_revert } = meta.hooks;
    let hooks = [pre_apply, post_apply, pre_revert, post_revert].into_iter().zip(0..);
    let hooks = hooks.filter_map(|(hook, number)| Some((format!("hook {number}"), "a hook", hook?)));
    let sites = meta.sites.iter().map(|site| (format!("{:#x}", site.address), &*site.name, site.code));
    let objects = meta.overwrites.iter().map(|own| (format!("{:#x}", own.address), &*own.name, own.content));
    let exports = meta.exports.iter().filter_map(|export| match export.target {
        Target::Symbol(symbol) => Some((format!("export {}", export.name), &*export.name, symbol)),
        Target::Reference(_) => None,
    });
    let hosts = meta.kind.classes().into_iter().flat_map(|own| &own.hosts).map(|host| (&host.name, host.new));
    let added =
        meta.kind.classes().into_iter().flat_map(|own| &own.added).map(|class| (&class.name, class.content));
    // What a patch has under its own name meets no other patch.
    let classes = hosts.chain(added).filter(|(name, _)| !name.contains("$$s"));
    let classes = classes.map(|(name, content)| (format!("class {name}"), name.as_str(), content));
    let changes = sites.chain(objects).chain(exports).chain(hooks).chain(classes);
    let changes: BTreeMap<_, _> = changes
        .map(|(key, name, root)| (key, Change { name: name.to_owned(), digest: walk.digest(root) }))
        .collect();

    let Walk { mut relies_on, calls_own_build, .. } = walk;
    let mut affects: BTreeSet<String> = changes.values().map(|change| change.name.clone()).collect();
    affects.extend(report.removed.iter().map(|function| function.name.clone()));
    let data = report.data.iter().filter(|data| data.writable || data.change != "new");
    affects.extend(data.map(|data| data.name.clone()));
    // Each patch would have a copy of its own of a variable that both add.
    relies_on.extend(report.data.iter().filter(|data| data.writable).map(|data| data.name.clone()));
    // Another patch of a caller may have the old code inlined.
    relies_on.extend(report.impact.iter().flat_map(|impact| impact.callers.iter().cloned()));
    // Within a source file, a compiler knows which registers a function and its callees leave alone.
    let files =
        || report.changed.iter().map(|function| &function.file).chain(report.new.iter().map(|new| &new.file));
    let unit =
        |file: &String| format!("the code of {}", if file.is_empty() { "an unnamed file" } else { file });
    affects.extend(report.changed.iter().map(|function| unit(&function.file)));
    relies_on.extend(files().filter(|_| calls_own_build).map(unit));
    // Two patches of Go would each bring a copy of a new type, and the runtime would tell them apart.
    for names in [&mut affects, &mut relies_on] {
        names.extend(meta.kind.go().map(|_| "the tables of Go's runtime".to_owned()));
    }
    Footprint {
        closes: closes.iter().cloned().collect(),
        changes,
        affects,
        relies_on,
        has_hooks: meta.hooks != Hooks::default(),
    }
}

/// Follows the references of new code and data.
struct Walk<'d> {
    delta: &'d Delta,
    /// The old entry of each replaced function, by the symbol of its new code.
    entries: BTreeMap<u32, u64>,
    relies_on: BTreeSet<String>,
    /// Whether new code directly calls a function that the delta leaves as it is.
    calls_own_build: bool,
}

impl Walk<'_> {
    /// A digest of all that `root` leads to. Names and the order in the file don't count, so a delta
    /// with further fixes gives the same digest.
    fn digest(&mut self, root: u32) -> String {
        let delta = self.delta;
        let (mut sections, mut numbers, mut text) = (Vec::new(), BTreeMap::new(), String::new());
        let mut place = |symbol: u32, sections: &mut Vec<u32>| {
            let symbol = delta.symbols.get(symbol as usize)?;
            let number = *numbers.entry(symbol.section).or_insert_with(|| {
                sections.push(symbol.section);
                sections.len()
            });
            Some(format!("section {number}+{}", symbol.offset))
        };
        text += &place(root, &mut sections).unwrap_or_default();
        let mut next = 0;
        while let Some(section) = sections.get(next).and_then(|index| delta.sections.get(*index as usize)) {
            next += 1;
            let _ = write!(text, "\n{:?} {} {}", section.kind, section.size, Digest::of(&section.data));
            for relocation in &section.relocations {
                let target = match relocation.target {
                    // Another delta, which leaves that function alone, names its old entry.
                    Target::Symbol(symbol) => match self.entries.get(&symbol) {
                        Some(address) => Some(format!("{:?}", Resolution::Image { address: *address })),
                        None => place(symbol, &mut sections),
                    },
                    Target::Reference(index) => self.reference(index, is_branch(section, relocation)),
                };
                let Relocation { offset, kind, addend, .. } = relocation;
                let _ = write!(text, "; {offset} {kind:?} {addend} {}", target.unwrap_or_default());
            }
        }
        Digest::of(text.as_bytes()).to_string()
    }

    fn reference(&mut self, index: u32, is_branch: bool) -> Option<String> {
        let reference = self.delta.references.get(index as usize)?;
        let name = reference.name.split(['@', '+']).next().unwrap_or_default();
        self.relies_on.insert(suture_elf::demangle(name));
        self.calls_own_build |= is_branch
            && !reference.name.ends_with("@plt")
            && matches!(reference.resolution, Resolution::Image { .. } | Resolution::Patch { .. });
        Some(match &reference.resolution {
            // The index of its resolver means nothing in another delta, so no other delta is equal.
            Resolution::Chosen { .. } => format!("chosen in {}", self.delta.meta.new.build_id),
            resolution => format!("{resolution:?}"),
        })
    }
}

/// Whether a relocation is the distance of a direct call or jump.
fn is_branch(section: &Section, relocation: &Relocation) -> bool {
    let before = section.data.get(..relocation.offset as usize).unwrap_or_default();
    section.kind == SectionKind::Text
        && relocation.kind == RelocationKind::Pc32
        && matches!(before, [.., 0xe8 | 0xe9] | [.., 0x0f, 0x80..=0x8f])
}

//! Puts the lowered classes into a delta, with the order in which a loader can take them.

use std::collections::BTreeSet;

use suture_change::Options;
use suture_classfile::{Error, shown};
use suture_delta::jvm::{AddedClass, Classes, Condition, HostClass};
use suture_delta::model::{BuildRef, Hooks, Meta, SCHEMA_JVM, Section, SectionKind, Symbol, SymbolKind};
use suture_delta::{Delta, Report};

use crate::lower::Lowered;
use crate::on_load::OnLoad;
use crate::versions::{Versions, lineage};

/// Adds a section, and returns its symbol.
pub(crate) fn store(
    sections: &mut Vec<Section>,
    symbols: &mut Vec<Symbol>,
    name: String,
    data: Vec<u8>,
) -> u32 {
    let (section, size) = (sections.len() as u32, data.len() as u64);
    symbols.push(Symbol { name: name.clone(), section, offset: 0, size, kind: SymbolKind::Object });
    sections.push(Section {
        name,
        kind: SectionKind::ReadOnly,
        align: 1,
        data,
        size,
        relocations: Vec::new(),
    });
    symbols.len() as u32 - 1
}

pub(crate) fn delta(
    (versions, on_load): (&Versions<'_>, &OnLoad),
    lowered: Lowered,
    conditions: Vec<Condition>,
    [old, new]: [BuildRef; 2],
    report: Report,
    options: &Options,
) -> Result<Delta, Error> {
    let (mut sections, mut symbols) = (Vec::new(), Vec::new());
    let mut store_class = |side: &str, name: &str, data: Vec<u8>| {
        store(&mut sections, &mut symbols, format!("{side}/{}.class", shown(name)), data)
    };
    let above = |name: &str| -> BTreeSet<String> {
        lineage(name, &|name| versions.new.get(name).cloned()).into_iter().map(|(name, _)| name).collect()
    };
    // A class comes after its supertypes, of which it has more than they have.
    let mut added: Vec<_> =
        lowered.added.into_iter().map(|(name, bytes)| (above(&name), name, bytes)).collect();
    added.sort_by_key(|(supertypes, ..)| supertypes.len());
    let mut hosts = Vec::new();
    for (name, bytes) in lowered.hosts {
        let is_below = |other: &String| {
            *other != name && versions.old.contains_key(other) && above(other).contains(&name)
        };
        let those = |is_one: &dyn Fn(&BTreeSet<String>) -> bool| {
            (0..).zip(&added).filter(|(_, own)| is_one(&own.0)).map(|(index, _)| index).collect()
        };
        hosts.push(HostClass {
            name: shown(&name),
            old: store_class(
                "old",
                &name,
                on_load.originals.get(&name).unwrap_or(&versions.old[&name]).file.clone().write()?,
            ),
            new: store_class("new", &name, bytes),
            after_load: those(&|supertypes| supertypes.contains(&name)),
            after_link: those(&|supertypes| supertypes.iter().any(is_below)),
        });
    }
    let added = added.into_iter().map(|(supertypes, name, bytes)| AddedClass {
        extends_old: supertypes.iter().any(|own| versions.old.contains_key(own)),
        content: store_class("new", &name, bytes),
        name: shown(&name),
    });
    let kind = suture_delta::Kind::Jar(Box::new(Classes { hosts, added: added.collect(), conditions }));
    let meta = Meta {
        schema: SCHEMA_JVM,
        tool: format!("suture {}", env!("CARGO_PKG_VERSION")),
        old,
        new,
        on: options.below.iter().map(|base| base.id.to_string()).collect(),
        sites: Vec::new(),
        overwrites: Vec::new(),
        hooks: Hooks::default(),
        register_frames: None,
        exports: Vec::new(),
        kind,
        report,
    };
    let mut delta = Delta { meta, sections, symbols, references: Vec::new() };
    delta.meta.schema = delta.lowest_schema();
    Ok(delta)
}

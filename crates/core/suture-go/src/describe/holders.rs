//! Describes the holders of a finding, so that a switch can read them.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use suture_delta::report::{Holder, Objects};

use crate::changes::{Changes, ESCAPER, InLoops};
use crate::debug::Facts;
use crate::link_map::{Id, Kind};

/// `None` if a switch can't read one of them.
pub(super) fn of(changes: &Changes<'_, '_>, found: &InLoops) -> Option<Vec<Holder>> {
    let (facts, mut all) = (&changes.pairs.old.facts, Vec::new());
    for symbol in found.shown.iter().map(|id| changes.process.symbol(*id)) {
        let holder = match symbol.kind {
            Kind::Function if symbol.name == ESCAPER => templates(facts)?.into(),
            Kind::Function => continue,
            _ => {
                let is_map = facts.variables.get(symbol.name).is_some_and(|kind| kind.starts_with("map["));
                Holder::new(symbol.address, symbol.size.into(), &[], is_map)?
            }
        };
        all.push(Holder { code: digest(changes, found.successor), ..holder });
    }
    Some(all)
}

/// The sets of templates (`html/template/template.go`). Each contains its escaper, which points back to it.
fn templates(facts: &Facts) -> Option<Objects> {
    const SET: &str = "html/template.nameSpace";
    let offset = |kind: &str, member: &str, of: &str| {
        let mut members = facts.layouts.get(kind)?.members.iter();
        members.find(|(name, _, kind)| name == member && kind == of).map(|(_, offset, _)| *offset)
    };
    let escaper = "html/template.escaper";
    Some(Objects {
        size: facts.layouts.get(SET)?.size,
        own: offset(SET, "esc", escaper)? + offset(escaper, "ns", &format!("*{SET}"))?,
        inner: offset(SET, "set", "map[string]*html/template.Template")?,
        flag: offset(SET, "escaped", "bool")?,
    })
}

/// The digest of a function without its addresses, and of all that it uses and that has no finding of its own.
fn digest(changes: &Changes<'_, '_>, function: Id) -> String {
    let (old, new) = (changes.pairs.old, changes.pairs.new);
    let (mut digest, mut pending, mut seen) = (Sha256::new(), vec![function], BTreeSet::from([function]));
    while let Some(id) = pending.pop() {
        let symbol = new.symbol(id);
        let mut bytes = new.bytes(symbol).to_vec();
        for (reference, (start, end)) in symbol.references.iter().filter_map(|own| Some((own, own.field()?)))
        {
            bytes.get_mut(start..end).unwrap_or_default().fill(0);
            let target = new.symbol(reference.target);
            let is_part = !target.is_named || target.kind == Kind::Constant || old.namesake(target).is_none();
            pending.extend((is_part && seen.insert(reference.target)).then_some(reference.target));
            digest.update(reference.addend.to_le_bytes());
            digest.update(if target.is_named { target.name } else { "" });
        }
        digest.update(bytes);
    }
    hex::encode(&digest.finalize()[..16])
}

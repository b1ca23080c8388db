//! Finds the calls through interfaces. The compiler marks each for the linker, with the place of the method in the interface's type.

use std::collections::BTreeMap;

use super::archive::{Definition, Objects};
use super::{Id, Interface};
use crate::abi::{self, INTERFACE, REQUIRED, REQUIRED_LEN};

/// The interfaces that are known so far, each with the offset of its first method.
#[derive(Default)]
pub(super) struct Calls<'d>(BTreeMap<&'d str, Option<(u64, Interface<'d>)>>);

impl<'d> Calls<'d> {
    pub(super) fn add(&mut self, objects: &Objects<'d>, caller: Id, function: &Definition<'d>) {
        for (link, offset) in function.markers().filter(|(_, offset)| *offset != 0) {
            let meant = objects.meant(function.object, link).unwrap_or_default();
            let is_it = |own: &Definition<'d>| own.is_type && abi::kind(own.data) == INTERFACE;
            let Some(kind) = meant.definitions().find(is_it) else { continue };
            if let Some((first, interface)) = self.0.entry(kind.name).or_insert_with(|| read(objects, &kind))
                && let Some((.., callers)) =
                    interface.methods.get_mut(offset.wrapping_sub(*first) as usize / REQUIRED_LEN)
                && callers.last() != Some(&caller)
            {
                callers.push(caller);
            }
        }
    }

    pub(super) fn into_interfaces(self) -> Vec<Interface<'d>> {
        self.0.into_values().flatten().map(|(_, interface)| interface).collect()
    }
}

fn read<'d>(objects: &Objects<'d>, kind: &Definition<'d>) -> Option<(u64, Interface<'d>)> {
    let relocations = kind.relocations();
    let first = relocations.iter().find(|own| own.offset as usize == REQUIRED)?.addend.cast_unsigned();
    let fields = &relocations[relocations.partition_point(|own| u64::from(own.offset) < first)..];
    let methods = fields.as_chunks().0.iter().map(|fields: &[_; 2]| {
        let [name, signature] = fields.map(|own| objects.meant(kind.object, own.target?));
        let name = std::str::from_utf8(abi::name_in(name?.definitions().next()?.data)?).ok()?;
        Some((name, signature?.name, Vec::new()))
    });
    Some((first, Interface { name: kind.name, methods: methods.collect::<Option<_>>()? }))
}

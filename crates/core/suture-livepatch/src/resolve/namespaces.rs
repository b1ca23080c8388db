//! Namespaces of the dynamic linker (`dlmopen`): each has a list of loaded objects of its own, and
//! symbols are looked up in one alone.
//!
//! glibc 2.35 and later link the lists for debuggers (`struct r_debug_extended` in `<link.h>`: from
//! `r_version` 2 on, `r_next` leads to the next). Before that, only the linker's own table `_dl_ns`
//! at the beginning of `_rtld_global` has them: there a list is recognised by the length that
//! follows its head pointer. musl has one namespace.

use super::{RTLD_GLOBAL, ResolveError, Scope, link_map};
use crate::memory::Memory;
use crate::modules::Module;

/// Offset of `r_next` in `struct r_debug_extended`, and the version of `struct r_debug` from which
/// on it is there.
const R_NEXT_OFFSET: u64 = 40;
const R_VERSION_EXTENDED: u64 = 2;
/// Offset of `_ns_nloaded` in `struct link_namespaces`; `_ns_loaded` is its first word.
const NS_NLOADED_OFFSET: u64 = 8;
/// Offset of `l_prev` in `struct link_map`.
const L_PREV_OFFSET: u64 = 32;
/// Maximum number of namespaces; glibc has sixteen (`DL_NNS`).
const NAMESPACES_MAX: usize = 64;
/// Maximum number of bytes of `_rtld_global` that are searched; it has about 4500.
const RTLD_GLOBAL_LEN_MAX: u64 = 1 << 14;

/// The `struct link_map` and dynamic section of each object in a namespace.
type Objects = Vec<(u64, u64)>;

impl Scope {
    /// Whether this is the main program's namespace.
    pub fn is_main_namespace(&self) -> bool {
        self.maps.first().copied() == self.program
    }

    /// The objects of the namespace in which `module` is.
    ///
    /// # Errors
    /// [`ResolveError::Unlisted`] if no namespace is known that has it.
    pub fn read_for(module: &Module, modules: &[Module], memory: &dyn Memory) -> Result<Self, ResolveError> {
        let program = Self::read(modules, memory)?;
        let Some(debug) = program.debug else { return Ok(program) };
        let is_its = |objects: &Objects| objects.iter().any(|(_, found)| Some(*found) == module.dynamic);
        if module.is_executable || is_its(&link_map(debug, memory)?) {
            return Ok(program);
        }
        let others = match linked(debug, memory)? {
            others if others.is_empty() => program.listed(memory),
            others => others,
        };
        let own = others.into_iter().find(is_its).ok_or(ResolveError::Unlisted)?;
        program.of_objects(&own, modules, memory)
    }

    /// The same process, seen from another namespace.
    fn of_objects(
        self,
        objects: &Objects,
        modules: &[Module],
        memory: &dyn Memory,
    ) -> Result<Self, ResolveError> {
        let mut scope = Self { objects: Vec::new(), maps: Vec::new(), ..self };
        for (map, dynamic) in objects {
            // All namespaces share the linker. Old versions record its address only in the first.
            let linker = modules.iter().find(|module| module.is_interpreter && *dynamic == 0);
            let dynamic = linker.and_then(|linker| linker.dynamic).unwrap_or(*dynamic);
            scope.add(*map, dynamic, modules, memory)?;
        }
        Ok(scope)
    }

    /// The other lists in the linker's own table.
    fn listed(&self, memory: &dyn Memory) -> Vec<Objects> {
        let table = self.find(RTLD_GLOBAL, None, memory).ok().flatten();
        let Some(table) = table else { return Vec::new() };
        let words = (0..table.size.min(RTLD_GLOBAL_LEN_MAX)).step_by(8);
        let lists = words.filter_map(|offset| {
            let entry = table.address.wrapping_add(offset);
            let first = memory.read_u64(entry).ok().filter(|map| *map != 0 && !self.maps.contains(map))?;
            let count = memory.read_u64(entry.wrapping_add(NS_NLOADED_OFFSET)).ok()? & u64::from(u32::MAX);
            let begins = memory.read_u64(first.checked_add(L_PREV_OFFSET)?).ok()? == 0;
            let objects = super::objects(first, memory).ok().filter(|_| begins)?;
            (objects.len() as u64 == count).then_some(objects)
        });
        lists.take(NAMESPACES_MAX).collect()
    }
}

/// The lists that the linker shows debuggers after the first.
fn linked(debug: u64, memory: &dyn Memory) -> Result<Vec<Objects>, ResolveError> {
    let mut lists = Vec::new();
    let version = memory.read_u64(debug)? & u64::from(u32::MAX);
    if version < R_VERSION_EXTENDED {
        return Ok(lists);
    }
    let mut next = memory.read_u64(debug.wrapping_add(R_NEXT_OFFSET))?;
    while next != 0 && lists.len() < NAMESPACES_MAX {
        lists.push(link_map(next, memory)?);
        next = memory.read_u64(next.wrapping_add(R_NEXT_OFFSET))?;
    }
    Ok(lists)
}

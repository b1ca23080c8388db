//! Tells whether the caches, lazy values and templates of a process may have results of old code.

use std::collections::BTreeMap;

use suture_delta::report::{AlreadyRun, Holder, Objects};

use crate::go::Runtime;
use crate::memory::Memory;

/// One look at the holders of a process.
pub struct Holders<'h> {
    memory: &'h dyn Memory,
    runtime: Option<Runtime<'h>>,
    /// The findings of the patches that have been on until now, for which their own switch found nothing.
    cleared: Vec<&'h AlreadyRun>,
    /// Whether the heap has such an object with a result.
    searched: BTreeMap<Objects, bool>,
}

impl<'h> Holders<'h> {
    /// Those of a program that is not one of Go.
    pub fn new(memory: &'h dyn Memory) -> Self {
        Self { memory, runtime: None, cleared: Vec::new(), searched: BTreeMap::new() }
    }

    /// Those of a Go program. The holders of a `cleared` finding have only results of its new code.
    pub fn of_go(memory: &'h dyn Memory, runtime: Runtime<'h>, cleared: Vec<&'h AlreadyRun>) -> Self {
        Self { runtime: Some(runtime), cleared, ..Self::new(memory) }
    }

    /// Takes a finding with the addresses of the process. A holder that can't be read counts as filled.
    pub fn have_results_of(&mut self, finding: &AlreadyRun) -> bool {
        let is_inherited = finding.holders.iter().all(|holder| !holder.code.is_empty())
            && self
                .cleared
                .iter()
                .any(|own| own.function == finding.function && own.holders == finding.holders);
        !is_inherited && !finding.holders.iter().all(|holder| self.is_empty(holder))
    }

    fn is_empty(&mut self, Holder { range, initial, is_map, objects, .. }: &Holder) -> bool {
        let Self { memory, runtime, searched, .. } = self;
        if let Some(objects) = *objects {
            let search = || runtime.is_none_or(|runtime| runtime.has_flagged(objects).unwrap_or(true));
            return !*searched.entry(objects).or_insert_with(search);
        }
        if *is_map {
            return memory.read_u64(range.start).is_ok_and(|map| map == 0 || memory.read_u64(map) == Ok(0));
        }
        let len = range.end.wrapping_sub(range.start);
        let is_initial = |bytes: Vec<u8>| {
            bytes.strip_prefix(&initial[..]).is_some_and(|rest| rest.iter().all(|byte| *byte == 0))
        };
        (1..=Holder::LEN_MAX).contains(&len) && memory.read_vec(range.start, len).is_ok_and(is_initial)
    }
}

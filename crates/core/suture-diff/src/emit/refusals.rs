//! Refusals raised during emission. Source locations are added after the comparison.

use suture_elf::arch::x86_64;

use super::Emitter;
use crate::fields::Field;
use crate::names;
use suture_delta::refusal::{Refusal, RefusalCode};

impl Emitter<'_, '_, '_, '_> {
    /// Refuses a reference of this function or object.
    pub(super) fn refuse(&mut self, name: &str, field: &Field, why: &str) {
        self.refusals.push(Refusal {
            code: RefusalCode::UnresolvedReference,
            symbol: names::demangle(name),
            file: String::new(),
            line: 0,
            message: format!(
                "its reference at offset {:#x} is ambiguous in the old build: {why}",
                field.offset
            ),
            help: "restart with the new build, or write the fix without that reference".to_owned(),
        });
    }

    /// Refuses a relocation that the comparison does not carry over.
    pub(super) fn refuse_relocation(&mut self, name: &str, field: &Field, kind: u32) {
        let kind = x86_64::name(kind);
        self.refusals.push(Refusal {
            code: RefusalCode::UnsupportedRelocation,
            symbol: names::demangle(name),
            file: String::new(),
            line: 0,
            message: format!("its relocation {kind} at offset {:#x} can't be carried over", field.offset),
            help: "write that place without it (`suture help relocations`), or restart with the new build"
                .to_owned(),
        });
    }

    /// Refuses the function or object as a whole.
    pub(super) fn refuse_code(&mut self, code: RefusalCode, name: &str, why: &str) {
        self.refusals.push(Refusal {
            code,
            symbol: names::demangle(name),
            file: String::new(),
            line: 0,
            message: why.to_owned(),
            help: "restart with the new build".to_owned(),
        });
    }
}

//! Undefined weak symbols, whose address is 0.
//!
//! Only the target process shows whether such a symbol exists. The reference is therefore
//! [`Resolution::Absent`], and resolves to the definition in the process or to 0. If the linker has
//! fixed the value at 0, as in non-PIE executables, new code keeps that 0.

use suture_elf::{Import, Symbol};

use super::{Emitter, Value};
use crate::fields::{Field, Form};
use suture_delta::model::{Resolution, Target};

impl Emitter<'_, '_, '_, '_> {
    /// The resolution of an import. A weak symbol that the linker found in a library usually has a
    /// version, and is then required in the process.
    pub(super) fn lookup(&self, import: Import<'_>) -> Resolution {
        let build = self.same.new.build;
        let is_weak = |symbol: &Symbol<'_>| is_optional(symbol) && base_name(symbol.name) == import.name;
        let (symbol, version) = (import.name.to_owned(), import.version.map(str::to_owned));
        let mut all = build.dynamic_symbols().iter().chain(build.symbols());
        if version.is_none() && all.any(is_weak) {
            Resolution::Absent { symbol, version }
        } else {
            Resolution::Import { symbol, version }
        }
    }

    /// The value for the field at `word`, if the linker resolved an undefined weak symbol there to
    /// 0.
    pub(super) fn undefined_weak(&mut self, field: &Field, word: u64) -> Option<Value> {
        let build = self.same.new.build;
        let symbol = build.symbols().get(field.symbol? as usize).filter(|symbol| is_optional(symbol))?;
        match field.form {
            // A branch that is never taken: it would lead to address 0.
            Form::Branch | Form::Relative if field.address == 0 => {
                let name = base_name(symbol.name);
                let slot = self.number_slot(&format!("nobodys.{name}"), 0);
                let stub: Target = self.stub(name, format!("{name}@plt"), slot);
                Some(Value::TargetOffset((stub, 0)))
            }
            Form::Absolute | Form::Absolute32 | Form::Absolute32Signed if build.slot(word).is_none() => {
                Some(Value::Number(field.address))
            }
            _ => None,
        }
    }
}

/// A weak symbol that the build does not define.
fn is_optional(symbol: &Symbol<'_>) -> bool {
    symbol.section.is_none()
        && symbol.vague
        && !symbol.local
        && symbol.address == 0
        && !symbol.name.is_empty()
}

/// Linkers write the version after the name in `.symtab`.
fn base_name(name: &str) -> &str {
    name.split_once('@').map_or(name, |(name, _)| name)
}

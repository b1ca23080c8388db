//! The contents of an entity: its fields, and whether its code can be decoded.

use super::{EntityId, EntityKind, Side};
use crate::arch::{Instruction, Op, decode};
use crate::fields::{self, Field};

impl Side<'_, '_> {
    /// The instructions of a function without its fragments, or of one of those.
    pub(crate) fn instructions(&self, id: EntityId) -> impl Iterator<Item = Instruction> {
        decode(self.bytes(id).unwrap_or_default(), self.entity(id).address)
    }

    /// The one that has a field.
    pub(crate) fn instruction_with(&self, id: EntityId, field: &Field) -> Option<Instruction> {
        self.instructions(id)
            .find(|one| one.end().wrapping_sub(self.entity(id).address) == u64::from(field.end))
    }

    /// The fields of a function's code, ascending. Internal branches are not fields.
    pub(crate) fn code_fields(&self, id: EntityId) -> Vec<Field> {
        let Some(bytes) = self.bytes(id) else { return Vec::new() };
        fields::of_instructions(self.build, self.entity(id).address, bytes)
    }

    /// The fields of a function or an object, ascending.
    pub(crate) fn fields(&self, id: EntityId) -> Vec<Field> {
        let entity = self.entity(id);
        match entity.kind {
            EntityKind::Object => fields::of_data(self.build, entity.address, entity.size, false),
            EntityKind::Function | EntityKind::Resolver => self.code_fields(id),
        }
    }

    /// The reason why a function can't be analysed, if any. An undecodable instruction hides the
    /// boundaries of all later ones.
    pub(crate) fn unreadable(&self, id: EntityId) -> Option<String> {
        let address = self.entity(id).address;
        if self.bytes(id).is_none() {
            return Some("its code is not in the file".to_owned());
        }
        let found = self.instructions(id).find(|one| one.op() == Op::Invalid)?;
        Some(format!("its code can't be decoded at offset {:#x}", found.start() - address))
    }

    /// Whether an entity is a constant that is known by its content and not by its name.
    pub(crate) fn is_content(&self, id: EntityId) -> bool {
        let entity = self.entity(id);
        entity.kind == EntityKind::Object
            && !entity.writable
            && !entity.imported
            && entity.names.iter().all(|name| crate::names::is_content(name))
    }
}

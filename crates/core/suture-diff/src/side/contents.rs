//! The contents of an entity: its fields, and whether its code can be decoded.

use iced_x86::{Decoder, DecoderOptions, Instruction};

use super::{EntityId, EntityKind, Side};
use crate::fields::{self, Field};

impl Side<'_, '_> {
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
        let Some(bytes) = self.bytes(id) else { return Some("its code is not in the file".to_owned()) };
        let decoder = Decoder::with_ip(64, bytes, address, DecoderOptions::NONE);
        let found = decoder.into_iter().find(Instruction::is_invalid)?;
        Some(format!("its code can't be decoded at offset {:#x}", found.ip() - address))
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

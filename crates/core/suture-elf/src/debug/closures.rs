//! Anonymous functions: closures, lambdas and their instantiations.
//!
//! Compilers number them, and rustc's legacy mangling keeps only a hash of the number. The captured
//! variables live in the process, and distinguish a closure from its neighbours.

use super::DebugInfo;
use super::entry::EntryId;
use super::error::DebugError;
use super::index::is_type_scope;
use super::shape::{MemberPosition, Shape};

impl DebugInfo<'_> {
    /// The qualified name of the function at `address`. In Rust it includes generic arguments, such
    /// as `call_once<app::register::{closure_env#0}, (u64)>`.
    pub fn function_path_at(&self, address: u64) -> Result<Option<String>, DebugError> {
        self.function_entry_at(address).map(|id| self.qualified(id)).transpose()
    }

    /// Names and types of the captures of the closure at `address`, in layout order. `None` if the
    /// code is not a closure.
    pub fn captures_at(&self, address: u64) -> Result<Option<Vec<(String, String)>>, DebugError> {
        let Some(function) = self.function_entry_at(address) else { return Ok(None) };
        let class = match self.class_of(function)? {
            Some(class) => class,
            None => match self.environment_of(function)? {
                Some(environment) => environment,
                None => return Ok(None),
            },
        };
        let shape = self.shape(class)?;
        let Shape::Aggregate(aggregate) = &*shape else { return Ok(None) };
        let mut members: Vec<_> = aggregate.members.iter().collect();
        members.sort_by_key(|member| match member.place {
            MemberPosition::Bit(bit) => bit,
            MemberPosition::Computed(_) => u64::MAX,
        });
        let named = members.into_iter().map(|member| {
            let type_name = member.type_id.map_or(Ok(String::new()), |id| self.type_name(id))?;
            Ok((member.name.clone(), type_name))
        });
        named.collect::<Result<Vec<_>, DebugError>>().map(Some)
    }

    /// The class of which a function is a method.
    fn class_of(&self, function: EntryId) -> Result<Option<EntryId>, DebugError> {
        let declared = self.declaration(function)?;
        let index = self.index(declared.unit)?;
        let around = index.scope(declared.offset).and_then(|scope| index.scope_number(scope.parent?));
        let class = around.filter(|scope| is_type_scope(scope.tag));
        Ok(class.map(|scope| EntryId { unit: declared.unit, offset: scope.offset }))
    }

    /// The type of a Rust closure: `{closure_env#0}` for the function `{closure#0}`.
    fn environment_of(&self, function: EntryId) -> Result<Option<EntryId>, DebugError> {
        const FUNCTION: &str = "{closure#";
        let path = self.qualified(function)?;
        let Some((scopes, number)) = path.rsplit_once(FUNCTION) else { return Ok(None) };
        Ok(self.types_named(&format!("{scopes}{{closure_env#{number}"))?.first().copied())
    }
}

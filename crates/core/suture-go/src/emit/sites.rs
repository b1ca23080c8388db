//! Describes the jump that redirects each replaced function, and adds its trampoline.

use suture_delta::model::{Entered, JUMP_LEN, Range, RelocationKind, Site, Target};

use super::Emitter;
use super::object::Part;
use super::tables::Tables;
use crate::arch::{Destination, Jump, Trampoline};
use crate::error::GoError;
use crate::link_map::Id;
use crate::module::{UNSAFE, UNSAFE_POINTS};

impl Emitter<'_, '_> {
    fn jump(&self, before: Id) -> Jump {
        let symbol = self.old.symbol(before);
        if self.changes.base.jumps.contains(&symbol.address) {
            Jump::default()
        } else {
            Jump::choose(self.old.bytes(symbol), symbol.address)
        }
    }

    /// Whether a signal can have preempted a goroutine inside the bytes that become the jump.
    pub(super) fn is_preemptible(&self, before: Id) -> bool {
        let points = self.old.function(before).map(|function| function.numbered_table(UNSAFE_POINTS));
        let mut covered = self.jump(before).covered(self.old.bytes(self.old.symbol(before)));
        covered.any(|offset| points.is_none_or(|points| points.value(offset) != UNSAFE))
    }

    pub(super) fn site(&mut self, before: Id, after: Id, tables: &mut Tables) -> Result<Site, GoError> {
        let (symbol, code) = (self.old.symbol(before), self.placed[&after]);
        let damaged = || GoError::damaged(symbol.name);
        let running = self.changes.base.running.get(&symbol.address);
        let jump = self.jump(before);
        let mut trampoline = running
            .map(|_| Trampoline::over_base(jump))
            .or_else(|| self.old.trampoline(before, jump))
            .ok_or_else(damaged)?;
        let adapter = trampoline.add_adapter(jump);
        let name = format!("suture.trampoline.{}", symbol.name);
        let stub = self.object.add(Part::Text, &name, &trampoline.code, trampoline.code.len() as u64, 16);
        for (offset, destination, behind) in &trampoline.fields {
            let (target, distance) = match *destination {
                Destination::Switch => (self.object.switch(), 0),
                Destination::NewCode => (Target::Symbol(code), 0),
                Destination::Base => (self.object.in_base(running.ok_or_else(damaged)?), 0),
                Destination::Old(address) => {
                    (self.object.outside(symbol.name, symbol.address), address.wrapping_sub(symbol.address))
                }
            };
            let addend = distance.cast_signed().wrapping_sub(4 + *behind as i64);
            self.object.relocate(stub, *offset as u64, RelocationKind::Pc32, target, addend);
        }
        tables.add_trampoline(
            &self.object,
            stub,
            symbol.name,
            &self.old.function(before).ok_or_else(damaged)?,
            &trampoline,
        );
        let len = u64::from(symbol.size).max(JUMP_LEN as u64);
        let jump_address = symbol.address + jump.offset as u64;
        let entered =
            adapter.map_or(Entered { symbol: code, offset: 0 }, |offset| Entered { symbol: stub, offset });
        Ok(Site {
            name: symbol.name.to_owned(),
            symbol: symbol.name.to_owned(),
            address: symbol.address,
            jump_address,
            expected: hex::encode(self.old.build.read(jump_address, JUMP_LEN as u64).ok_or_else(damaged)?),
            ranges: vec![Range { start: symbol.address, end: symbol.address + len }],
            below: Vec::new(),
            code,
            entered: (jump.offset > 0).then_some(entered),
            stub,
        })
    }
}

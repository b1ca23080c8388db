//! Adds the code that gets a hook a goroutine.
//!
//! Each runtime has a scavenger: a goroutine that any idle thread may wake, and whose first step is a call of the function
//! variable `shouldStop`. For one call, that variable leads to `enter` of `hooks/go/hook`.

use suture_delta::go::Runner;
use suture_delta::model::{Hooks, RelocationKind, Target};

use super::Emitter;
use super::object::Part;
use super::tables::Tables;
use crate::arch::{Wake, WakeField};
use crate::error::GoError;

impl Emitter<'_, '_> {
    pub(super) fn hooks(&mut self, tables: &mut Tables) -> Result<(Hooks, Option<Runner<Target>>), GoError> {
        const NAME: &str = "suture.wake";
        let [pre_apply, post_apply, pre_revert, post_revert] =
            self.changes.hooks.map(|hook| hook.map(|id| self.placed[&id]));
        let (hooks, old) = (Hooks { pre_apply, post_apply, pre_revert, post_revert }, self.old);
        if hooks == Hooks::default() {
            return Ok((hooks, None));
        }
        let [variable, enter] =
            self.new.hooks.runner.ok_or(GoError::NoSymbol("hook.enter"))?.map(|id| self.target(id));
        let mut outside = |name| Ok::<_, GoError>(self.object.outside(name, old.variable(name)?));
        let (scavenger, wake) = (outside("runtime.scavenger")?, outside("runtime.(*scavengerState).wake")?);
        let should_stop = old.facts.offset("scavengerState", "shouldStop")?.cast_signed();
        let Wake { code, fields, frames } = Wake::new();
        let symbol = self.object.add(Part::Text, NAME, &code, code.len() as u64, 16);
        for (offset, field) in fields {
            let (target, addend) = match field {
                WakeField::Runner => (variable, 0),
                WakeField::Enter => (enter, 0),
                WakeField::ShouldStop => (scavenger, should_stop),
                WakeField::Scavenger => (scavenger, 0),
                WakeField::Wake => (wake, 0),
            };
            self.object.relocate(symbol, offset as u64, RelocationKind::Pc32, target, addend - 4);
        }
        tables.add_own(&self.object, symbol, NAME, 0, &frames, (NAME, 1));
        let [locks, processor, goroutine] =
            ["locks", "p", "curg"].map(|member| old.facts.offset("m", member));
        Ok((
            hooks,
            Some(Runner {
                wake: Target::Symbol(symbol),
                variable,
                holdings: [locks?, processor?, goroutine?],
            }),
        ))
    }
}

//! Compares the variables that both builds have. The process keeps their values.

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::DataChange;
use suture_diff::{DataAction, Options};

use super::RESTART;
use super::pairs::Pairs;
use crate::link_map::{Id, Kind};

#[derive(Default)]
pub(super) struct Variables {
    pub(super) refusals: Vec<Refusal>,
    pub(super) changes: Vec<DataChange>,
    /// Those that get their new initial values, old and new.
    pub(super) overwritten: Vec<(Id, Id)>,
}

pub(super) fn compare(pairs: &Pairs<'_, '_>, options: &Options) -> Variables {
    let (old, new, mut found) = (pairs.old, pairs.new, Variables::default());
    for (id, after) in new.symbols().filter(|(_, symbol)| symbol.kind == Kind::Variable) {
        let Some(namesake) = old.namesake(after).filter(|own| old.symbol(*own).kind == Kind::Variable) else {
            continue;
        };
        let (before, name) = (old.symbol(namesake), after.name);
        let kinds =
            old.facts.variables.get(name).zip(new.facts.variables.get(name)).filter(|(was, is)| was != is);
        let has_pointers = old.module.is_scanned(before.address) || new.module.is_scanned(after.address);
        let mut refuse = |code, message: &str, help: &str| {
            found.refusals.push(new.refusal(id, code, message, help));
            "refused"
        };
        let own_variable = format!("leave it as it is, and give the fix a new variable, or {RESTART}");
        let action = match options.data.get(name) {
            _ if crate::names::is_init_task(name) => continue,
            _ if before.size != after.size => refuse(
                RefusalCode::DataResized,
                &format!("it has {} bytes in place of {}", after.size, before.size),
                &own_variable,
            ),
            _ if let Some((was, is)) = kinds => refuse(
                RefusalCode::TypeLayoutChanged,
                &format!("its type is {is} in place of {was}"),
                &own_variable,
            ),
            _ if !pairs.differs(id) => continue,
            Some(DataAction::Keep) => "keep",
            Some(DataAction::Overwrite) if !has_pointers => {
                found.overwritten.push((namesake, id));
                "overwrite"
            }
            _ => {
                let help = if has_pointers {
                    format!(
                        "say --data '{name}=keep' if the live value may stay; it holds pointers, so it can't be overwritten"
                    )
                } else {
                    format!(
                        "say --data '{name}=keep' if the live value may stay, or --data '{name}=overwrite'"
                    )
                };
                refuse(RefusalCode::InitialiserChanged, "its initial value has changed", &help)
            }
        };
        found.changes.push(DataChange {
            name: name.to_owned(),
            symbol: name.to_owned(),
            change: if before.size == after.size { "changed" } else { "resized" }.to_owned(),
            writable: true,
            action: action.to_owned(),
            old_size: before.size.into(),
            new_size: after.size.into(),
        });
    }
    found
}

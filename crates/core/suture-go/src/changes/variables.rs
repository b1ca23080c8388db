//! Compares the variables that both builds have. The process keeps their values.

use std::collections::BTreeSet;

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::DataChange;
use suture_diff::{DataAction, Options};

use super::RESTART;
use super::pairs::Pairs;
use crate::link_map::{Id, Kind};
use crate::{module, names};

/// Whether the name of a variable says that it only describes a build.
fn is_stamp(name: &str) -> bool {
    let last = name.rsplit('.').next().unwrap_or_default().to_lowercase();
    ["version", "commit", "revision", "branch", "build", "built"].iter().any(|word| last.contains(word))
        || ["date", "time", "timestamp", "sha", "tag"].contains(&last.as_str())
        || last.starts_with("git")
}

#[derive(Default)]
pub(super) struct Variables {
    pub(super) refusals: Vec<Refusal>,
    pub(super) notes: Vec<String>,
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
            _ if names::is_init_task(name) => continue,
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
    found.compare_linked(pairs, options);
    found
}

impl Variables {
    /// Compares the strings that `-ldflags -X` has set. The linker has made them, so they have no pairs.
    fn compare_linked(&mut self, pairs: &Pairs<'_, '_>, options: &Options) {
        let (old, new) = (pairs.old, pairs.new);
        let strings =
            new.facts.variables.iter().filter(|(name, kind)| *kind == "string" && !names::is_runtime(name));
        for name in strings.map(|(name, _)| name).collect::<BTreeSet<_>>() {
            let [Some(before), Some(after)] = [old, new].map(|program| program.find(name, false)) else {
                continue;
            };
            let sides = [(old, old.symbol(before)), (new, new.symbol(after))];
            let [was, is] = sides
                .map(|(program, symbol)| module::text(program.build, symbol.address).unwrap_or_default());
            if was == is || sides.iter().all(|(_, symbol)| symbol.kind != Kind::Foreign) {
                continue;
            }
            if is_stamp(name) || options.data.get(name) == Some(&DataAction::Keep) {
                self.notes.push(format!("{name} keeps the value that -ldflags -X gave it in the old build"));
            } else {
                let help = format!(
                    "link both builds with the same value, or {RESTART}; if the live value may stay, say --data '{name}=keep'"
                );
                self.refusals.push(new.refusal(
                    after,
                    RefusalCode::InitialiserChanged,
                    "-ldflags -X gives it another value",
                    &help,
                ));
            }
        }
    }
}

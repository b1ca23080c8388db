//! Accepts changed Rust types whose values never outlive a call.
//!
//! No such value exists while no thread runs a function that may own one. Most of those functions have
//! changed anyway. The others are replaced by their equals, so the patcher waits for them too.
//! Both builds are searched, because a revert meets the values of the new one.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use suture_elf::BuildKind;
use suture_elf::debug::{DebugError, DebugInfo, EntryId, Shape, Usage};

use super::never_returns::Lasting;
use super::stale_pointers::kept_pointers;
use crate::equivalence::{Changed, Same, is_start_code};
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};
use crate::types::LayoutChange;
use crate::types::holders::{self, Dealing, Dealings, Holders, OnStacks};

/// Why an unchanged function is replaced.
pub(super) const OWNS: &str = "it holds a value whose layout changes";

/// The crates that come compiled with the toolchain, partly without debug information.
const TOOLCHAIN: &str = "__rustc addr2line adler2 alloc compiler_builtins core gimli hashbrown memchr miniz_oxide object \
                         panic_abort panic_unwind rustc_demangle std std_detect unwind";

/// What the transient types of a change ask for.
#[derive(Debug, Default)]
pub(super) struct Transient {
    /// Their names, and those of the types that contain them.
    pub(super) types: BTreeSet<String>,
    /// The functions that may own a value, old and new.
    pub(super) owners: BTreeSet<(EntityId, EntityId)>,
    /// All functions of the new build that deal with one.
    pub(super) users: BTreeSet<EntityId>,
}

/// Whether a changed type is live.
pub(super) enum Life {
    Transient,
    /// It is live, with the reason if Suture knows more than that it can't tell.
    Live(Option<String>),
}

/// One build, read for the search.
struct Searched<'a, 'b, 'd> {
    side: &'a Side<'b, 'd>,
    debug: &'a DebugInfo<'d>,
    usage: Usage,
    /// For each function, those that refer to it, and whether they do so by an ordinary call.
    referrers: HashMap<EntityId, Vec<(EntityId, bool)>>,
    /// Why the debug information doesn't show all holders.
    gap: Option<String>,
}

/// Tells transient types from live ones. The builds are read when the first Rust type is asked about.
pub(super) struct Search<'a, 'b, 'd> {
    same: &'a Same<'a, 'b, 'd>,
    debug: [&'a DebugInfo<'d>; 2],
    builds: Option<[Searched<'a, 'b, 'd>; 2]>,
    pub(super) found: Transient,
}

impl Transient {
    /// Adds the owners that haven't changed.
    pub(super) fn add_owners(&self, changed: &mut Vec<Changed>) {
        changed.extend(self.owners.iter().map(|(old, new)| (*old, *new, OWNS)));
        changed.sort_by_key(|(_, new, _)| *new);
        changed.dedup_by_key(|(_, new, _)| *new);
    }
}

impl<'a, 'b, 'd> Search<'a, 'b, 'd> {
    pub(super) fn new(same: &'a Same<'a, 'b, 'd>, debug: [&'a DebugInfo<'d>; 2]) -> Self {
        Self { same, debug, builds: None, found: Transient::default() }
    }

    /// Decides about one type, and notes what a transient one asks for.
    pub(super) fn life_of(&mut self, change: &LayoutChange) -> Result<Life, DebugError> {
        let (same, [old, new]) = (self.same, self.debug);
        let (Some(was), Some(is)) = (of_rust(old, &change.old_names)?, of_rust(new, [&change.type_name])?)
        else {
            return Ok(Life::Live(None));
        };
        let [before, after] = match &mut self.builds {
            Some(builds) => &*builds,
            none => none.insert([Searched::new(same.old, old)?, Searched::new(same.new, new)?]),
        };
        let (on_old, on_new) = match before.on_stacks(&was)? {
            Ok(on_old) => match after.on_stacks(&is)? {
                Ok(on_new) => (on_old, on_new),
                Err(why) => return Ok(Life::Live(Some(format!("in the new build, {why}")))),
            },
            Err(why) => return Ok(Life::Live(Some(why))),
        };
        if before.may_be_cast(&was, &on_old)? || after.may_be_cast(&is, &on_new)? {
            return Ok(Life::Live(Some("its values may be stored as numbers".to_owned())));
        }
        let (dealers, (olds, news)) =
            (after.functions(&on_new), (before.owners(&on_old), after.owners(&on_new)));
        let mut owners: BTreeSet<_> =
            news.iter().filter_map(|is| Some((same.pairs.old_of(*is)?, *is))).collect();
        for was in olds {
            let Some(is) = same.pairs.new_of(was) else {
                let name = before.name(was);
                return Ok(Life::Live(Some(format!(
                    "`{name}` holds one, and the new build lacks that function"
                ))));
            };
            owners.insert((was, is));
        }
        owners.retain(|(was, _)| !is_start_code(same.old, *was));
        let lasting = Lasting::new(same.old);
        if let Some((was, _)) = owners.iter().find(|(was, _)| lasting.why(*was).is_some()) {
            return Ok(Life::Live(Some(format!("`{}` holds one, and never returns", before.name(*was)))));
        }
        self.found.users.extend(dealers.into_keys().chain(news));
        self.found.owners.extend(owners);
        self.found.types.extend(on_new.types);
        Ok(Life::Transient)
    }
}

/// All descriptions of the types with these names. `None` unless there are some, and all are of Rust.
fn of_rust<'n>(
    debug: &DebugInfo<'_>,
    names: impl IntoIterator<Item = &'n String>,
) -> Result<Option<Vec<EntryId>>, DebugError> {
    let mut all = Vec::new();
    for name in names {
        let types = debug.types_named(name)?;
        match types.first() {
            Some(first) if debug.is_rust(first.unit())? => all.extend(types.iter()),
            _ => return Ok(None),
        }
    }
    Ok(Some(all).filter(|all| !all.is_empty()))
}

/// Whether all paths in a function's name begin with such a crate.
fn is_of_toolchain(name: &str) -> bool {
    let paths = name.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter));
    let mut crates = paths.filter_map(|path| Some(path.split_once("::")?.0));
    crates.all(|own| own.is_empty() || TOOLCHAIN.split(' ').any(|known| known == own))
}

impl<'a, 'b, 'd> Searched<'a, 'b, 'd> {
    fn new(side: &'a Side<'b, 'd>, debug: &'a DebugInfo<'d>) -> Result<Self, DebugError> {
        let usage = debug.usage()?;
        let (mut referrers, mut undescribed) = (HashMap::<_, Vec<_>>::new(), None);
        for (id, entity) in (0..).zip(&side.entities).filter(|(_, own)| own.kind == EntityKind::Function) {
            for field in side.code_fields(id) {
                if let Some(Meaning::Entity(to, _)) = referent::referent_through_got(side, &field)
                    && side.entity(to).kind == EntityKind::Function
                    && side.whole(to) != side.whole(id)
                {
                    let opcode = side.bytes(id).and_then(|bytes| bytes.get(..field.offset as usize));
                    let is_call = matches!(opcode, Some([.., 0xe8] | [.., 0xff, 0x15]));
                    referrers.entry(side.whole(to)).or_default().push((side.whole(id), is_call));
                }
            }
            if undescribed.is_none() && debug.unit_at(entity.address).is_none() && names::is_rust(entity.name)
            {
                undescribed = Some(names::demangle(entity.name)).filter(|name| !is_of_toolchain(name));
            }
        }
        let untyped = undescribed.or_else(|| debug.unit_name(usage.without_types?));
        let gap = untyped.map(|name| format!("`{name}` has no debug information on types, and may hold one"));
        Ok(Self { side, debug, usage, referrers, gap })
    }

    fn name(&self, function: EntityId) -> String {
        names::demangle(self.side.entity(function).name)
    }

    /// The functions that hold the type, or why it is live.
    fn on_stacks(&self, types: &[EntryId]) -> Result<Result<OnStacks, String>, DebugError> {
        Ok(match holders::find(self.debug, &self.usage, types)? {
            Holders::Lasting(holder) => Err(format!("{holder} can hold one")),
            Holders::Stacks(found) => {
                self.gap.clone().or_else(|| self.unseen_caller(&found)).map_or(Ok(found), Err)
            }
        })
    }

    fn functions(&self, found: &OnStacks) -> BTreeMap<EntityId, Dealings> {
        let mut all = BTreeMap::<EntityId, Dealings>::new();
        for (address, dealings) in &found.functions {
            if let Some(function) = self.side.at(*address) {
                all.entry(self.side.whole(function)).or_default().extend(dealings);
            }
        }
        all
    }

    /// A value without a name shows only by the calls that make and use it. So callers must be known.
    fn unseen_caller(&self, found: &OnStacks) -> Option<String> {
        let mut passing = self.functions(found);
        passing.retain(|_, dealings| dealings.iter().any(|dealing| *dealing != Dealing::Keeps));
        let build = self.side.build;
        let is_exported = |address: u64| {
            build.kind() == BuildKind::SharedLibrary
                && build.dynamic_symbols().iter().any(|symbol| symbol.address == address)
        };
        let is_open = |id: &&EntityId| {
            let entity = self.side.entity(**id);
            !names::is_rust(entity.name) || is_exported(entity.address)
        };
        if let Some(open) = passing.keys().find(is_open) {
            return Some(format!("callers of `{}` outside this build can hold one", self.name(*open)));
        }
        let all = passing.keys().copied().collect();
        let referrers = passing.keys().flat_map(|id| self.referrers_of(*id)).map(|(referrer, _)| *referrer);
        let indirect = kept_pointers(self.side, referrers.collect::<BTreeSet<_>>(), &all);
        let makes = indirect.iter().find(|id| passing[*id].contains(&Dealing::Returns))?;
        let uses = |id: &EntityId| {
            let is_bookkeeping = |name: String| name.ends_with("::fmt") || name.contains("core::ptr::drop_");
            [Dealing::Takes, Dealing::Borrows].iter().any(|own| passing[id].contains(own))
                && !is_bookkeeping(self.name(*id))
        };
        indirect.iter().any(uses).then(|| format!("unknown callers of `{}` can hold one", self.name(*makes)))
    }

    fn referrers_of(&self, function: EntityId) -> &[(EntityId, bool)] {
        self.referrers.get(&function).map_or(&[], Vec::as_slice)
    }

    /// The outermost functions that may own a value. Whenever another one runs, one of these has called it.
    fn owners(&self, found: &OnStacks) -> BTreeSet<EntityId> {
        let functions = self.functions(found);
        let borrows = |id: &EntityId| functions.get(id).is_some_and(|own| own.contains(&Dealing::Borrows));
        let mut owners = BTreeSet::new();
        for (function, dealings) in &functions {
            let passes = dealings.contains(&Dealing::Returns) || dealings.contains(&Dealing::Takes);
            owners.extend((passes || dealings.contains(&Dealing::Keeps)).then_some(*function));
            // A caller that has borrowed the value only passes it on.
            let callers = self.referrers_of(*function).iter().map(|(caller, _)| *caller);
            owners.extend(callers.filter(|caller| passes || borrows(function) && !borrows(caller)));
        }
        let in_data = kept_pointers(self.side, [], &owners);
        let is_inner = |id: &EntityId| {
            let referrers = self.referrers_of(*id);
            !in_data.contains(id)
                && !referrers.is_empty()
                && referrers.iter().all(|(caller, is_call)| *is_call && owners.contains(caller))
        };
        owners.iter().copied().filter(|id| !is_inner(id)).collect()
    }

    /// `state as u8` leaves no trace. Only errors, and the names of fields that serde derives, aren't stored so.
    fn may_be_cast(&self, types: &[EntryId], found: &OnStacks) -> Result<bool, DebugError> {
        let is_error = |name: &String| name.starts_with("core::result::Result<") && name.ends_with(">::Err");
        for id in types {
            if matches!(&*self.debug.shape(*id)?, Shape::Enumeration(_)) {
                return Ok(
                    !self.debug.type_name(*id)?.ends_with("::__Field") && !found.types.iter().any(is_error)
                );
            }
        }
        Ok(false)
    }
}

//! Finds changed code whose results outlive its call: in objects, static fields and caches.

use std::collections::{BTreeMap, BTreeSet};

use suture_change::paths::reach;
use suture_classfile::descriptor::split;
use suture_classfile::opcode::{GETFIELD, GETSTATIC, PUTFIELD, PUTSTATIC};
use suture_classfile::{Instruction, Method, shown};
use suture_delta::RefusalCode::TypeLayoutChanged;
use suture_delta::jvm::Fact;
use suture_delta::old_state::doubt_note;

use super::copies::is_recycled;
use super::effects::{Analysis, Cause, Change, Effects, Root, Trace};
use super::flow::Flow;
use super::holders::{holders_of, is_setting, is_setup, unjudged};
use super::null_fields::{dereferenced, is_first_set_by};
use super::products::{class_of, has_input, is_supplier, products_of, returns};
use super::program::{Id, Program, Side, id, key};
use super::{callbacks, idioms, rounds};
use crate::caches::Hook;
use crate::findings::Findings;
use crate::initialiser::decision;
use crate::names::{self, CONSTRUCTOR, INITIALISER};

/// How many calls above a changed method all its callers are followed. Without a bound, that is most of a large jar.
const CALLER_DEPTH: usize = 6;
/// Further up, a changed result is followed while a method has at most so many callers.
const FEW_CALLERS: usize = 2;
/// How many calls that may take in all.
const ROUNDS_MAX: usize = 64;
/// How many calls above a changed check a cache may skip it.
const CHECK_DEPTH: usize = 4;
/// The same for the rules that rest on the name or the form of a caller.
const NEAR: usize = 2;
/// Among more callers of one changed class than this at one depth, only those that may store a result themselves are followed.
const CALLERS_MAX: usize = 24;

/// A result of changed code that stays in use.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Stored<'p> {
    cause: Id<'p>,
    holder: Fact,
    constructed: Option<&'p str>,
    /// How many calls lie between the cause and the store.
    depth: usize,
    /// The method that stores it.
    by: Id<'p>,
    field: Option<Id<'p>>,
}

#[derive(Default)]
pub(super) struct Search<'p> {
    /// The methods whose changed results are followed into other jars, each with its distance.
    pub(super) exported: BTreeMap<Id<'p>, usize>,
    /// The changed methods by which collections place their elements.
    pub(super) placing: BTreeSet<Id<'p>>,
    /// The changed methods whose results a bound has kept from being followed to their end, each with the last method.
    unfinished: BTreeSet<(Id<'p>, Id<'p>)>,
    /// The same for changed methods that only write to the objects of their callers.
    unfinished_writes: BTreeSet<Id<'p>>,
    /// The changed methods whose results go where no rule judges them, each with the first reason.
    doubts: BTreeMap<Id<'p>, String>,
    /// The methods above a changed check that were searched for caches.
    above_checks: BTreeSet<Id<'p>>,
    /// Whether verdicts were still being passed on in the last round.
    is_exhausted: bool,
    stored: BTreeSet<Stored<'p>>,
    /// For each field, the methods that combine or compare it in another way than before.
    readers: BTreeMap<Id<'p>, BTreeSet<Id<'p>>>,
    /// For each field, the methods whose new code would fail if it were null.
    dereferences: BTreeMap<Id<'p>, BTreeSet<Id<'p>>>,
}

pub(super) fn check<'p>(
    analysis: &mut Analysis<'_, 'p>,
    hooks: &mut [Hook],
    findings: &mut Findings<'_>,
) -> Search<'p> {
    let program = analysis.program;
    let search = follow(analysis, changed_methods(program).into_iter().map(|method| (method, 0)).collect());
    for [class, name, _] in &search.placing {
        let message = "its result changes, so live sets and maps would no longer find their elements";
        findings.refuse_or_accept(
            TypeLayoutChanged,
            &program.versions.new[*class],
            &names::member(class, name),
            message,
        );
    }
    describe(program, &search, hooks, findings);
    search
}

/// `depths` has the first methods, and how many calls lie between each and the change.
pub(super) fn follow<'p>(analysis: &mut Analysis<'_, 'p>, mut depths: BTreeMap<Id<'p>, usize>) -> Search<'p> {
    let (program, mut search) = (analysis.program, Search::default());
    let mut pending: BTreeSet<_> = depths.keys().copied().collect();
    let callers_max = CALLERS_MAX.max(pending.len());
    // One fix must not use up the bound of another. A whole release shares it, which keeps its search short.
    let is_release = pending.len() > CALLERS_MAX;
    for round in 1..=ROUNDS_MAX {
        // The callers that each changed result goes to.
        let mut takers = Vec::new();
        let known = std::mem::take(&mut depths);
        let mut all: Vec<_> = pending
            .iter()
            .map(|&method| (method, known[&method], search.visit(analysis, method, known[&method])))
            .collect();
        let actions = all.iter().filter_map(|(method, depth, effects)| {
            privileged_action(program, *method, effects).map(|(maker, effects)| (maker, *depth, effects))
        });
        let actions: Vec<_> = actions.collect();
        all.extend(actions);
        // The callers by the changed class, and by whether they get more than another check of their input.
        let mut next = BTreeMap::<_, BTreeSet<_>>::new();
        let mut unbounded = BTreeSet::new();
        for (method, depth, effects) in all {
            // A method that only hands out a setting or a result adds no distance, however many of them pass it on.
            let changes_result = effects.changes_result;
            let is_provider = changes_result
                && (depth == 1 && program.method(Side::New, method).is_some_and(idioms::provides_setting)
                    || depth > 0 && program.only_delegates(method));
            let above = depth + usize::from(!is_provider);
            // Without input, a result is the same for each caller, however far away that is.
            let has_no_input = method[2].starts_with("()")
                && effects.causes.iter().any(|cause| cause.method[2].starts_with("()"));
            if changes_result && (depth <= NEAR || has_no_input) {
                search.exported.entry(method).or_insert(depth);
            }
            if changes_result && depth <= NEAR {
                search.placing.extend(
                    program.method(Side::Old, method).is_some_and(idioms::places_elements).then_some(method),
                );
            }
            let causes: Vec<_> =
                effects.causes.iter().filter(|_| changes_result).map(|cause| cause.method).collect();
            for (by, holder, field) in
                callbacks::stores(program, method).into_iter().filter(|_| changes_result)
            {
                let stored = |&cause| Stored {
                    cause,
                    holder: holder.clone(),
                    constructed: None,
                    depth,
                    by,
                    field: Some(field),
                };
                search.stored.extend(causes.iter().map(stored));
            }
            let mut owners: BTreeSet<_> = effects.causes.iter().map(|cause| cause.method[0]).collect();
            if is_release || owners.is_empty() {
                owners = [""].into();
            }
            let changes_values = changes_result || !effects.writes.is_empty();
            let writers = effects.causes.iter().filter(|_| changes_values && !changes_result);
            let writers: Vec<_> = writers.map(|cause| cause.method).collect();
            if !changes_values && effects.changes_check && depth >= CHECK_DEPTH {
                search.doubt_caches(analysis, (method, &effects));
            } else if (changes_values || effects.changes_check)
                && analysis
                    .changed
                    .entry(key(method[0], method[1]))
                    .or_default()
                    .insert(method, effects.clone())
                    != Some(effects)
            {
                let callers = program.callers(method);
                let is_followed = above <= CALLER_DEPTH || changes_result && callers.len() <= FEW_CALLERS;
                let results: Vec<_> = causes.iter().map(|cause| (*cause, method)).collect();
                takers.push((results, writers, callers.clone()));
                if causes.iter().any(|cause| passes_verdict(*cause, method)) {
                    let uses_it =
                        |caller: &&Id<'_>| passes_verdict(method, **caller) || may_store(program, **caller);
                    unbounded.extend(callers.iter().filter(uses_it).copied());
                }
                for caller in callers.into_iter().filter(|caller| is_followed || unbounded.contains(caller)) {
                    for owner in &owners {
                        next.entry((*owner, changes_values)).or_default().insert(caller);
                    }
                    depths.entry(caller).and_modify(|known| *known = above.min(*known)).or_insert(above);
                }
            }
        }
        for callers in next.values_mut().filter(|callers| callers.len() > callers_max) {
            callers.retain(|caller| unbounded.contains(caller) || may_store(program, *caller));
        }
        pending = next.into_values().flatten().collect();
        search.is_exhausted = round == ROUNDS_MAX && !unbounded.is_empty();
        takers.retain(|(.., callers)| round == ROUNDS_MAX || !callers.is_subset(&pending));
        for (results, writers, _) in takers {
            search.unfinished.extend(results);
            search.unfinished_writes.extend(writers);
        }
    }
    search
}

/// Turns the stored results into conditions.
pub(super) fn describe(
    program: &Program<'_>,
    search: &Search<'_>,
    hooks: &mut [Hook],
    findings: &mut Findings<'_>,
) {
    let lacks_input =
        |id: Id<'_>| id[2].starts_with("()") && !program.method(Side::New, id).is_some_and(has_input);
    for &(cause @ [class, name, descriptor], last) in &search.unfinished {
        let (symbol, why) = (names::member(class, name), "has too many callers to follow all its results");
        // A plain value is a setting. An object such as a parser is one only until it has met input, and yields accepted data.
        let is_plain = class_of(split(descriptor).1).is_none_or(|result| result.starts_with("java/"));
        if lacks_input(cause) && (is_plain || lacks_input(last))
            || search.is_exhausted && passes_verdict(cause, last)
        {
            findings.expose_if(vec![Fact::Initialised(shown(class))], &symbol, why);
        } else {
            findings.notes.insert(doubt_note(&symbol, why));
        }
    }
    for ([class, name, _], why) in &search.doubts {
        findings.notes.insert(doubt_note(&names::member(class, name), why));
    }
    for [class, name, _] in &search.unfinished_writes {
        findings.notes.insert(doubt_note(
            &names::member(class, name),
            "has too many callers to follow all that it writes",
        ));
    }
    for &Stored { cause, ref holder, constructed, depth, by, field } in &search.stored {
        if field.is_some_and(|[class, name, _]| decision(findings.options, class, name).is_some()) {
            continue;
        }
        let (symbol, mut facts) =
            (names::member(cause[0], cause[1]), vec![Fact::Initialised(shown(cause[0])), holder.clone()]);
        facts.extend(
            constructed
                .filter(|class| ![cause[0], by[0]].contains(class))
                .map(|class| Fact::Initialised(shown(class))),
        );
        let state = match (field, &facts[1]) {
            (Some([class, name, _]), _) => names::member(class, name),
            (None, Fact::Objects(class)) => format!("objects of {}", class.replace('/', ".")),
            (None, Fact::Running(..)) => "the variables of a loop".to_owned(),
            (None, _) => "shared state".to_owned(),
        };
        let through = if by[..2] == cause[..2] {
            String::new()
        } else {
            format!(" through {}", names::member(by[0], by[1]))
        };
        let unset = field.filter(|field| is_first_set_by(program, *field, by));
        let readers = [
            field.and_then(|field| search.readers.get(&field)),
            unset.and_then(|field| search.dereferences.get(&field)),
        ];
        let [misreader, dereferencer] = readers
            .map(|all| all.into_iter().flatten().find(|own| depth <= NEAR && **own != by && **own != cause));
        if let Some([class, name, _]) = misreader {
            let reader = names::member(class, name);
            // A JVM without such values may get some under the patch, and could then never return to the old code.
            let why = format!(
                "sets {state}{through}, and the old and the new {reader} would misread each other's values"
            );
            findings.refuse_if(Vec::new(), &symbol, &why);
            continue;
        }
        let place = field.map(|[class, name, _]| [class, name]);
        match (
            dereferencer,
            hooks.iter_mut().find(|hook| hook.covers(program.versions, cause[0], holder, place)),
        ) {
            (Some([class, name, _]), _) => {
                let why = format!(
                    "has set {state}{through}, and the new {} would misread the old value",
                    names::member(class, name)
                );
                findings.refuse_if(facts, &symbol, &why);
            }
            _ if matches!(holder, Fact::Objects(_))
                && field.is_some_and(|field| is_recycled(program, field)) =>
            {
                let why = format!("sets up {state}{through}, which lasts until its object is recycled");
                findings.notes.insert(doubt_note(&symbol, &why));
            }
            (None, Some(hook)) => hook.take([cause[0], cause[1]], findings),
            (None, None) => findings.expose_if(facts, &symbol, &format!("sets up {state}{through}")),
        }
    }
}

/// The JDK runs a `PrivilegedAction` for the method that makes it, so its effects count as those of its constructor.
fn privileged_action<'p>(
    program: &Program<'p>,
    method: Id<'p>,
    effects: &Effects<'p>,
) -> Option<(Id<'p>, Effects<'p>)> {
    let class = program.versions.new.get(method[0]).filter(|_| method[1] == "run")?;
    class.interfaces.iter().find(|name| name.starts_with("java/security/Privileged"))?;
    let mut effects = effects.clone();
    effects.writes.extend(effects.changes_result.then_some((Root::Parameter(0), None)));
    Some((id(class, class.methods.iter().find(|method| method.name == CONSTRUCTOR)?), effects))
}

/// Whether two methods return the same primitive type, so that one may pass on the verdict or the number of the other.
fn passes_verdict(one: Id<'_>, other: Id<'_>) -> bool {
    let [result, theirs] = [one, other].map(|method| split(method[2]).1);
    result == theirs && result.len() == 1 && result != "V"
}

fn may_store(program: &Program<'_>, caller: Id<'_>) -> bool {
    program.method(Side::New, caller).is_some_and(|method| {
        let mut uses = method.code.iter().flat_map(names::uses);
        method.name.starts_with('<')
            || idioms::is_setup(method)
            || idioms::is_factory(method)
            || idioms::fills_cache(method)
            || idioms::places_elements(method)
            || uses.any(|(opcode, used)| {
                [PUTFIELD, PUTSTATIC].contains(&opcode)
                    || ["put", "putIfAbsent", "computeIfAbsent"].contains(&&*used.name)
            })
    })
}

/// The methods with other code, and the overrides that only one jar has.
pub(super) fn changed_methods<'p>(program: &Program<'p>) -> BTreeSet<Id<'p>> {
    let mut all = BTreeSet::new();
    for (old, new) in program.versions.changed_pairs() {
        for (class, other, side) in [(old, new, Side::New), (new, old, Side::Old)] {
            let differs = |method: &&'p Method| match other.method(&method.name, &method.descriptor) {
                Some(partner) => partner.code != method.code && method.name != INITIALISER,
                None => !method.name.starts_with('<') && program.resolve(side, id(class, method)).is_some(),
            };
            all.extend(class.methods.iter().filter(differs).map(|method| id(class, method)));
        }
    }
    all
}

/// How each instruction of `flow` differs from the other version of its method.
fn changes(flow: &Flow<'_>, other: Option<&Flow<'_>>) -> Vec<Change> {
    let known: BTreeSet<_> = other.map(Flow::digests).into_iter().flatten().copied().collect();
    let change = |digests: (u64, u64)| match known.range((digests.0, 0)..=(digests.0, u64::MAX)).next() {
        None => Change::Operands,
        Some(_) if known.contains(&digests) => Change::None,
        Some(_) => Change::Condition,
    };
    flow.digests().iter().copied().map(change).collect()
}

impl<'p> Search<'p> {
    fn visit(&mut self, analysis: &Analysis<'_, 'p>, by: Id<'p>, depth: usize) -> Effects<'p> {
        let program = analysis.program;
        let [old, new] = [Side::Old, Side::New].map(|side| program.method(side, by));
        let Some(method) = new.or(old) else { return Effects::default() };
        let is_changed = old.map(|old| &old.code) != new.map(|new| &new.code) && by[1] != INITIALISER;
        let is_setup = by[1].starts_with('<') || depth <= NEAR && is_setup(program, by, method);
        let overload = is_changed.then(|| program.extended_overload(by)).flatten();
        let flow_of = |side| {
            program.flow(side, overload.filter(|_| side == Side::New).or_else(|| program.resolve(side, by))?)
        };
        let (mut effects, mut lasting, mut products) = (Effects::default(), BTreeSet::new(), BTreeSet::new());
        let (mut settings, mut returns_product, mut is_in_loop) = (Vec::new(), true, false);
        // The locations that get the result of a callee as it is, and those that get something else.
        let (mut cached, mut derived, mut doubt) = (BTreeSet::new(), BTreeSet::new(), None);
        for (side, other) in
            [(Side::Old, Side::New), (Side::New, Side::Old)].into_iter().skip((!is_changed).into())
        {
            let Some(flow) = flow_of(side) else { continue };
            let changes = if is_changed {
                changes(&flow, flow_of(other).as_deref())
            } else {
                vec![Change::None; flow.instructions.len()]
            };
            let trace = analysis.trace(side, &flow, changes, 0);
            let writes = || trace.writes.iter().copied();
            for (place, location) in writes().filter(|(place, at)| is_setup || trace.fills_cache(*place, *at))
            {
                lasting.insert(location);
                if is_setup || is_changed || !trace.passes_result_on(place) {
                    derived.insert(location);
                } else {
                    cached.insert(location);
                }
            }
            doubt = doubt.or_else(|| unjudged(program, &trace, by, depth));
            // A JVM itself tells the old frames of a changed method.
            is_in_loop |= !is_changed && rounds::keeps_result(&trace);
            returns_product &= returns(&flow)
                .all(|place| trace.changes[place] == Change::None || trace.passes_result_on(place));
            for location in trace.bypassing_caches() {
                lasting.insert(location);
                derived.extend((!cached.contains(&location)).then_some(location));
            }
            if depth < NEAR {
                let set = writes().filter(|(place, at)| is_setting(program, &trace, by, *place, *at));
                // A store that only one jar has counts if each call makes it, with the same value.
                let is_fixed = |place| {
                    flow.is_constant(place)
                        && flow.branches.iter().all(|(_, places)| !places.contains(&place))
                };
                lasting.extend(set.clone().filter(|write| is_fixed(write.0)).map(|write| write.1));
                settings.push(set.map(|write| write.1).collect::<BTreeSet<_>>());
                products.extend(products_of(&trace, by[0], method, is_supplier(program, by)));
            }
            if !is_setup && depth <= NEAR && (side == Side::Old || !is_changed) {
                self.note_readers(program, &trace, by);
            } else if !is_setup && is_changed {
                for field in dereferenced(program, &trace) {
                    self.dereferences.entry(field).or_default().insert(by);
                }
            }
            effects.changes_result |= trace.effects.changes_result;
            effects.changes_check |= trace.effects.changes_check;
            effects.writes.extend(trace.effects.writes);
            effects.causes.extend(trace.effects.causes);
        }
        let product = class_of(split(by[2]).1).filter(|class| program.versions.old.contains_key(*class));
        effects.causes.extend(is_changed.then_some(Cause { method: by, constructed: None, product }));
        lasting.extend(settings.into_iter().reduce(|old, new| &old & &new).into_iter().flatten());
        lasting
            .extend((effects.changes_result && idioms::fills_cache(method)).then_some((Root::Static, None)));
        let mut holders: Vec<_> = products.iter().map(|class| (Fact::Objects(shown(class)), None)).collect();
        holders.extend(holders_of(program, (by, method), lasting, depth));
        for (cause, why) in effects
            .causes
            .iter()
            .filter_map(|cause| Some((cause.method, doubt.filter(|_| holders.is_empty())?)))
        {
            self.doubts
                .entry(cause)
                .or_insert_with(|| format!("makes values that {why} in {}", names::member(by[0], by[1])));
        }
        holders.extend(is_in_loop.then(|| (Fact::Running(shown(by[0]), shown(by[1])), None)));
        for (holder, field) in holders {
            for &Cause { method: cause, constructed, product } in &effects.causes {
                // A static cache has no old result unless an object of the result's class lives.
                let is_static_cache =
                    cached.contains(&(Root::Static, field)) && !derived.contains(&(Root::Static, field));
                let holder = product
                    .filter(|_| is_static_cache)
                    .map_or_else(|| holder.clone(), |class| Fact::Objects(shown(class)));
                self.stored.insert(Stored { cause, holder, constructed, depth, by, field });
            }
        }
        let constructed = (by[1] == CONSTRUCTOR).then_some(by[0]);
        let passed = effects.causes.iter().map(|cause| Cause {
            method: cause.method,
            constructed: cause.constructed.or(constructed),
            product: cause
                .product
                .filter(|_| cause.method == by || returns_product && effects.changes_result),
        });
        effects.causes = passed.collect();
        effects
    }

    /// Notes a caller at any distance whose cache may skip the changed check of a method.
    fn doubt_caches(&mut self, analysis: &Analysis<'_, 'p>, (method, effects): (Id<'p>, &Effects<'p>)) {
        let program = analysis.program;
        let above = reach([method], usize::MAX, |id| {
            if self.above_checks.insert(id) { program.callers(id) } else { BTreeSet::new() }
        });
        let names = above.iter().map(|id| id[1]).collect();
        let Some([class, name, _]) = above.iter().find(|id| analysis.has_cache_around(**id, &names)) else {
            return;
        };
        let why = format!("has a check that a cache in {} may skip", names::member(class, name));
        for cause in &effects.causes {
            self.doubts.entry(cause.method).or_insert_with(|| why.clone());
        }
    }

    fn note_readers(&mut self, program: &Program<'p>, trace: &Trace<'_, 'p>, reader: Id<'p>) {
        let flow = trace.flow;
        for (place, operands) in flow.operands.iter().enumerate() {
            let is_read = trace.changes[place] == Change::Operands
                && !flow.throws[place]
                // A store to an array relies on its length.
                && (matches!(flow.instructions[place], Instruction::Plain(79..=86)) || trace.writes.iter().all(|write| write.0 != place));
            // An argument that is only passed on beside a changed one is not interpreted here.
            let interpreted = match &flow.instructions[place] {
                Instruction::Member(_, method) if !method.owner.starts_with("java/") => 1,
                _ => operands.len(),
            };
            for node in
                operands.iter().take(interpreted).filter(|_| is_read).flat_map(|sources| sources.iter())
            {
                if let Some(Instruction::Member(GETFIELD | GETSTATIC, field)) = flow.instructions.get(*node)
                    && !flow.has_assigned(*node, field)
                    && let Some(field) = program.declaration(Side::New, field)
                {
                    self.readers.entry(field).or_default().insert(reader);
                }
            }
        }
    }
}

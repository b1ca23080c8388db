//! The solver: follows a value through calls and messages, to a place that outlives a request.

mod branches;
mod calls;
mod owners;
mod rounds;

use std::collections::{BTreeSet, VecDeque};

use rustc_hash::FxHashSet;

pub use self::owners::{is_filled_on_demand, roots};
use crate::{Action, Body, Effect, Id, Keeper, Operator, Origin, Phases as _, Place, Program, Site, Use};

/// How much of a value a fix changes. It decides which places count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    /// The function may now fail in its place. Only a cache avoids the new check.
    Checked,
    /// The function may now choose another value. Startup code also keeps the old choice.
    Chosen,
    /// It is computed differently. Each lasting place counts.
    Computed,
}

/// A changed value, at the store, call or return through which it leaves its function.
#[derive(Debug, Clone, Copy)]
pub struct Start {
    /// That step.
    pub used: Use,
    /// How it changes.
    pub change: Change,
    /// False for a value that is mostly parsed input, which is followed only so far.
    pub is_certain: bool,
    /// Whether it is a verdict or a number, which arithmetic passes on.
    pub is_plain: bool,
}

/// What is known of a value in one function.
#[derive(Debug, Clone)]
struct Context {
    function: Id,
    change: Change,
    /// The calls that have passed the value down to it.
    calls: Vec<Site>,
    /// All functions that it has been in.
    path: Vec<Id>,
    distance: usize,
    /// Whether the value is the changed one or holds it. Any field of such an object, for example, may be another.
    is_certain: bool,
    /// Whether it is a verdict or a number of the changed function, or the entry of a cache with it, and nothing derived.
    is_plain: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Lead {
    /// The value is, or is part of, the one with this origin.
    Value(Origin),
    /// It is stored behind the pointer that a step finds in a place.
    Behind(usize, Place),
}

/// A search for the keepers of some values of one function. It leaves their paths and its doubts in the [`Memo`](crate::Memo).
pub struct Search<'a, P> {
    program: &'a P,
    open: VecDeque<(Context, Lead)>,
    found: BTreeSet<Keeper>,
    /// The function that has made the values.
    start: Id,
    /// Whether any of them is a verdict or a number.
    has_number: bool,
}

impl<'a, 'd, P: Program<'d>> Search<'a, P> {
    /// The places that keep these values.
    pub fn keepers(program: &'a P, function: Id, starts: impl IntoIterator<Item = Start>) -> Vec<Keeper> {
        Self::run(program, function, |search, first| {
            for Start { used, change, is_certain, is_plain } in starts {
                search.has_number |= is_plain;
                search.leave(&Context { change, is_certain, is_plain, ..first.clone() }, used);
            }
        })
    }

    /// The places that keep the address which a step takes.
    pub fn keepers_of_address(program: &'a P, (function, at): Site) -> Vec<Keeper> {
        let body = program.body(function);
        let places = body.steps[at].writes.iter().filter(|_| !body.is(at, Action::Call));
        Self::run(program, function, |search, first| {
            places.for_each(|own| search.add(first, Lead::Value((Some(at), *own))));
        })
    }

    /// The places that keep the objects which these pointers lead to.
    pub fn owners(program: &'a P, function: Id, pointers: &[Use]) -> Vec<Keeper> {
        Self::run(program, function, |search, first| {
            for (at, place) in pointers {
                search.add(&first.doubtful_if(program.is_library(function)), Lead::Behind(*at, *place));
            }
        })
    }

    /// The places that keep an object which a loop has at this step, and which `function` changes.
    pub fn holders(program: &'a P, function: Id, (id, at): Site) -> Vec<Keeper> {
        Self::run(program, function, |search, first| {
            search.keep_in_loop(&first.moved_to(id, Vec::new(), 0), (at, at), Keeper::Function(id));
        })
    }

    fn run(program: &'a P, function: Id, begin: impl FnOnce(&mut Self, &Context)) -> Vec<Keeper> {
        let mut search = Self {
            program,
            open: VecDeque::new(),
            found: BTreeSet::new(),
            start: function,
            has_number: false,
        };
        let (change, calls, path, mut seen) =
            (Change::Computed, Vec::new(), vec![function], FxHashSet::default());
        begin(
            &mut search,
            &Context { function, change, calls, path, distance: 0, is_certain: true, is_plain: false },
        );
        while let Some((own, lead)) = search.open.pop_front() {
            let call = own.calls.last().copied();
            match lead {
                _ if !seen.insert((own.function, own.change, own.is_certain, own.is_plain, call, lead)) => {}
                Lead::Value(origin) => search.follow(&own, origin),
                Lead::Behind(at, place) => search.find_owner(&own, (at, place)),
            }
        }
        Vec::from_iter(search.found)
    }

    fn add(&mut self, context: &Context, lead: Lead) {
        self.open.push_back((context.clone(), lead));
        // This function may copy a small field only as a part of its word.
        if let Lead::Value((origin, place)) = lead
            && place.word() != place
        {
            self.open.push_back((context.clone(), Lead::Value((origin, place.word()))));
        }
    }

    fn keep(&mut self, context: &Context, at: usize, keeper: Keeper) {
        let site = context.calls.first().copied().unwrap_or((context.function, at));
        let counts = match context.change {
            Change::Checked => false,
            Change::Chosen => !self.program.runs_at(site).roots.is_empty(),
            Change::Computed => true,
        };
        if !counts {
            self.lose_number(context, "a request has stored");
        } else if self.found.insert(keeper) {
            let mut paths = self.program.memo().paths.borrow_mut();
            paths.entry((self.start, keeper)).or_insert_with(|| context.path.clone());
        }
    }

    /// Startup code has no requests, so what it hands out lasts.
    fn keep_if_early(&mut self, context: &Context, at: usize) {
        if context.change == Change::Computed {
            let early = Context { change: Change::Chosen, ..context.clone() };
            self.keep(&early, at, Keeper::Function(context.function));
        }
    }

    /// Notes that the trail ends in a function, for a reason that follows "makes values that".
    fn give_up(&self, why: &str, function: Id) {
        self.program
            .doubt(self.start, || format!("makes values that {why} in {}", self.program.name(function)));
    }

    /// The same for a verdict or a number that the rules leave out. Other such values are mostly accepted input.
    fn lose_number(&self, context: &Context, why: &str) {
        if self.has_number
            && context.change != Change::Checked
            && (context.is_plain || context.change == Change::Computed)
        {
            self.give_up(why, context.function);
        }
    }

    fn follow(&mut self, context: &Context, value @ (origin, _): Origin) {
        let body = self.program.body(context.function);
        for used @ (at, place) in body.possible_uses(value) {
            let step = &body.steps[at];
            match step.action {
                Action::Load if !context.is_plain && step.index == Some(place) => continue,
                Action::Store if !step.reads.contains(&place) => {}
                Action::Store | Action::Call | Action::Return => self.leave(context, used),
                // A comparison with a changed limit is a changed check.
                Action::Compare if context.change == Change::Computed => {
                    let checked = Context { change: Change::Checked, ..context.clone() };
                    self.add(&checked, Lead::Value((Some(at), Place::Flags)));
                }
                Action::Compute | Action::Load if context.passes_through(&body, used) => {
                    for to in step.writes.iter().filter(|to| **to != Place::Flags) {
                        self.add(
                            &context.doubtful_if(!step.reads.contains(&place)),
                            Lead::Value((Some(at), *to)),
                        );
                    }
                }
                Action::Compute | Action::Load
                    if step.reads.contains(&place)
                        && !(context.is_plain && context.change == Change::Computed) =>
                {
                    self.lose_number(context, "mix with others");
                }
                _ => {}
            }
            if context.distance > 0 && context.change != Change::Checked {
                self.check_loops(context, origin, used);
            }
        }
    }

    fn leave(&mut self, context: &Context, (at, place): Use) {
        let body = self.program.body(context.function);
        // Input in a queue is a message on its way, as it is in a channel.
        let is_queued = || {
            self.program.has(context.function, Effect::Pushes)
                && (at + 1..body.steps.len()).any(|later| body.does(later, Effect::Wakes))
                && body.appends(at)
                && body.operands(at).next().is_none()
        };
        match (body.steps[at].action, body.target(at), body.steps[at].base()) {
            (Action::Call, ..) => self.passed(context, at, place),
            (Action::Return, ..) => self.returned(context, place),
            (_, Some(variable), _) => {
                self.keep(&context.cached_if(body.tests(variable)), at, Keeper::Variable(variable));
            }
            _ if !context.is_certain && is_queued() => self.keep_if_early(context, at),
            (.., Some(base)) => self.add(context, Lead::Behind(at, base)),
            _ => {}
        }
    }
}

impl Context {
    fn doubtful_if(&self, is_doubtful: bool) -> Self {
        if is_doubtful { Self { is_certain: false, ..self.holding() } } else { self.clone() }
    }

    fn holding(&self) -> Self {
        Self { is_plain: false, ..self.clone() }
    }

    /// A cache answers in place of the function, so any change of that counts.
    fn cached_if(&self, is_cache: bool) -> Self {
        Self { change: if is_cache { Change::Computed } else { self.change }, ..self.clone() }
    }

    fn moved_to(&self, function: Id, calls: Vec<Site>, distance: usize) -> Self {
        Self { function, calls, distance, path: [&self.path[..], &[function]].concat(), ..*self }
    }

    fn is_unlimited(&self) -> bool {
        self.is_plain || self.is_certain && self.change == Change::Computed
    }

    /// Scaling keeps any value. A changed number also survives with a second operand, unless it advances a position.
    fn passes_through(&self, body: &Body<'_>, (sum, place): Use) -> bool {
        let step = &body.steps[sum];
        let offset = |at: usize, action| body.steps[at].offset().filter(|_| body.is(at, action));
        // A sum goes back to the member that its other operand comes from.
        let advances = || {
            let others =
                step.reads.iter().filter(|other| **other != place).flat_map(|other| body.makers(sum, *other));
            let mut members = others.chain([sum]).filter_map(|at| offset(at, Action::Load));
            members.any(|member| (0..body.steps.len()).any(|at| offset(at, Action::Store) == Some(member)))
        };
        step.reads.len() + usize::from(step.action == Action::Load) == 1
            || step.operator == Some(Operator::Scale)
            || self.is_plain && self.change == Change::Computed && !(step.lowers().is_some() && advances())
    }
}

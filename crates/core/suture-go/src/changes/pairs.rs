//! Finds which symbol of the old build stands for each of the new one, and which differ.
//!
//! Named symbols pair by name. Closures, strings and temporaries pair by their place in a pair of equal shape,
//! never by their numbers. A pair differs if its bytes do, or if it refers to a pair that differs. A function that
//! is redirected stops that: its old entry then leads to the new code.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use suture_diff::Options;

use crate::arch::Jump;
use crate::link_map::{Form, Id, Kind};
use crate::module::ARGUMENTS;
use crate::names;
use crate::program::Program;

/// More closures of one function are not tried against each other. They then count as changed.
const CANDIDATES_MAX: usize = 1 << 16;

/// Why a changed function is a new one, whose old entry stays as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Apart {
    Signature,
    /// It is generic, and the dictionaries that callers pass have changed.
    Dictionary,
    /// It is a closure, and the code that makes it has changed.
    Captures,
    /// Its first bytes can't become a jump.
    Entry,
    /// Its old callers depend on its old version, and may never return.
    Callers,
    Start,
}

impl Apart {
    pub(crate) fn cause(self) -> &'static str {
        match self {
            Self::Signature => "has another signature",
            Self::Dictionary => "is generic, and its callers pass other dictionaries",
            Self::Entry => "has first bytes that can't become a jump",
            Self::Callers => "changes together with its callers",
            Self::Captures | Self::Start => "has no certain partner in the new build",
        }
    }
}

#[derive(Debug)]
struct Pair {
    old: Id,
    new: Id,
    differs: bool,
    /// Whether it differs only in what it refers to.
    is_alike: bool,
    apart: Option<Apart>,
    /// Whether only equal content speaks for it. Such a pair is never redirected.
    is_tried: bool,
    /// The pairs that refer to it.
    users: Vec<usize>,
}

pub(crate) struct Pairs<'p, 'd> {
    pub(crate) old: &'p Program<'p, 'd>,
    pub(crate) new: &'p Program<'p, 'd>,
    all: Vec<Pair>,
    /// The pairs of each symbol.
    of_old: Vec<Vec<usize>>,
    of_new: Vec<Vec<usize>>,
    index: FxHashMap<(Id, Id), usize>,
}

impl<'p, 'd> Pairs<'p, 'd> {
    pub(super) fn find(old: &'p Program<'p, 'd>, new: &'p Program<'p, 'd>, options: &Options) -> Self {
        let [of_old, of_new] = [old, new].map(|program| vec![Vec::new(); program.map.symbols.len()]);
        let mut pairs = Self { old, new, all: Vec::new(), of_old, of_new, index: FxHashMap::default() };
        let has_content = |kind| matches!(kind, Kind::Function | Kind::Variable | Kind::Constant);
        for (id, symbol) in
            new.symbols().filter(|(_, own)| has_content(own.kind) && !names::is_init_task(own.name))
        {
            if let Some(namesake) =
                old.namesake(symbol).filter(|namesake| has_content(old.symbol(*namesake).kind))
            {
                pairs.add(namesake, id, false);
            }
        }
        pairs.descend(0, options);
        let placed = pairs.all.len();
        pairs.try_closures();
        pairs.descend(placed, options);
        pairs.settle(options);
        pairs
    }

    fn add(&mut self, old: Id, new: Id, is_tried: bool) -> usize {
        *self.index.entry((old, new)).or_insert_with(|| {
            let at = self.all.len();
            self.all.push(Pair {
                old,
                new,
                differs: false,
                is_alike: true,
                apart: None,
                is_tried,
                users: Vec::new(),
            });
            self.of_old[old as usize].push(at);
            self.of_new[new as usize].push(at);
            at
        })
    }

    /// Compares the pairs from `first` on, and adds the pairs that they refer to.
    fn descend(&mut self, first: usize, options: &Options) {
        let (old, new) = (self.old, self.new);
        let mut at = first;
        while let Some(&Pair { old: before, new: after, is_tried, .. }) = self.all.get(at) {
            let is_alike = old.has_shape_of(before, new, after);
            let mut differs = !is_alike;
            let references = old.symbol(before).references.iter().zip(&new.symbol(after).references);
            for (was, is) in references.filter(|_| is_alike).map(|(was, is)| (was.target, is.target)) {
                let (former, target) = (old.symbol(was), new.symbol(is));
                let is_named = former.is_named || target.is_named;
                if is_named && old.namesake(target) != Some(was) || !is_named && former.kind != target.kind {
                    differs = true;
                } else if !is_named
                    || former.kind == target.kind && matches!(target.kind, Kind::Function | Kind::Constant)
                {
                    let part = self.add(was, is, is_tried);
                    self.all[part].users.push(at);
                }
            }
            let pair = &mut self.all[at];
            (pair.is_alike, pair.differs) =
                (is_alike, differs && !options.ignored_symbols.contains(new.symbol(after).name));
            at += 1;
        }
    }

    /// The closures of a changed function have no places that pair them. Some are still equal.
    fn try_closures(&mut self) {
        let mut families = BTreeMap::<&str, [Vec<Id>; 2]>::new();
        for (side, (program, pairs)) in
            [(self.old, &self.of_old), (self.new, &self.of_new)].into_iter().enumerate()
        {
            for (id, symbol) in program.symbols() {
                if symbol.kind == Kind::Function && !symbol.is_named && pairs[id as usize].is_empty() {
                    families.entry(names::stem(symbol.name)).or_default()[side].push(id);
                }
            }
        }
        for [before, after] in
            families.into_values().filter(|[old, new]| old.len() * new.len() <= CANDIDATES_MAX)
        {
            for (old, new) in before.iter().flat_map(|old| after.iter().map(move |new| (*old, *new))) {
                if self.old.has_shape_of(old, self.new, new) {
                    self.add(old, new, true);
                }
            }
        }
    }

    /// Spreads differences to their users, until each ends at a function that is redirected.
    fn settle(&mut self, options: &Options) {
        let has_other_dictionary = self.old.symbols().any(|(id, symbol)| {
            let is_same = |at: &usize| !self.all[*at].differs;
            symbol.name.contains("..dict.") && !self.of_old[id as usize].iter().any(is_same)
        });
        let is_function = |pair: &Pair| self.new.symbol(pair.new).kind == Kind::Function;
        let differing = (0..self.all.len()).filter(|at| self.all[*at].differs);
        let (mut functions, mut spreading): (Vec<_>, Vec<_>) =
            differing.partition(|at| is_function(&self.all[*at]));
        loop {
            while let Some(at) = spreading.pop() {
                for user in self.all[at].users.clone() {
                    let symbol = self.new.symbol(self.all[user].new);
                    if !self.all[user].differs && !options.ignored_symbols.contains(symbol.name) {
                        self.all[user].differs = true;
                        if symbol.kind == Kind::Function { &mut functions } else { &mut spreading }
                            .push(user);
                    }
                }
            }
            functions.retain(|at| {
                self.all[*at].apart = self.why_apart(&self.all[*at], has_other_dictionary, options);
                spreading.extend(self.all[*at].apart.map(|_| *at));
                self.all[*at].apart.is_none()
            });
            if spreading.is_empty() {
                return;
            }
        }
    }

    fn why_apart(&self, pair: &Pair, has_other_dictionary: bool, options: &Options) -> Option<Apart> {
        let symbol = self.old.symbol(pair.old);
        let is_alone = self.of_old[pair.old as usize].len() == 1 && !pair.is_tried;
        match () {
            () if names::is_init(symbol.name) => Some(Apart::Start),
            () if !(symbol.is_named || is_alone && self.is_made_alike(pair.old, 0)) => Some(Apart::Captures),
            () if !self.has_same_signature(pair) => Some(Apart::Signature),
            () if has_other_dictionary && symbol.name.contains("[go.shape.") => Some(Apart::Dictionary),
            () if self.old.trampoline(pair.old, Jump::default()).is_none() => Some(Apart::Entry),
            () if options.unredirected.contains(symbol.name) => Some(Apart::Callers),
            () => None,
        }
    }

    /// Whether all code that makes a closure is unchanged. The values that it has made then fit the new closure.
    fn is_made_alike(&self, old: Id, depth: usize) -> bool {
        const DEPTH_MAX: usize = 16;
        self.old.users(old).iter().all(|user| {
            let symbol = self.old.symbol(*user);
            self.of_old[*user as usize].iter().any(|at| !self.all[*at].differs)
                && (symbol.is_named
                    || symbol.kind == Kind::Function
                    || depth < DEPTH_MAX && self.is_made_alike(*user, depth + 1))
        })
    }

    fn has_same_signature(&self, pair: &Pair) -> bool {
        let sides = [(self.old, pair.old), (self.new, pair.new)];
        let [before, after] = sides.map(|(program, id)| program.facts.signature(program.symbol(id).address));
        let frames = sides.map(|(program, id)| {
            let mut data = program.symbol(id).references.iter().filter(|own| own.form == Form::FunctionData);
            let places = data
                .find(|own| own.offset as usize == ARGUMENTS)
                .map(|own| program.bytes(program.symbol(own.target)));
            (program.function(id).map(|function| function.word(program.module.layout.arguments)), places)
        });
        // A parameter may get another name, but not that of another parameter.
        let is_moved =
            |name: &str| !name.starts_with(['~', '_']) && before.iter().any(|other| other.name == name);
        frames[0] == frames[1]
            && before.len() == after.len()
            && before.iter().zip(&after).all(|(was, is)| {
                (was.kind, was.is_result) == (is.kind, is.is_result)
                    && (was.name == is.name || !is_moved(is.name))
            })
    }

    fn is_redirected(&self, pair: &Pair) -> bool {
        pair.differs && pair.apart.is_none() && self.new.symbol(pair.new).kind == Kind::Function
    }

    /// The functions whose old entries will lead to new code: old, new, and whether only their references differ.
    pub(super) fn replaced(&self) -> Vec<(Id, Id, bool)> {
        let replaced = self.all.iter().filter(|pair| self.is_redirected(pair));
        let mut replaced: Vec<_> = replaced.map(|pair| (pair.old, pair.new, pair.is_alike)).collect();
        replaced.sort_by_key(|(old, ..)| self.old.symbol(*old).address);
        replaced
    }

    /// The symbol in the process that new code uses in place of one of the new build.
    pub(crate) fn old_of(&self, new: Id) -> Option<Id> {
        let symbol = self.new.symbol(new);
        let mut pairs = self.of_new[new as usize].iter().map(|at| &self.all[*at]);
        match symbol.kind {
            // A copy is as good, and a jump table must lead into the new code.
            Kind::Constant if !symbol.is_named => None,
            Kind::Variable | Kind::Type | Kind::Itab | Kind::Foreign if symbol.is_named => {
                self.old.namesake(symbol)
            }
            _ => pairs.find(|pair| !pair.differs || self.is_redirected(pair)).map(|pair| pair.old),
        }
    }

    /// Whether a named symbol of the new build differs from its namesake.
    pub(crate) fn differs(&self, new: Id) -> bool {
        self.of_new[new as usize].iter().any(|at| self.all[*at].differs)
    }

    /// Why a function of the old build is neither in the new one nor redirected. `Some(None)` if it has no partner.
    #[expect(clippy::option_option, reason = "three cases with two callers")]
    pub(crate) fn left_behind(&self, old: Id) -> Option<Option<Apart>> {
        let pairs = || self.of_old[old as usize].iter().map(|at| &self.all[*at]);
        let apart = pairs().filter(|pair| !pair.is_tried).find_map(|pair| pair.apart);
        (apart.is_some() || pairs().all(|pair| pair.apart.is_some())).then_some(apart)
    }

    /// Whether two symbols that no function has paired are the same: named ones by name, others by content.
    pub(super) fn are_same(&self, old: Id, new: Id, depth: usize) -> bool {
        const DEPTH_MAX: usize = 4;
        let (before, after) = (self.old.symbol(old), self.new.symbol(new));
        if before.is_named || after.is_named {
            return self.old.namesake(after) == Some(old);
        }
        let mut references = before.references.iter().zip(&after.references);
        depth < DEPTH_MAX
            && self.old.has_shape_of(old, self.new, new)
            && references.all(|(was, is)| self.are_same(was.target, is.target, depth + 1))
    }
}

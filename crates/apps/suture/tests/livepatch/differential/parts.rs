//! Composes a gate from a way to change its limit, to reach it, to store it, and to wait for the next request.

use rand::{Rng, RngExt as _};

/// How the function that makes the limit changes. It gets the lax limit as `n`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Constant,
    Operator,
    /// It takes the smaller of two values, in place of the larger.
    Branch,
    /// It calls another function.
    Callee,
    /// A new check replaces input that is too large.
    Check,
}

/// How the limit gets from there to the function that stores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Result,
    Sum,
    Pointer,
    OutputParameter,
    Object,
    Method,
}

/// When it is stored, and where.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Store {
    Never,
    AtStartup,
    AtLogin,
    AtFirstUse,
    /// In a variable of a worker, which waits in the way with this number.
    InLoop(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Parts {
    change: Change,
    reaches: [Reach; 2],
    store: Store,
}

/// The texts of a language.
pub(super) struct Grammar {
    /// A function `NAME` of a number `n`, which returns a number and has the `BODY`.
    pub(super) function: &'static str,
    /// For each [`Reach`], declarations and a body. `INNER` is the next function, and `OWN` a prefix for names.
    pub(super) reaches: [[&'static str; 2]; 6],
    /// Declarations, a worker's wait, and what ends that.
    pub(super) waits: &'static [[&'static str; 3]],
    /// The template of a gate with a worker, which has `WAIT`, `POST` and `VALUE`.
    pub(super) worker: &'static str,
}

impl Parts {
    pub(super) fn choose(random: &mut impl Rng) -> Self {
        use {Change as C, Reach as R, Store as S};
        let mut reach = || {
            [R::Result, R::Sum, R::Pointer, R::OutputParameter, R::Object, R::Method]
                [random.random_range(0..6)]
        };
        let reaches = [reach(), reach()];
        let change = [C::Constant, C::Operator, C::Branch, C::Callee, C::Check][random.random_range(0..5)];
        let way = random.random_range(0..8 * 60);
        let store = [S::Never, S::AtStartup, S::AtLogin, S::AtFirstUse].get(way % 8).copied();
        Self { change, reaches, store: store.unwrap_or(S::InLoop(way / 8)) }
    }

    /// Whether no old result outlives a request.
    pub(super) fn is_ordinary(self) -> bool {
        self.store == Store::Never
    }

    /// A fix that only chooses otherwise among the same values is followed just part of the way.
    pub(super) fn is_in_model(self) -> bool {
        !matches!(self.change, Change::Check | Change::Branch)
    }

    /// Whether the change may be inlined into a loop that never ends.
    pub(super) fn has_worker(self) -> bool {
        matches!(self.store, Store::InLoop(_))
    }

    /// Declarations, startup code, the opening of a session, and the answer. C, Go and Java share these statements.
    pub(super) fn template(self, grammar: &Grammar) -> String {
        let function = |name: &str, body: &str| grammar.function.replace("NAME", name).replace("BODY", body);
        let body = match self.change {
            Change::Constant => "return LIMIT;",
            Change::Operator => "return n «|¦&» STRICT;",
            Change::Branch => "if (n «>¦<» STRICT) { return n; }; return STRICT;",
            Change::Callee => "return «lax@¦strict@»(n);",
            Change::Check => "«¦if (n > STRICT) { return STRICT; };» return n;",
        };
        let mut all = function("lax@", "return n;") + &function("strict@", "return n % STRICT;");
        all += &function("get0@", body);
        for (level, reach) in self.reaches.into_iter().enumerate() {
            let [declarations, body] = grammar.reaches[reach as usize];
            let text = declarations.to_owned() + &function(&format!("get{}@", level + 1), body);
            all += &text.replace("INNER", &format!("get{level}@")).replace("OWN", &format!("own{level}"));
        }
        let rest = match self.store {
            Store::Never => "§§§ return n <= VALUE;",
            Store::AtStartup => "§ KEPT = VALUE; §§ return n <= KEPT;",
            Store::AtLogin => "§§ KEPT = VALUE; § return n <= KEPT;",
            Store::AtFirstUse => "§§§ if (KEPT == 0) { KEPT = VALUE + 1; }; return n < KEPT;",
            Store::InLoop(way) => {
                let [declarations, wait, post] = grammar.waits[way % grammar.waits.len()];
                &(declarations.to_owned() + &grammar.worker.replace("WAIT", wait).replace("POST", post))
            }
        };
        // No compiler knows this input.
        all + &rest.replace("VALUE", "get2@(LAX + zero)")
    }
}

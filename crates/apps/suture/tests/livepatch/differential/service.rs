//! Generates stateful services and their fixes, in no particular language.
//!
//! A service answers each line with a number. `GATE 0` opens a session at a gate, and `GATE N` asks
//! whether that gate admits a request of size N. The fix makes one gate stricter.

use std::path::Path;
use std::process::Command;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};

use super::parts::Parts;

pub(super) const BUILDS: [&str; 2] = ["service.old", "service.new"];
pub(super) const DIFF: [&str; 5] = ["diff", "--old", BUILDS[0], "--new", BUILDS[1]];

/// Writes and builds a service.
pub(super) trait Language {
    /// Returns the arguments with which `suture` compares the builds `service.old` and `service.new` in `directory`.
    fn prepare(&self, service: &Service, directory: &Path) -> Vec<&str>;
    fn start(&self, build: &Path) -> Command {
        Command::new(build)
    }
    fn has_hooks(&self) -> bool {
        true
    }
}

macro_rules! shapes {
    ($($(#[$text:meta])* $name:ident $is_ordinary:literal,)*) => {
        /// Where a gate has its limit, and how a fix changes it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Shape { $($(#[$text])* $name,)* Composed(Parts) }

        pub(super) const SHAPES: &[Shape] = &[$(Shape::$name,)*];

        impl Shape {
            pub(super) fn must_go_live(self) -> bool {
                match self { $(Self::$name => $is_ordinary,)* Self::Composed(parts) => parts.is_ordinary() }
            }
        }
    };
}

shapes! {
    RequestLimit true,
    RequestObject true,
    /// A new check in a function that startup code calls too.
    SharedParser true,
    /// A new check in a handler that startup code has registered.
    HandlerCheck true,
    CheckBesideLazy true,
    NewLazyVariable true,
    StartupWithHook true,
    NewVariableWithHook true,
    Startup false,
    StartupWithUnrelatedHook false,
    /// Startup code sets the limit, and so does a request that never comes.
    Reloadable false,
    Once false,
    Lazy false,
    Cache false,
    /// Startup code registers another handler.
    Registration false,
    Session false,
    /// The constructor of a session sets a new member.
    NewMember false,
    /// Startup code allocates a larger buffer, and requests fill it.
    LargerBuffer false,
    NewVariable false,
    RenamedVariable false,
    VariableIntoStructure false,
    RenumberedEnum false,
    RenumberedConstants false,
    /// A thread serves the session in a loop, and the check moves from its callee into that loop.
    MovedCheck false,
    /// Startup code calls a registered function, which fills in the settings.
    StartupCallback false,
    /// A session comes from a factory that is called through a pointer.
    Factory false,
    /// Startup code and requests get the defaults as a large value.
    LargeDefaults false,
    /// The constructor of a session sets a pointer that was null, and requests follow it.
    NewPointer false,
    /// Startup code passes the limit on through a queue.
    Queued false,
    /// A request sets the limit of a session through a callback on the heap.
    SessionCallback false,
    /// The fix counts the open sessions, and one ends with the first request after the patch.
    NewCount false,
    /// The fix no longer copies an input into a second member of the session.
    DroppedCopy false,
    /// A login stores a right that the fix computes with another operator.
    Recomputed false,
    /// The fix makes a logout reset a right.
    NewReset false,
    /// A login adds another amount to a quota.
    Total false,
    /// A login finds the largest claim in a loop, and the fix takes the smallest.
    LoopResult false,
    /// A login fills a buffer with other bytes.
    Buffer false,
}

/// The kind of variable that holds a limit.
#[derive(Debug, Clone, Copy)]
pub(super) enum Storage {
    Scalar,
    Member,
    Heap,
}

#[derive(Debug)]
pub(super) struct Gate {
    pub(super) shape: Shape,
    pub(super) storage: Storage,
    /// How many functions pass the limit on before it is used.
    pub(super) depth: usize,
    /// Whether the compiler may inline them.
    pub(super) inlines: bool,
    pub(super) lax: u32,
    pub(super) strict: u32,
}

impl Gate {
    /// Replaces `LIMIT` by a chain of functions, each written as `function` with its `NAME` and `VALUE`. Then replaces `words`.
    pub(super) fn expand(&self, code: &str, function: &str, words: &[(&str, &str)]) -> String {
        let (mut limit, mut chain) = ("«LAX¦STRICT»".to_owned(), String::new());
        for level in (0..self.depth).filter(|_| code.contains("LIMIT")) {
            chain += &function.replace("NAME", &format!("limit{level}@")).replace("VALUE", &limit);
            limit = format!("limit{level}@()");
        }
        words
            .iter()
            .fold(chain + &code.replace("LIMIT", &limit), |text, (word, meaning)| text.replace(word, meaning))
    }
}

#[derive(Debug)]
pub(super) struct Service {
    /// The fix is for the first.
    pub(super) gates: Vec<Gate>,
    /// Selects among the compilers and options of a language.
    pub(super) variant: usize,
}

impl Service {
    /// The first seeds go through the shapes, and all others are composed.
    pub(super) fn generate(seed: u64) -> Self {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let (count, variant) = (random.random_range(1..4), random.random_range(0..60));
        let gate = |number| Gate {
            shape: match SHAPES.get(seed as usize) {
                Some(shape) if number == 0 => *shape,
                None if number == 0 => Shape::Composed(Parts::choose(&mut random)),
                _ => SHAPES[random.random_range(0..SHAPES.len())],
            },
            storage: [Storage::Scalar, Storage::Member, Storage::Heap][random.random_range(0..3)],
            depth: [0, 1, 2, 3, 8][random.random_range(0..5)],
            inlines: random.random(),
            lax: random.random_range(5000..60_000),
            strict: random.random_range(10..4000),
        };
        Self { gates: (0..count).map(gate).collect(), variant }
    }

    /// Joins a text for each gate. In it, `@` is a suffix for names, and `«old¦new»` an edit.
    pub(super) fn each(&self, is_fixed: bool, text: impl Fn(&Gate) -> String) -> String {
        let mut all = String::new();
        for (number, gate) in self.gates.iter().enumerate() {
            let text = text(gate).replace('@', "_NUMBER").replace("NUMBER", &number.to_string());
            let text = text.replace("LAX", &gate.lax.to_string()).replace("STRICT", &gate.strict.to_string());
            let side = |(old, new)| if is_fixed && number == 0 { new } else { old };
            all.extend(text.split(['«', '»']).map(|part| part.split_once('¦').map_or(part, side)));
        }
        all
    }

    pub(super) fn fixed(&self) -> &Gate {
        &self.gates[0]
    }

    pub(super) fn openings(&self) -> Vec<String> {
        (0..self.gates.len()).map(|number| format!("{number} 0")).collect()
    }

    /// Requests on both sides of both limits. The last of a gate equals its first, so that a cache has it.
    pub(super) fn probes(&self) -> Vec<String> {
        let sizes = |(number, gate): (usize, &Gate)| {
            [gate.lax, 1, gate.strict, gate.strict + 1, gate.lax + 1, gate.lax]
                .map(|size| format!("{number} {size}"))
        };
        self.gates.iter().enumerate().flat_map(sizes).collect()
    }
}

/// Splits a template at its three `§`.
pub(super) fn split(template: &str) -> [String; 4] {
    template.split('§').map(str::to_owned).collect::<Vec<_>>().try_into().unwrap()
}

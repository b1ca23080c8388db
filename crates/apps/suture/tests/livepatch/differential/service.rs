//! Generates stateful services and their fixes, in no particular language.
//!
//! A service answers each line with a number. `GATE 0` opens a session at a gate, and `GATE N` asks
//! whether that gate admits a request of size N. The fix makes one gate stricter.

use std::path::Path;
use std::process::Command;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};

/// Writes and builds a service.
pub(super) trait Language {
    /// Returns the name of the file in `directory` that `suture diff` compares.
    fn build(&self, service: &Service, is_fixed: bool, directory: &Path) -> String;
    fn start(&self, build: &Path) -> Command;
    /// The options that the author of the fix gives to `suture diff`.
    fn choices(&self, service: &Service) -> &[&str];
}

macro_rules! shapes {
    ($($(#[$text:meta])* $name:ident $is_ordinary:literal,)*) => {
        /// Where a gate has its limit, and how a fix changes it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Shape { $($(#[$text])* $name,)* }

        pub(super) const SHAPES: &[Shape] = &[$(Shape::$name,)*];

        impl Shape {
            pub(super) fn must_go_live(self) -> bool {
                match self { $(Self::$name => $is_ordinary,)* }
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

#[derive(Debug)]
pub(super) struct Service {
    /// The fix is for the first.
    pub(super) gates: Vec<Gate>,
    /// Selects among the compilers and options of a language.
    pub(super) variant: usize,
}

impl Service {
    /// Consecutive seeds go through all shapes.
    pub(super) fn generate(seed: u64) -> Self {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let (count, variant) = (random.random_range(1..4), random.random_range(0..60));
        let gate = |number| Gate {
            shape: SHAPES[if number == 0 {
                seed as usize % SHAPES.len()
            } else {
                random.random_range(0..SHAPES.len())
            }],
            storage: [Storage::Scalar, Storage::Member, Storage::Heap][random.random_range(0..3)],
            depth: random.random_range(0..4),
            inlines: random.random(),
            lax: random.random_range(5000..60_000),
            strict: random.random_range(10..4000),
        };
        Self { gates: (0..count).map(gate).collect(), variant }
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

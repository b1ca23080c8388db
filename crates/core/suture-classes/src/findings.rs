//! Collects the refusals and notes of a comparison, and heeds the author's decisions.

use std::collections::{BTreeMap, BTreeSet};

use suture_change::Options;
use suture_classfile::Class;
use suture_delta::jvm::{Condition, Fact};
use suture_delta::{Refusal, RefusalCode};

use crate::names;

pub(crate) const RESTART: &str = "leave the class out with --class, or restart with the fixed jar";

pub(crate) struct Findings<'o> {
    pub(crate) options: &'o Options,
    pub(crate) refusals: Vec<Refusal>,
    pub(crate) notes: BTreeSet<String>,
    /// The reason of each condition, by its symbol, its facts, and whether it refuses.
    pub(crate) conditions: BTreeMap<(String, Vec<Fact>, bool), String>,
}

impl<'o> Findings<'o> {
    pub(crate) fn new(options: &'o Options) -> Self {
        Self { options, refusals: Vec::new(), notes: BTreeSet::new(), conditions: BTreeMap::new() }
    }

    pub(crate) fn refuse(
        &mut self,
        code: RefusalCode,
        class: Option<&Class>,
        symbol: &str,
        message: &str,
        help: &str,
    ) {
        let file = class.map_or_default(names::file);
        let refusal = Refusal {
            code,
            symbol: symbol.to_owned(),
            file,
            line: 0,
            message: message.to_owned(),
            help: help.to_owned(),
        };
        if !self.refusals.contains(&refusal) {
            self.refusals.push(refusal);
        }
    }

    /// Refuses a change that the process can do without, unless the author has said so.
    pub(crate) fn refuse_or_leave(
        &mut self,
        code: RefusalCode,
        class: Option<&Class>,
        symbol: &str,
        message: &str,
    ) {
        if self.options.ignored_symbols.contains(symbol) {
            self.notes.insert(format!("{symbol} is left as it is, although {message}"));
        } else {
            let help = format!(
                "if the fix doesn't depend on that, say --ignore-symbol '{symbol}'; or else restart with the fixed jar"
            );
            self.refuse(code, class, symbol, message, &help);
        }
    }

    /// Refuses a change that can harm a process, unless the author accepts that.
    pub(crate) fn refuse_or_accept(&mut self, code: RefusalCode, class: &Class, symbol: &str, message: &str) {
        if self.options.ignored_symbols.contains(symbol) {
            self.notes.insert(format!("the author accepts {symbol}, although {message}"));
        } else {
            let help = format!(
                "if that can't happen in your program, say --ignore-symbol '{symbol}'; or else {RESTART}"
            );
            self.refuse(code, Some(class), symbol, message, &help);
        }
    }

    /// Has the patch refused by each JVM with these facts.
    pub(crate) fn refuse_if(&mut self, facts: Vec<Fact>, symbol: &str, why: &str) {
        self.condition(facts, symbol, why, true);
    }

    /// Has the revert of the patch refused by each JVM with these facts.
    pub(crate) fn refuse_revert_if(&mut self, mut facts: Vec<Fact>, symbol: &str, why: &str) {
        facts.insert(0, Fact::Reverting);
        self.condition(facts, symbol, why, true);
    }

    /// Has the patch refused by each JVM that has initialised a class. The author can't waive that.
    pub(crate) fn refuse_unless_unused(&mut self, class: &str, symbol: &str, why: &str) {
        let facts = vec![Fact::Initialised(suture_classfile::shown(class))];
        self.conditions.insert((symbol.to_owned(), facts, true), why.to_owned());
    }

    /// Has each JVM with these facts count as not protected.
    pub(crate) fn expose_if(&mut self, facts: Vec<Fact>, symbol: &str, why: &str) {
        self.condition(facts, symbol, why, false);
    }

    fn condition(&mut self, mut facts: Vec<Fact>, symbol: &str, why: &str, refuses: bool) {
        facts.dedup();
        if self.options.ignored_symbols.contains(symbol) {
            self.notes.insert(format!("the author accepts a JVM in which {symbol} {why}"));
        } else {
            self.conditions.entry((symbol.to_owned(), facts, refuses)).or_insert_with(|| why.to_owned());
        }
    }

    /// Refuses now what every JVM would refuse.
    pub(crate) fn refuse_certain_conditions(&mut self) {
        let certain: Vec<_> = self
            .conditions
            .iter()
            .filter(|((_, facts, refuses), _)| *refuses && facts.is_empty())
            .map(|((symbol, ..), why)| (symbol.clone(), format!("it {why}")))
            .collect();
        for (symbol, message) in certain {
            let help = format!(
                "if that can't happen in your program, say --ignore-symbol '{symbol}'; or else {RESTART}"
            );
            self.refuse(RefusalCode::TypeLayoutChanged, None, &symbol, &message, &help);
        }
    }

    pub(crate) fn take_conditions(&mut self) -> Vec<Condition> {
        let all = std::mem::take(&mut self.conditions).into_iter();
        all.map(|((function, facts, refuses), why)| Condition { function, why, facts, refuses }).collect()
    }

    /// Refuses for lack of a class outside the jar.
    pub(crate) fn lack(&mut self, class: &Class, symbol: &str, unknown: &str) {
        let message = format!("it depends on {}, which is not in the jar", names::class(unknown));
        let help =
            "put the jars of the program beside the old one or into CLASSPATH, and set JAVA_HOME to a JDK";
        self.refuse(RefusalCode::UnresolvedReference, Some(class), symbol, &message, help);
    }
}

//! Follows the pointer behind which a value is stored back to the variable or the function that owns the object.

use std::collections::BTreeSet;

use super::{Context, Keeper, Lead, Search};
use crate::analysis::{Body, reach};
use crate::arch::{Action, PASSED, Place};
use crate::link_map::Id;
use crate::names;

impl Search<'_, '_> {
    pub(super) fn find_owner(&mut self, context: &Context, at: usize, place: Place) {
        let (analysis, body) = (self.analysis, self.analysis.body(context.function));
        for slot in body.lent(at, place) {
            self.add(&context.doubtful_if(true), Lead::Value((Some(at), slot)));
        }
        if self.is_stored_in_loop(context, at, place) {
            self.keep(context, at, Keeper::Function(context.function));
        }
        let used = (at, place);
        for (origin, place) in body.object_origins(at, place) {
            let Some(origin) = origin else {
                self.find_owner_in_callers(context, at, place);
                continue;
            };
            let (step, callee) = (&body.steps[origin], body.callee(origin));
            match body.target(origin) {
                Some(variable) if analysis.is_variable(variable) => {
                    self.keep(context, at, Keeper::Variable(variable));
                }
                _ if callee.starts_with("runtime.mapa") => {
                    self.add(&context.cached_if(is_cache(&body, origin)), Lead::Behind(origin, PASSED[1]));
                }
                // A `reflect.Value` and an interface have their pointer in the second word.
                _ if callee.starts_with("reflect.Value") || callee == "reflect.Indirect" => {
                    self.add(context, Lead::Behind(origin, PASSED[1]));
                }
                _ if step.action == Action::Call => {
                    // An object that a caller only lends is the state of some work, such as a parser.
                    let is_lent =
                        context.distance > context.calls.len() && (body.steps[at].action != Action::Store);
                    let holder = Context { is_plain: false, ..context.doubtful_if(is_lent) };
                    self.add(&holder, Lead::Value((Some(origin), place)));
                    if context.is_unlimited() && !body.allocates(origin) {
                        self.find_table(context, used);
                    }
                }
                _ => {
                    let base = step.pointer.map(|(base, _)| base).or(step.reads.first().copied());
                    self.open.extend(base.map(|base| (context.clone(), Lead::Behind(origin, base))));
                }
            }
        }
    }

    /// The owner of an object that a callee has looked up.
    fn find_table(&mut self, context: &Context, used @ (at, _): (usize, Place)) {
        let mut variables = BTreeSet::new();

        for place in self.analysis.roots(context.function, used, &mut variables) {
            self.find_owner_in_callers(context, at, place);
        }
        for variable in variables {
            self.keep(context, at, Keeper::Variable(variable));
        }
    }

    fn find_owner_in_callers(&mut self, context: &Context, at: usize, place: Place) {
        let (analysis, function) = (self.analysis, context.function);
        for (outer, call) in self.callers(context).into_iter().filter(|_| PASSED.contains(&place)) {
            self.add(&outer, Lead::Behind(call, place));
        }
        self.keep_if_constructor(context);
        if context.is_unlimited()
            && context.distance == 0
            && names::is_numbered_function(analysis.name(function))
        {
            for (maker, made) in analysis.sites(function) {
                let owners = match analysis.body(function).steps[at].pointer {
                    _ if PASSED.contains(&place) => analysis.body(maker).iterated(made),
                    load => Vec::from_iter(
                        load.and_then(|(_, offset)| analysis.body(maker).captured(made, offset)),
                    ),
                };
                let outer = Context { function: maker, distance: 1, ..context.clone() };
                for (at, place) in owners {
                    self.add(&outer, Lead::Behind(at, place));
                }
            }
        }
        // An option of a constructor is a closure that takes only the object.
        let signature = analysis.program.facts.signature(analysis.program.symbol(function).address);
        let is_option = names::is_numbered_function(analysis.name(function))
            && place == PASSED[0]
            && signature.iter().filter(|parameter| !parameter.is_result).count() == 1
            && analysis.body(function).calls().next().is_none();
        let is_early = |site: &(Id, usize)| analysis.runs_at(*site).only_once().is_some();
        if is_option && let Some((maker, _)) = analysis.sites(function).into_iter().find(is_early) {
            self.keep(context, at, Keeper::Function(maker));
        }
        // The receiver of a handler is registered once.
        let name = analysis.name(function);
        if name.ends_with(".ServeHTTP") && place == PASSED[0]
            || name.ends_with("-fm") && !PASSED.contains(&place)
        {
            self.keep(context, at, Keeper::Function(function));
        }
    }
}

/// Whether a function looks into a map of some type, calls another function, and then assigns to the map.
fn is_cache(body: &Body<'_>, assignment: usize) -> bool {
    let kind = |at| body.origins(at, PASSED[0]).into_iter().find_map(|(origin, _)| body.target(origin?));
    let is_lookup =
        |at: &usize| body.callee(*at).starts_with("runtime.mapaccess") && kind(*at) == kind(assignment);
    body.calls().filter(is_lookup).any(|lookup| {
        // The way round a serving loop belongs to another request.
        let later =
            reach([lookup], usize::MAX, |at| body.next[at].iter().copied().filter(move |to| *to > lookup));
        let computes =
            |at: &usize| body.steps[*at].action == Action::Call && !names::is_runtime(body.callee(*at));
        later.contains(&assignment) && later.range(..assignment).any(computes)
    })
}

//! A program in the text form. Each function begins with `func NAME`, and all its calls are direct.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::LazyLock;

use suture_flow::{
    Action, Body, Change, Id, Keeper, Memo, Models, PASSED, Place, Program, Received, Search, Shape, Site,
    Start, text,
};

static MODELS: LazyLock<Models> = LazyLock::new(|| Models::parse(Models::GO).unwrap());

#[derive(Default)]
pub(crate) struct Listing<'d> {
    names: Vec<&'d str>,
    bodies: BTreeMap<Id, Rc<Body<'d>>>,
    memo: Memo,
}

impl<'d> Listing<'d> {
    pub(crate) fn of(source: &'d str) -> Self {
        let mut listing = Self::default();
        for (name, steps) in source.split("func ").filter_map(|function| function.split_once('\n')) {
            let id = listing.id(name);
            let body = text::parse(steps, &MODELS, |symbol| listing.id(symbol)).unwrap();
            listing.bodies.insert(id, Rc::new(body));
        }
        listing
    }

    fn id(&mut self, name: &'d str) -> Id {
        self.names.extend((!self.names.contains(&name)).then_some(name));
        self.names.iter().position(|own| *own == name).unwrap() as Id
    }

    /// What becomes of the result of the first function: each keeper with its path, other loops, and the doubt.
    pub(crate) fn search(&self, change: Change, is_certain: bool) -> String {
        let used = (self.body(0).all(Action::Return).next().unwrap(), PASSED[0]);
        let found = Search::keepers(self, 0, [Start { used, change, is_certain, is_plain: is_certain }]);
        let line = |keeper: Keeper| {
            let path: Vec<_> =
                self.memo.paths.borrow()[&(0, keeper)].iter().map(|id| self.name(*id)).collect();
            let kind = format!("{keeper:?}");
            format!("{} {}: {}", kind.split('(').next().unwrap(), self.name(keeper.id()), path.join(" "))
        };
        let loops =
            self.memo.loops.take().into_iter().map(|(_, id)| format!("may loop in {}", self.name(id)));
        let all = found.into_iter().map(line).chain(loops).chain(self.memo.doubts.take().into_values());
        all.collect::<Vec<_>>().join("\n")
    }

    fn steps_naming(&self, id: Id) -> impl Iterator<Item = Action> {
        let steps = self.bodies.values().flat_map(|body| &body.steps);
        steps.filter(move |step| step.symbol.is_some_and(|(own, _)| own == id)).map(|step| step.action)
    }
}

impl<'d> Program<'d> for Listing<'d> {
    fn memo(&self) -> &Memo {
        &self.memo
    }
    fn models(&self) -> &'d Models {
        &MODELS
    }
    fn name(&self, id: Id) -> &'d str {
        self.names[id as usize]
    }
    fn package(&self, id: Id) -> &'d str {
        self.name(id).split('.').next().unwrap()
    }
    fn type_of(&self, _: Id) -> &str {
        self.name(0)
    }
    fn is_function(&self, id: Id) -> bool {
        self.bodies.contains_key(&id) || self.steps_naming(id).any(|action| action == Action::Call)
    }
    fn is_variable(&self, id: Id) -> bool {
        !self.is_function(id)
    }
    fn is_library(&self, id: Id) -> bool {
        self.package(id) != "main"
    }
    fn is_runtime(&self, id: Id) -> bool {
        self.package(id) == "runtime"
    }
    fn is_closure(&self, _: Id) -> bool {
        false
    }
    fn is_initialiser(&self, id: Id) -> bool {
        self.name(id) == "main.init"
    }
    fn is_open_constructor(&self, _: Id) -> bool {
        false
    }
    fn is_called_indirectly(&self, _: Id) -> bool {
        false
    }
    fn body(&self, function: Id) -> Rc<Body<'d>> {
        self.bodies.get(&function).cloned().unwrap_or_else(|| Rc::new(Body::new(vec![], vec![], 0, &MODELS)))
    }
    fn signature(&self, function: Id, is_result: bool) -> Vec<(Place, Shape)> {
        let body = self.body(function);
        let is_plain = is_result && body.all(Action::Return).all(|at| body.steps[at].reads.is_empty());
        vec![(PASSED[0], if is_plain { Shape::Status } else { Shape::Other })]
    }
    fn targets(&self, id: Id) -> impl Iterator<Item = Id> {
        self.bodies.get(&id).into_iter().flat_map(|body| &body.steps).filter_map(|step| Some(step.symbol?.0))
    }
    fn users(&self, id: Id) -> impl Iterator<Item = Id> {
        self.bodies.keys().copied().filter(move |user| self.targets(*user).any(|own| own == id))
    }
    fn receivers(&self, user: Id, function: Id) -> Vec<Option<&'d str>> {
        self.body(user).steps_with(function).map(|_| None).collect()
    }
    fn methods_called_by(&self, _: Id) -> &[&'d str] {
        &[]
    }
    fn callees(&self, _: Site) -> Vec<Id> {
        Vec::new()
    }
    fn value_calls(&self, _: Id, _: bool) -> Rc<BTreeSet<Site>> {
        Rc::default()
    }
    fn method_calls(&self, _: Id) -> Vec<Site> {
        Vec::new()
    }
    fn deliveries(&self, _: Site, _: Place) -> Vec<Received> {
        Vec::new()
    }
}

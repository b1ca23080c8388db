//! What an engine knows about a build, beyond the steps of its functions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use rustc_hash::FxHashMap;

use crate::{Body, Effect, Id, Models, Place, Use};

/// A function, and one of its steps.
pub type Site = (Id, usize);

/// The kinds of parameters and results that the rules tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs)]
pub enum Shape {
    Text,
    Slice,
    Status,
    Other,
}

/// A function that receives a message, where it does so, and whether it only takes what a free list already holds.
pub type Received = (Id, Use, bool);

/// A place that outlives a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keeper {
    /// A variable, or an object that it leads to.
    Variable(Id),
    /// The frame or the receiver of a function, or a thread that it starts.
    Function(Id),
    /// The variables of a serving loop in this function, until its frame ends.
    Loop(Id),
    /// The pool that this function fills.
    Pool(Id),
    /// The callers of this constructor, which the build doesn't show.
    Callers(Id),
}

impl Keeper {
    /// Its variable or function.
    pub fn id(self) -> Id {
        let (Self::Variable(id) | Self::Function(id) | Self::Loop(id) | Self::Pool(id) | Self::Callers(id)) =
            self;
        id
    }
}

/// The beginning of code that runs once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Root {
    /// The start of the program.
    Startup,
    /// This function has it run once.
    Once(Id),
}

/// When a piece of code runs.
#[derive(Debug, Clone, Default)]
pub struct Runs {
    /// What leads to it once.
    pub roots: Vec<Root>,
    /// Whether it can also run at any later time.
    pub later: bool,
}

impl Runs {
    /// Its first root, unless it can run later.
    pub fn only_once(&self) -> Option<Root> {
        self.roots.first().copied().filter(|_| !self.later)
    }
}

/// What the searches in one build have found out.
#[derive(Debug, Default)]
pub struct Memo {
    pub(crate) serving: RefCell<FxHashMap<Id, Rc<BTreeSet<usize>>>>,
    pub(crate) repeated: RefCell<FxHashMap<Id, Rc<BTreeSet<usize>>>>,
    pub(crate) runs: RefCell<FxHashMap<Id, Runs>>,
    pub(crate) carried: RefCell<FxHashMap<(Id, usize, Use), bool>>,
    pub(crate) threads: RefCell<FxHashMap<Id, bool>>,
    /// The functions whose values a search has not followed to their end, each with the first reason.
    pub doubts: RefCell<BTreeMap<Id, String>>,
    /// Each function with one whose other loops carry its values. Only a process shows whether those wait.
    pub loops: RefCell<BTreeSet<(Id, Id)>>,
    /// The functions through which the values of a function reach a keeper.
    pub paths: RefCell<BTreeMap<(Id, Keeper), Vec<Id>>>,
}

/// One build.
pub trait Program<'d>: Sized {
    /// The same one at each call.
    fn memo(&self) -> &Memo;
    /// Those of its language.
    fn models(&self) -> &'d Models;
    /// The name of a symbol.
    fn name(&self, id: Id) -> &'d str;
    /// The package in that.
    fn package(&self, id: Id) -> &'d str;
    /// The name of a variable's type.
    fn type_of(&self, variable: Id) -> &str;
    /// Whether a symbol is code.
    fn is_function(&self, id: Id) -> bool;
    /// Whether it is a variable that the source declares.
    fn is_variable(&self, id: Id) -> bool;
    /// Whether it belongs to the standard library, whose models stand for its code.
    fn is_library(&self, id: Id) -> bool;
    /// Whether it belongs to the runtime, which the compiler calls by itself.
    fn is_runtime(&self, id: Id) -> bool;
    /// Whether it is a function without a name of its own.
    fn is_closure(&self, id: Id) -> bool;
    /// Whether it runs before the entry of the program.
    fn is_initialiser(&self, id: Id) -> bool;
    /// Whether it makes an object for callers that the build doesn't show.
    fn is_open_constructor(&self, id: Id) -> bool;
    /// Whether a table, an interface or reflection may call it.
    fn is_called_indirectly(&self, function: Id) -> bool;
    /// Its steps.
    fn body(&self, function: Id) -> Rc<Body<'d>>;
    /// The places of its parameters, or of its results.
    fn signature(&self, function: Id, is_result: bool) -> Vec<(Place, Shape)>;
    /// The symbols that a function or data refers to.
    fn targets(&self, id: Id) -> impl Iterator<Item = Id>;
    /// The reverse of that.
    fn users(&self, id: Id) -> impl Iterator<Item = Id>;
    /// For each reference of `user` to a function: `None` for a call, or else the function that gets the value.
    fn receivers(&self, user: Id, function: Id) -> Vec<Option<&'d str>>;
    /// The names of the methods that a function calls through interfaces.
    fn methods_called_by(&self, function: Id) -> &[&'d str];
    /// The functions that an indirect call may reach.
    fn callees(&self, site: Site) -> Vec<Id>;
    /// The calls of a function through its value, also through fields if that is worth its cost.
    fn value_calls(&self, function: Id, has_fields: bool) -> Rc<BTreeSet<Site>>;
    /// Those through interfaces and reflection.
    fn method_calls(&self, function: Id) -> Vec<Site>;
    /// Where the value arrives that a call sends from a place.
    fn deliveries(&self, site: Site, place: Place) -> Vec<Received>;

    /// Notes why the search for the values of a function is incomplete, unless there is a reason already.
    fn doubt(&self, function: Id, why: impl FnOnce() -> String) {
        self.memo().doubts.borrow_mut().entry(function).or_insert_with(why);
    }

    /// Whether the models give a symbol an effect.
    fn has(&self, id: Id, effect: Effect) -> bool {
        self.models().has(effect, self.name(id))
    }

    /// The functions among the users of a symbol.
    fn using(&self, id: Id) -> impl Iterator<Item = Id> {
        self.users(id).filter(|user| self.is_function(*user))
    }

    /// Each step that refers to a symbol.
    fn sites(&self, id: Id) -> Vec<Site> {
        let of_user = |user| self.body(user).steps_with(id).map(|at| (user, at)).collect::<Vec<_>>();
        self.using(id).flat_map(of_user).collect()
    }

    /// Whether `user` is a function that takes the value of another.
    fn takes(&self, user: Id, function: Id) -> bool {
        self.is_function(user) && self.receivers(user, function).iter().any(Option::is_some)
    }
}

//! Finds what can hold a value of a Rust type.
//!
//! rustc describes each static variable, each type that it puts on the heap, and each table of methods.
//! A type that none of them can hold exists only on stacks. C and C++ give no such knowledge, because
//! any memory may be cast to any type.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use suture_elf::debug::{DebugError, DebugInfo, EntryId, Role, Usage};

use super::is_future;

/// The crates whose types own memory on the heap, and the functions with which any other crate asks for some.
const HEAP_TYPES: [&str; 2] = ["alloc::", "hashbrown::"];
const ALLOCATES: &str = "core::alloc::layout::";
/// It begins `drop_in_place` and `drop_glue`.
const DROP: &str = "core::ptr::drop_";
/// Tables through which `format!` and `unwrap` only borrow a value. A `Box` of it would show as a heap type.
const BORROWING: [&str; 2] = [" as core::fmt::Debug>::", " as core::fmt::Display>::"];

/// What holds the values of a type in one build.
pub(crate) enum Holders {
    /// Something that outlives a call, in words: "the static variable `PEERS`".
    Lasting(String),
    Stacks(OnStacks),
}

/// A type that only functions hold.
#[derive(Debug, Default)]
pub(crate) struct OnStacks {
    /// The functions that deal with it, each by an address in its code.
    pub(crate) functions: BTreeMap<u64, Dealings>,
    /// The names of the types that contain it, and its own.
    pub(crate) types: BTreeSet<String>,
}

/// How a function deals with a type.
pub(crate) type Dealings = BTreeSet<Dealing>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Dealing {
    /// It returns a value that contains the type.
    Returns,
    /// It takes such a value.
    Takes,
    /// It takes a reference that leads to one.
    Borrows,
    /// One is among its variables, or those of inlined code.
    Keeps,
}

/// Follows the uses of the `types`, which are copies of one.
pub(crate) fn find(debug: &DebugInfo<'_>, usage: &Usage, types: &[EntryId]) -> Result<Holders, DebugError> {
    let mut found = OnStacks::default();
    // Each type says whether it contains the value, or only refers to it.
    let mut open: VecDeque<(EntryId, bool)> = types.iter().map(|id| (*id, true)).collect();
    let (mut seen, mut dropped, mut functions) = (HashSet::new(), HashSet::new(), Vec::new());
    while let Some((id, contains)) = open.pop_front() {
        if !seen.insert((id, contains)) {
            continue;
        }
        let (name, users) = (debug.type_name(id)?, debug.users(usage, id)?);
        for (holder, evidence) in lasting(debug, (id, &name), contains, &users)? {
            if is_linked(debug, usage, evidence, &mut dropped)? {
                return Ok(Holders::Lasting(holder));
            }
        }
        found.types.extend(contains.then_some(name));
        for (role, user) in users {
            match (role, contains) {
                (Role::Part, _) => open.push_back((user, contains)),
                (Role::Target | Role::TypeArgument, _) => open.push_back((user, false)),
                (Role::Result, true) => functions.push((user, Dealing::Returns)),
                (Role::Parameter, true) => functions.push((user, Dealing::Takes)),
                (Role::Parameter, false) => functions.push((user, Dealing::Borrows)),
                (Role::Local, true) => functions.push((user, Dealing::Keeps)),
                _ => {}
            }
        }
    }
    found.functions = with_code(debug, usage, functions)?;
    Ok(Holders::Stacks(found))
}

/// An entry, and the role in which it was met. That tells a type from a function and a variable.
type User = (Role, EntryId);

/// The ways in which a value of this type can outlive a call, each with the entry that shows it.
fn lasting(
    debug: &DebugInfo<'_>,
    (id, name): (EntryId, &str),
    contains: bool,
    users: &[User],
) -> Result<Vec<(String, User)>, DebugError> {
    if HEAP_TYPES.iter().any(|own| name.starts_with(own)) {
        return Ok(vec![("the heap".to_owned(), (Role::Part, id))]);
    }
    if is_future(name) {
        return Ok(vec![("a future".to_owned(), (Role::Part, id))]);
    }
    let mut found = Vec::new();
    for (role, user) in users {
        let own = || debug.qualified(*user);
        let holder = match role {
            Role::Static => format!("the static variable `{}`", own()?),
            Role::Vtable
                if contains && !own().map(|own| BORROWING.iter().any(|part| own.contains(part)))? =>
            {
                "a `dyn` value".to_owned()
            }
            Role::FunctionArgument if own()?.starts_with(ALLOCATES) => "the heap".to_owned(),
            Role::FunctionArgument | Role::TypeArgument => continue,
            // It may lead anywhere, also into memory that is described as bytes.
            _ if name.starts_with('*') && !(*role == Role::Parameter && own()?.starts_with(DROP)) => {
                "memory behind a raw pointer".to_owned()
            }
            _ => continue,
        };
        found.push((holder, (*role, *user)));
    }
    Ok(found)
}

/// Whether code or data of the build uses an entry. A crate describes all that it has, also what the linker drops.
/// `dropped` keeps the entries that nothing uses, as long as the answer is no.
fn is_linked(
    debug: &DebugInfo<'_>,
    usage: &Usage,
    start: User,
    dropped: &mut HashSet<EntryId>,
) -> Result<bool, DebugError> {
    let mut open = vec![start];
    while let Some((role, id)) = open.pop() {
        if !dropped.insert(id) {
            continue;
        }
        let is_there = match role {
            Role::Part | Role::Target | Role::TypeArgument | Role::Vtable => false,
            Role::Static => debug.is_linked(id)?,
            _ => debug.code_address(id)?.is_some(),
        };
        if is_there {
            return Ok(true);
        }
        open.extend(debug.users(usage, id)?);
    }
    Ok(false)
}

/// Goes from the descriptions of functions to their code, and to the code into which they are inlined.
fn with_code(
    debug: &DebugInfo<'_>,
    usage: &Usage,
    mut open: Vec<(EntryId, Dealing)>,
) -> Result<BTreeMap<u64, Dealings>, DebugError> {
    let (mut found, mut seen) = (BTreeMap::<u64, Dealings>::new(), HashSet::new());
    while let Some((function, dealing)) = open.pop() {
        if !seen.insert((function, dealing)) {
            continue;
        }
        if let Some(address) = debug.code_address(function)? {
            found.entry(address).or_default().insert(dealing);
        }
        for (role, user) in debug.users(usage, function)? {
            match role {
                Role::Instance => open.push((user, dealing)),
                Role::Inlined if dealing != Dealing::Borrows => open.push((user, Dealing::Keeps)),
                _ => {}
            }
        }
    }
    Ok(found)
}

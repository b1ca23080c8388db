//! Copies the helpers that a fix calls in the new version of another jar: static and final methods, constants and whole classes.
//!
//! They join the comparison as additions to classes whose old code stays. So the delta needs no patch of the other jar.
//! A class whose method the fix newly overrides joins it too, because that method has to pass calls on.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use suture_classfile::access::{ABSTRACT, FINAL, NATIVE, PRIVATE, STATIC, SYNTHETIC};
use suture_classfile::{Attribute, Class, Entry, Field, Member, Method, shown};
use suture_delta::jvm::Fact;

use crate::findings::Findings;
use crate::names::{self, CONSTRUCTOR, INITIALISER, outermost, package};
use crate::numbered::{is_numbered, is_numbered_class};
use crate::state;
use crate::versions::{Classes, Library, changed_pairs, lineage};

/// A fix that needs more of another jar is a release of that jar.
const CLASSES_MAX: usize = 64;
const OLD: usize = 0;
const NEW: usize = 1;

/// `None` if the libraries lack the class.
type Version = Option<Rc<Class>>;

struct Search<'s> {
    jars: [&'s Classes; 2],
    libraries: [Library<'s>; 2],
    known: RefCell<HashMap<(usize, String), Version>>,
    /// By class, the names and descriptors of the added methods that are needed.
    methods: BTreeMap<String, BTreeSet<(String, String)>>,
    /// The classes that are needed whole, and the old ones that the helpers may need access to.
    classes: BTreeSet<String>,
    /// The old members of those.
    used: BTreeSet<Member>,
}

/// Adds the helpers to both sides, and returns the names of their classes. If one can't be copied, none is, and the fix is refused later.
pub(crate) fn copy(
    [old, new]: [&mut Classes; 2],
    libraries: [Library<'_>; 2],
    findings: &mut Findings<'_>,
) -> BTreeSet<String> {
    let (known, methods, classes, used) = Default::default();
    let mut search = Search { jars: [old, new], libraries, known, methods, classes, used };
    let Some(pairs) = search.pairs() else { return BTreeSet::new() };
    for Member { owner, name, descriptor, .. } in search.used {
        let fact = Fact::LacksMember(shown(&owner), shown(&name), shown(&descriptor));
        findings.refuse_if(vec![fact], &names::member(&owner, &name), "is missing in the process");
    }
    let mut all = BTreeSet::new();
    for (before, after) in pairs {
        let (name, symbol) = (after.name.clone(), names::class(&after.name));
        if before.as_ref().is_none_or(|before| !Rc::ptr_eq(before, &after)) {
            findings.notes.insert(format!("new code of {symbol} is copied from the new version of its jar"));
            findings.refuse_if(
                vec![Fact::NamedModule],
                &symbol,
                "is in another module, which can't get new code",
            );
        }
        let why = "has another class loader, so a copy of its jar's new code would have no access to it";
        findings.refuse_if(vec![Fact::OtherLoader(shown(&name))], &symbol, why);
        old.extend(before.map(|class| (name.clone(), class)));
        new.insert(name.clone(), after);
        all.insert(name);
    }
    all
}

impl Search<'_> {
    fn class(&self, side: usize, name: &str) -> Version {
        self.jars[NEW].get(name).cloned().or_else(|| {
            let read = || Class::read(&self.libraries[side](&shown(name))?).ok().map(Rc::new);
            self.known.borrow_mut().entry((side, name.to_owned())).or_insert_with(read).clone()
        })
    }

    fn is_foreign(&self, name: &str) -> bool {
        !name.starts_with("java/")
            && !name.starts_with('[')
            && self.jars.iter().all(|jar| !jar.contains_key(name))
    }

    fn declaring(&self, side: usize, member: &Member) -> Option<Rc<Class>> {
        let all = lineage(&member.owner, &|name| self.class(side, name)).into_iter().filter_map(|own| own.1);
        all.take(if member.name == CONSTRUCTOR { 1 } else { usize::MAX })
            .find(|class| class.access_of(&member.name, &member.descriptor).is_some())
    }

    /// The old and the new version of each class that joins the comparison.
    fn pairs(&mut self) -> Option<Vec<(Version, Rc<Class>)>> {
        let [old, new] = self.jars;
        let added = new.values().filter(|class| !old.contains_key(&class.name)).map(|class| &**class);
        for class in changed_pairs(old, new).map(|pair| pair.1).chain(added) {
            let before = old.get(&class.name);
            let is_kept =
                |own: &Method| before.and_then(|old| old.method(&own.name, &own.descriptor)) == Some(own);
            class
                .supertypes()
                .filter(|_| before.is_none())
                .try_for_each(|name| self.need_class(name, None))?;
            class.methods.iter().filter(|own| !is_kept(own)).try_for_each(|own| self.need_code(own, None))?;
            let added = class
                .methods
                .iter()
                .filter(|own| before.is_some_and(|old| old.method(&own.name, &own.descriptor).is_none()));
            let overridden: Vec<_> = added.filter_map(|own| self.overridden(class, own)).collect();
            self.classes.extend(overridden);
        }
        let pair = |name: &String| {
            Some(match (self.class(OLD, name), self.methods.get(name)) {
                (Some(old), Some(methods)) => {
                    let extended = extended(&old, &*self.class(NEW, name)?, methods)?;
                    (Some(old), Rc::new(extended))
                }
                (Some(old), None) => (Some(old.clone()), old),
                (None, _) => (None, self.class(NEW, name)?),
            })
        };
        self.classes.iter().map(pair).collect()
    }

    /// The class of another jar whose code a new method takes the place of.
    fn overridden(&self, class: &Class, method: &Method) -> Option<String> {
        let Method { name, descriptor, access, .. } = method;
        let above = self.declaring(OLD, &names::of_class(class.parent.as_ref()?, name, descriptor))?;
        let is_virtual = (access | above.access_of(name, descriptor)?) & (ABSTRACT | PRIVATE | STATIC) == 0;
        (is_virtual
            && !name.starts_with('<')
            && self.is_foreign(&above.name)
            && !names::is_of_no_jar(&above.name))
        .then(|| above.name.clone())
    }

    /// `helper` is the class of the code, if that is copied.
    fn need_code(&mut self, method: &Method, helper: Option<&Class>) -> Option<()> {
        (method.access & NATIVE == 0 || helper.is_none()).then_some(())?;
        names::types(method).try_for_each(|name| self.need_class(name, helper))?;
        method.code.iter().flat_map(names::uses).try_for_each(|(_, used)| self.need_member(used, helper))
    }

    fn need_class(&mut self, name: &str, helper: Option<&Class>) -> Option<()> {
        if !self.is_foreign(name) || self.classes.contains(name) {
            return Some(());
        }
        if let Some(old) = self.class(OLD, name) {
            if helper.is_some_and(|helper| package(&helper.name) == package(name)) {
                self.classes.insert(name.to_owned());
                // The compiler may have given its number to another anonymous class.
                (!is_numbered_class(name) || old.runs_as(&*self.class(NEW, name)?)).then_some(())?;
            }
            return Some(());
        }
        let Some(class) = self.class(NEW, name) else { return Some(()) };
        self.classes.insert(name.to_owned());
        let is_constant = class.fields.iter().all(|field| is_constant(&class, field));
        (is_constant && self.classes.len() <= CLASSES_MAX).then_some(())?;
        let mut others = class.supertypes().map(String::as_str).chain([outermost(name)]);
        others.try_for_each(|other| self.need_class(other, Some(&class)))?;
        class.methods.iter().try_for_each(|method| self.need_code(method, Some(&class)))
    }

    fn need_member(&mut self, member: &Member, helper: Option<&Class>) -> Option<()> {
        let Member { owner, name, descriptor, .. } = member;
        if owner.starts_with("java/") || owner.starts_with('[') {
            return Some(());
        }
        if let Some(old) = self.declaring(OLD, member) {
            if helper.is_some() && self.classes.contains(owner) {
                self.used.insert(member.clone());
                let before = old.method(name, descriptor).filter(|method| is_numbered(method));
                (before.is_none() || before == self.class(NEW, &old.name)?.method(name, descriptor))
                    .then_some(())?;
            }
            return Some(());
        }
        let Some(class) = self.declaring(NEW, member).filter(|class| self.is_foreign(&class.name)) else {
            return Some(());
        };
        self.need_class(&class.name, Some(&class))?;
        if self.class(OLD, &class.name).is_none() {
            return Some(());
        }
        // Jars that the comparison doesn't see may override any other method.
        let access = class.access_of(name, descriptor)?;
        let is_exact = access & (STATIC | PRIVATE | FINAL) != 0 || class.file.access & FINAL != 0;
        let method = match class.field(name, descriptor) {
            Some(field) if access & STATIC != 0 && is_constant(&class, field) => {
                class.method(INITIALISER, "()V")?
            }
            None if is_exact && name != CONSTRUCTOR => class.method(name, descriptor)?,
            _ => return None,
        };
        let needed = self.methods.entry(class.name.clone()).or_default();
        if needed.insert((method.name.clone(), method.descriptor.clone())) {
            self.need_code(method, Some(&class))?;
        }
        Some(())
    }
}

/// A copy of a variable would miss the values that the other jar gives it.
fn is_constant(class: &Class, field: &Field) -> bool {
    field.access & STATIC == 0
        || !state::is_variable(class, field, std::slice::from_ref(class))
            && (field.access & (PRIVATE | SYNTHETIC) != 0 || !state::is_container(&field.descriptor))
}

/// The old class with these methods of the new one. The initialiser brings all new static fields.
fn extended(old: &Class, new: &Class, methods: &BTreeSet<(String, String)>) -> Option<Class> {
    let mut file = old.file.clone();
    file.version = file.version.max(new.file.version);
    for (name, descriptor) in methods {
        let method = new.method(name, descriptor)?;
        let mut entry = Entry::new(&mut file.pool, method.access, name, descriptor);
        entry.set_code(&mut file.pool, method.code.as_ref()?).ok()?;
        match old.methods.iter().position(|own| own.name == *name && own.descriptor == *descriptor) {
            Some(index) => file.methods[index] = entry,
            None => file.methods.push(entry),
        }
    }
    let has_initialiser = methods.iter().any(|(name, _)| name == INITIALISER);
    let is_added = |own: &&Field| own.access & STATIC != 0 && old.field(&own.name, &own.descriptor).is_none();
    for field in new.fields.iter().filter(|_| has_initialiser).filter(is_added) {
        let mut entry = Entry::new(&mut file.pool, field.access, &field.name, &field.descriptor);
        if let Some(value) = &field.constant {
            let content = file.pool.add_value(value).ok()?.to_be_bytes().into();
            entry.attributes.push(Attribute { name: file.pool.add_text("ConstantValue"), content });
        }
        file.fields.push(entry);
    }
    Class::read(&file.write().ok()?).ok()
}

//! Finds the declarations and the users of the members of both jars.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::rc::Rc;

use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::descriptor::{parameter_slots, split};
use suture_classfile::opcode::{ALOAD, GETSTATIC, INVOKEVIRTUAL, IRETURN, RETURN};
use suture_classfile::{Class, Instruction, Member, Method};

use super::flow::Flow;
use crate::names::{self, CONSTRUCTOR};
use crate::versions::{Classes, Versions, lineage};

/// The class that declares a member, the member's name, and its descriptor.
pub(super) type Id<'p> = [&'p str; 3];

type Lineage<'p> = Rc<[&'p Class]>;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Side {
    Old,
    New,
}

pub(super) struct Program<'p> {
    pub(super) versions: &'p Versions<'p>,
    /// By the [`key`] of a member, the methods of the new jar that use one, each with the instruction.
    uses: HashMap<&'p str, Vec<(Id<'p>, u8, &'p Member)>>,
    /// The types that another type of the new jar extends.
    supertypes: HashSet<&'p str>,
    /// Whether a value was too long to describe, since this was last taken.
    pub(super) is_cut: Cell<bool>,
    lineages: RefCell<HashMap<(Side, &'p str), Lineage<'p>>>,
    flows: RefCell<HashMap<(Side, Id<'p>), Rc<Flow<'p>>>>,
}

pub(super) fn id<'p>(class: &'p Class, method: &'p Method) -> Id<'p> {
    [&class.name, &method.name, &method.descriptor]
}

/// The word by which a member is looked up. All constructors share a name, and none is inherited.
pub(super) fn key<'k>(class: &'k str, name: &'k str) -> &'k str {
    if name == CONSTRUCTOR { class } else { name }
}

impl<'p> Program<'p> {
    pub(super) fn of(versions: &'p Versions<'p>) -> Self {
        let mut uses = HashMap::<_, Vec<_>>::new();
        for class in versions.new.values() {
            for method in &class.methods {
                let all = method.code.iter().flat_map(names::uses);
                for (opcode, member) in all.filter(|(_, member)| !member.owner.starts_with("java/")) {
                    uses.entry(key(&member.owner, &member.name)).or_default().push((
                        id(class, method),
                        opcode,
                        member,
                    ));
                }
            }
        }
        let supertypes =
            versions.new.values().flat_map(|class| class.supertypes()).map(String::as_str).collect();
        Self {
            versions,
            uses,
            supertypes,
            is_cut: Cell::new(false),
            lineages: RefCell::default(),
            flows: RefCell::default(),
        }
    }

    pub(super) fn classes(&self, side: Side) -> &'p Classes {
        if side == Side::Old { &self.versions.old } else { &self.versions.new }
    }

    pub(super) fn method(&self, side: Side, [class, name, descriptor]: Id<'_>) -> Option<&'p Method> {
        self.classes(side).get(class)?.method(name, descriptor)
    }

    pub(super) fn flow(&self, side: Side, id: Id<'p>) -> Option<Rc<Flow<'p>>> {
        let method = self.method(side, id)?;
        let slots = parameter_slots(&method.descriptor).saturating_add((method.access & STATIC == 0).into());
        let code = method.code.as_ref()?;
        Some(
            self.flows
                .borrow_mut()
                .entry((side, id))
                .or_insert_with(|| Rc::new(Flow::of(code, slots)))
                .clone(),
        )
    }

    /// A class and its supertypes, as far as the jar has them.
    fn lineage(&self, side: Side, class: &str) -> Lineage<'p> {
        let classes = self.classes(side);
        let Some(class) = classes.get(class) else { return Rc::default() };
        let find = || {
            let all = lineage(&class.name, &|name| classes.get(name).cloned());
            all.into_iter().filter_map(|(name, _)| Some(&**classes.get(&name)?)).collect()
        };
        self.lineages.borrow_mut().entry((side, &class.name)).or_insert_with(find).clone()
    }

    pub(super) fn extends(&self, class: &str, supertype: &str) -> bool {
        self.lineage(Side::New, class).iter().any(|above| above.name == supertype)
    }

    /// The added overload to which a method now passes all its parameters and some constants. It has the body that the method had.
    pub(super) fn extended_overload(&self, method: Id<'p>) -> Option<Id<'p>> {
        let code = self.method(Side::New, method)?.code.as_ref()?;
        let [loads @ .., Instruction::Member(_, callee), Instruction::Plain(IRETURN..=RETURN)] =
            &code.instructions[..]
        else {
            return None;
        };
        let overload = self
            .declaration(Side::New, callee)
            .filter(|callee| callee[..2] == method[..2] && !self.is_kept(*callee))?;
        let is_load = |instruction: &Instruction| {
            matches!(
                instruction,
                Instruction::Local(..=ALOAD, _)
                    | Instruction::Plain(..=15)
                    | Instruction::Number(..)
                    | Instruction::Load(_)
                    | Instruction::Member(GETSTATIC, _)
            )
        };
        let slots = loads
            .iter()
            .map_while(|load| if let Instruction::Local(_, slot) = load { Some(*slot) } else { None });
        let parameters = split(method[2]).0;
        let count = parameters.len() + usize::from(self.method(Side::New, method)?.access & STATIC == 0);
        let passes_all = slots.clone().count() == count && slots.is_sorted_by(|one, next| one < next);
        (passes_all && loads.iter().all(is_load) && split(overload[2]).0.starts_with(&parameters))
            .then_some(overload)
    }

    /// Whether a method always returns the result of its last call.
    pub(super) fn only_delegates(&self, method: Id<'_>) -> bool {
        let code = self.method(Side::New, method).and_then(|method| method.code.as_ref());
        code.is_some_and(|code| {
            matches!(
                code.instructions[..],
                [.., Instruction::Member(INVOKEVIRTUAL.., _), Instruction::Plain(IRETURN..RETURN)]
            ) && !code
                .instructions
                .iter()
                .any(|step| matches!(step, Instruction::Jump(..) | Instruction::Switch(..)))
        })
    }

    /// `None` for a member outside the jar.
    pub(super) fn resolve(&self, side: Side, [owner, name, descriptor]: [&str; 3]) -> Option<Id<'p>> {
        let declared = |class: &'p Class| {
            let field =
                || class.field(name, descriptor).map(|field| [&*class.name, &field.name, &field.descriptor]);
            class.method(name, descriptor).map(|method| id(class, method)).or_else(field)
        };
        declared(self.classes(side).get(owner)?)
            .or_else(|| self.lineage(side, owner).iter().copied().find_map(declared))
    }

    pub(super) fn declaration(&self, side: Side, member: &Member) -> Option<Id<'p>> {
        self.resolve(side, [&member.owner, &member.name, &member.descriptor])
    }

    /// Whether an instruction that names `member` may reach `target`, also by a virtual call.
    pub(super) fn may_reach(&self, member: &Member, target: Id<'_>) -> bool {
        let is_virtual =
            || self.method(Side::New, target).is_some_and(|method| method.access & (STATIC | PRIVATE) == 0);
        member.name == target[1]
            && member.descriptor == target[2]
            && (member.owner == target[0]
                || member.name != CONSTRUCTOR
                    && (self.extends(&member.owner, target[0])
                        && self.declaration(Side::New, member) == Some(target)
                        || self.extends(target[0], &member.owner) && is_virtual()))
    }

    /// Whether a use of `member` can reach no other declaration than that of its own class.
    pub(super) fn is_exact(&self, member: &Member) -> bool {
        let class = self.versions.new.get(&member.owner);
        class.is_none_or(|class| {
            !self.supertypes.contains(&*class.name)
                && class.method(&member.name, &member.descriptor).is_some()
        })
    }

    /// The callers that the old jar has too, also through an added method.
    pub(super) fn callers(&self, method: Id<'p>) -> BTreeSet<Id<'p>> {
        let users = self.users(method).into_iter();
        let users = users.flat_map(|user| if self.is_kept(user.0) { vec![user] } else { self.users(user.0) });
        users.map(|(user, _)| user).filter(|user| self.is_kept(*user)).collect()
    }

    /// The methods of the new jar that use a member, once for each instruction.
    pub(super) fn users(&self, target: Id<'_>) -> Vec<(Id<'p>, u8)> {
        // Generated classes have hundreds of unrelated members of one name.
        let (above, has_subtypes) = (self.lineage(Side::New, target[0]), self.supertypes.contains(target[0]));
        let is_related = |owner: &str| has_subtypes || above.iter().any(|class| class.name == owner);
        let named = self.uses.get(key(target[0], target[1])).into_iter().flatten();
        named
            .filter(|(.., member)| is_related(&member.owner) && self.may_reach(member, target))
            .map(|(user, opcode, _)| (*user, *opcode))
            .collect()
    }

    /// Whether a member of one jar is in the other too.
    pub(super) fn is_kept(&self, [class, name, descriptor]: Id<'_>) -> bool {
        let has_it = |side| self.classes(side).get(class).and_then(|class| class.access_of(name, descriptor));
        has_it(Side::Old).is_some() && has_it(Side::New).is_some()
    }
}

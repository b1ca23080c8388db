//! Redirects each use of an added member, and each use that the code has no rights for where it ends up.

use suture_classfile::access::{FINAL, PRIVATE, PROTECTED, STATIC, visibility};
use suture_classfile::descriptor::split;
use suture_classfile::opcode::{
    ALOAD, ANEWARRAY, CHECKCAST, DUP, GETFIELD, GETSTATIC, INSTANCEOF, INVOKEINTERFACE, INVOKESPECIAL,
    INVOKESTATIC, INVOKEVIRTUAL, NEW, PUTFIELD, PUTSTATIC, STATIC_HANDLE,
};
use suture_classfile::{Class, Code, Error, Instruction, Member, Method, Type, Value};

use super::bridges::{Bridges, with_receiver};
use super::plan::{Plan, SHORTCUT};
use super::{constructors, replacements};
use crate::fields::zero;
use crate::names::{self, CONSTRUCTOR, OBJECT, package};
use crate::resources;
use crate::versions::{Found, lineage};

/// Where code runs.
pub(super) struct Site<'s> {
    pub(super) plan: &'s Plan<'s>,
    /// The new version of the class that the code is from.
    pub(super) class: &'s Class,
    /// Whether it runs in the companion.
    pub(super) is_moved: bool,
    /// The methods whose copies in their companions it calls.
    pub(super) copies: Vec<[String; 3]>,
    /// The name of the method, if the code is a whole body.
    pub(super) method: String,
    pub(super) bridges: &'s mut Bridges,
}

impl Site<'_> {
    /// Lowers `code` as the body of a method.
    pub(super) fn lower_body(&mut self, method: &Method, code: &Code) -> Result<Code, Error> {
        self.copies = self.plan.copies_for(&self.class.name, method);
        self.method.clone_from(&method.name);
        let lowered = self.lower(code);
        self.copies.clear();
        self.method.clear();
        lowered
    }

    pub(super) fn lower(&mut self, code: &Code) -> Result<Code, Error> {
        let mut lowered = code.clone();
        let (mut lists, mut unfinished) = (Vec::<Vec<Instruction>>::new(), Vec::<(usize, &String)>::new());
        for (place, instruction) in code.instructions.iter().enumerate() {
            let list = match instruction {
                Instruction::Member(INVOKESPECIAL, member) if member.name == CONSTRUCTOR => {
                    let (mut list, stand_in, access) = constructors::call(self, member)?;
                    lowered.stack_slots =
                        lowered.stack_slots.max(code.stack_slots.saturating_add(2 * list.len() as u16));
                    let made =
                        unfinished.pop_if(|(_, class)| **class == member.owner).map(|(place, _)| place);
                    match (self.borrowed(NEW, &stand_in, access), made) {
                        (None, _) => list.push(Instruction::Member(INVOKESPECIAL, stand_in)),
                        // The bridge makes the object itself.
                        (Some(bridge), Some(made))
                            if code.instructions.get(made + 1) == Some(&Instruction::Plain(DUP))
                                && !code.frames.contains_key(&(made + 2)) =>
                        {
                            lists[made..made + 2].iter_mut().for_each(Vec::clear);
                            lowered
                                .frames
                                .values_mut()
                                .for_each(|frame| frame.stack.retain(|own| *own != Type::Unfinished(made)));
                            list.push(bridge);
                        }
                        (Some(_), _) => {
                            return Err(Error("it calls a constructor that is private to a loaded class"));
                        }
                    }
                    if made.is_none() && self.class.parent.as_ref() == Some(&member.owner) {
                        list.extend(self.zeros());
                        lowered.stack_slots = lowered.stack_slots.max(code.stack_slots.saturating_add(3));
                    }
                    list
                }
                Instruction::Member(opcode @ (GETFIELD | GETSTATIC), member) => {
                    [vec![self.member(*opcode, member)?], replacements::after_read(self, member)].concat()
                }
                Instruction::Member(opcode, member) => vec![self.member(*opcode, member)?],
                Instruction::Type(NEW, class) => {
                    unfinished.push((place, class));
                    vec![instruction.clone()]
                }
                _ => vec![self.other(instruction.clone())?],
            };
            lists.push(list);
        }
        lowered.replace(lists);
        Ok(lowered)
    }

    /// Gives a new object a zero in each added field that has another value in live ones.
    fn zeros(&mut self) -> Vec<Instruction> {
        let (class, mut all) = (self.class, Vec::new());
        for field in &class.fields {
            if self
                .plan
                .starts
                .get(&(class.name.clone(), field.name.clone()))
                .is_some_and(|own| own.is_for_live_only)
            {
                let (descriptor, companion) =
                    (format!("(L{OBJECT};{})V", field.descriptor), self.plan.companion(&class.name));
                let start =
                    self.bridges.call((&field.name, &descriptor), "start", &[&companion, &field.name], &[]);
                all.extend([Instruction::Local(ALOAD, 0), zero(&field.descriptor), start]);
            }
        }
        all
    }

    fn other(&mut self, mut instruction: Instruction) -> Result<Instruction, Error> {
        const UNSEEN: Error =
            Error("an old class gains an interface, which arrays, lambdas and reflection won't see");
        let gained = &self.plan.gained;
        match &instruction {
            Instruction::Type(opcode @ (INSTANCEOF | CHECKCAST), class) if gained.contains_key(class) => {
                let (kind, result) = if *opcode == INSTANCEOF {
                    ("is", "Z".to_owned())
                } else {
                    ("cast", format!("L{class};"))
                };
                let classes: Vec<&str> =
                    [class].into_iter().chain(&gained[class]).map(String::as_str).collect();
                return Ok(self.bridges.call((kind, &format!("(L{OBJECT};){result}")), kind, &classes, &[]));
            }
            Instruction::Type(ANEWARRAY, class) | Instruction::Load(Value::Class(class))
                if gained.contains_key(class) =>
            {
                return Err(UNSEEN);
            }
            Instruction::Dynamic(dynamic) => {
                let has_gained = |own: &Value| matches!(own, Value::MethodType(own) | Value::Class(own) if gained.keys().any(|name| own == name || own.contains(&format!("L{name};"))));
                if dynamic.bootstrap.iter().any(has_gained) {
                    return Err(UNSEEN);
                }
            }
            _ => {}
        }
        for (kind, member) in names::handles(&mut instruction) {
            let lowered = match names::of_handle(*kind) {
                NEW => {
                    let (before, stand_in, access) = constructors::call(self, member)?;
                    if !before.is_empty() {
                        return Err(Error("it has a reference to a new constructor"));
                    }
                    self.borrowed(NEW, &stand_in, access)
                }
                opcode => Some(self.member(opcode, member)?),
            };
            if let Some(Instruction::Member(opcode, lowered)) = lowered {
                (*kind, *member) = (if opcode == INVOKESTATIC { STATIC_HANDLE } else { *kind }, lowered);
            }
        }
        // A static method must take exactly the types that a lambda captures, while a receiver may be of a subtype.
        if let Instruction::Dynamic(call) = &mut instruction
            && let [Value::Handle(_, factory), _, Value::Handle(STATIC_HANDLE, body), ..] =
                &call.bootstrap[..]
            && factory.owner == "java/lang/invoke/LambdaMetafactory"
            && let (Some(captured), Some(taken)) =
                (split(&call.descriptor).0.first(), split(&body.descriptor).0.first())
        {
            call.descriptor = call.descriptor.replacen(captured, taken, 1);
        }
        Ok(instruction)
    }

    fn member(&mut self, opcode: u8, member: &Member) -> Result<Instruction, Error> {
        let Plan { versions, gained, messages, .. } = self.plan;
        if resources::is_lookup(member) && messages.readers.contains(&self.class.name) {
            let descriptor = flat(opcode, member, &member.owner);
            return Ok(self.bridges.call(("message", &descriptor), "message", &[&messages.table], &[]));
        }
        if self.is_moved
            && (member.owner.as_str(), member.name.as_str()) == ("java/lang/invoke/MethodHandles", "lookup")
        {
            return Err(Error("a new method or statement calls MethodHandles.lookup()"));
        }
        // Only a class of the jar can have an added member.
        let mut inside = lineage(&member.owner, &|name| versions.new.get(name).cloned())
            .into_iter()
            .filter_map(|(_, class)| class);
        let declared =
            inside.find_map(|class| Some((class.access_of(&member.name, &member.descriptor)?, class)));
        let is_copied = declared.as_ref().is_some_and(|(_, class)| {
            self.copies.iter().any(|key| *key == [&*class.name, &member.name, &member.descriptor])
        });
        let is_missing = |class: &Class| {
            let has_moved = |own| self.plan.has_moved(&class.name, own);
            is_copied
                || versions.is_added(&class.name, &member.name, &member.descriptor)
                || opcode == INVOKESPECIAL
                    && class.method(&member.name, &member.descriptor).is_some_and(has_moved)
                || opcode >= INVOKEVIRTUAL && opcode != INVOKESTATIC && gained.contains_key(&class.name)
        };
        let Some((access, class)) = declared.clone().filter(|(_, class)| is_missing(class)) else {
            let access = declared.map(|(access, class)| (class, access));
            let borrowed = self.borrowed(
                opcode,
                member,
                access.as_ref().map(|(class, access)| (class.name.clone(), *access)),
            );
            return Ok(borrowed.unwrap_or_else(|| Instruction::Member(opcode, member.clone())));
        };
        let (companion, Member { name, descriptor, .. }) = (self.plan.companion(&class.name), member);
        let is_final = is_copied || access & (PRIVATE | FINAL) != 0 || class.file.access & FINAL != 0;
        Ok(match opcode {
            GETSTATIC | PUTSTATIC | INVOKESTATIC => {
                Instruction::Member(opcode, names::of_class(&companion, name, descriptor))
            }
            GETFIELD | PUTFIELD => {
                let kind = if opcode == GETFIELD { "get" } else { "put" };
                self.bridges.call(
                    (name, &flat(opcode, member, &member.owner)),
                    kind,
                    &[&companion, name, &class.name],
                    &[],
                )
            }
            _ if opcode == INVOKESPECIAL || is_final => Instruction::Member(
                INVOKESTATIC,
                names::of_class(&companion, name, &with_receiver(&class.name, descriptor)),
            ),
            _ if class.method(name, descriptor).is_some_and(|own| self.plan.has_shortcut(&class, own)) => {
                Instruction::Member(
                    INVOKESTATIC,
                    names::of_class(
                        &companion,
                        &format!("{name}{SHORTCUT}"),
                        &with_receiver(&class.name, descriptor),
                    ),
                )
            }
            _ => self.dispatch(name, descriptor),
        })
    }

    /// The call of an added virtual method, which chooses by the receiver's class.
    pub(super) fn dispatch(&mut self, name: &str, descriptor: &str) -> Instruction {
        let versions = self.plan.versions;
        let has_it = |own: &&std::rc::Rc<Class>| {
            own.access_of(name, descriptor).is_some_and(|access| access & (PRIVATE | STATIC) == 0)
                && versions.gains_code(&own.name, name, descriptor)
        };
        let classes = versions.new.values().filter(has_it).map(|own| own.name.as_str());
        let texts: Vec<&str> = [self.plan.suffix].into_iter().chain(classes).collect();
        self.bridges.call((name, &with_receiver(OBJECT, descriptor)), "dispatch", &texts, &[])
    }

    /// A bridge with the rights of another class, if the code needs one. `declared` has the class and the flags of a member in the new jar.
    fn borrowed(
        &mut self,
        opcode: u8,
        member: &Member,
        declared: Option<(String, u16)>,
    ) -> Option<Instruction> {
        let (versions, own) = (self.plan.versions, &self.class.name);
        let is_closed = |(class, wanted): &(String, u16)| {
            let Some(old) = versions.old.get(class) else { return false };
            let has = old.access_of(&member.name, &member.descriptor).unwrap_or(*wanted);
            let nest = |class: &Class| class.nest_host.clone().unwrap_or_else(|| class.name.clone());
            let is_nestmate =
                !self.is_moved && versions.old.get(own).is_some_and(|own| nest(own) == nest(old));
            if has & PRIVATE == 0 {
                visibility(has) < visibility(*wanted) && package(class) != package(own)
            } else {
                !is_nestmate
            }
        };
        let is_inherited = || match versions.resolve(member) {
            Found::In(class, access) => {
                access & PROTECTED != 0
                    && package(&class.name) != package(own)
                    && !member.owner.starts_with('[')
            }
            Found::Nowhere | Found::Unknown(_) => {
                member.owner == *own || versions.supertypes(&versions.new, own).contains(&member.owner)
            }
        };
        let rights = match declared.filter(is_closed) {
            Some((class, _)) => class,
            None if self.is_moved && (opcode == INVOKESPECIAL || opcode != NEW && is_inherited()) => {
                own.clone()
            }
            None => return None,
        };
        // A private method is called as a virtual one, unless the code has the rights of its class.
        let opcode = if opcode == INVOKESPECIAL && rights != *own { INVOKEVIRTUAL } else { opcode };
        let descriptor = flat(opcode, member, if opcode == INVOKESPECIAL { own } else { &member.owner });
        let name = if opcode == NEW { "new" } else { &member.name };
        Some(self.bridges.call(
            (name, &descriptor),
            "access",
            &[&rights, &member.owner],
            &[Value::Int(opcode.into())],
        ))
    }
}

/// The descriptor of a static method that takes and leaves what an instruction does.
fn flat(opcode: u8, Member { owner, descriptor, .. }: &Member, receiver: &str) -> String {
    match opcode {
        GETSTATIC => format!("(){descriptor}"),
        PUTSTATIC => format!("({descriptor})V"),
        GETFIELD => format!("(L{receiver};){descriptor}"),
        PUTFIELD => format!("(L{receiver};{descriptor})V"),
        INVOKEVIRTUAL | INVOKESPECIAL | INVOKEINTERFACE => with_receiver(receiver, descriptor),
        NEW => format!("{}L{owner};", descriptor.trim_end_matches('V')),
        _ => descriptor.clone(),
    }
}

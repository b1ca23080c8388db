//! Gives each changed class its old shape, and moves what the fix adds into a companion.

mod bridges;
mod companion;
mod constructors;
mod plan;
mod references;
mod replacements;

use std::borrow::Cow;
use std::collections::BTreeMap;

use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::opcode::{INVOKESPECIAL, INVOKESTATIC};
use suture_classfile::{Class, ClassFile, Code, Error, Instruction, Method};
use suture_delta::RefusalCode;

use self::bridges::Bridges;
pub(crate) use self::plan::Plan;
use self::references::Site;
use crate::findings::{Findings, RESTART};
use crate::names::{self, CONSTRUCTOR, INITIALISER};
use crate::versions::Found;

/// The classes that the process gets, by their names.
#[derive(Default)]
pub(crate) struct Lowered {
    pub(crate) hosts: BTreeMap<String, Vec<u8>>,
    pub(crate) added: BTreeMap<String, Vec<u8>>,
    /// The class and the index of each old method that gets another body, and the reason.
    pub(crate) changed: Vec<(String, usize, &'static str)>,
}

pub(crate) fn lower(plan: &Plan<'_>, findings: &mut Findings<'_>) -> Lowered {
    let (versions, suffix, mut lowered) = (plan.versions, plan.suffix, Lowered::default());
    for class in versions.new.values() {
        let mut bridges = Bridges::new(&class.name, suffix);
        let mut site = Site {
            plan,
            class,
            is_moved: false,
            copies: Vec::new(),
            method: String::new(),
            bridges: &mut bridges,
        };
        let done = match versions.old.get(&class.name) {
            Some(old) => host(old, &mut site, &mut lowered, findings),
            None => newcomer(&mut site).and_then(|file| lowered.add(file)),
        };
        let mut hooks = plan.hooks.iter().filter(|hook| hook.caches[0].owner == class.name);
        let done = done.and_then(|()| hooks.try_for_each(|hook| lowered.add(replacements::of(plan, hook)?)));
        if let Err(Error(why)) =
            done.and_then(|()| bridges.finish()?.into_iter().try_for_each(|file| lowered.add(file)))
        {
            let message = format!("it can't be rewritten: {why}");
            findings.refuse(
                RefusalCode::UnreadableCode,
                Some(class),
                &names::class(&class.name),
                &message,
                RESTART,
            );
        }
    }
    lowered
}

impl Lowered {
    fn add(&mut self, file: ClassFile) -> Result<(), Error> {
        self.added.insert(file.name()?, file.write()?);
        Ok(())
    }
}

/// A class that the old jar lacks.
fn newcomer(site: &mut Site<'_>) -> Result<ClassFile, Error> {
    let (class, mut file) = (site.class, site.class.file.clone());
    for (entry, method) in file.methods.iter_mut().zip(&class.methods) {
        if let Some(code) = method
            .code
            .as_ref()
            .map(|code| site.lower(code))
            .transpose()?
            .filter(|code| method.code.as_ref() != Some(code))
        {
            entry.set_code(&mut file.pool, &code)?;
        }
    }
    // A loaded class can't list it either, and reflection throws if two classes disagree on that.
    if site.plan.versions.old.contains_key(names::outermost(&class.name)) {
        let pool = &file.pool;
        file.attributes.retain(|own| {
            !matches!(pool.text(own.name), Ok("NestHost" | "InnerClasses" | "EnclosingMethod"))
        });
    }
    if site.plan.is_opened(class) {
        file.fields.iter_mut().chain(&mut file.methods).for_each(|entry| entry.access &= !PRIVATE);
    }
    Ok(file)
}

fn host(
    old: &Class,
    site: &mut Site<'_>,
    lowered: &mut Lowered,
    findings: &mut Findings<'_>,
) -> Result<(), Error> {
    let (new, mut file) = (site.class, None);
    let is_whole = site.plan.initialisers.contains(&old.name);
    for (index, method) in
        old.methods.iter().enumerate().filter(|(_, own)| is_whole || own.name != INITIALISER)
    {
        let Some(before) = &method.code else { continue };
        let after = new.method(&method.name, &method.descriptor).and_then(|own| own.code.as_ref());
        let (source, why) = match after {
            Some(_) if let Some(overriders) = site.plan.overriders(&old.name, method) => {
                let file: &mut ClassFile = file.get_or_insert_with(|| old.file.clone());
                file.methods[index].set_code(&mut file.pool, &forwarding(site, method, overriders))?;
                let why = if overriders.is_empty() {
                    "it has become synchronized"
                } else {
                    "it passes calls on to a new override"
                };
                lowered.changed.push((old.name.clone(), index, why));
                continue;
            }
            Some(code) if code == before => (Some(Cow::Borrowed(code)), "what it refers to"),
            Some(code) => (Some(Cow::Borrowed(code)), "code"),
            None => (
                inherited(site, method, findings).map(Cow::Owned),
                "it is removed, and calls the inherited one",
            ),
        };
        let code = source.map_or_else(|| Ok(before.clone()), |code| site.lower_body(method, &code))?;
        let why = if code == *before { "it stands in for a new constructor" } else { why };
        let code = constructors::with_added(site, old, method, code)?;
        if code != *before {
            let file: &mut ClassFile = file.get_or_insert_with(|| old.file.clone());
            file.methods[index].set_code(&mut file.pool, &code)?;
            lowered.changed.push((old.name.clone(), index, why));
        }
    }
    if let Some(mut file) = file {
        // From this version on, the verifier needs frames, which the old methods would lack.
        if old.file.version.0 < 51 && new.file.version.0 >= 51
            || new.file.version.0 < 50 && old.file.version.0 >= 50
        {
            return Err(Error("its two versions were compiled for too different versions of Java"));
        }
        file.version = file.version.max(new.file.version);
        lowered.hosts.insert(old.name.clone(), file.write()?);
    }
    companion::of(old, site)?.into_iter().try_for_each(|file| lowered.add(file))
}

/// The code of a method whose body has moved to the companion.
fn forwarding(site: &mut Site<'_>, method: &Method, overriders: &[String]) -> Code {
    let (class, Method { name, descriptor, .. }) = (&site.class.name, method);
    let flat = if method.access & STATIC == 0 {
        bridges::with_receiver(class, descriptor)
    } else {
        descriptor.clone()
    };
    let call = if overriders.is_empty() {
        Instruction::Member(INVOKESTATIC, names::of_class(&site.plan.companion(class), name, &flat))
    } else {
        let classes = overriders.iter().chain([class]).map(String::as_str);
        let texts: Vec<_> = [site.plan.suffix].into_iter().chain(classes).collect();
        site.bridges.call((name, &bridges::with_receiver(names::OBJECT, descriptor)), "override", &texts, &[])
    };
    bridges::passing_on(&flat, call)
}

/// A removed method stays for old frames. If it was an override, it calls what it hid.
fn inherited(site: &Site<'_>, method: &Method, findings: &mut Findings<'_>) -> Option<Code> {
    let class = site.class;
    let call = |owner: &String| {
        let mut member = names::of_class(owner, &method.name, &method.descriptor);
        member.is_of_interface = class.parent.as_ref() != Some(owner);
        (site.plan.versions.resolve(&member), member)
    };
    for (found, member) in class
        .supertypes()
        .filter(|_| method.access & (STATIC | PRIVATE) == 0 && method.name != CONSTRUCTOR)
        .map(call)
    {
        match found {
            Found::In(owner, access)
                if access & (STATIC | PRIVATE) == 0
                    && owner.method(&member.name, &member.descriptor)?.code.is_some()
                    || owner.name == names::OBJECT =>
            {
                let flat = bridges::with_receiver(&class.name, &method.descriptor);
                return Some(bridges::passing_on(&flat, Instruction::Member(INVOKESPECIAL, member)));
            }
            Found::Unknown(name) => findings.lack(class, &names::member(&class.name, &method.name), &name),
            Found::In(..) | Found::Nowhere => {}
        }
    }
    None
}

//! The class that holds what a fix adds to another: methods, static fields, and tables for instance fields.

use suture_classfile::access::{FINAL, PRIVATE, PUBLIC, STATIC, SYNCHRONIZED, SYNTHETIC, VOLATILE};
use suture_classfile::descriptor::opcode_offset;
use suture_classfile::opcode::{
    ALOAD, ATHROW, DUP, IF_ACMPNE, INVOKESPECIAL, INVOKESTATIC, INVOKEVIRTUAL, IRETURN, MONITORENTER,
    MONITOREXIT, NEW, POP, PUTSTATIC, RETURN,
};
use suture_classfile::{
    Attribute, Class, ClassFile, Code, Entry, Error, Frame, Handler, Instruction, Method, Type, Value,
};

use super::bridges::{passing_on, with_receiver};
use super::constructors::{self, PENDING};
use super::plan::SHORTCUT;
use super::references::Site;
use crate::initialiser::added_statements;
use crate::names::{self, CONSTRUCTOR, INITIALISER, OBJECT};

/// The first version of class files that can load a class as a constant.
const JAVA_5: u16 = 49;

/// Each with its flags, name and descriptor.
type Methods = Vec<(u16, String, String, Code)>;

/// `None` if the fix adds nothing to the class.
pub(super) fn of(old: &Class, site: &mut Site<'_>) -> Result<Option<ClassFile>, Error> {
    let (new, name) = (site.class, site.plan.companion(&old.name));
    let mut file = ClassFile::new(
        new.file.version.0.max(JAVA_5),
        PUBLIC | FINAL | SYNTHETIC,
        &name,
        new.source.as_deref(),
    );
    site.is_moved = true;
    let mut tables: Vec<_> =
        constructors::added(old, new).map(|(_, field)| (field, PENDING, PENDING)).collect();
    for field in new.fields.iter().filter(|own| old.field(&own.name, &own.descriptor).is_none()) {
        if field.access & STATIC == 0 {
            tables.push((field.name.clone(), "java/util/Map", "java/util/concurrent/ConcurrentHashMap"));
            continue;
        }
        let mut entry = Entry::new(
            &mut file.pool,
            visible(field.access) | field.access & (FINAL | VOLATILE),
            &field.name,
            &field.descriptor,
        );
        if let Some(value) = &field.constant {
            let content = file.pool.add_value(value)?.to_be_bytes().into();
            entry.attributes.push(Attribute { name: file.pool.add_text("ConstantValue"), content });
        }
        file.fields.push(entry);
    }
    let mut methods = starts(site)?;
    let mut start = Code::straight(Vec::new(), 2, 0);
    for (field, declared, class) in tables {
        let member = names::of_class(&name, &field, &format!("L{declared};"));
        file.fields.push(Entry::new(&mut file.pool, PUBLIC | STATIC | FINAL, &field, &member.descriptor));
        let construct = Instruction::Member(INVOKESPECIAL, names::of_class(class, CONSTRUCTOR, "()V"));
        start.instructions.extend([
            Instruction::Type(NEW, class.to_owned()),
            Instruction::Plain(DUP),
            construct,
            Instruction::Member(PUTSTATIC, member),
        ]);
    }
    if !file.fields.is_empty() {
        let has_statics = new.fields.iter().any(|own| {
            own.access & STATIC != 0
                && own.constant.is_none()
                && old.field(&own.name, &own.descriptor).is_none()
        });
        let statements =
            added_statements(old, new, site.plan.options).or_else(|| (!has_statics).then(Code::default));
        start.append(
            site.lower(&statements.ok_or(Error("its new static fields are set together with old ones"))?)?,
        );
        start.instructions.push(Instruction::Plain(RETURN));
        methods.push((STATIC, INITIALISER.to_owned(), "()V".to_owned(), start));
    }
    methods.extend(moved(site)?);
    for (index, (access, name, descriptor, code)) in methods.iter().enumerate() {
        if methods[..index].iter().any(|other| (&other.1, &other.2) == (name, descriptor)) {
            return Err(Error(
                "a new static method has the name and the parameters of a new instance method with its object",
            ));
        }
        let mut entry = Entry::new(&mut file.pool, *access, name, descriptor);
        entry.set_code(&mut file.pool, code)?;
        file.methods.push(entry);
    }
    Ok((!methods.is_empty()).then_some(file))
}

/// The methods whose bodies are in the companion.
fn moved(site: &mut Site<'_>) -> Result<Methods, Error> {
    let (new, name, mut methods) = (site.class, site.plan.companion(&site.class.name), Methods::new());
    let plan = site.plan;
    let is_there = |own: &&Method| plan.has_moved(&new.name, own) || plan.is_copied(&new.name, own);
    for method in new.methods.iter().filter(|own| !own.name.starts_with('<')).filter(is_there) {
        let Some(code) = &method.code else { continue };
        let (mut whole, is_static) = (Code::default(), method.access & STATIC != 0);
        let descriptor =
            if is_static { method.descriptor.clone() } else { with_receiver(&new.name, &method.descriptor) };
        if !is_static {
            // A call on `null` has to throw.

            whole = Code::straight(
                vec![Instruction::Local(ALOAD, 0), get_class(), Instruction::Plain(POP)],
                1,
                0,
            );
        }
        whole.append(site.lower_body(method, code)?);
        if method.access & SYNCHRONIZED != 0 {
            let body = names::of_class(&name, &format!("{}$locked", method.name), &descriptor);
            let lock = if is_static {
                Instruction::Load(Value::Class(new.name.clone()))
            } else {
                Instruction::Local(ALOAD, 0)
            };
            methods.push((STATIC | PRIVATE, body.name.clone(), descriptor.clone(), whole));
            whole = locked(&lock, &descriptor, Instruction::Member(INVOKESTATIC, body));
        }
        if site.plan.has_shortcut(new, method) {
            methods.push((
                PUBLIC | STATIC,
                format!("{}{SHORTCUT}", method.name),
                descriptor.clone(),
                shortcut(site, method),
            ));
        }
        methods.push((visible(method.access), method.name.clone(), descriptor, whole));
    }
    Ok(methods)
}

fn visible(access: u16) -> u16 {
    if access & PRIVATE == 0 { STATIC | PUBLIC } else { STATIC }
}

fn get_class() -> Instruction {
    Instruction::Member(INVOKEVIRTUAL, names::of_class(OBJECT, "getClass", "()Ljava/lang/Class;"))
}

fn shortcut(site: &mut Site<'_>, method: &Method) -> Code {
    let class = &site.class.name;
    let flat = with_receiver(class, &method.descriptor);
    let direct = passing_on(
        &flat,
        Instruction::Member(INVOKESTATIC, names::of_class(&site.plan.companion(class), &method.name, &flat)),
    );
    let mut test =
        vec![Instruction::Local(ALOAD, 0), get_class(), Instruction::Load(Value::Class(class.clone()))];
    let other = test.len() + 1 + direct.instructions.len();
    test.push(Instruction::Jump(IF_ACMPNE, other));
    let mut code = Code::straight(test, 2, 0);
    code.append(direct);
    code.frames.insert(other, Frame::at_entry(None, "", &flat));
    code.append(passing_on(&flat, site.dispatch(&method.name, &method.descriptor)));
    code
}

/// For each added instance field, the method that gives its value in a live object.
fn starts(site: &mut Site<'_>) -> Result<Methods, Error> {
    let new = site.class;
    let mut methods = Vec::new();
    for field in &new.fields {
        if let Some(start) = site.plan.starts.get(&(new.name.clone(), field.name.clone())) {
            let leave = Instruction::Plain(IRETURN + opcode_offset(&field.descriptor));
            let instructions: Vec<_> = start.instructions.iter().cloned().chain([leave]).collect();
            let slots = u16::try_from(2 * instructions.len()).unwrap_or(u16::MAX);
            let descriptor = format!("(L{};){}", new.name, field.descriptor);
            let code = site.lower(&Code::straight(instructions, slots, 1))?;
            methods.push((PUBLIC | STATIC, format!("{}$initial", field.name), descriptor, code));
        }
    }
    Ok(methods)
}

/// Code that holds the monitor of `lock` during `call`.
fn locked(lock: &Instruction, descriptor: &str, call: Instruction) -> Code {
    let mut code = passing_on(descriptor, call);
    let (leave, slot) = (code.instructions.pop(), code.local_slots);
    let release = [Instruction::Local(ALOAD, slot), Instruction::Plain(MONITOREXIT)];
    let take = [
        lock.clone(),
        Instruction::Plain(DUP),
        Instruction::Local(suture_classfile::opcode::ISTORE + 4, slot),
        Instruction::Plain(MONITORENTER),
    ];
    let start = take.len();
    code.instructions.splice(..0, take);
    let end = code.instructions.len();
    code.instructions.extend(release.clone().into_iter().chain(leave));
    let mut frame = Frame::at_entry(None, "", descriptor);
    frame.locals.push(Type::Object(OBJECT.to_owned()));
    frame.stack.push(Type::Object("java/lang/Throwable".to_owned()));
    code.handlers.push(Handler { places: [start, end, code.instructions.len()], class: None });
    code.frames.insert(code.instructions.len(), frame);
    code.instructions.extend(release.into_iter().chain([Instruction::Plain(ATHROW)]));
    code.local_slots = slot.saturating_add(1);
    code
}

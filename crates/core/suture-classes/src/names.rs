//! Names of classes and members: for people, and what they tell about a class.

use suture_classfile::opcode::OF_HANDLES;
use suture_classfile::{Class, Code, Instruction, Member, Method, Value, descriptor, shown};

pub(crate) const CONSTRUCTOR: &str = "<init>";
pub(crate) const INITIALISER: &str = "<clinit>";
pub(crate) const OBJECT: &str = "java/lang/Object";
/// With eight digits, it makes the names that one patch gives differ from those of all others.
pub(crate) const SUFFIX_START: &str = "$$s";

/// Such as `a.b.Gate`.
pub(crate) fn class(name: &str) -> String {
    shown(name).replace('/', ".")
}

/// Such as `a.b.Gate.check`.
pub(crate) fn member(owner: &str, name: &str) -> String {
    format!("{}.{}", class(owner), shown(name))
}

/// Such as `a.b.Gate.check(String, int)`.
pub(crate) fn method(owner: &str, own: &Method) -> String {
    let plain = |of: &str| {
        let element = of.trim_start_matches('[');
        let primitives = ["byte", "char", "double", "float", "int", "long", "short", "boolean"];
        let name = match "BCDFIJSZ".find(element) {
            Some(index) => primitives[index],
            None => element
                .trim_end_matches(';')
                .get(1..)
                .and_then(|name| name.rsplit('/').next())
                .unwrap_or_default(),
        };
        shown(name) + &"[]".repeat(of.len() - element.len())
    };
    let parameters: Vec<_> = descriptor::split(&own.descriptor).0.into_iter().map(plain).collect();
    format!("{}({})", member(owner, &own.name), parameters.join(", "))
}

/// The path of a class's source, such as `a/b/Gate.java`.
pub(crate) fn file(of: &Class) -> String {
    of.source.as_ref().map_or_default(|source| shown(&format!("{}{source}", package(&of.name))))
}

/// Whether a class is an array, a part of the runtime, or a compiled JSP.
pub fn is_of_no_jar(class: &str) -> bool {
    // Libraries use `javax` and `com.sun` too.
    const NOT_OF_JARS: &str = "[ java/ jdk/ sun/ netscape/ org/ietf/ org/jcp/ org/w3c/ org/xml/ org/apache/jsp/ \
    javax/accessibility/ javax/annotation/processing/ javax/crypto/ javax/imageio/ javax/lang/ javax/management/ \
    javax/naming/ javax/net/ javax/print/ javax/rmi/ javax/script/ javax/security/ javax/smartcardio/ javax/sound/ \
    javax/sql/ javax/swing/ javax/tools/ javax/transaction/xa/ javax/xml/ com/sun/accessibility/ com/sun/beans/ \
    com/sun/crypto/ com/sun/imageio/ com/sun/jarsigner/ com/sun/java/ com/sun/jdi/ com/sun/jmx/ com/sun/jndi/ \
    com/sun/management/ com/sun/media/ com/sun/naming/ com/sun/net/ com/sun/nio/ com/sun/org/ com/sun/proxy/ \
    com/sun/rowset/ com/sun/security/ com/sun/source/ com/sun/tools/";
    NOT_OF_JARS.split(' ').any(|start| class.starts_with(start))
}

/// The package of a class, with the last slash.
pub(crate) fn package(class: &str) -> &str {
    class.rfind('/').map_or("", |end| &class[..=end])
}

/// The class of the source that a nested class is in.
pub fn outermost(class: &str) -> &str {
    let start = package(class).len();
    class[start..]
        .char_indices()
        .skip(1)
        .find(|(_, own)| *own == '$')
        .map_or(class, |(end, _)| &class[..start + end])
}

/// Changes the names of classes in a text of the pool: a name, a descriptor or a generic signature.
pub(crate) fn renamed(text: &str, to: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    if let Some(name) = to(text) {
        return Some(name);
    }
    let piece = |piece: &str| {
        let name = piece.strip_suffix([';', '<'])?;
        name.match_indices('L').find_map(|(at, _)| {
            Some(format!("{}{}{}", &name[..=at], to(&name[at + 1..])?, &piece[name.len()..]))
        })
    };
    let changed: String =
        text.split_inclusive([';', '<']).map(|own| piece(own).unwrap_or_else(|| own.to_owned())).collect();
    (changed != text).then_some(changed)
}

/// The members that code uses, each with its instruction. A handle counts as the instruction that it behaves as.
pub(crate) fn uses(code: &Code) -> Vec<(u8, &Member)> {
    fn of_value<'c>(value: &'c Value, all: &mut Vec<(u8, &'c Member)>) {
        match value {
            Value::Handle(kind, member) => all.push((of_handle(*kind), member)),
            Value::Dynamic(dynamic) => dynamic.bootstrap.iter().for_each(|value| of_value(value, all)),
            _ => {}
        }
    }
    let mut all = Vec::new();
    for instruction in &code.instructions {
        match instruction {
            Instruction::Member(opcode, member) => all.push((*opcode, member)),
            Instruction::Load(value) => of_value(value, &mut all),
            Instruction::Dynamic(dynamic) => {
                dynamic.bootstrap.iter().for_each(|value| of_value(value, &mut all));
            }
            _ => {}
        }
    }
    all
}

/// The members that all code of a class uses.
pub(crate) fn uses_in(class: &Class) -> impl Iterator<Item = (u8, &Member)> {
    class.methods.iter().flat_map(|method| &method.code).flat_map(uses)
}

/// The classes that the JVM loads for the code of a method.
pub(crate) fn types(method: &Method) -> impl Iterator<Item = &str> {
    let codes = || method.code.iter();
    let named = codes().flat_map(|code| &code.instructions).filter_map(|instruction| match instruction {
        Instruction::Type(_, name) | Instruction::Load(Value::Class(name)) => Some(name),
        _ => None,
    });
    let caught = codes().flat_map(|code| &code.handlers).flat_map(|handler| &handler.class);
    let owners = codes().flat_map(uses).map(|(_, used)| &used.owner);
    named.chain(caught).chain(owners).map(String::as_str).filter(|name| !name.starts_with('['))
}

pub(crate) fn of_handle(kind: u8) -> u8 {
    OF_HANDLES.get(usize::from(kind).wrapping_sub(1)).copied().unwrap_or(0)
}

/// The handles in an instruction.
pub(crate) fn handles(instruction: &mut Instruction) -> Vec<(&mut u8, &mut Member)> {
    fn of_value(value: &mut Value) -> Vec<(&mut u8, &mut Member)> {
        match value {
            Value::Handle(kind, member) => vec![(kind, member)],
            Value::Dynamic(dynamic) => dynamic.bootstrap.iter_mut().flat_map(of_value).collect(),
            _ => Vec::new(),
        }
    }
    match instruction {
        Instruction::Load(value) => of_value(value),
        Instruction::Dynamic(dynamic) => dynamic.bootstrap.iter_mut().flat_map(of_value).collect(),
        _ => Vec::new(),
    }
}

/// A member of a class that is no interface.
pub(crate) fn of_class(owner: &str, name: &str, descriptor: &str) -> Member {
    Member {
        owner: owner.to_owned(),
        name: name.to_owned(),
        descriptor: descriptor.to_owned(),
        is_of_interface: false,
    }
}

/// Whether the author means a member, with or without the package of its class.
pub(crate) fn is_member(given: &str, owner: &str, name: &str) -> bool {
    member(owner, name).strip_suffix(given).is_some_and(|rest| rest.is_empty() || rest.ends_with(['.', '$']))
}

/// The texts that a method loads.
pub(crate) fn texts(method: &Method) -> impl Iterator<Item = String> {
    method.code.iter().flat_map(|code| &code.instructions).filter_map(|own| match own {
        Instruction::Load(Value::Text(text)) => Some(shown(text)),
        _ => None,
    })
}

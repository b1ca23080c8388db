//! Static methods that each hold one `invokedynamic`, which `runtime/Link.java` links.
//!
//! A call of a bridge takes and leaves the same values as the instruction that it replaces, so no frame changes. The bridges have a
//! class of their own, because an old class file may not have that instruction.

use suture_classfile::access::{FINAL, STATIC, SYNTHETIC};
use suture_classfile::descriptor::{opcode_offset, parameter_slots, slots, split};
use suture_classfile::opcode::{ILOAD, INVOKESTATIC, IRETURN, STATIC_HANDLE};
use suture_classfile::{ClassFile, Code, Dynamic, Entry, Error, Instruction, Value};

use crate::names;

const RUNTIME: [&[u8]; 4] = [
    include_bytes!("../../runtime/Link.class"),
    include_bytes!("../../runtime/Key.class"),
    include_bytes!("../../runtime/Query.class"),
    include_bytes!("../../runtime/Step.class"),
];
const LINK: &str = "(Ljava/lang/invoke/MethodHandles$Lookup;Ljava/lang/String;Ljava/lang/invoke/MethodType;[Ljava/lang/Object;)Ljava/lang/invoke/CallSite;";
const JAVA_8: u16 = 52;

/// The bridges of one class.
pub(super) struct Bridges {
    name: String,
    /// The copy of `Link` in its package. No companion has a name that begins so.
    link: String,
    links: Vec<Dynamic>,
}

impl Bridges {
    pub(super) fn new(class: &str, suffix: &str) -> Self {
        Self {
            name: format!("{class}{suffix}$Bridges"),
            link: format!("{}{suffix}$Link", names::package(class)),
            links: Vec::new(),
        }
    }

    /// The call of a bridge. `Link.target` has the kinds, and what their texts and values mean.
    pub(super) fn call(
        &mut self,
        (name, descriptor): (&str, &str),
        kind: &str,
        texts: &[&str],
        values: &[Value],
    ) -> Instruction {
        let bootstrap = [Value::Handle(STATIC_HANDLE, names::of_class(&self.link, "link", LINK))].into_iter();
        let texts = [kind].into_iter().chain(texts.iter().copied()).map(|text| Value::Text(text.to_owned()));
        let link = Dynamic {
            name: name.to_owned(),
            descriptor: descriptor.to_owned(),
            bootstrap: bootstrap.chain(texts).chain(values.iter().cloned()).collect(),
        };
        let index = self.links.iter().position(|own| *own == link).unwrap_or_else(|| {
            self.links.push(link);
            self.links.len() - 1
        });
        Instruction::Member(INVOKESTATIC, names::of_class(&self.name, &format!("{name}${index}"), descriptor))
    }

    /// Their class and the copy of the runtime, if there is a bridge.
    pub(super) fn finish(self) -> Result<Vec<ClassFile>, Error> {
        if self.links.is_empty() {
            return Ok(Vec::new());
        }
        let mut file = ClassFile::new(JAVA_8, FINAL | SYNTHETIC, &self.name, None);
        for (index, link) in self.links.iter().enumerate() {
            let mut entry = Entry::new(
                &mut file.pool,
                STATIC | SYNTHETIC,
                &format!("{}${index}", link.name),
                &link.descriptor,
            );
            entry.set_code(
                &mut file.pool,
                &passing_on(&link.descriptor, Instruction::Dynamic(link.clone())),
            )?;
            file.methods.push(entry);
        }
        let copy = |bytes| {
            let mut file = ClassFile::read(bytes)?;
            file.pool.change_texts(|text| Some(text.replace("suture/Link", &self.link)));
            Ok(file)
        };
        RUNTIME.into_iter().map(copy).chain([Ok(file)]).collect()
    }
}

/// The descriptor of a method, with its object as the first parameter.
pub(super) fn with_receiver(class: &str, descriptor: &str) -> String {
    format!("(L{class};{}", descriptor.strip_prefix('(').unwrap_or_default())
}

/// The slot of each parameter, from `first` on.
pub(super) fn parameters(descriptor: &str, first: u16) -> impl Iterator<Item = (&str, u16)> {
    split(descriptor)
        .0
        .into_iter()
        .scan(first, |next, own| Some((own, std::mem::replace(next, next.saturating_add(slots(own))))))
}

/// Code that gives all its parameters to `call`, and returns the result.
pub(super) fn passing_on(descriptor: &str, call: Instruction) -> Code {
    let loads =
        parameters(descriptor, 0).map(|(own, slot)| Instruction::Local(ILOAD + opcode_offset(own), slot));
    let instructions =
        loads.chain([call, Instruction::Plain(IRETURN + opcode_offset(split(descriptor).1))]).collect();
    Code::straight(instructions, parameter_slots(descriptor).saturating_add(3), parameter_slots(descriptor))
}

//! Tells whether a method that one patch adds does the same as one that another patch adds.
//!
//! Each patch has companions of its own, and a JVM forgets none. So frames and objects can outlive their patch.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};
use suture_classfile::access::{STATIC, SYNTHETIC};
use suture_classfile::{Class, Instruction, Member, Method, Value};
use suture_delta::Delta;

use crate::names::{self, CONSTRUCTOR, INITIALISER, SUFFIX_START};
use crate::numbered::erased;

/// A method of an added class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddedMethod {
    /// Such as `a/b/Gate$$s01234567.check`, in the encoding of class files.
    pub name: String,
    /// Whether an object of its class leads to it.
    pub is_of_object: bool,
    /// A digest of its code, and of all added code that it reaches.
    pub print: String,
    /// Its name and such a digest, in which each patch's added fields count as the same.
    pub source: (String, String),
}

/// Those of a delta, without the copies of `Link`.
pub fn methods(delta: &Delta) -> Vec<AddedMethod> {
    let added = delta.meta.kind.classes().into_iter().flat_map(|own| &own.added);
    let classes: Vec<_> = added
        .filter(|own| !own.name[names::package(&own.name).len()..].starts_with(SUFFIX_START))
        .filter_map(|own| Class::read(delta.content(own.content)?).ok())
        .collect();
    let mut all = Methods::default();
    for class in &classes {
        let first = all.list.len();
        all.list.extend(class.methods.iter().filter(|own| own.code.is_some()).map(|own| (class, own)));
        all.classes.insert(&class.name, (class, first..all.list.len()));
    }
    let bodies: Vec<_> = all.list.iter().map(|(class, method)| all.body(class, method)).collect();
    let described = all.list.iter().enumerate().map(|(index, (class, method))| AddedMethod {
        name: format!("{}.{}", class.name, method.name),
        is_of_object: method.access & STATIC == 0 && method.name != CONSTRUCTOR,
        print: print(&bodies, index, |body| body.digest),
        source: (
            without_suffix(&format!("{}.{}", class.name, erased(&method.name))).replace(SUFFIX_START, ""),
            print(&bodies, index, |body| body.plain_digest),
        ),
    });
    described.collect()
}

#[derive(Default)]
struct Methods<'c> {
    list: Vec<(&'c Class, &'c Method)>,
    /// Each with the indices of its methods.
    classes: BTreeMap<&'c str, (&'c Class, std::ops::Range<usize>)>,
}

struct Body {
    digest: [u8; 32],
    /// Without the suffix of its patch, even if it uses added fields.
    plain_digest: [u8; 32],
    /// The indices of the methods that it leads to, in the order of its code.
    reached: Vec<usize>,
}

impl Methods<'_> {
    fn body(&self, class: &Class, method: &Method) -> Body {
        let mut code = method.code.clone().unwrap_or_default();
        let mut reached: Vec<_> = class.supertypes().flat_map(|name| self.of_class(name)).collect();
        // Added fields begin anew with each patch, so code that uses one equals that of no other.
        let mut has_state = false;
        for instruction in &mut code.instructions {
            if let Instruction::Dynamic(link) = instruction
                && let [Value::Handle(_, linker), Value::Text(kind), ..] = &link.bootstrap[..]
                && linker.owner.contains(SUFFIX_START)
            {
                has_state |= !["access", "dispatch", "override", "is", "cast", "message"].contains(&&**kind);
                reached.extend((0..self.list.len()).filter(|index| self.list[*index].1.name == link.name));
            }
            let members = match instruction {
                Instruction::Member(_, member) => vec![member],
                other => names::handles(other).into_iter().map(|(_, member)| member).collect(),
            };
            for member in members {
                has_state |= self.follow(member, &mut reached);
            }
        }
        let head = (&class.name, &class.parent, &class.interfaces, method.access, erased(&method.name));
        let text = format!("{head:?} {} {:?} {:?}", method.descriptor, code.instructions, code.handlers);
        let plain_digest = Sha256::digest(without_suffix(&text)).into();
        Body {
            digest: if has_state { Sha256::digest(text).into() } else { plain_digest },
            plain_digest,
            reached,
        }
    }

    fn of_class(&self, name: &str) -> std::ops::Range<usize> {
        self.classes.get(name).map_or(0..0, |(_, methods)| methods.clone())
    }

    /// Notes the methods that a use leads to, and takes the number out of its name. Returns whether it is an added static field.
    fn follow(&self, member: &mut Member, reached: &mut Vec<usize>) -> bool {
        let Some((class, methods)) = self.classes.get(member.owner.as_str()) else { return false };
        let is_it = |own: &Method| own.name == member.name && own.descriptor == member.descriptor;
        if let Some(index) = methods.clone().find(|index| is_it(self.list[*index].1)) {
            reached.push(index);
            member.name = erased(&member.name);
        }
        // Only companions and bridges have no objects.
        if class.file.access & SYNTHETIC == 0 || member.name == CONSTRUCTOR {
            reached.extend(methods.clone());
        }
        let is_state =
            class.field(&member.name, &member.descriptor).is_some_and(|field| field.access & STATIC != 0);
        reached.extend(methods.clone().filter(|index| is_state && self.list[*index].1.name == INITIALISER));
        is_state
    }
}

fn without_suffix(text: &str) -> String {
    let mut parts = text.split_inclusive(SUFFIX_START);
    let is_number = |digits: &str| digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let first = parts.next().into_iter();
    first
        .chain(parts.map(|part| if part.get(..8).is_some_and(is_number) { &part[8..] } else { part }))
        .collect()
}

fn print(bodies: &[Body], first: usize, digest_of: fn(&Body) -> [u8; 32]) -> String {
    let (mut digest, mut order, mut places) = (Sha256::new(), vec![first], BTreeMap::from([(first, 0)]));
    let mut done = 0;
    while let Some(body) = order.get(done).map(|index| &bodies[*index]) {
        digest.update(digest_of(body));
        for next in &body.reached {
            let place = places.entry(*next).or_insert_with(|| {
                order.push(*next);
                order.len() - 1
            });
            digest.update(place.to_le_bytes());
        }
        done += 1;
    }
    hex::encode(&digest.finalize()[..16])
}

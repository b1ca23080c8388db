//! Writes a request, which `agent/request.rs` reads.

use suture_classfile::encoded;
use suture_delta::Delta;
use suture_delta::jvm::{Condition, Fact};

use crate::record::Listing;
use crate::refusal::{RESTART, Refusal};

#[derive(Default)]
struct Writer(Vec<u8>);

impl Writer {
    fn number(&mut self, number: u32) {
        self.0.extend(number.to_be_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u32);
        self.0.extend(bytes);
    }

    /// A delta has fewer sections than a count can hold.
    fn list<T>(&mut self, items: &[T], mut item: impl FnMut(&mut Self, &T)) {
        self.0.extend((items.len() as u16).to_be_bytes());
        for own in items {
            item(self, own);
        }
    }
}

/// The request to count old frames again.
pub(crate) fn count(serial: u32) -> Vec<u8> {
    serial.to_be_bytes().into()
}

/// The same, with another search of the heap for the objects that old code has made.
pub(crate) fn search(serial: u32) -> Vec<u8> {
    [count(serial), vec![1]].concat()
}

/// The request to only check the conditions of a change. An older agent can't read it.
pub(crate) fn trial(mut change: Vec<u8>) -> Vec<u8> {
    change.splice(size_of::<u32>()..size_of::<u32>(), [u8::MAX; 4]);
    change
}

/// The request for the URLs from which classes of these packages were loaded. An older agent can't read it.
pub(crate) fn code_sources(serial: u32, packages: &[String]) -> Vec<u8> {
    let mut out = Writer(count(serial));
    out.number(u32::MAX - 1);
    out.list(packages, |out, package| out.bytes(encoded(package).as_bytes()));
    out.0
}

/// The conditions that the agent checks. Those of the delta come first, so they keep their indices.
pub(crate) fn conditions(delta: &Delta) -> Vec<Condition> {
    let stated = delta.meta.kind.classes().into_iter().flat_map(|classes| classes.conditions.clone());
    stated.chain(suture_classes::link_conditions(delta)).collect()
}

fn words(fact: &Fact) -> Vec<String> {
    let all = |words: &[&str]| words.iter().copied().map(encoded).collect();
    match fact {
        Fact::Initialised(class) => all(&["initialised", class]),
        Fact::Objects(class) => all(&["objects", class]),
        Fact::Running(class, method) => all(&["running", class, method]),
        Fact::Proxy(class) => all(&["proxy", class]),
        Fact::AddedField(..) | Fact::AddedMethod(..) => all(&["other-patches"]),
        Fact::NamedModule => all(&["named-module"]),
        Fact::SecurityManager => all(&["security-manager"]),
        // An older agent takes it for any security manager.
        Fact::ReflectionForbidden => all(&["security-manager", "forbids"]),
        Fact::Loaded(class) => all(&["loaded", class]),
        Fact::JavaBefore(version) => all(&["java-before", &version.to_string()]),
        Fact::LacksClass(class) => all(&["lacks-class", class]),
        Fact::LacksMember(class, name, descriptor) => all(&["lacks-member", class, name, descriptor]),
        Fact::OtherLoader(class) => all(&["other-loader", class]),
        Fact::Reflected(class) => all(&["reflected", class]),
        Fact::Reverting => all(&["reverting"]),
    }
}

/// The request to have these patches. `deltas` has those that the agent lacks, by their ids.
pub(crate) fn change(serial: u32, listing: &Listing, deltas: &[(&str, &Delta)]) -> Result<Vec<u8>, Refusal> {
    let mut out = Writer(count(serial));
    out.bytes(&serde_json::to_vec(listing).expect("plain data with text keys"));
    out.list(&listing.patches, |out, patch| {
        out.bytes(patch.id.as_bytes());
        let delta = deltas.iter().find(|(id, _)| *id == patch.id).map(|(_, delta)| *delta);
        let (hosts, added) = delta
            .and_then(|delta| delta.meta.kind.classes())
            .map_or((&[][..], &[][..]), |own| (&own.hosts, &own.added));
        let content = |symbol| delta.and_then(|delta| delta.content(symbol)).unwrap_or_default();
        out.list(hosts, |out, host| {
            out.bytes(content(host.old));
            out.bytes(content(host.new));
            for indices in [&host.after_load, &host.after_link] {
                out.list(indices, |out, index| out.number(*index));
            }
        });
        out.list(added, |out, class| {
            out.bytes(content(class.content));
            out.0.push(class.extends_old.into());
        });
        out.0.push(patch.is_on.into());
    });
    let earlier = listing.earlier(&listing.patches);
    for names in [earlier.methods, earlier.classes, earlier.hosts] {
        // No name in a class file has a semicolon.
        out.bytes(Vec::from_iter(names).join(";").as_bytes());
    }
    for patch in &listing.patches {
        let all =
            deltas.iter().find(|(id, _)| *id == patch.id).map_or_default(|(_, delta)| conditions(delta));
        if all.iter().map(|condition| condition.facts.len()).fold(all.len(), usize::max) > u16::MAX.into() {
            return Err(Refusal::new("unsupported", "the patch needs more than 65,535 checks", RESTART));
        }
        out.list(&all, |out, Condition { function, why, facts, refuses }| {
            out.bytes(format!("{function} {why}").as_bytes());
            out.0.push((*refuses).into());
            out.list(facts, |out, fact| out.list(&words(fact), |out, word| out.bytes(word.as_bytes())));
        });
    }
    Ok(out.0)
}

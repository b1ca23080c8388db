//! Finds the frames that run old code, and the lambdas and objects that can lead to some.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::jvm::Jvm;
use crate::read_back;
use crate::request::Earlier;
use crate::state::STATE;

/// Returns `old_frames` and `made` of the state.
pub fn find(jvm: &Jvm) -> (Vec<String>, Vec<String>) {
    let earlier = STATE.with(|state| (!state.round.on.is_empty()).then(|| state.earlier.clone()));
    let Some(earlier) = earlier else { return Default::default() };
    // A frame may make a lambda just before it ends, so the frames come first.
    let found = read_back::all(jvm).and_then(|()| Ok((frames(jvm, &earlier)?, made(jvm, &earlier)?)));
    found.unwrap_or_else(|_| (alloc::vec![String::new()], Vec::new()))
}

fn frames(jvm: &Jvm, earlier: &Earlier) -> Result<Vec<String>, String> {
    let is_host =
        |class: &str| earlier.hosts.contains(class) || STATE.with(|state| state.host(class).is_some());
    let mut found = Vec::new();
    for (method, count) in jvm.frames()? {
        let Ok((class, name, is_obsolete)) = jvm.method(method) else {
            found.push(String::new());
            continue;
        };
        let name = format!("{class}.{name}");
        if is_obsolete && is_host(&class) || earlier.methods.contains(&name) {
            found.extend(core::iter::repeat_n(name, count));
        }
    }
    Ok(found)
}

/// A search of the heap would stop the JVM for long. So it counts that an object has ever been made, which its class shows.
fn made(jvm: &Jvm, earlier: &Earlier) -> Result<Vec<String>, String> {
    if earlier.methods.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    for (class, name) in jvm.loaded(&|name| name.contains("$$Lambda") || earlier.classes.contains(name))? {
        if earlier.classes.contains(&name) {
            found.extend(jvm.is_initialised(class).then_some(name));
            continue;
        }
        let constants = jvm.constants(class)?;
        let texts = texts(&constants).ok_or("its constants can't be read")?;
        for owner in &texts {
            let start = format!("{owner}.");
            let methods = earlier
                .methods
                .range(start.clone()..)
                .map_while(|own| Some((own, own.strip_prefix(&start)?)));
            found.extend(
                methods.filter(|(_, name)| texts.iter().any(|text| text == name)).map(|own| own.0.clone()),
            );
        }
    }
    found.sort();
    found.dedup();
    Ok(found)
}

/// The texts in a constant pool.
fn texts(pool: &[u8]) -> Option<Vec<String>> {
    let (mut reader, mut texts) = (suture_classfile::Reader(pool.get(2..)?), Vec::new());
    while let Ok(tag) = reader.u8() {
        let len = match tag {
            1 => reader.u16().ok()?,
            7 | 8 | 16 => 2,
            15 => 3,
            3 | 4 | 9..=12 | 17 | 18 => 4,
            5 | 6 => 8,
            _ => return None,
        };
        let content = reader.take(len.into()).ok()?;
        texts.extend((tag == 1).then(|| content.iter().copied().map(char::from).collect()));
    }
    Some(texts)
}

//! The types of fields and methods, as class files spell them.

use alloc::vec::Vec;

/// The types of a method's parameters, and of its result. A malformed one gives fewer parameters.
pub fn split(descriptor: &str) -> (Vec<&str>, &str) {
    let (mut rest, mut parameters) = (descriptor.strip_prefix('(').unwrap_or_default(), Vec::new());
    loop {
        let element = rest.trim_start_matches('[');
        let len = match element.bytes().next() {
            Some(b'L') => element.find(';').map(|end| end + 1),
            Some(b'B'..=b'Z') => Some(1),
            _ => None,
        };
        let Some((parameter, after)) =
            len.and_then(|len| rest.split_at_checked(rest.len() - element.len() + len))
        else {
            return (parameters, rest.strip_prefix(')').unwrap_or("V"));
        };
        parameters.push(parameter);
        rest = after;
    }
}

/// How many slots a value of a type takes.
pub fn slots(of: &str) -> u16 {
    match of {
        "V" => 0,
        "J" | "D" => 2,
        _ => 1,
    }
}

/// How many slots the parameters of a method take.
pub fn parameter_slots(descriptor: &str) -> u16 {
    split(descriptor).0.into_iter().map(slots).fold(0, u16::saturating_add)
}

/// What to add to the opcode of a load, a store or a return for `int` to get the one for a type.
pub fn opcode_offset(of: &str) -> u8 {
    match of {
        "B" | "C" | "I" | "S" | "Z" => 0,
        "J" => 1,
        "F" => 2,
        "D" => 3,
        "V" => 5,
        _ => 4,
    }
}

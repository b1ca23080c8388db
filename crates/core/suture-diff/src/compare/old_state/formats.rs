//! The values that a call of `sprintf` or `snprintf` puts into its text.

use super::graph::Site;
use super::index::{immediate_address, operand_address};
use super::outputs::Version;
use super::tracer::{digest, literal};
use super::values::Value;

/// The arguments that the format of a call uses, or else the format. An unknown format is taken to use those in registers.
pub(super) fn printed(version: Version<'_, '_>, site: Site) -> Vec<Value> {
    let Version { program, function, .. } = version;
    let (name, values) = (program.callee(function, site), program.values(function));
    let call = &values.calls[&site];
    // The fortified variants get a flag and the size of the buffer before the format.
    let position = 1 + usize::from(name.contains("snprintf")) + 2 * usize::from(name.ends_with("_chk"));
    let format = program.graph(function).code.iter().find_map(|instruction| {
        let address = immediate_address(program.side, instruction)
            .or_else(|| operand_address(program.side, instruction))?;
        literal(program.side, address).filter(|text| call.arguments[position] == [digest(text)])
    });
    match format {
        Some(text) if arity(text) == 0 => vec![call.arguments[position].clone()],
        Some(text) => {
            call.arguments[position + 1..].iter().chain(&call.pushed).take(arity(text)).cloned().collect()
        }
        None => call.arguments[position..].to_vec(),
    }
}

/// How many integers and pointers a format takes (C17, 7.21.6.1).
fn arity(format: &[u8]) -> usize {
    let (mut count, mut is_conversion) = (0, false);
    for byte in format {
        if is_conversion {
            count += usize::from(b"*cdinopsuxX".contains(byte));
            is_conversion = b"*.-+ #'$0123456789hjlLqtz".contains(byte);
        } else {
            is_conversion = *byte == b'%';
        }
    }
    count
}

#[cfg(test)]
mod tests {
    #[test]
    fn widths_count_as_arguments_and_floats_do_not() {
        let formats = ["", "%", "%%s", "%s:%ld", "%-*.*s", "%5.2f %m %zu", "%%%02hhx"];
        assert_eq!(formats.map(|format| super::arity(format.as_bytes())), [0, 0, 0, 2, 3, 1, 1]);
    }
}

//! The values that a call of `sprintf` or `snprintf` puts into its text.

use iced_x86::Register;

use super::arities::ARGUMENTS;
use super::graph::Site;
use super::index::{immediate_address, operand_address};
use super::outputs::Version;
use super::tracer::{digest, literal};
use super::values::Value;

/// The number of a call's argument with the format, and that format if it is a literal.
fn format<'d>(version: Version<'_, 'd>, site: Site) -> (usize, Option<&'d [u8]>) {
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
    (position, format)
}

/// The registers with the numbers that a call prints.
pub(super) fn numbers(version: Version<'_, '_>, site: Site) -> Vec<Register> {
    let (position, format) = format(version, site);
    let all = conversions(format.unwrap_or_default()).into_iter().zip(&ARGUMENTS[position + 1..]);
    all.filter(|(letter, _)| !b"*nps".contains(letter)).map(|(_, register)| *register).collect()
}

/// The arguments that the format of a call uses, or else the format. An unknown format is taken to use those in registers.
pub(super) fn printed(version: Version<'_, '_>, site: Site) -> Vec<Value> {
    let ((position, format), values) = (format(version, site), version.program.values(version.function));
    let call = &values.calls[&site];
    match format.map(|text| conversions(text).len()) {
        Some(0) => vec![call.arguments[position].clone()],
        Some(count) => {
            call.arguments[position + 1..].iter().chain(&call.pushed).take(count).cloned().collect()
        }
        None => call.arguments[position..].to_vec(),
    }
}

/// The letter of each integer and pointer that a format takes (C17, 7.21.6.1).
fn conversions(format: &[u8]) -> Vec<u8> {
    let (mut found, mut is_conversion) = (Vec::new(), false);
    for byte in format {
        if is_conversion {
            found.extend(b"*cdinopsuxX".contains(byte).then_some(byte));
            is_conversion = b"*.-+ #'$0123456789hjlLqtz".contains(byte);
        } else {
            is_conversion = *byte == b'%';
        }
    }
    found
}

#[cfg(test)]
mod tests {
    #[test]
    fn widths_count_as_arguments_and_floats_do_not() {
        let formats = ["", "%", "%%s", "%s:%ld", "%-*.*s", "%5.2f %m %zu", "%%%02hhx"];
        assert_eq!(formats.map(|format| super::conversions(format.as_bytes()).len()), [0, 0, 0, 2, 3, 1, 1]);
    }
}

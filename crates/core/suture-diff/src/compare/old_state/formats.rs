//! The values that a call of `sprintf` or `snprintf` puts into its text.

use super::code::Function;

use super::graph::Site;
use super::index::{immediate_address, operand_address};
use super::outputs::Version;
use super::tracer::{digest, literal};
use super::values::Value;
use crate::arch::{Op, Register};
use crate::formulas::{Formula, Formulas};

const FLOAT_LETTERS: &[u8] = b"aAeEfFgG";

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

/// The numbers that a call prints.
pub(super) fn numbers(
    version: Version<'_, '_>,
    site: Site,
    formulas: &mut Formulas<Function<'_, '_>>,
) -> Vec<Formula> {
    let ((position, format), graph) = (format(version, site), version.graph());
    let mut registers = [Register::ARGUMENTS[position + 1..].iter(), Register::FLOATS.iter()];
    let mut slots = (graph.depths()[site]..).step_by(8);
    let writer = |slot: i64| {
        (0..site).rfind(|at| match graph.code[*at].op() {
            Op::Push => graph.depths()[*at] == slot + 8,
            _ => graph.code[*at].is_memory(0) && graph.slot(*at) == Some(slot),
        })
    };
    let number = |letter: u8| {
        let value = match registers[usize::from(FLOAT_LETTERS.contains(&letter))].next() {
            Some(register) => formulas.held(site, *register),
            None => formulas.written(writer(slots.next()?)?),
        };
        (!b"*nps".contains(&letter)).then_some(value)
    };
    conversions(format.unwrap_or_default()).into_iter().filter_map(number).collect()
}

/// The arguments that the format of a call uses, or else the format. An unknown format is taken to use those in registers.
pub(super) fn printed(version: Version<'_, '_>, site: Site) -> Vec<Value> {
    let ((position, format), values) = (format(version, site), version.values());
    let call = &values.calls[&site];
    match format.map(|text| conversions(text).iter().filter(|letter| !FLOAT_LETTERS.contains(letter)).count())
    {
        Some(0) => vec![call.arguments[position].clone()],
        Some(count) => {
            call.arguments[position + 1..].iter().chain(&call.pushed).take(count).cloned().collect()
        }
        None => call.arguments[position..].to_vec(),
    }
}

/// The letter of each argument that a format takes (C17, 7.21.6.1).
fn conversions(format: &[u8]) -> Vec<u8> {
    let (mut found, mut is_conversion) = (Vec::new(), false);
    for byte in format {
        if is_conversion {
            found.extend((b"*cdinopsuxX".contains(byte) || FLOAT_LETTERS.contains(byte)).then_some(byte));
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
    fn widths_count_as_arguments() {
        let formats = ["", "%", "%%s", "%s:%ld", "%-*.*s", "%5.2f %m %zu", "%%%02hhx"];
        assert_eq!(formats.map(|format| super::conversions(format.as_bytes()).len()), [0, 0, 0, 2, 3, 2, 1]);
    }
}

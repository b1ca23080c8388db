//! Recovers the values that `-ldflags -X` gave to a release. With `-trimpath`, Go doesn't record them.

use suture_elf::Build;

use crate::link_map::{Form, Id, Kind};
use crate::program::Program;

/// The string variables of `rebuilt` that begin with another value in `released`, each with that value.
///
/// Such values move data but no code. So the instruction that refers to a variable shows its place in a stripped file too.
pub fn stamps(rebuilt: &Build<'_>, released: &Build<'_>) -> Vec<(String, String)> {
    let code = |build: &Build<'_>| build.section(".text").map(|section| (section.address, section.size));
    let Some(program) = Program::read(rebuilt).ok().filter(|_| code(rebuilt) == code(released)) else {
        return Vec::new();
    };
    let strings = program.symbols().filter(|(_, symbol)| {
        symbol.kind == Kind::Variable
            && !crate::names::is_runtime(symbol.name)
            && program.facts.variables.get(symbol.name).is_some_and(|kind| kind == "string")
    });
    let changed = strings.filter_map(|(id, symbol)| {
        let value = text(released, symbol.address.wrapping_add_signed(shift(&program, released, id)?))?;
        (text(rebuilt, symbol.address).unwrap_or_default() != value)
            .then(|| (symbol.name.to_owned(), value.to_owned()))
    });
    changed.collect()
}

/// How far a variable has moved in the release.
fn shift(program: &Program<'_, '_>, released: &Build<'_>, variable: Id) -> Option<i64> {
    let mut users = program.users(variable).iter().map(|user| program.symbol(*user));
    let field = users.find_map(|user| {
        let found =
            user.references.iter().find(|found| found.target == variable && found.form == Form::Relative)?;
        Some(user.address + u64::from(found.offset))
    })?;
    let [before, after] = [program.build, released]
        .map(|build| build.read(field, 4)?.first_chunk().copied().map(i32::from_le_bytes));
    Some(i64::from(after?) - i64::from(before?))
}

/// The string whose header is at an address.
pub(crate) fn text<'d>(build: &Build<'d>, header: u64) -> Option<&'d str> {
    match build.read_u64(header.checked_add(8)?)? {
        0 => Some(""),
        len => str::from_utf8(build.read(build.read_u64(header)?, len)?).ok(),
    }
}

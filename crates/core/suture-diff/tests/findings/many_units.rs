//! Comparing a large structure that every unit describes must take linear work.
//!
//! Each comparison of two types allocates, so allocations count the work. Unlike CPU time, their
//! number does not depend on what else the machine does.

use std::fmt::Write;

use suture_diff::types::{FunctionPair, LayoutChange, Units, Variables, compare_layouts};
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_test_support::{Program, compile_all};

const PARTS: usize = 24;

/// A structure of many parts that lead back to it, and `units` files that use it; some only know
/// its name.
fn program(units: usize, is_fixed: bool) -> Program {
    let mut header = "struct big;\n".to_owned();
    for part in 0..PARTS {
        let next = (part + 1) % PARTS;
        writeln!(
            header,
            "struct part{next}; struct part{part} {{ int n; struct big *owner; struct part{next} *next; }};"
        )
        .unwrap();
    }
    header += if is_fixed { "struct big { long added;" } else { "struct big {" };
    (0..PARTS).for_each(|part| write!(header, " struct part{part} p{part};").unwrap());
    header += " };\n";
    let function = |unit: usize| {
        let name = "#include \"big.h\"\n";
        let part = unit % PARTS;
        let body =
            if unit.is_multiple_of(4) { format!("b->p{part}.n") } else { format!("b->p{part}.next->n") };
        (format!("u{unit}.c"), format!("{name}int use{unit}(struct big *b) {{ return {body}; }}\n"))
    };
    let opaque = |unit: usize| {
        let code = format!(
            "struct big; struct box {{ struct big *in; }};\nstruct big *open{unit}(struct box *b) {{ return b->in; }}\n"
        );
        (format!("o{unit}.c"), code)
    };
    let main = ("main.c".to_owned(), "int main(void) { return 0; }\n".to_owned());
    let mut files: Vec<_> = (0..units).flat_map(|unit| [function(unit), opaque(unit)]).collect();
    files.extend([("big.h".to_owned(), header), main]);
    let files: Vec<_> = files.iter().map(|(name, code)| (name.as_str(), code.as_str())).collect();
    compile_all("gcc", &["-g", "-O1"], &files)
}

/// The changes, and the number of allocations.
fn compared(units: usize) -> (Vec<LayoutChange>, u64) {
    let programs = [program(units, false), program(units, true)];
    let builds = programs.each_ref().map(|program| Build::parse(&program.bytes).unwrap());
    let sections = builds.each_ref().map(|build| DebugSections::load(build).unwrap());
    let [old, new] = sections.each_ref().map(|sections| DebugInfo::new(sections).unwrap());
    let is_used = |name: &str| name.starts_with("use") || name.starts_with("open");
    let find = |build: &Build<'_>, name: &str| {
        build.symbols().iter().find(|symbol| symbol.name == name).map(|symbol| symbol.address)
    };
    let names = builds[1].symbols().iter().map(|symbol| symbol.name).filter(|name| is_used(name));
    let pair = |name| FunctionPair { old: find(&builds[0], name), new: find(&builds[1], name).unwrap() };
    let functions: Vec<_> = names.map(pair).collect();
    assert_eq!(functions.len(), 2 * units);
    let mut found = Vec::new();
    let counted = allocation_counter::measure(|| {
        found = compare_layouts(
            (&old, &new),
            &functions,
            &Variables::default(),
            &str::to_owned,
            &Units::default(),
        )
        .unwrap();
    });
    (found, counted.count_total)
}

#[test]
fn a_large_structure_in_many_units_costs_what_the_units_do() {
    const TIMES: u64 = 8;
    let ((few, short), (many, long)) = (compared(8), compared(8 * TIMES as usize));
    let names =
        |found: &[LayoutChange]| found.iter().map(|change| change.type_name.clone()).collect::<Vec<_>>();
    assert_eq!((names(&few), names(&many)), (vec!["big".to_owned()], vec!["big".to_owned()]));
    // With the square of the units it would be 64 times as much.
    assert!(long < short * TIMES * 2, "{TIMES} times the units take {long} allocations in place of {short}");
}

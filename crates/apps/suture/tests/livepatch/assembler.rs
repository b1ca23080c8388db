//! Assembly functions without type or size are replaced, and an unnamed counter keeps its value.

use crate::libraries::go_through;
use crate::support::{Pair, Target};

fn ask(target: &mut Target, is_new: bool, count: &mut u32) {
    *count += 1;
    let answer = if is_new { "501 3117 521 1022" } else { "500 3244 510 1010" };
    assert_eq!(target.ask("500"), format!("{answer} {count}"));
}

fn whole_scenario(compiler: &str) {
    let pair = Pair::build("c/assembler.c", compiler);
    let report = pair.diff();
    let names = report["changed"].as_array().unwrap().iter().map(|f| f["name"].as_str().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    assert_eq!(names, ["bounded", "counted", "own", "typed"], "{report}");
    let (mut target, mut count) = (pair.start(), 0);
    ask(&mut target, false, &mut count);
    go_through(&pair, &mut target, |target, _, is_new| ask(target, is_new, &mut count));
}

#[test]
fn functions_without_type_or_size() {
    whole_scenario("gcc -O2");
}

#[test]
fn functions_without_type_or_size_at_a_fixed_address() {
    whole_scenario("clang -O2 -no-pie -fno-pie -fuse-ld=lld");
}

//! Code models other than the small one: data that is found by 64 bits, or by its distance from the
//! global offset table.

use crate::libraries::go_through;
use crate::support::Pair;

/// Expected counters of `models.c`.
#[derive(Default)]
struct Counted {
    calls: i32,
    sum: i32,
    small: i32,
    /// How often the function that the fix adds was called.
    begun: i32,
}

fn model(compiler: &str) {
    let pair = Pair::build("c/models.c", compiler);
    pair.diff();
    let mut target = pair.start();
    let mut counted = Counted::default();
    go_through(&pair, &mut target, |target, verb, is_new| {
        if verb == "apply" {
            counted.begun = 0;
        }
        for (x, name, kind) in [(3, "three", "odd"), (12, "four", "even")] {
            counted.calls += 1;
            counted.sum += x;
            let (words, answer) = if is_new {
                let called = if x & 8 == 0 { 3 * x + 40 + counted.begun } else { 2 * x };
                counted.begun += i32::from(x & 8 == 0);
                (format!("new {name} {kind}"), ((x & 7) + 1) * 1000 + called)
            } else {
                (format!("old {name}"), ((x & 3) + 1) * 10 + 2 * x)
            };
            counted.small += x;
            let Counted { calls, sum, small, .. } = counted;
            let expected = format!("{words} {answer}, {} {sum} {calls} {small} 56", sum + 6);
            assert_eq!(target.ask(&x.to_string()), expected, "{compiler}");
        }
    });
}

macro_rules! models {
    ($($name:ident: $compilers:expr;)*) => {
        $(#[test] fn $name() { $compilers.into_iter().for_each(model); })*
    };
}

models! {
    medium: ["gcc -O2 -mcmodel=medium", "clang -O2 -mcmodel=medium -fPIE -pie"];
    medium_fixed_address: ["gcc -O1 -mcmodel=medium -no-pie -fno-pie", "clang -O2 -mcmodel=medium -no-pie -fno-pie"];
    large: ["gcc -O2 -mcmodel=large -fPIE -pie", "clang -O0 -mcmodel=large -fPIC -pie"];
    large_fixed_address: ["gcc -O0 -mcmodel=large -no-pie -fno-pie", "clang -O2 -mcmodel=large -no-pie -fno-pie"];
    more_than_2_gib_away: ["gcc -O2 -mcmodel=medium -DAWAY=0xa0000000", "gcc -O2 -mcmodel=medium -no-pie -fno-pie -DAWAY=0xa0000000"];
}

//! A change is refused if new code would misread live pointers to constants or functions, or values
//! in an old representation. It is allowed if no pointer was kept.

use crate::statics::codes;
use crate::support::{Pair, Target};

#[test]
fn a_change_that_leaves_stale_pointers_is_refused() {
    for (options, told) in [
        ("gcc -O2 -DGROWN", "constant-grown prices"),
        ("clang -O1 -DGROWN", "constant-grown prices"),
        ("gcc -O0 -DGROWN", "constant-grown prices"),
        ("gcc -O2 -DMOVED", "initialiser-changed commands"),
        ("clang -O2 -DMOVED", "initialiser-changed commands"),
        ("gcc -O2 -DLABELS", "unresolved-reference coroutine"),
        ("gcc -O1 -no-pie -DLABELS", "unresolved-reference coroutine"),
        ("gcc -O2 -DNUMBERS", "type-layout-changed enum { IDLE, … }"),
        ("clang -O2 -DNUMBERS", "type-layout-changed enum { IDLE, … }"),
        ("gcc -O2 -DTHREAD", "type-layout-changed float"),
        ("clang -O2 -DSHRUNK", "type-layout-changed mode"),
        ("clang -O2 -fuse-ld=lld -Wl,--icf=all -DFOLDED", "unresolved-reference doubled"),
        ("gcc -O2 -DRENAMED", "unresolved-reference on_message"),
    ] {
        let ran = Pair::build("c/kept.c", options).try_diff(&[]);
        assert_eq!((codes(&ran), ran.exit), (vec![told.to_owned()], Some(3)), "{options}: {ran:?}");
    }
}

#[test]
fn a_variable_that_would_have_to_move_is_refused() {
    let ran = Pair::build("c/kept.c", "clang -O1 -DALIGNED").try_diff(&[]);
    let told = codes(&ran);
    assert_eq!(ran.exit, Some(3), "{ran:?}");
    assert!(
        !told.is_empty() && told.iter().all(|one| one.starts_with("unresolved-reference sums")),
        "{told:?}"
    );
}

/// A table that code only reads grows, a limit is raised, and a function with a table of its own
/// labels changes.
fn unreferenced_objects_change(compiler: &str) {
    let pair = Pair::build("c/kept.c", &format!("{compiler} -DREAD -DRAISED -DJUMPS"));
    pair.diff();
    let mut target = pair.start();
    let ask = |target: &mut Target, word: &str| {
        let answer = target.ask(word);
        let values: Vec<i64> = answer.split(' ').map(|value| value.parse().unwrap()).collect();
        // The limit, the price, the jump.
        [values[1], values[2], values[4]]
    };
    let old = |target: &mut Target| {
        assert_eq!([ask(target, "4"), ask(target, "11")], [[4, -1, 8], [9, -1, 33]]);
    };
    let new = |target: &mut Target| {
        assert_eq!([ask(target, "4"), ask(target, "11")], [[4, 50, 108], [11, -1, 133]]);
    };
    old(&mut target);
    for (verb, is_new) in
        [(&["apply"][..], true), (&["toggle", "off"], false), (&["toggle", "on"], true), (&["revert"], false)]
    {
        assert_eq!(pair.operate(verb, &target, &[]).outcome(), "done");
        if is_new { new(&mut target) } else { old(&mut target) }
    }
}

#[test]
fn objects_without_live_pointers_change() {
    unreferenced_objects_change("gcc -O2");
}

#[test]
fn objects_without_live_pointers_change_not_optimised() {
    unreferenced_objects_change("clang -O0");
}

#[test]
fn a_function_that_is_gone_is_refused_if_its_address_was_kept() {
    for compiler in ["gcc -O2", "clang -O1 -no-pie"] {
        for how in ["REGISTERED", "LISTED"] {
            let pair = Pair::build("c/partners.c", &format!("{compiler} -D{how}"));
            assert_eq!(codes(&pair.try_diff(&[])), ["unresolved-reference debugging"], "{compiler} {how}");
            assert_eq!(pair.try_diff(&["--ignore-symbol", "debugging"]).exit, Some(0), "{compiler} {how}");
        }
        Pair::build("c/partners.c", &format!("{compiler} -DCALLED")).diff();
    }
}

#[test]
fn an_instance_that_is_gone_is_refused_and_one_that_only_prints_is_not() {
    let options = "--check-cfg cfg(instance,banner) -C opt-level=2";
    for symbols in ["", "-Zunstable-options -C symbol-mangling-version=legacy"] {
        let ran = Pair::build_rust("rust/partners.rs", &format!("{options} --cfg instance {symbols}"))
            .try_diff(&[]);
        let told = codes(&ran);
        assert!(told.len() == 1 && told[0].starts_with("unresolved-reference fixture::handle"), "{ran:?}");
    }
    let ran = Pair::build_rust("rust/partners.rs", &format!("{options} --cfg banner")).try_diff(&[]);
    assert!(codes(&ran).iter().any(|told| told.contains("Raw as core::fmt::Display>::fmt")), "{ran:?}");
    Pair::build_rust("rust/partners.rs", options).diff();
}

#[test]
fn a_type_that_gets_another_id_is_refused() {
    let options = "--check-cfg cfg(before,renamed) -C opt-level=2";
    let rust = ["before", "renamed"]
        .map(|how| Pair::build_rust("rust/type_ids.rs", &format!("{options} --cfg {how}")));
    let cpp =
        ["g++ -O2 -DNAMESPACE", "clang++ -O2"].map(|compiler| Pair::build("cpp/versioned.cpp", compiler));
    for pair in cpp.iter().chain(&rust) {
        let ran = pair.try_diff(&[]);
        assert!(codes(&ran).iter().any(|told| told.starts_with("type-identity-changed")), "{ran:?}");
    }
    Pair::build_rust("rust/type_ids.rs", options).diff();
}

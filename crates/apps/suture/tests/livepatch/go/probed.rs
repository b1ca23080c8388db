//! Uprobes on the entries of replaced functions, set before a patch or after it.

use super::{DEBIAN, INSTALLED, changed, done};
use crate::probes::{At, Probes};
use crate::surroundings::require_root;

/// One function for each prologue.
const PROLOGUES: &str = r#"package main
import ("bufio"; "fmt"; "os")
func leaf(all []int, at int) int { return all[at] + «1|2» }
func small(n int) int { var all [2]int; return leaf(all[:], n) + «10|20» }
func large(n int) int { var all [99]int; return leaf(all[:], n) + «100|200» }
func huge(n int) int { var all [9999]int; return leaf(all[:], n) + «1000|2000» }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(small(1), large(1), huge(1)) } }
"#;

fn switches(version: &str) {
    const OLD: &str = "11 101 1001";
    const NEW: &str = "22 202 2002";
    require_root();
    let (pair, built) = changed(version, PROLOGUES, "");
    assert_eq!(built.exit, Some(0), "{built:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("ask"), OLD);
    done(&pair, &["apply"], &target);
    let probes = Probes::set(&pair.old, &["main.leaf", "main.small", "main.large", "main.huge"], At::Entry);
    assert_eq!(target.ask("ask"), NEW);
    for (verb, answer) in [("revert", OLD), ("apply", NEW)] {
        done(&pair, &[verb], &target);
        assert_eq!(target.ask("ask"), answer);
    }
    // A function starts again after its stack has grown.
    assert!(probes.hits().iter().all(|hits| *hits >= 3), "{:?}", probes.hits());
    probes.enable("0");
    assert_eq!(target.ask("ask"), NEW);
}

#[test]
fn probes_on_replaced_functions_count_in_go() {
    [DEBIAN, INSTALLED].into_iter().for_each(switches);
}

//! A bound of the search for old state gives a doubt.

use super::{INSTALLED, changed};

const LOGOUT: &str = r#"package main
import ("bufio"; "os")
type session struct{ rights int }
var own = &session{7}
func fourth(own *session) int { STORE; return own.rights }
func third(own *session, key int) int { if key > 3 { return fourth(own) + 1 }; return 0 }
func second(own *session, key int) int { if key > 2 { return third(own, key) + 1 }; return 0 }
func first(own *session, key int) int { if key > 1 { return second(own, key) + 1 }; return 0 }
func logOut(own *session, key int) { «|first(own, key);» println(own.rights) }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { logOut(own, len(lines.Text())) } }
"#;

#[test]
fn a_store_beyond_the_compared_callees_is_a_doubt() {
    for (store, expected) in [("", "none-found"), ("own.rights = 0", "unknown")] {
        let (_, built) = changed(INSTALLED, &LOGOUT.replace("STORE", store), "");
        assert_eq!(built.json["old_state"], expected, "{built:?}");
        assert_eq!(built.json["notes"].to_string().contains("leads to main.fourth"), expected == "unknown");
    }
}

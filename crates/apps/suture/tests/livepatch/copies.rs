//! A library that is loaded more than once, or that is closed and opened again.

use std::path::PathBuf;

use crate::support::{Pair, Ran, Target, compilation, root, run};

/// `copies_host.c` with files that are copies of the library.
struct Host {
    pair: Pair,
    target: Target,
    /// How often each copy was asked.
    calls: Vec<u32>,
}

impl Host {
    fn start() -> Self {
        let pair = Pair::build("c/copies.c", "gcc -O2 -shared -fPIC");
        pair.diff();
        let host = pair.directory().join("host");
        run(&mut compilation("gcc -O2", &host, &root().join("fixtures/c/copies_host.c")));
        let target = Target::start(std::process::Command::new(&host));
        Self { pair, target, calls: Vec::new() }
    }

    fn file(&self, name: &str) -> PathBuf {
        let file = self.pair.directory().join(name);
        if !file.exists() {
            std::fs::copy(&self.pair.old, &file).unwrap();
        }
        file
    }

    /// `open` or `apart`, the latter in a namespace of its own. Returns the number of the copy.
    fn open(&mut self, how: &str, name: &str) -> usize {
        let file = self.file(name);
        let number = self.target.ask(&format!("{how} {}", file.display()));
        self.calls.push(0);
        assert_eq!(number, (self.calls.len() - 1).to_string());
        self.calls.len() - 1
    }

    fn close(&mut self, copy: usize) {
        assert_eq!(self.target.ask(&format!("close {copy}")), "0");
    }

    /// Whether new code runs in a copy. Each has its own variables.
    fn is_new(&mut self, copy: usize) -> bool {
        self.calls[copy] += 1;
        let answer = self.target.ask(&format!("work {copy}"));
        let words: Vec<&str> = answer.split(' ').collect();
        assert_eq!(words[1], self.calls[copy].to_string(), "{answer}");
        assert!(["old", "new"].contains(&words[0]), "{answer}");
        words[0] == "new"
    }

    fn suture(&self, verb: &[&str]) -> Ran {
        self.pair.operate(verb, &self.target, &[])
    }

    fn done(&self, verb: &[&str]) {
        let ran = self.suture(verb);
        assert_eq!((ran.outcome(), ran.exit), ("done", Some(0)), "{verb:?}: {ran:?}");
    }

    fn state(&self) -> String {
        self.pair.state(&self.target)
    }
}

#[test]
fn all_copies_of_a_library_are_patched_together() {
    let mut host = Host::start();
    let copies = [host.open("open", "a.so"), host.open("open", "b.so"), host.open("apart", "a.so")];
    for (verb, is_new, state) in [
        (&["apply"][..], true, "on"),
        (&["toggle", "off"], false, "off"),
        (&["toggle", "on"], true, "on"),
        (&["revert"], false, "none"),
        (&["apply", "--dark"], false, "dark"),
        (&["apply"], true, "on"),
    ] {
        host.done(verb);
        assert_eq!(copies.map(|copy| host.is_new(copy)), [is_new; 3], "{verb:?}");
        assert_eq!(host.state(), state, "{verb:?}");
    }
    assert_eq!(host.suture(&["apply"]).outcome(), "already");

    // After another copy is loaded, the reported state covers all copies, and the new one can be
    // patched.
    let late = host.open("open", "c.so");
    assert!(!host.is_new(late));
    assert_eq!(host.state(), "partly");
    let ran = host.suture(&["toggle", "on"]);
    assert_eq!((ran.code(), ran.exit), ("some-copies", Some(4)), "{ran:?}");
    assert!(ran.json["results"][0]["reason"].as_str().unwrap().contains("c.so at 0x"), "{ran:?}");
    host.done(&["apply"]);
    assert!(host.is_new(late) && host.is_new(copies[0]));
    assert_eq!(host.state(), "on");
    host.done(&["revert"]);
    assert!(!host.is_new(late) && !host.is_new(copies[2]));
}

/// New imports are resolved in the namespace of the patched module.
#[test]
fn a_namespace_has_its_own_libraries() {
    let mut host = Host::start();
    let copy = host.open("apart", "a.so");
    let expected = host.target.ask("random 7");
    host.done(&["apply"]);
    assert_eq!(host.target.ask(&format!("seed {copy} 7")), "done");
    host.target.ask("random 99");
    assert_eq!(host.target.ask(&format!("work {copy}")), format!("new 1 101 {expected}"));
}

#[test]
fn a_library_that_is_closed_takes_its_patch_along() {
    let mut host = Host::start();
    for name in ["a.so", "b.so"] {
        let copy = host.open("open", name);
        host.done(&["apply"]);
        assert!(host.is_new(copy));
        // It comes back where it was, or another copy does, or nothing.
        host.close(copy);
        assert_eq!(host.state(), "none");
        let copy = host.open("open", "a.so");
        assert_eq!((host.is_new(copy), host.state().as_str()), (false, "none"));
        let ran = host.suture(&["toggle", "off"]);
        assert_eq!((ran.code(), ran.exit), ("not-applied", Some(4)), "{ran:?}");
        assert_eq!(host.suture(&["revert"]).outcome(), "already");
        host.done(&["apply", "--dark"]);
        host.close(copy);
        let copy = host.open("open", "b.so");
        host.done(&["apply"]);
        assert!(host.is_new(copy));
        host.done(&["toggle", "off"]);
        host.close(copy);
        let copy = host.open("open", "b.so");
        let ran = host.suture(&["toggle", "on"]);
        assert_eq!((ran.code(), host.is_new(copy)), ("not-applied", false), "{ran:?}");
        host.close(copy);
        assert_eq!(host.suture(&["revert"]).outcome(), "already", "there is nothing to take back");
        assert_eq!(host.suture(&["apply"]).code(), "wrong-build");
    }
}

/// A server that loads its modules anew, in another order: each lies where the other was.
#[test]
fn copies_may_change_places() {
    let mut host = Host::start();
    let first = [host.open("open", "a.so"), host.open("open", "b.so")];
    host.done(&["apply"]);
    for copy in first {
        host.close(copy);
    }
    let second = [host.open("open", "b.so"), host.open("open", "a.so")];
    assert_eq!((second.map(|copy| host.is_new(copy)), host.state().as_str()), ([false; 2], "none"));
    host.done(&["apply"]);
    assert_eq!(second.map(|copy| host.is_new(copy)), [true; 2]);
    host.close(second[0]);
    assert_eq!((host.is_new(second[1]), host.state().as_str()), (true, "on"));
    host.done(&["revert"]);
    assert!(!host.is_new(second[1]));
}

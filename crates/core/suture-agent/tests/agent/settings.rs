//! The settings of an agent in a fleet.

use suture_agent::{ServerOptions, Settings, Source};

use crate::node::SERVER;

#[test]
fn options_replace_single_keys_and_no_rule_is_needed() {
    let options = ServerOptions { urls: vec!["https://127.0.0.1:2".to_owned()], ..ServerOptions::default() };
    let settings = Settings::parse_with(&format!("version = 1\n{SERVER}"), &options).unwrap();
    let Source::Server(server) = settings.source else { panic!("no server") };
    assert_eq!((server.urls, server.ca, settings.patches.len()), (options.urls, "ca.pem".into(), 1));
}

#[test]
fn mistakes_are_named() {
    let checkpoint = "[[patch]]\nbundle = '*'\n[patch.checkpoint]\n";
    for (text, expected) in [
        (format!("unverified = true\n{SERVER}"), "line 2, column 14: `unverified` would"),
        (format!("folder = 'x'\n{SERVER}"), "remove `folder`"),
        (SERVER.replace("https", "http"), "doesn't begin with https://"),
        (SERVER.replace("ca =", "token_file ="), "give --ca"),
        ("[server]".to_owned(), "give --server"),
        (format!("folder = 'x'\n{checkpoint}preset = 'redis'"), "only an agent with a server"),
        (format!("{SERVER}{checkpoint}"), "line 7, column 1: a checkpoint has either"),
        (format!("{SERVER}{checkpoint}preset = 'redis'\nrestore = []"), "is empty"),
        (format!("{SERVER}{checkpoint}command = ['x']\nfile = 'x'"), "belong to a `preset`"),
    ] {
        let error = Settings::parse(&format!("version = 1\n{text}")).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

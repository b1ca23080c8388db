//! Takes `Log4Shell` out of a running application of Spring Boot, in whose jar log4j is nested.
//!
//! The probe names a port of this test on loopback, which only counts connections and closes them.

use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::mpsc;

use crate::http::Connection;
use crate::patch::json;
use crate::program::{Running, free_port};

#[test]
#[ignore = "builds an application with Maven: make real"]
fn a_lookup_in_a_logged_text_reaches_no_server() {
    let (directory, port) = (tempfile::tempdir().unwrap(), free_port());
    let here = directory.path();
    let mut build = Command::new("sh");
    build.args([
        "-ec",
        r#"cp "$0"/* .; mvn --batch-mode --quiet package"#,
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fixtures/jvm/shop"),
    ]);
    assert!(build.current_dir(here).status().unwrap().success());
    let mut java = Command::new("java");
    java.args(["-jar", "target/shop.jar", "--server.address=127.0.0.1", &format!("--server.port={port}")]);
    let shop = Running::server(java.current_dir(here).stdout(Stdio::null()), port);

    let (listener, (tell, lookups)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let search = format!("/?for=$%7Bjndi:ldap://{}/a%7D", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().take(100).try_for_each(|_connection| tell.send(())));
    // It stays open all the time. A lookup is over before the answer comes.
    let mut connection = Connection::open(port);
    let mut looks_up = || {
        assert_eq!(connection.get(&search).unwrap().body, b"nothing found");
        lookups.try_iter().count() > 0
    };
    assert!(looks_up());

    let pid = shop.pid().to_string();
    let fix = "--installed log4j-core-2.14.1.jar --to 2.17.1 --class JndiManager --value JndiManager.context=null -o fix.delta";
    json(here, 0, &["build", "--pid", &pid].into_iter().chain(fix.split(' ')).collect::<Vec<_>>());
    for (verb, is_open) in [("apply", false), ("revert", true), ("apply", false)] {
        json(here, 0, &[verb, "fix.delta", "--pid", &pid]);
        assert_eq!(looks_up(), is_open, "after {verb}");
    }
}

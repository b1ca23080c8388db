//! Draining at a real HAProxy and a real nginx.

mod haproxy;
mod nginx;
mod real_haproxy;
mod requests;

use std::time::{Duration, Instant};

use suture_server::traffic::{Balancer, Result, Settings};

fn open(settings: &str) -> Box<dyn Balancer> {
    toml::from_str::<Settings>(settings).unwrap().open().unwrap()
}

#[track_caller]
fn assert_fails<T>(outcome: Result<T>, expected: &str) {
    let error = outcome.err().expect(expected).to_string();
    assert!(error.contains(expected), "{error}");
}

#[track_caller]
fn wait_until(mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_mins(1), "it never happened");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn wrong_settings_are_refused() {
    let read = toml::from_str::<Settings>;
    assert!(
        read("kind = 'haproxy'\nsocket = 's'\nbackend = 'b'").unwrap_err().message().contains("`backends`")
    );
    for (settings, expected) in [
        ("kind = 'haproxy'\nsocket = 'tcp://host:1'", "HOST:PORT"),
        ("kind = 'haproxy'\nsocket = ''", "HOST:PORT"),
        ("kind = 'nginx'\nfile = 'missing'\npid_file = 'p'", "`missing`: No such file"),
        ("kind = 'nginx'\nfile = '.'\npid_file = 'p'", "not a file"),
        ("kind = 'nginx'\nfile = 'f'\npid_file = 'p'\ncommand = []", "must name a program"),
    ] {
        assert_fails(read(settings).unwrap().open(), expected);
    }
}

//! HAProxy's runtime API.

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::real_haproxy::{Haproxy, free_address};
use crate::requests::Nodes;
use crate::{assert_fails, open};

fn settings(socket: impl std::fmt::Display) -> String {
    format!("kind = 'haproxy'\nsocket = '{socket}'\n")
}

/// A backend with the servers `a` and `b`, and a frontend for it.
fn pair(name: &str) -> String {
    let (front, node) = (free_address(), free_address());
    format!("listen {name}\n bind {front}\n server a {node}\n server b {node}\n")
}

#[test]
fn no_request_fails_while_a_node_is_drained_and_restored() {
    let (nodes, front, admin) = (Nodes::start(), free_address(), free_address());
    let [a, b] = nodes.addresses;
    let haproxy = Haproxy::start(&format!(
        "global\n stats socket {admin} level admin\nlisten web\n bind {front}\n server a {a} weight 3\n server b {b}"
    ));
    nodes.drain_under_load(front, &settings(haproxy.socket.display()));
    nodes.drain_under_load(front, &settings(admin));
    assert_eq!(haproxy.states(), ["UP 3", "UP 1"]);
}

#[test]
fn state_and_weight_are_restored_and_maintenance_stays() {
    let haproxy = Haproxy::start(&pair("web"));
    let balancer = open(&settings(haproxy.socket.display()));
    for (before, drained, meanwhile, after) in [
        ("ready", "DRAIN 7", "weight 1", "UP 7"),
        ("drain", "DRAIN 7", "state ready", "DRAIN 7"),
        ("maint", "MAINT 7", "weight 7", "MAINT 7"),
        ("ready", "DRAIN 7", "state maint", "MAINT 7"),
    ] {
        haproxy.ask(&format!("set server web/a weight 7; set server web/a state {before}"));
        let saved = balancer.save("a").unwrap();
        balancer.drain("a").unwrap();
        assert_eq!(haproxy.states(), [drained, "UP 1"]);
        assert_eq!(balancer.is_idle("a"), Ok(true));
        haproxy.ask(&format!("set server web/a {meanwhile}"));
        balancer.restore("a", &saved).unwrap();
        assert_eq!(haproxy.states(), [after, "UP 1"]);
    }
    let saved = balancer.save("a").unwrap();
    haproxy.ask("del server web/a");
    balancer.restore("a", &saved).unwrap();
    assert_eq!(haproxy.states(), ["UP 1"]);
}

#[test]
fn a_node_is_drained_in_all_chosen_backends_or_in_none() {
    let haproxy = Haproxy::start(&(pair("web") + &pair("api")));
    let with = |more: &str| open(&(settings(haproxy.socket.display()) + "servers.node = 'a'\n" + more));
    for (off, on) in [("weight 0", "weight 1"), ("health down", "health up"), ("state maint", "state ready")]
    {
        haproxy.ask(&format!("set server api/b {off}"));
        assert_fails(with("").drain("node"), "node is the last server that serves `api`");
        haproxy.ask(&format!("set server api/b {on}"));
    }
    assert_fails(with("").drain("a state maint; help"), "no server");
    assert_fails(with("backends = ['web', 'apo']").drain("node"), "no backend `apo`");
    with("backends = ['api']").drain("node").unwrap();
    assert_eq!(haproxy.states(), ["UP 1", "UP 1", "DRAIN 1", "UP 1"]);
    with("").drain("node").unwrap();
    assert_eq!(haproxy.states(), ["DRAIN 1", "UP 1", "DRAIN 1", "UP 1"]);
}

#[test]
fn an_haproxy_that_refuses_or_freezes_or_ends_is_an_error() {
    let socket = free_address();
    let haproxy = Haproxy::start(&format!("global\n stats socket {socket} level operator\n{}", pair("web")));
    let (balancer, pid) = (open(&settings(socket)), Pid::from_raw(haproxy.process.id() as i32));
    assert_fails(balancer.drain("a"), "`level admin`");
    kill(pid, Signal::SIGSTOP).unwrap();
    waitpid(pid, Some(WaitPidFlag::WUNTRACED)).unwrap();
    assert_fails(balancer.drain("a"), "timed out");
    drop(haproxy);
    assert_fails(balancer.drain("a"), "Connection refused");
}

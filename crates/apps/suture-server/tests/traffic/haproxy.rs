//! HAProxy's runtime API.

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::real_haproxy::{Haproxy, free_address};
use crate::requests::{Nodes, get};
use crate::{assert_fails, open, wait_until};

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
fn the_last_server_is_found_through_trackers_and_by_a_name_from_run_time() {
    let [a, b] = Nodes::start().addresses;
    let haproxy = Haproxy::start(&format!(
        "resolvers dns\n nameserver one {}\n hold timeout 1h\n hold other 1h\n\
         backend web\n server a {a} check inter 1h\n server b {b} resolvers dns\n\
         backend api\n server first {a} track web/a\n server other {b}\n\
         backend admin\n server second {a} track api/first\n server other {b}\n\
         listen front\n bind {}",
        free_address(),
        free_address()
    ));
    let balancer = open(&settings(haproxy.socket.display()));
    // The weight 0 is usual for a server that only runs the checks for others.
    for (backend, weight) in [("api", 1), ("admin", 1), ("admin", 0)] {
        haproxy.ask(&format!("set server {backend}/other state maint; set server web/a weight {weight}"));
        assert_fails(balancer.drain("a"), &format!("a is the last server that serves `{backend}`"));
        haproxy.ask(&format!("set server {backend}/other state ready; set server web/a weight 1"));
    }
    // The mark of a new name, which an SRV record also sets, shows from the next change of the state on.
    haproxy.ask("set server web/b fqdn b.test; set server web/b state drain; set server web/b state ready");
    assert!(haproxy.ask("show servers state web").contains(" b 127.0.0.1 2 64 "));
    balancer.drain("a").unwrap();
    assert_eq!(balancer.is_idle("a"), Ok(true));
    assert_fails(balancer.drain("b"), "b is the last server that serves `web`");
}

#[test]
fn clients_that_are_bound_to_a_node_leave_it_and_come_back() {
    let [a, b] = Nodes::start().addresses;
    for (rules, own) in [
        ("cookie node insert", "cookie a"),
        ("stick-table type ip size 9\n stick on src", ""),
        ("stick on src table clients", ""),
        ("use-server a if TRUE", ""),
        ("cookie node insert\n balance source", "cookie a"),
    ] {
        for (name, track) in [("a", ""), ("console", "track checks/a")] {
            let (front, rules) =
                (free_address(), rules.replace("use-server a", &format!("use-server {name}")));
            let haproxy = Haproxy::start(&format!(
                "listen web\n bind {front}\n {rules}\n server {name} {a} {own} {track}\n server b {b}\n\
                 backend checks\n server a {a} check inter 1h\n server b {b}\n\
                 backend clients\n stick-table type ip size 9"
            ));
            assert!((0..3).all(|_| get(front, "/") == "a"), "{rules}");
            let (balancer, before) = (open(&settings(haproxy.socket.display())), haproxy.states());
            let saved = balancer.save("a").unwrap();
            wait_until(|| balancer.drain("a").and_then(|()| balancer.is_idle("a")).unwrap());
            assert_eq!(get(front, "/"), "b", "{rules} {track}");
            open(&settings(haproxy.socket.display())).restore("a", &saved).unwrap();
            assert_eq!(haproxy.states().concat().replace(" 1/3", ""), before.concat());
        }
    }
}

#[test]
fn maintenance_waits_for_running_requests_unless_new_ones_come_or_no_other_server_is_left() {
    let (nodes, front) = (Nodes::start(), free_address());
    let [a, b] = nodes.addresses;
    let haproxy = Haproxy::start(&format!(
        "listen web\n bind {front}\n cookie node insert\n server a {a} cookie a weight 7\n server b {b}"
    ));
    let balancer = open(&settings(haproxy.socket.display()));
    let slow_client = std::thread::spawn(move || get(front, "/slow"));
    let (slow, saved) = (nodes.slow.recv().unwrap(), balancer.save("a").unwrap());
    balancer.drain("a").unwrap();
    assert_eq!(haproxy.states(), ["DRAIN 7", "UP 1"]);
    wait_until(|| balancer.drain("a").is_ok() && get(front, "/") == "b");
    assert_eq!((haproxy.states()[0].as_str(), balancer.is_idle("a")), ("MAINT 0", Ok(false)));
    drop(slow);
    assert_eq!(slow_client.join().unwrap(), "a");
    wait_until(|| balancer.is_idle("a").unwrap());

    // With a weight, the maintenance is the operator's.
    haproxy.ask("set server web/a weight 1");
    balancer.restore("a", &saved).unwrap();
    assert!(haproxy.states()[0].starts_with("MAINT"));
    haproxy.ask("set server web/a state drain; set server web/b state maint");
    assert_eq!(haproxy.states()[0], "DRAIN 7");
    balancer.drain("a").unwrap();
    assert_eq!((get(front, "/").as_str(), balancer.is_idle("a")), ("a", Ok(false)));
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

#[test]
fn a_disabled_backend_is_left_alone() {
    let haproxy = Haproxy::start(&format!("{}{} disabled", pair("web"), pair("former")));
    for backends in ["", "backends = ['web', 'former']"] {
        let balancer = open(&(settings(haproxy.socket.display()) + backends));
        let saved = balancer.save("a").unwrap();
        balancer.drain("a").unwrap();
        assert_eq!((haproxy.states()[0].as_str(), balancer.is_idle("a")), ("DRAIN 1", Ok(true)));
        balancer.restore("a", &saved).unwrap();
        assert_eq!(haproxy.states(), ["UP 1", "UP 1"]);
    }
}

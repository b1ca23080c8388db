//! nginx's file and reload.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_test_support::foreign;
use tempfile::TempDir;

use crate::real_haproxy::free_address;
use crate::requests::{Nodes, get};
use crate::{assert_fails, open, wait_until};

struct Nginx {
    front: SocketAddr,
    settings: String,
    master: Child,
    directory: TempDir,
}

impl Nginx {
    fn start(nodes: &Nodes) -> Self {
        Self::start_with("/usr/sbin/nginx", nodes, "")
    }

    /// `more` are parameters of the server `b`.
    fn start_with(program: &str, nodes: &Nodes, more: &str) -> Self {
        let (directory, front, [a, b]) = (tempfile::tempdir().unwrap(), free_address(), nodes.addresses);
        let root = directory.path().to_str().unwrap();
        let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path tmp;"))
            .concat();
        let server = format!("server {{ listen {front}; location / {{ proxy_pass http://web; }} }}");
        let http =
            format!("http {{ access_log off; {paths} include link.conf; include more*.conf; {server} }}");
        let main = format!(
            "daemon off; user nobody nogroup; pid pid; error_log log; worker_processes 2; events {{}} {http}"
        );
        fs::write(format!("{root}/nginx.conf"), main).unwrap();
        fs::write(
            format!("{root}/web.conf"),
            format!("# été\r\nupstream web {{ server {a} weight=3; server {b}{more}; }}"),
        )
        .unwrap();
        std::os::unix::fs::symlink("web.conf", format!("{root}/link.conf")).unwrap();
        let command = [program, "-p", root, "-c", "nginx.conf", "-e", "stderr"];
        let settings = format!(
            "kind = 'nginx'\nfile = '{root}/link.conf'\npid_file = '{root}/pid'\ncommand = {command:?}\n\
             servers = {{ a = '{a}', b = '{b}' }}"
        );
        let master = Command::new(command[0]).args(&command[1..]).spawn().unwrap();
        let nginx = Self { front, settings, master, directory };
        wait_until(|| nginx.path("pid").exists());
        get(front, "/");
        nginx
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn upstreams(&self) -> String {
        fs::read_to_string(self.path("link.conf")).unwrap()
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = kill(Pid::from_raw(self.master.id() as i32), Signal::SIGTERM);
        let _ = self.master.wait();
    }
}

#[test]
fn no_request_fails_while_a_node_is_drained_and_restored() {
    let nodes = Nodes::start();
    let nginx = Nginx::start(&nodes);
    let before = nginx.upstreams();
    nodes.drain_under_load(nginx.front, &nginx.settings);
    assert_eq!(nginx.upstreams(), before);
    assert!(nginx.path("link.conf").is_symlink());
}

#[test]
fn a_server_that_nginx_drains_does_not_count_as_serving() {
    let program = format!("{}/sbin/nginx", foreign("conda", &["nginx=1.30.0"]).display());
    let nodes = Nodes::start();
    let nginx = Nginx::start_with(&program, &nodes, " drain");
    let (balancer, before) = (open(&nginx.settings), nginx.upstreams());
    assert_fails(balancer.drain("a"), "last");
    assert_eq!(nginx.upstreams(), before);
    assert!((0..20).all(|_| get(nginx.front, "/") == "a"));
    let saved = balancer.save("b").unwrap();
    balancer.drain("b").unwrap();
    balancer.restore("b", &saved).unwrap();
    assert_eq!(nginx.upstreams(), before);
}

#[test]
fn a_failed_drain_changes_nothing() {
    let nginx = Nginx::start(&Nodes::start());
    let before = nginx.upstreams();
    fs::write(nginx.path("copy.conf"), &before).unwrap();
    assert_fails(open(&nginx.settings.replace("link.conf", "copy.conf")).drain("a"), "doesn't include");
    assert_fails(open(&nginx.settings.replace("/pid", "/other")).drain("a"), "names no running process");
    fs::write(nginx.path("more.conf"), "mistake;").unwrap();
    assert_fails(open(&nginx.settings).drain("a"), "unknown directive \"mistake\"");
    assert_eq!(nginx.upstreams(), before);
    assert!((0..20).any(|_| get(nginx.front, "/") == "a"));
}

#[test]
fn a_failed_drain_keeps_an_edit_from_the_time_of_its_test() {
    let nginx = Nginx::start(&Nodes::start());
    let before = nginx.upstreams();
    let edit = format!("sed -i s/weight=3/wieght=4/ {}; exec \"$@\"", nginx.path("web.conf").display());
    let settings = nginx.settings.replace("command = [", &format!("command = ['sh', '-c', '{edit}', 'sh', "));
    assert_fails(open(&settings).drain("a"), "wieght");
    assert_eq!(nginx.upstreams(), before.replace("weight=3", "wieght=4"));
}

#[test]
fn a_restore_can_be_repeated_and_keeps_the_changes_of_others() {
    let nginx = Nginx::start(&Nodes::start());
    let (balancer, before) = (open(&nginx.settings), nginx.upstreams());
    let saved = balancer.save("a").unwrap();
    balancer.drain("a").unwrap();
    fs::write(nginx.path("web.conf"), nginx.upstreams().replace("weight=3", "weight=4")).unwrap();
    fs::write(nginx.path("more.conf"), "mistake;").unwrap();
    assert_fails(balancer.restore("a", &saved), "unknown directive");
    fs::remove_file(nginx.path("more.conf")).unwrap();
    balancer.restore("a", &saved).unwrap();
    assert_eq!(nginx.upstreams(), before.replace("weight=3", "weight=4"));
    assert!((0..20).any(|_| get(nginx.front, "/") == "a"));
}

#[test]
fn a_repeated_drain_reloads_only_after_a_restart() {
    let nginx = Nginx::start(&Nodes::start());
    let workers_after_drain = |balancer: &dyn suture_server::traffic::Balancer| {
        balancer.drain("a").unwrap();
        let workers =
            || fs::read_to_string(format!("/proc/{0}/task/{0}/children", nginx.master.id())).unwrap();
        wait_until(|| workers().split_whitespace().count() == 2);
        workers()
    };
    let balancer = open(&nginx.settings);
    let first = workers_after_drain(&*balancer);
    assert_eq!(workers_after_drain(&*balancer), first);
    assert_ne!(workers_after_drain(&*open(&nginx.settings)), first);
}

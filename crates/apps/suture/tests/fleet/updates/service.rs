//! A small service that answers with its version, and nodes that restart it with a script.

use std::fs;
use std::io::Read as _;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_fleet_api::view::NodeState;

use crate::harness::{Fleet, Node, answered, free_address, until};
use crate::patch;

pub(super) const FILE: &str = "preset = 'file'\npath = '{program}'";

/// It crashes when it is stopped, as many a daemon does.
pub(super) fn source(answer: &str) -> String {
    format!(
        r#"
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
__attribute__((noinline)) int answer(int client) {{ return dprintf(client, "%s", "{answer}"); }}
static void crash(int number) {{ (void) number; abort(); }}
int main(int count, char **words) {{
    struct sockaddr_in address = {{ .sin_family = AF_INET }};
    int server = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    if (count != 2 || access("refuse", F_OK) == 0) return 1;
    address.sin_addr.s_addr = inet_addr(strtok(words[1], ":"));
    address.sin_port = htons(atoi(strtok(NULL, ":")));
    setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(server, (struct sockaddr *) &address, sizeof address) || listen(server, 64)) return 1;
    signal(SIGTERM, crash);
    signal(SIGPIPE, SIG_IGN);
    for (;;) {{ int client = accept(server, NULL, NULL); answer(client); close(client); }}
}}
"#
    )
}

/// `step` waits while the test holds it. `../turn` exists while any node restarts.
const SCRIPT: &str = r#"
ulimit -c 0
step() {
    set -- "$1-${SUTURE_UPDATE_TO:-}"
    [ -e "hold-$1" ] || return 0
    echo $$ > at && mv at "at-$1"
    while [ -e "hold-$1" ]; do sleep 0.05; done
}
if [ "$1" = install ]; then
    step install
    cp "$SUTURE_UPDATE_FILES/service" next && exec mv next "$PROGRAM"
fi
step stop
[ ! -e ../turn ] || [ "$(cat ../turn)" = "$PROGRAM" ] || echo overlap >> ../restarts
echo "$PROGRAM" > ../turn
if [ -e pid ] && kill "$(cat pid)" 2>/dev/null; then
    while [ -e "/proc/$(cat pid)/exe" ]; do sleep 0.05; done
fi
rm -f pid
step start
setsid "./$PROGRAM" $ARGUMENTS >> service.log 2>&1 &
echo $! > pid
[ -z "${SUTURE_UPDATE_TO:-}" ] || echo restart >> ../restarts
rm -f ../turn
"#;

pub(super) struct Service {
    pub(super) node: Node,
    pub(super) address: String,
}

impl Service {
    /// Runs the file `build` of the fleet's directory. `update` begins the node's `[patch.update]`.
    pub(super) fn start(
        fleet: &Fleet,
        name: &str,
        build: &str,
        arguments: &str,
        address: &str,
        update: &str,
    ) -> Self {
        let mut node = fleet.prepare_node(name, "");
        node.target = None;
        let update = update.replace("{program}", &node.here.join(&node.program).display().to_string());
        let settings = fs::read_to_string(node.here.join("agent.toml")).unwrap();
        let rule = format!(
            "[[patch.check]]\ntcp = '{address}'\n[patch.update]\nrestart = ['sh', 'service.sh', 'restart']\n{update}\n"
        );
        let startup = if build == "service" { "startup = '5s'\n" } else { "" };
        fs::write(node.here.join("agent.toml"), format!("{settings}{startup}{rule}")).unwrap();
        fs::write(
            node.here.join("service.sh"),
            format!("PROGRAM={} ARGUMENTS='{arguments}'{SCRIPT}", node.program),
        )
        .unwrap();
        let mut service = Self { node, address: address.to_owned() };
        service.replace_program(build);
        service.restart();
        service.node.start_agent();
        fleet.await_node(name, NodeState::Online);
        service
    }

    pub(super) fn program(&self) -> PathBuf {
        self.node.here.join(&self.node.program)
    }

    /// `cp` holds the new file open, so that no child of this process does while it is started.
    pub(super) fn replace_program(&self, build: &str) {
        let mut copy = Command::new("cp");
        copy.arg("--remove-destination").arg(self.node.here.join("..").join(build)).arg(self.program());
        assert!(copy.status().unwrap().success());
    }

    /// Restarts it without the agent, and waits until it listens.
    pub(super) fn restart(&self) {
        let mut script = Command::new("sh");
        script.args(["service.sh", "restart"]).current_dir(&self.node.here).stdin(Stdio::null());
        assert!(script.status().unwrap().success());
        until("the service", || TcpStream::connect(&self.address), Result::is_ok).unwrap();
    }

    fn pid_in(&self, file: &str) -> Option<Pid> {
        Some(Pid::from_raw(fs::read_to_string(self.node.here.join(file)).ok()?.trim().parse().ok()?))
    }

    pub(super) fn pid(&self) -> Pid {
        self.pid_in("pid").unwrap()
    }

    /// Its version; empty if it is down.
    pub(super) fn answer(&self) -> String {
        let mut answer = String::new();
        let _ = TcpStream::connect(&self.address).and_then(|mut stream| stream.read_to_string(&mut answer));
        answer
    }

    pub(super) fn hold(&self, step: &str) {
        fs::write(self.node.here.join(format!("hold-{step}")), "").unwrap();
    }

    /// Returns the script that waits at a held step.
    pub(super) fn await_step(&self, step: &str) -> Pid {
        until(step, || self.pid_in(&format!("at-{step}")), Option::is_some).unwrap()
    }

    pub(super) fn release(&self, step: &str) {
        fs::remove_file(self.node.here.join(format!("hold-{step}"))).unwrap();
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.node.agent = None;
        for file in self
            .node
            .here
            .read_dir()
            .unwrap()
            .flatten()
            .filter(|file| file.file_name().to_string_lossy().starts_with("hold-"))
        {
            let _ = fs::remove_file(file.path());
        }
        if let Some(pid) =
            self.pid_in("pid").filter(|pid| suture_os::process::name(pid.as_raw()) == self.node.program)
        {
            let _ = kill(pid, Signal::SIGKILL);
        }
    }
}

/// A fleet with the builds `service`, which runs, `release` and `broken`.
pub(super) struct Site {
    pub(super) services: Vec<Service>,
    pub(super) fleet: Fleet,
}

impl Site {
    pub(super) fn start(name: &str, nodes: &[&str], update: &str) -> Self {
        let fleet = Fleet::start(name, "");
        patch::compile(&fleet.here, "service", &source("old"));
        patch::compile(&fleet.here, "release", &source("release"));
        patch::compile(&fleet.here, "broken", "int main(void) { return 1; }");
        let start = |name: &&str| {
            let address = free_address();
            Service::start(&fleet, name, "service", &address, &address, update)
        };
        Self { services: nodes.iter().map(start).collect(), fleet }
    }

    pub(super) fn answers(&self) -> Vec<String> {
        self.services.iter().map(Service::answer).collect()
    }

    /// How many restarts the agents have made. No two may have overlapped.
    pub(super) fn restarts(&self) -> usize {
        let log = fs::read_to_string(self.fleet.here.join("restarts")).unwrap_or_default();
        assert!(!log.contains("overlap"), "{log}");
        log.lines().count()
    }

    /// Waits for so many exposed, patched and fixed processes.
    #[track_caller]
    pub(super) fn await_exposure(&self, expected: [u64; 3]) {
        let view = || {
            answered(|| self.fleet.client.exposure(&self.fleet.credentials(), Some("CVE-2026-0100"))).unwrap()
        };
        until("the exposure", view, |view| {
            let counts = &view.vulnerabilities[0].counts;
            ([counts.exposed, counts.patched, counts.fixed], counts.unknown) == (expected, 0)
        });
    }
}

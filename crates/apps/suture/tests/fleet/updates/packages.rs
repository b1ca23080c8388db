//! Updates with the real dpkg. Each node has its own processes, and its own layer over the system's files.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::NodeState;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use super::service;
use crate::harness::{Fleet, Node, QUICK, Running, free_address, until};
use crate::patch;
use crate::real_haproxy::Haproxy;

/// Its first process collects the ends of daemons.
const BOOT: &str = r"
for place in usr etc var; do
    mkdir layer-$place && mount -t tmpfs -o size=128m tmpfs layer-$place && mkdir layer-$place/upper layer-$place/work
    mount -t overlay -o lowerdir=/$place,upperdir=layer-$place/upper,workdir=layer-$place/work overlay /$place
done
mount -t tmpfs tmpfs /run && mkdir /run/lock
printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
touch booted
while :; do sleep 3600 & wait; done
";

/// A node in namespaces of its own. All its processes end with it.
struct Machine {
    node: Node,
    first: Running,
}

impl Machine {
    /// `install` is a script that runs before the agent starts. `rule` continues a `[[patch]]`.
    fn boot(fleet: &Fleet, name: &str, install: &str, rule: &str) -> Self {
        let mut node = fleet.prepare_node(name, "");
        node.target = None;
        fs::write(
            node.here.join("agent.toml"),
            format!("version = 1\ntrust = '../trust'\n[[patch]]\nbundle = '*'\n{rule}"),
        )
        .unwrap();
        let mut boot = Command::new("unshare");
        boot.args(["--mount", "--pid", "--mount-proc", "--kill-child", "bash", "-ec", BOOT])
            .current_dir(&node.here);
        let first = Running::start(&mut boot, &node.here.join("boot.log"));
        until("the boot", || node.here.join("booted").exists(), |exists| *exists);
        let mut machine = Self { node, first };
        machine.run(install);
        let mut agent = machine.enter(env!("CARGO_BIN_EXE_suture"));
        agent.args(machine.node.agent_arguments()).env_remove("SUTURE_TRUST_DIR");
        machine.node.agent = Some(Running::start(&mut agent, &machine.node.here.join("agent.log")));
        fleet.await_node(name, NodeState::Online);
        machine
    }

    fn enter(&self, program: &str) -> Command {
        let (mut command, spaces) = (Command::new("nsenter"), format!("/proc/{}/ns", self.first.0.id()));
        command.args([format!("--mount={spaces}/mnt"), format!("--pid={spaces}/pid_for_children")]);
        command.args(["env", "--chdir"]).arg(&self.node.here).arg(program).stdin(Stdio::null());
        command
    }

    fn run(&self, script: &str) -> String {
        succeeds(self.enter("sh").args(["-ec", script]))
    }

    fn version(&self, package: &str) -> String {
        self.run(&format!("dpkg-query --show --showformat='${{db:Status-Abbrev}}${{Version}}' {package}"))
    }
}

fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn answer(address: &str, request: &str) -> String {
    let mut answer = String::new();
    let _ = TcpStream::connect(address).and_then(|mut stream| {
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut answer)
    });
    answer
}

/// Builds `VERSION.deb`. Its scripts fail, or kill dpkg once, if a file in `/run` says so.
fn package(here: &Path, version: &str, control: &str) {
    let root = here.join(format!("package-{version}"));
    for directory in ["DEBIAN", "usr/bin"] {
        fs::create_dir_all(root.join(directory)).unwrap();
    }
    patch::compile(here, &format!("package-{version}/usr/bin/suture-service"), &service::source(version));
    let fields = "Package: suture-service\nArchitecture: amd64\nMaintainer: none <none@example.invalid>\nDescription: a test\n";
    fs::write(root.join("DEBIAN/control"), format!("{fields}Version: {version}\n{control}")).unwrap();
    for script in ["preinst", "postinst"] {
        let faults = format!(
            "#!/bin/sh\nif rm /run/kill-{script}-{version} 2>/dev/null; then kill -9 $PPID; fi\n\
             if [ -e /run/fail-{script}-{version} ]; then echo out of order; exit 1; fi\n"
        );
        fs::write(root.join("DEBIAN").join(script), faults).unwrap();
    }
    let build = format!("chmod -R 755 package-{version} && dpkg-deb --build package-{version} {version}.deb");
    succeeds(Command::new("sh").args(["-c", &build]).current_dir(here));
}

/// A fleet of one machine with version 1, and the planned rollout `fix` of version 2.
fn site(name: &str, control: &str, plan: &str) -> (Fleet, Machine, String) {
    let (fleet, address) = (Fleet::start(name, ""), free_address());
    package(&fleet.here, "1", "");
    package(&fleet.here, "2", control);
    fleet.update("fix", ["1.deb", "2.deb"], str::to_owned);
    let start = "start-stop-daemon --pidfile /run/service.pid --quiet";
    let restart = format!(
        "ulimit -c 0; {start} --stop --oknodo --retry 5; {start} --start --background --make-pidfile --startas /usr/bin/suture-service -- {address}"
    );
    let rule = format!(
        "names = ['suture-service']\n[patch.update]\npreset = 'apt'\ntimeout = '30s'\nrestart = ['sh', '-c', '{restart}']\n"
    );
    // Each call of apt would read the lists of the whole archive, and could miss the timeout on a busy machine.
    let install = format!("mount -t tmpfs tmpfs /var/lib/apt/lists; dpkg --install ../1.deb; {restart}");
    let machine = Machine::boot(&fleet, "a", &install, &rule);
    fleet.create("fix", "fix", &format!("{plan}\n{QUICK}")).unwrap();
    (fleet, machine, address)
}

#[test]
fn dpkg_is_killed_at_each_step_on_the_way_there_and_back() {
    let (fleet, machine, address) = site("dpkg-killed", "", "");
    for (request, state, version) in
        [(Steering::Start, Completed, "2"), (Steering::RollBack(1), RolledBack, "1")]
    {
        machine.run(&format!("touch /run/kill-preinst-{version} /run/kill-postinst-{version}"));
        fleet.steer("fix", request).unwrap();
        fleet.await_state("fix", state);
        assert_eq!(machine.run("ls /run | grep -c kill- || true"), "0\n");
        assert_eq!(
            (machine.version("suture-service"), answer(&address, "")),
            (format!("ii {version}"), version.to_owned())
        );
    }
}

#[test]
fn dpkg_fails_on_a_full_disk_and_on_a_bad_package_and_waits_for_its_lock() {
    let (fleet, machine, address) = site("dpkg-fails", "", "attempts = 1");
    let stays_old = |why| {
        let view = fleet.await_view("fix", |view| {
            view.blockers.iter().any(|blocker| blocker.contains(why)) && !view.nodes[0].unavailable
        });
        assert_eq!(
            (view.summary.patched, machine.version("suture-service"), answer(&address, "")),
            (0, "ii 1".into(), "1".into())
        );
    };
    machine.run("cat /dev/zero > /usr/full || true");
    fleet.steer("fix", Steering::Start).unwrap();
    stays_old("No space left on device");

    machine.run("rm /usr/full; touch /run/fail-postinst-2");
    fleet.steer("fix", Steering::Retry("a".into())).unwrap();
    stays_old("post-installation script");

    machine.run("rm /run/fail-postinst-2");
    let hold = "import fcntl, os, time\nlock = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(lock, fcntl.LOCK_EX)\nos.write(2, b'locked')\ntime.sleep(600)";
    // If the checkout lies under `/var`, a file that the machine writes there stays in its layer.
    let log = machine.node.here.join("lock.log");
    let holder = Running::start(machine.enter("python3").args(["-c", hold]), &log);
    until("the lock", || fs::read_to_string(&log).unwrap(), |said| said.ends_with("locked"));
    fleet.steer("fix", Steering::Retry("a".into())).unwrap();
    stays_old("has held the lock of dpkg");

    drop(holder);
    fleet.steer("fix", Steering::Retry("a".into())).unwrap();
    fleet.await_state("fix", Completed);
    assert_eq!(answer(&address, ""), "2");
}

#[test]
fn dpkg_changes_no_other_package() {
    let (fleet, machine, _) = site("dpkg-others", "Conflicts: haproxy\n", "");
    fleet.steer("fix", Steering::Start).unwrap();
    fleet.await_blocker("fix", "the update would also change haproxy");
    assert_eq!(machine.version("suture-service"), "ii 1");
}

#[test]
fn nginx_behind_haproxy_goes_between_two_real_packages_without_a_failed_request() {
    let (front, backs) = (free_address(), [free_address(), free_address()]);
    let haproxy = Haproxy::start(&format!(
        "listen web\n mode http\n retries 0\n bind {front}\n server a {}\n server b {}",
        backs[0], backs[1]
    ));
    let fleet = Fleet::start(
        "update-nginx",
        &format!("[traffic]\nkind = 'haproxy'\nsocket = '{}'\n", haproxy.socket.display()),
    );
    let listed = succeeds(Command::new("apt-cache").args(["madison", "nginx"]));
    let versions: Vec<_> = listed.lines().filter_map(|line| Some(line.split('|').nth(1)?.trim())).collect();
    let (new, old) = (versions[0], versions[versions.len() - 1]);
    assert_ne!(new, old, "the archive has one version of nginx");
    for (side, version) in [("before", old), ("after", new)] {
        let download =
            format!("mkdir {side} && cd {side} && apt-get download nginx={version} nginx-common={version}");
        succeeds(Command::new("sh").args(["-c", &download]).current_dir(&fleet.here));
    }
    fleet.update("fix", ["before", "after"], str::to_owned);
    let restart =
        "start-stop-daemon --stop --oknodo --retry QUIT/5 --pidfile /run/nginx.pid; exec /usr/sbin/nginx";
    let boot = |(name, back): (&str, &String)| {
        let install = format!(
            "dpkg --install --auto-deconfigure ../before/*.deb; rm -f /etc/nginx/sites-enabled/*; \
             echo 'server {{ listen {back}; return 200; }}' > /etc/nginx/conf.d/test.conf; /usr/sbin/nginx"
        );
        let rule = format!(
            "names = ['nginx']\n[[patch.check]]\nhttp = 'http://{back}/'\n[patch.update]\npreset = 'apt'\nrestart = ['sh', '-c', '{restart}']\n"
        );
        Machine::boot(&fleet, name, &install, &rule)
    };
    let machines: Vec<_> = ["a", "b"].into_iter().zip(&backs).map(boot).collect();
    fleet.create("fix", "fix", &format!("update.drain = true\n{QUICK}")).unwrap();

    let is_over = AtomicBool::new(false);
    let request = || answer(&front, "GET / HTTP/1.0\r\n\r\n").lines().next().unwrap_or_default().to_owned();
    let answers: Vec<String> = std::thread::scope(|scope| {
        let load = [(); 2].map(|()| {
            scope.spawn(|| {
                std::iter::repeat_with(&request)
                    .take_while(|_| !is_over.load(Ordering::Relaxed))
                    .collect::<Vec<_>>()
            })
        });
        let worked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for (request, state, version) in
                [(Steering::Start, Completed, new), (Steering::RollBack(1), RolledBack, old)]
            {
                fleet.steer("fix", request).unwrap();
                fleet.await_state("fix", state);
                assert!(machines.iter().all(|machine| machine.version("nginx") == format!("ii {version}")));
            }
        }));
        is_over.store(true, Ordering::Relaxed);
        worked.unwrap();
        load.into_iter().flat_map(|load| load.join().unwrap()).collect()
    });
    let failed: Vec<_> = answers.iter().filter(|answer| !answer.ends_with("200 OK")).collect();
    println!("nginx {old} to {new} and back: {} requests, {} failed", answers.len(), failed.len());
    assert!(!answers.is_empty() && failed.is_empty(), "{:?}", failed.first());
    assert_eq!(
        fleet
            .records()
            .iter()
            .filter(|record| matches!(record, suture_fleet_api::record::Record::Draining { .. }))
            .count(),
        4
    );
}

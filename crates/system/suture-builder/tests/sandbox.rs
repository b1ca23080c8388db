//! The limits of a build that repeats a recorded command.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_builder::{BuildError, Order, Pair, build};

const FIX: &str = "--- a/src/main.c\n+++ b/src/main.c\n@@ -1 +1 @@\n-int main(void) { return 1; }\n+int main(void) { return 2; }\n";
const COMPILE: &str = "cc -o server src/main.c";

struct Project(tempfile::TempDir);

impl Project {
    fn new() -> Self {
        let project = Self(tempfile::tempdir().unwrap());
        project.shell("mkdir -p source/src outside; echo 'int main(void) { return 1; }' | tee outside/main.c > source/src/main.c");
        fs::write(project.path("fix"), FIX).unwrap();
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn shell(&self, script: &str) {
        assert!(
            Command::new("sh").args(["-ec", script]).current_dir(&self.0).status().unwrap().success(),
            "{script}"
        );
    }

    fn build(&self, run: &str, directory: Option<&str>, is_recorded: bool) -> Result<Pair, BuildError> {
        let order = Order {
            source: &self.path("source"),
            patch: &self.path("fix"),
            run,
            artifact: Path::new("server"),
            directory: directory.map(Path::new),
            environment: None,
            flags: is_recorded.then_some(&[]),
            running: None,
            recorded: None,
        };
        build(order, &mut |_| {})
    }
}

#[test]
fn a_sandboxed_build_gives_the_same_bytes() {
    let project = Project::new();
    for directory in [None, Some("/usr/src/no-such/app")] {
        let [plain, sandboxed] =
            [false, true].map(|is_recorded| project.build(COMPILE, directory, is_recorded).unwrap());
        assert!(plain.old == sandboxed.old && plain.new == sandboxed.new);
    }
    assert!(matches!(project.build(COMPILE, Some("/usr/bin"), true), Err(BuildError::NoPlace { .. })));
}

#[test]
fn a_sandboxed_build_has_nothing_of_its_user() {
    let (project, server) = (Project::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    project.shell(
        "cd source; mkdir .git; printf '[http]\\nextraheader = token\\n' > .git/config
         umask 077; echo '-----BEGIN OPENSSH PRIVATE KEY-----' > key",
    );
    let _inherited = nix::unistd::dup(fs::File::open(project.path("outside")).unwrap()).unwrap();
    let probes = [
        "test -e ../outside",
        "test -e key",
        "grep token .git/config",
        // Cargo sets it for a test.
        "env | grep ^CARGO_MANIFEST_DIR=",
        "ls -l /proc/self/fd/ | grep outside",
        &format!("test -e /proc/{}/task/{}", std::process::id(), nix::unistd::gettid()),
        &format!("bash -c ': < /dev/tcp/127.0.0.1/{}'", server.local_addr().unwrap().port()),
    ];
    let script = |test: &str| probes.map(|probe| format!("{probe} {test} exit 1\n")).concat() + COMPILE;
    project.build(&script("||"), None, false).unwrap();
    let unprivileged =
        "test $(id -u) != 0 && test ! -w /usr/bin && grep -E '^CapEff:.0+$' /proc/self/status > /dev/stderr";
    project.build(&format!("set -x; {} && {unprivileged}", script("&&")), None, true).unwrap();
}

#[test]
fn a_sandboxed_build_leaves_only_regular_output() {
    let project = Project::new();
    project.shell("cc -g -Wl,--emit-relocs -o outside/server outside/main.c");
    let outside = project.path("outside").display().to_string();
    for (run, why) in [
        (&*format!("ln -s {outside}/server server"), "not a regular file"),
        ("mkfifo server", "did not make"),
        ("truncate -s 5G server", "4 GiB"),
    ] {
        let error = project.build(run, None, true).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
    project.build(&format!("{COMPILE} && rm -r src && ln -s {outside} src"), None, true).unwrap();
    project.shell("cmp source/src/main.c outside/main.c");
}

#[test]
fn a_sandboxed_build_sees_the_tracked_files_of_its_repository() {
    let project = Project::new();
    project.shell(
        "git init -q; git add source outside; git -c user.name=a -c user.email=a@example.org commit -qm a",
    );
    let run = format!(
        "git diff --exit-code HEAD ../outside && test -e ../outside/main.c && test ! -e ../fix && {COMPILE}"
    );
    project.build(&run, None, true).unwrap();
}

#[test]
fn the_sandbox_works_for_an_ordinary_user() {
    let here = tempfile::tempdir().unwrap();
    let program = here.path().join("program");
    fs::copy(std::env::current_exe().unwrap(), &program).unwrap();
    fs::set_permissions(&here, fs::Permissions::from_mode(0o777)).unwrap();
    let mut command = Command::new("setpriv");
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]).arg(program).arg("a_sandboxed_build");
    let output =
        command.env("TMPDIR", here.path()).env("HOME", here.path()).current_dir("/").output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("4 passed"), "{said}");
}

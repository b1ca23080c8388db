//! Installs RPM packages with dnf. All repositories are disabled, so it takes exactly the files that were signed.

use std::process::Command;
use std::time::Duration;

use suture_builder::dnf::canonical;
use suture_bundle::update::{Side, Update};
use suture_os::command::{self, Leftovers, Run};
use suture_text::page::listed;

use super::tools::{self, Package, QUERY_TIMEOUT, files, tool};
use super::{Installation, Installed};

const LOCKS: [&str; 2] = ["/var/lib/rpm/.rpm.lock", "/usr/lib/sysimage/rpm/.rpm.lock"];

/// An interrupted transaction leaves both versions of a package in the database.
fn packages(update: &Update) -> Result<Vec<Package>, String> {
    let mut query = tool("rpm");
    query.args(["--query", "--all", "--nodigest", "--nosignature", "--queryformat=%{NAME} %{EVR}\\n"]);
    let run =
        command::succeed(&mut query, QUERY_TIMEOUT, Leftovers::Kill).map_err(|why| format!("`rpm` {why}"))?;
    let package = |line: &str| {
        let (name, version) = line.split_once(' ')?;
        let index = update.files.iter().position(|file| file.name == name)?;
        Some(Package { index, version: canonical(version).to_owned(), is_whole: true, is_held: false })
    };
    Ok(run.stdout.text().lines().filter_map(package).collect())
}

pub(super) fn installed(installation: &Installation<'_>) -> Result<Installed, String> {
    let (update, packages) = (installation.update(), packages(installation.update())?);
    let installed = tools::installed(update, &packages);
    if !installation.has_begun() || !matches!(installed, Installed::Version(_)) {
        return Ok(installed);
    }
    // rpm replaces the files first, and records the new version afterwards.
    let mut verify = tool("rpm");
    verify.args(["--verify", "--nodeps", "--noscripts", "--noconfig", "--noghost", "--"]);
    verify.args(packages.iter().map(|package| &update.files[package.index].name));
    let run = finished(&mut verify, QUERY_TIMEOUT).map_err(|why| format!("`rpm --verify` {why}"))?;
    // The third column marks another digest.
    let is_mixed = run.stdout.text().lines().any(|line| line.get(2..3) == Some("5"));
    Ok(if is_mixed { Installed::Between } else { installed })
}

/// Runs a command whose exit code says nothing about its success.
fn finished(command: &mut Command, timeout: Duration) -> Result<Run, command::Error> {
    let mut run = Run::start(command, timeout, Leftovers::Kill)?;
    run.wait().map(|_| run)
}

fn dnf(answer: &str, installation: &Installation<'_>, packages: &[Package], side: Side) -> Command {
    let mut dnf = tool("dnf");
    dnf.args([
        answer,
        "--disablerepo=*",
        "--setopt=strict=True",
        "--setopt=clean_requirements_on_remove=False",
        "install",
    ]);
    dnf.args(files(installation, packages, side));
    dnf
}

/// Refuses an update that needs or removes other packages, for which it has no rollback.
pub(super) fn check(installation: &Installation<'_>, timeout: Duration) -> Result<(), String> {
    let mut simulation = dnf("--assumeno", installation, &packages(installation.update())?, Side::New);
    let run = finished(&mut simulation, timeout).map_err(|why| format!("`dnf` {why}"))?;
    let plan = run.stdout.text();
    if !plan.contains("Dependencies resolved.") {
        let said = run.stderr.beginning(1000).split_whitespace().collect::<Vec<_>>().join(" ");
        return Err(format!("dnf can't install the update by itself: {said}"));
    }
    let obsoleted = plan
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("replacing ")?.split_whitespace().next());
    match &obsoleted.map(str::to_owned).collect::<Vec<_>>()[..] {
        [] => Ok(()),
        others => Err(format!("the update would also remove {}; do that first", listed(others, 6))),
    }
}

pub(super) fn await_lock(timeout: Duration) -> Result<(), String> {
    tools::await_locks("rpm", &LOCKS.map(Into::into), timeout)
}

pub(super) fn install(installation: &Installation<'_>, side: Side, timeout: Duration) -> Result<(), String> {
    let (update, packages) = (installation.update(), packages(installation.update())?);
    // After an interruption, dnf would skip a package whose version is recorded although its files are not in place.
    let (name, mut command) = if packages
        .iter()
        .any(|package| package.version == update.files[package.index].release(side).version)
    {
        let mut rpm = tool("rpm");
        rpm.args(["--upgrade", "--replacepkgs", "--oldpackage", "--"]).args(files(
            installation,
            &packages,
            side,
        ));
        ("rpm", rpm)
    } else {
        ("dnf", dnf("--assumeyes", installation, &packages, side))
    };
    command::succeed(&mut command, timeout, Leftovers::Keep)
        .map(drop)
        .map_err(|why| format!("`{name}` {why}"))
}

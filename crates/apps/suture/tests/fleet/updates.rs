//! Rollouts of full updates: real restarts of a small service, with faults at each step.

mod etcd;
mod packages;
mod service;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, Planned, RolledBack, WaitingForWindow};

use self::service::{FILE, Service, Site};
use crate::harness::{APPROVED, QUICK, answered, until};
use crate::transcript::run;

/// Installs as the preset does, and can be held before that.
const OWN: &str = "install = ['sh', 'service.sh', 'install']";

fn refused(site: &Site, arguments: &[&str], exit: i32) -> String {
    let output = run(&site.fleet.here, arguments);
    assert_eq!(output.status.code(), Some(exit), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn nodes_restart_one_at_a_time_on_the_way_there_and_back_and_that_is_no_crash() {
    let site = Site::start("update", &["a", "b", "c"], FILE);
    // The old version crashes whenever it is stopped.
    site.fleet.update("fix", ["service", "release"], str::to_owned);
    fs::set_permissions(site.services[0].program(), fs::Permissions::from_mode(0o750)).unwrap();
    let gate = "[[gate]]\nname = 'restarts'\nthreshold = 'restarts'\nmax = 0\naction = 'roll-back'\n";
    site.fleet.roll_out("fix", &format!("{QUICK}{gate}"));
    let view = site.fleet.await_state("fix", Completed);
    assert_eq!((view.summary.patched, view.alarms), (3, Vec::new()));
    assert_eq!(site.answers(), ["release"; 3]);
    assert_eq!(site.services[0].program().metadata().unwrap().permissions().mode() & 0o777, 0o750);
    site.await_exposure([0, 0, 3]);
    let mut status = site.fleet.command(&["rollout", "status", "fix"]);
    let status =
        String::from_utf8(status.env("SUTURE_TOKEN", &site.fleet.token).output().unwrap().stdout).unwrap();
    assert!(status.contains("3 of 3 nodes updated") && status.contains("updated: a, b, c"), "{status}");

    let updates = site.services[0].node.here.join("state/fleet/updates");
    fs::remove_dir_all(updates.read_dir().unwrap().next().unwrap().unwrap().path()).unwrap();
    site.fleet.steer("fix", Steering::RollBack(1)).unwrap();
    site.fleet.await_state("fix", RolledBack);
    assert_eq!(site.answers(), ["old"; 3]);
    site.await_exposure([3, 0, 0]);
    assert_eq!(site.restarts(), 6);
    let report =
        site.fleet.command(&["report", "fix"]).env("SUTURE_TOKEN", &site.fleet.token).output().unwrap();
    let report = String::from_utf8(report.stdout).unwrap();
    assert!(report.contains("Full update") && report.matches("installed service").count() == 6, "{report}");
}

#[test]
fn a_version_that_does_not_start_stops_the_rollout_and_the_old_one_runs_again() {
    let site = Site::start("update-broken", &["a", "b"], FILE);
    site.fleet.update("fix", ["service", "broken"], str::to_owned);
    site.fleet.roll_out("fix", QUICK);
    let view = site.fleet.await_state("fix", RolledBack);
    assert!(view.alarms[0].contains("doesn't come up with service"), "{view:?}");
    assert_eq!((site.answers(), site.restarts()), (vec!["old".to_owned(); 2], 2));
}

#[test]
fn an_update_that_migrates_data_is_held_and_never_taken_back() {
    let site = Site::start("update-migrates", &["a", "b"], FILE);
    site.fleet.update("fix", ["service", "release"], |dossier| {
        dossier.replace("modified = [\"none", "modified = [\"/var/lib/service")
    });
    site.fleet.roll_out("fix", APPROVED);
    site.fleet.await_blocker("fix", "approv");
    let canary = site.services.iter().find(|service| service.answer() == "release").unwrap();
    kill(canary.pid(), Signal::SIGSEGV).unwrap();
    site.fleet.await_blocker("fix", "migrates data, so it is held and not rolled back");
    let refusal = site.fleet.steer("fix", Steering::RollBackNow).unwrap_err();
    assert!(refusal.message.contains("can't be rolled back"), "{refusal}");
    assert_eq!(fs::read(canary.program()).unwrap(), fs::read(site.fleet.here.join("release")).unwrap());
    assert_eq!(site.restarts(), 1);
}

#[test]
fn a_migration_that_does_not_start_stays_until_a_person_has_repaired_it() {
    let site = Site::start("update-stuck", &["a"], FILE);
    site.fleet.update("fix", ["service", "release"], |dossier| dossier.replacen("to state_before", "1", 1));
    let service = &site.services[0];
    fs::write(service.node.here.join("refuse"), "").unwrap();
    site.fleet.roll_out("fix", QUICK);
    let view = site.fleet.await_blocker("fix", "held and not rolled back");
    assert_eq!((view.summary.patched, service.answer().as_str()), (0, ""));
    until(
        "the refusal",
        || site.fleet.await_view("fix", |_| true).nodes[0].desired,
        |desired| *desired == suture_rollout::Desired::Off,
    );
    fs::remove_file(service.node.here.join("refuse")).unwrap();
    service.restart();
    site.fleet.await_view("fix", |view| view.summary.patched == 1);
    site.fleet.steer("fix", Steering::Resume).unwrap();
    site.fleet.await_state("fix", Completed);
    assert_eq!(service.answer(), "release");
}

#[test]
fn a_wrong_digest_is_found_in_the_update_on_the_disk_and_in_the_staged_files() {
    let site = Site::start("update-digests", &["a"], FILE);
    let (here, service) = (&site.fleet.here, &site.services[0]);
    site.fleet.update("fix", ["service", "release"], str::to_owned);
    let mut file = fs::read(here.join("fix.update")).unwrap();
    *file.last_mut().unwrap() ^= 1;
    fs::write(here.join("bad.update"), file).unwrap();
    let why = refused(
        &site,
        &["bundle", "create", "bad.update", "--dossier", "dossier.toml", "-o", "bad.bundle"],
        2,
    );
    assert!(why.contains("SHA-256"), "{why}");
    let why = refused(&site, &["apply", "fix.bundle", "--pid", &service.pid().to_string()], 3);
    assert!(why.contains("suture rollout create"), "{why}");

    service.replace_program("broken");
    site.fleet.roll_out("fix", APPROVED);
    site.fleet.await_blocker("fix", "so the update can't be rolled back to it");
    service.replace_program("service");
    site.fleet.await_blocker("fix", "approv");
    // Neither copy of the way back is trusted.
    let staged =
        service.node.here.join("state/fleet/updates").read_dir().unwrap().next().unwrap().unwrap().path();
    for copy in
        [staged.join("old/service"), service.node.here.join(format!(".{}.suture/old", service.node.program))]
    {
        fs::remove_file(&copy).unwrap();
        fs::copy(here.join("broken"), copy).unwrap();
    }
    site.fleet.steer("fix", Steering::RollBack(1)).unwrap();
    site.fleet.await_state("fix", RolledBack);
    assert_eq!(service.answer(), "old");
}

#[test]
fn a_replicated_change_goes_member_by_member_only_if_it_activates_at_a_point() {
    let site = Site::start("update-replicated", &[], FILE);
    let replicated = |point: &'static str| {
        move |dossier: &str| {
            dossier
                .replace("class = \"local\"", "class = \"replicated\"")
                .replace("[compatibility]\n", &format!("[compatibility]\nactivates_at = '{point}'\n"))
        }
    };
    site.fleet.update("now", ["service", "release"], replicated("none"));
    let refusal = site.fleet.create("now", "now", QUICK).unwrap_err();
    assert!(refusal.message.contains("can't restart member by member"), "{refusal}");
    assert!(
        crate::fixture::check(&site.fleet.here, "now.bundle", &[])
            .0
            .contains(&"replicated-at-agreed-point".to_owned())
    );
    site.fleet.update("later", ["service", "release"], replicated("height 1200000"));
    site.fleet.create("later", "later", QUICK).unwrap();
    assert_eq!(
        crate::fixture::check(&site.fleet.here, "later.bundle", &[]).0,
        ["consensus-is-approved", "consensus-by-two-teams"]
    );
}

#[test]
fn one_plan_patches_now_and_updates_in_its_window_and_the_patch_retires() {
    let site = Site::start("update-follows", &["a", "b"], FILE);
    let fleet = &site.fleet;
    fs::copy(fleet.here.join("service"), fleet.here.join("target")).unwrap();
    fleet.bundle_of("live", &service::source("patched"), &[], |dossier| {
        dossier.replace("[case]\n", "[case]\nvulnerabilities = ['CVE-2026-0100']\n")
    });
    fleet.update("full", ["service", "release"], str::to_owned);
    let day = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(72)).strftime("%a").to_string();
    let window = format!(
        "[[update.window]]\nregion = ''\nzone = 'UTC'\ndays = ['{day}']\nfrom = '01:00'\nto = '02:00'\n"
    );
    fs::write(fleet.here.join("plan.toml"), format!("version = 1\n{APPROVED}{window}")).unwrap();
    let suture = |words: &str| {
        let output = fleet
            .command(&words.split(' ').collect::<Vec<_>>())
            .env("SUTURE_TOKEN", &fleet.token)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    suture(
        "rollout create fix --bundle live.bundle --update full.bundle --plan plan.toml --start --reason now",
    );
    fleet.await_blocker("fix", "approv");
    assert_eq!(fleet.await_blocker("fix-update", "when rollout fix has completed").summary.state, Planned);
    fleet.steer("fix", Steering::Promote(1)).unwrap();
    fleet.await_state("fix-update", WaitingForWindow);
    assert_eq!((site.answers(), site.restarts()), (vec!["patched".to_owned(); 2], 0));
    site.await_exposure([0, 2, 0]);

    let parent = fleet.await_view("fix-update", |_| true).plan;
    fleet.steer("fix-update", Steering::Replace { parent, plan: format!("version = 1\n{QUICK}") }).unwrap();
    fleet.await_state("fix-update", Completed);
    assert_eq!(fleet.await_view("fix", |view| view.summary.retired).alarms, [""; 0]);
    site.await_exposure([0, 0, 2]);

    // The old version comes back with its live patch.
    fleet.steer("fix-update", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix-update", RolledBack);
    site.await_exposure([0, 2, 0]);
    assert_eq!(site.answers(), ["patched"; 2]);
}

#[test]
fn what_a_live_patch_leaves_open_is_exposed_until_the_update() {
    let site = Site::start("update-rest", &["a"], FILE);
    let fleet = &site.fleet;
    fs::copy(fleet.here.join("service"), fleet.here.join("target")).unwrap();
    fleet.bundle_of("live", &service::source("patched"), &[], |dossier| {
        dossier.replace("[delta.origin]\n", "[delta.origin]\nleaves_open = ['CVE-2026-0100']\n")
    });
    fleet.roll_out("live", QUICK);
    fleet.await_state("live", Completed);
    site.await_exposure([1, 0, 0]);
    fleet.update("full", ["service", "release"], str::to_owned);
    fleet.create("full", "full", QUICK).unwrap();
    site.await_exposure([1, 0, 0]);
    fleet.steer("full", Steering::Start).unwrap();
    site.await_exposure([0, 0, 1]);
    fleet.await_state("full", Completed);
}

/// The worker whose child holds `step`.
fn worker_at(service: &Service, step: &str) -> Pid {
    Pid::from_raw(suture_os::process::Stat::of(service.await_step(step).as_raw()).unwrap().parent)
}

/// Kills something before the installation, before the stop and before the start, on the way there and back.
fn survives_kills(name: &str, kill_at: impl Fn(&mut Site, &str)) {
    let mut site = Site::start(name, &["a"], OWN);
    site.fleet.update("fix", ["service", "release"], str::to_owned);
    site.fleet.create("fix", "fix", &format!("attempts = 9\n{QUICK}")).unwrap();
    let steps = ["install", "stop", "start"];
    for (side, request, state, answer) in
        [("new", Steering::Start, Completed, "release"), ("old", Steering::RollBack(1), RolledBack, "old")]
    {
        let steps = steps.map(|step| format!("{step}-{side}"));
        for step in &steps {
            site.services[0].hold(step);
        }
        site.fleet.steer("fix", request).unwrap();
        for step in &steps {
            site.services[0].await_step(step);
            kill_at(&mut site, step);
            let view = answered(|| site.fleet.client.rollout(&site.fleet.credentials(), "fix")).unwrap();
            assert!(view.summary.patched == 0 && view.summary.state != state, "{view:?}");
            site.services[0].release(step);
        }
        site.fleet.await_state("fix", state);
        assert_eq!(site.answers(), [answer]);
    }
}

#[test]
fn the_agent_and_the_server_are_killed_at_each_step() {
    survives_kills("update-kills", |site, _| {
        site.services[0].node.agent.as_ref().unwrap().signal(Signal::SIGKILL);
        site.services[0].node.agent.as_mut().unwrap().0.wait().unwrap();
        site.services[0].node.start_agent();
        site.fleet.start_server();
    });
}

#[test]
fn the_worker_and_its_command_are_killed_at_each_step() {
    survives_kills("update-worker", |site, step| {
        let service = &site.services[0];
        for pid in [worker_at(service, step), service.await_step(step)] {
            kill(pid, Signal::SIGKILL).unwrap();
        }
    });
}

#[test]
fn the_drills_of_updates_pass_and_leave_the_old_version_running() {
    let site = Site::start("update-drills", &["a", "b"], FILE);
    site.fleet.update("fix", ["service", "release"], str::to_owned);
    site.fleet.update("bad", ["service", "broken"], str::to_owned);
    let target = format!(
        r#"
version = 1
name = "small"
for_drills = true
server = "{}"
ca = "server/ca.pem"
consensus = false
keys.commander = "cora"
plans.staged = "staged.toml"
bundles = {{ update = "fix.bundle", failing-update = "bad.bundle" }}
faults.load = {{ inject = ["true"], heal = ["true"] }}
probes.writes = ["sh", "-c", "! grep -s overlap restarts"]
probes.vulnerable = ["bash", "-c", "grep old < /dev/tcp/{}"]
"#,
        site.fleet.endpoint.urls[0],
        site.services[1].address.replace(':', "/")
    );
    fs::write(site.fleet.here.join("target.toml"), target).unwrap();
    fs::write(site.fleet.here.join("staged.toml"), format!("version = 1\n{QUICK}")).unwrap();
    for (scenario, restarts) in [("full-update", 4), ("failing-update", 6)] {
        let output = run(&site.fleet.here, &["drill", "run", scenario, "--target", "target.toml"]);
        assert!(output.status.success(), "{output:?}");
        assert_eq!((site.answers(), site.restarts()), (vec!["old".to_owned(); 2], restarts));
    }
}

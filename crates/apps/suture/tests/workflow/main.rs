//! Runs `fix`, `init`, `join`, `leave`, `propose`, `approve` and the builder on throwaway machines.
//!
//! Each script in `scenarios` is one test. `machine.sh` says how to write one.

use std::path::Path;
use std::process::Command;

const SCENARIOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/workflow/scenarios");

fn run(name: &str) {
    let output = Command::new("bash")
        .arg(Path::new(SCENARIOS).join(name).with_extension("sh"))
        .env("SUTURE", env!("CARGO_BIN_EXE_suture"))
        .output()
        .unwrap();
    let (out, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{out}{errors}");
}

macro_rules! scenarios {
    ($($(#[$attribute:meta])? $name:ident)*) => {
        const REGISTERED: &[&str] = &[$(stringify!($name)),*];

        mod throwaway_machine {
            $(#[test]
            $(#[$attribute])?
            fn $name() {
                super::run(stringify!($name));
            })*
        }
    };
}

// One line for each script, in alphabetical order.
scenarios! {
    agent_config_map
    build_on_ubuntu
    fix_altered_patch
    fix_apk_contents
    fix_beside_a_user
    fix_debian_package
    fix_debian_without_id
    fix_foreign_links
    fix_go_c_code
    fix_go_cache
    fix_go_checkout
    fix_go_dependency
    fix_go_final_tests
    fix_go_histories
    fix_go_least
    fix_go_links
    fix_go_module
    fix_rehearses
    fix_go_one_build
    fix_go_one_by_one
    fix_go_evidence
    fix_go_parked
    fix_go_parts
    fix_go_recipes
    fix_go_repaired
    fix_go_requirements
    fix_go_shared_tests
    fix_go_stack_object
    fix_go_tests
    fix_go_unconfirmed
    fix_jar_by_words
    fix_jar_later_tests
    fix_jar_links
    #[should_panic(expected = "a known miss")]
    fix_jar_misled
    fix_jar_not_loaded
    fix_jar_of_archive
    fix_jar_one_by_one
    fix_jar_siblings
    fix_jar_unaided
    fix_jar_unlinked
    fix_jar_dependency
    fix_library_version
    fix_moved_archive
    fix_new_release
    fix_new_release_tests
    fix_one_daemon
    fix_outside_the_jar
    fix_overview
    fix_packaged_jar
    fix_rpm_contents
    fix_ubuntu_package
    identify_contents
    identify_upgraded
    join_groups
    leave
    people
    rehearse_elsewhere
    restart_go
    restart_go_aarch64
    restart_jars
    restart_packages
    restart_rpm
    restart_stored
    sandboxed_crate
    scan_containers
    scan_debian
    scan_imports
    scan_jdk
    scan_linked
    scan_rpm
    scan_ubuntu
    scan_up_to_date
    team_builder
    team_exposure
    team_go_checkout
    team_go_consensus
    team_go_corrected
    team_go_parts
    team_handover
    team_jar_classes
    team_jars
    team_proposal
    team_recipe
    team_restart
    team_rpm
}

#[test]
fn every_script_is_registered() {
    for entry in Path::new(SCENARIOS).read_dir().unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        assert!(REGISTERED.contains(&name), "add `{name}` to `scenarios!` in {}", file!());
    }
}

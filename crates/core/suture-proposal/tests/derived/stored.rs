//! The files of a team as they were first written, and a bundle that a second build contradicts.

use suture_bundle::Payload;
use suture_bundle::dossier::Origin;
use suture_fleet_api::amendment::amended;
use suture_fleet_api::proposal::Proposal;
use suture_proposal::Authorship;
use suture_proposal::bundle::{Delta, Made, Opened, Record};
use suture_proposal::invitation::{Invitation, bare_groups};
use suture_proposal::update::{FixStatus, Update, ported};
use suture_proposal::upstream::sentences;
use suture_trust::{Digest, Envelope, TrustRoot};

fn stored(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/../../../fixtures/released/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[test]
fn a_token_is_read_whole_or_not_at_all() {
    let token = String::from_utf8(stored("team/token")).unwrap();
    let (head, tail) = token.trim().split_at(70);
    assert!(Invitation::read(&format!(" {head}\r\n{tail}")).unwrap().root.contains("rob"));
    assert!((0..token.trim().len()).all(|end| Invitation::read(&token[..end]).is_err()));
}

#[test]
fn a_second_build_must_confirm_deltas_source_and_claims() {
    let record: Record = serde_json::from_slice(&stored("team/proposal.json")).unwrap();
    let made = |file: &str, diff: &str, status: FixStatus| {
        let (bytes, fates) = (stored(file), record.update.targets[0].steps[0].all(&status));
        let origin = Origin { unrecorded: "by a test".into(), ..Origin::default() };
        Made {
            deltas: vec![Delta {
                fixed_build: None,
                facts: Payload::read(&bytes).unwrap().1,
                bytes,
                origin,
                diff: diff.into(),
                fates: fates.clone(),
            }],
            fates,
            ..Made::default()
        }
    };
    let own = made("fix.delta", "+check", FixStatus::Live);
    let opened = Opened::read(
        &own.bundle(
            &record.update,
            &[],
            Authorship { by: "ann", unrecognised: &["app".into()], ..Authorship::default() },
        )
        .unwrap(),
    )
    .unwrap();
    assert_eq!((opened.difference(&own), &opened.record.fates), (None, &record.fates));
    let judged: Record = serde_json::from_slice(&stored("team/unconfirmed-proposal.json")).unwrap();
    assert!(judged.doubt("CVE-2099-0001").unwrap().contains("differs") && !judged.is_unjudged());
    let doubted = Made { ports: judged.ports, ..own.clone() };
    assert!(opened.difference(&doubted).unwrap().contains("is unconfirmed here"));
    let root = Invitation::read(&String::from_utf8(stored("team/token")).unwrap()).unwrap().root;
    let page =
        suture_proposal::review::page(&opened, Digest::of(b""), b"", &TrustRoot::parse(&root).unwrap());
    assert!(page.sections.last().unwrap().rows[0].text.starts_with("the consensus class is unknown for app"));
    let raised =
        serde_json::from_str(r#"[{"ecosystem":"go","name":"example.org/a","version":"v1.0.1"}]"#).unwrap();
    let raising = Made { raised, ..own.clone() };
    let bundle =
        raising.bundle(&record.update, &[], Authorship { by: "ann", ..Authorship::default() }).unwrap();
    assert_eq!(Opened::read(&bundle).unwrap().difference(&raising), None);
    for (other, why) in [
        (raising, "example.org/a v1.0.1, which its record omits"),
        (made("go.delta", "+check", FixStatus::Live), "not what the published update gives"),
        (made("fix.delta", "+door", FixStatus::Live), "source change"),
        (made("fix.delta", "+check", FixStatus::NotInProgram), "doesn't close CVE-2099-0001"),
        (made("fix.delta", "+check", FixStatus::Open("a type".into())), "stays open"),
    ] {
        assert!(opened.difference(&other).unwrap().contains(why), "{why}");
    }
}

#[test]
fn stored_amendments_still_change_the_trust_root_of_their_fleet() {
    const FLEET: &str = "6fa73faf4c447286dadfc82e9d2730a745f416a50043d493c74528a313d1d23f";
    let root = Invitation::read(&String::from_utf8(stored("team/token")).unwrap()).unwrap().root;
    let acts: Vec<_> = serde_json::from_slice(&stored("team/amendments.json")).unwrap();
    let now = "2027-06-01T00:00:00Z".parse().unwrap();
    let changed = amended(&root, FLEET, &acts, now);
    assert!(changed.contains("name = \"eve\"") && changed.contains("[[left]]\nname = \"rob\""), "{changed}");
    assert_eq!(amended(&root, "another", &acts, now), root);
}

/// The acts among them are signed, so no byte may change.
#[test]
fn stored_records_of_a_team_are_written_as_they_were() {
    for line in String::from_utf8(stored("team/records.jsonl")).unwrap().lines() {
        let record: suture_fleet_api::record::Record = serde_json::from_str(line).unwrap();
        assert_eq!(serde_json::to_string(&record).unwrap(), line);
    }
}

#[test]
fn the_settings_of_a_joined_node_open() {
    let settings =
        suture_agent::Settings::parse(str::from_utf8(&stored("team/agent.toml")).unwrap()).unwrap();
    assert!(settings.list_software && settings.signals.len() == 1);
}

#[test]
fn a_node_names_its_group_as_the_members_that_joined_before() {
    let earlier = Invitation::read(&String::from_utf8(stored("team/token")).unwrap()).unwrap();
    assert_eq!(earlier.group_name("etcd", "a"), "etcd");
    let groups = ["etcd", "nats", "nats-0123abcd"].map(String::from).into();
    let token = Invitation { bare_groups: Some(bare_groups(&groups)), ..earlier }.token();
    for token in [token, String::from_utf8(stored("team/token-with-groups")).unwrap()] {
        let invitation = Invitation::read(&token).unwrap();
        let names = ["etcd", "nats", "kraft"].map(|preset| invitation.group_name(preset, "a"));
        assert_eq!(names, ["etcd", "nats-ca978112", "kraft-ca978112"]);
    }
}

#[test]
fn a_token_is_found_in_the_text_around_it() {
    let [token, other] =
        ["team/token", "team/token-with-groups"].map(|name| String::from_utf8(stored(name)).unwrap());
    let (head, tail) = token.split_at(70);
    for text in [
        format!("ann@suture1.example:~$ sudo suture join {token} --dry-run"),
        format!("Run `{token}`. Again: \"{token}\""),
        format!("> > {head}\r\n> > {tail}\r\nThanks"),
    ] {
        assert!(Invitation::read(&text).unwrap() == Invitation::read(&token).unwrap(), "{text}");
    }
    assert!(Invitation::read(&(token + &other)).is_err_and(|why| why.contains("several tokens")));
}

#[test]
fn a_stored_update_names_the_release_of_each_ported_fix() {
    let json: serde_json::Value = serde_json::from_slice(&stored("team/ported-update.json")).unwrap();
    let update: Update = serde_json::from_value(json.clone()).unwrap();
    assert_eq!(serde_json::json!(update), json);
    let of = |status| ported("0a1b", [(&update, &update.targets[0].steps[0].all(&status))].into_iter());
    assert_eq!(of(FixStatus::Live)["CVE-2099-0001"].first().unwrap().version, "1.0.3");
    assert!(of(FixStatus::Open(String::new())).is_empty());
}

#[test]
fn a_stored_update_and_scan_keep_what_the_jvms_of_a_fleet_have() {
    let read = |name| serde_json::from_slice::<serde_json::Value>(&stored(name)).unwrap();
    let (update, scan) = (read("team/jar-update.json"), read("team/scan-with-classes.json"));
    assert_eq!(serde_json::json!(serde_json::from_value::<Update>(update.clone()).unwrap()), update);
    let scan: suture_fleet_api::scan::Scan = serde_json::from_value(scan).unwrap();
    // Agents and servers of different releases must agree on it.
    assert_eq!(scan.classes["0a1b"]["CVE-2099-0001"].key(), "497a680f8c3d4a6d");
}

#[test]
fn a_stored_update_of_a_package_is_stale_once_the_tracker_has_other_commits() {
    let stored: Update = serde_json::from_slice(&stored("team/package-update.json")).unwrap();
    let mut later = stored.clone();
    assert_eq!(later.changed_input(&stored, "0a1b", "CVE-2099-0001"), None);
    later.targets[0].steps[0].fixes.values_mut().for_each(|fix| fix.tracked.clear());
    assert_eq!(later.changed_input(&stored, "0a1b", "CVE-2099-0001"), Some("advisory"));
}

#[test]
fn a_stored_update_of_a_package_has_its_repository_unless_that_is_no_https_address() {
    let text = String::from_utf8(stored("team/package-repository.json")).unwrap();
    let repositories = |text: &str| {
        let update: Update = serde_json::from_str(text).unwrap();
        Vec::from_iter(update.targets[0].steps[0].fixes["CVE-2099-0001"].repositories()).concat()
    };
    assert_eq!(repositories(&text), "https://example.org/web");
    for start in ["http://", "file:///", "ext::", "--upload-pack=", "https://../"] {
        assert_eq!(repositories(&text.replace("https://", start)), "", "{start}");
    }
}

#[test]
fn a_stored_bundle_of_a_crate_names_aliases_raised_versions_and_what_it_introduces() {
    let Record { update, raised, .. } = Opened::read(&stored("team/crate.bundle")).unwrap().record;
    assert!(update.holes["CVE-2099-0001"].aliases.contains("RUSTSEC-2099-0001"));
    assert!(update.introduces.contains_key("CVE-2099-0002"));
    assert_eq!((raised.len(), &*raised[0].name, &*raised[0].version), (1, "answer", "1.0.1"));
}

#[test]
fn a_stored_record_of_several_jars_has_their_tests_and_the_versions_of_each() {
    let record: Record = serde_json::from_slice(&stored("team/jars-proposal.json")).unwrap();
    assert_eq!((record.raised.len(), &*record.raised_in("0a1b")[0].name), (2, "org.example:answer"));
    assert_eq!(record.raised_in("4e5f"), []);
    assert_eq!(
        sentences(&record.tests),
        [
            "CVE-2099-0001: upstream's AnswerTest.first failed before the port and passed after it",
            "CVE-2099-0001: upstream's AnswerTest.last gave no result after the port, and so no evidence: it was skipped",
        ]
    );
}

#[test]
fn stored_evidence_names_the_probed_vulnerability_whether_it_is_signed_or_not() {
    let text = |name| String::from_utf8(stored(name)).unwrap();
    let (root, lines) =
        (TrustRoot::parse(&text("team/crate-root.toml")).unwrap(), text("team/crate.bundle.intoto.jsonl"));
    let envelopes: Vec<_> = lines.lines().map(|line| Envelope::parse(1, line.as_bytes()).unwrap()).collect();
    let (bundle, now) = (Digest::of(&stored("team/crate.bundle")), "2026-12-31T00:00:00Z".parse().unwrap());
    let signed = suture_trust::verify(&root, bundle, &envelopes, now).probed();
    assert!(signed.covers(signed.ids.keys(), "CVE-2099-0001"));
    assert_eq!(signed, serde_json::from_slice(&stored("fix/crate.bundle.verified.json")).unwrap());
}

/// Its author signs it, so no byte may change.
#[test]
fn a_stored_restart_follows_its_live_patch() {
    let json = stored("team/restart-proposal.json");
    let proposal: Proposal = serde_json::from_slice(&json).unwrap();
    assert_eq!(serde_json::to_vec(&proposal).unwrap(), json.trim_ascii_end());
    assert_eq!(proposal.follows.unwrap(), ["goserver-answer-1.0.1"]);
}

#[test]
fn stored_settings_state_a_consensus_class() {
    let text = String::from_utf8(stored("team/agent-with-consensus.toml")).unwrap();
    assert_eq!(
        suture_agent::Settings::parse(&text).unwrap().consensus(),
        [("rustserver".into(), false)].into()
    );
}

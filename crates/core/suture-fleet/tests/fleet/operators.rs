//! Signatures, tokens, roles and the record of refusals.

use suture_fleet_api::ErrorKind::{BadInput, Conflict, Forbidden, Unauthenticated};
use suture_fleet_api::act::{Act, Command, Credentials, Steering, digest};
use suture_fleet_api::view::RolloutState;

use crate::world::{FLEET, HOUR, Key, World, root, root_with};

fn steer(request: Steering) -> Command {
    Command::Steer { rollout: "fix".to_owned(), request }
}

fn issue(world: &World, secret: &str, role: &str) -> Command {
    Command::IssueToken {
        token: digest(secret.as_bytes()),
        role: role.to_owned(),
        expires: world.now() + HOUR,
    }
}

#[test]
fn a_signature_counts_only_for_its_act_fleet_and_time() {
    let mut world = World::new(&[]);
    let (good, now) = (world.signed("commander", Command::Audit), world.now());
    let again = |fleet, at, by| good.clone().sign(fleet, at, &Key::of(by)).unwrap();
    for bad in [
        Act { id: "other".to_owned(), ..good.clone() },
        Act { reason: "other".to_owned(), ..good.clone() },
        Act { command: Command::Login, ..good.clone() },
        Act { signature: None, ..good.clone() },
        again("another fleet", now, "commander"),
        again(FLEET, now - HOUR, "commander"),
        again(FLEET, now + HOUR, "commander"),
        again(FLEET, now, "unknown"),
    ] {
        assert_eq!(world.send(None, &bad).unwrap_err().code, Unauthenticated, "{bad:?}");
    }
    world.send(None, &good).unwrap();
    assert_eq!(world.identify(&Credentials::Login(Box::new(good))).unwrap_err().code, Unauthenticated);
    assert_eq!(world.texts("operator.refused").len(), 1);
    world.pass(HOUR);
    world.fleet.tick();
    assert!(world.texts("operator.refused")[1].contains("refused 8 times"));
}

#[test]
fn a_repeated_act_is_carried_out_once_also_by_the_next_leader() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "").unwrap();
    let resume = world.signed("commander", steer(Steering::Resume));
    world.send(None, &resume).unwrap();
    world.steer("fix", Steering::Pause).unwrap();
    world.restart(0, 1);
    world.send(None, &resume).unwrap();
    assert_eq!(world.view("fix").summary.state, RolloutState::Paused);
    let other =
        Act { command: Command::Audit, ..resume }.sign(FLEET, world.now(), &Key::of("commander")).unwrap();
    assert_eq!(world.send(None, &other).unwrap_err().code, Conflict);
}

#[test]
fn an_operator_may_stop_a_rollout_but_not_move_it() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "").unwrap();
    assert_eq!(world.act("reviewer", steer(Steering::Pause)).unwrap_err().code, Forbidden);
    world.act("operator", steer(Steering::Pause)).unwrap();
    assert_eq!(world.act("operator", steer(Steering::Resume)).unwrap_err().code, Forbidden);
    assert!(world.texts("operator.refused")[1].starts_with("operator was refused `resume`"));
}

#[test]
fn a_token_gives_no_more_than_its_signer_has() {
    let mut world = World::new(&[]);
    assert_eq!(world.act("reviewer", issue(&world, "s", "commander")).unwrap_err().code, Forbidden);
    world.act("commander", issue(&world, "s", "commander")).unwrap();
    assert_eq!(world.act("reviewer", issue(&world, "s", "reviewer")).unwrap_err().code, Conflict);
    let next = world.unsigned(issue(&world, "t", "commander"));
    assert_eq!(world.send(Some("s"), &next).unwrap_err().code, Forbidden);
    assert!(world.identify(&Credentials::Token(digest(b"s"))).is_err(), "the log shows this digest");
}

#[test]
fn a_token_ends_with_its_time_its_key_or_a_revocation() {
    let ends: [fn(&mut World); 3] = [
        |world| world.pass(HOUR),
        |world| world.root = root("revoked = { at = 2021-01-01T00:00:00Z, reason = 'stolen' }"),
        |world| world.act("reviewer", Command::RevokeTokens("reviewer".to_owned())).unwrap(),
    ];
    for end in ends {
        let (mut world, token) = (World::new(&[]), Credentials::Token("s".to_owned()));
        world.act("reviewer", issue(&world, "s", "reviewer")).unwrap();
        assert_eq!(world.identify(&token).unwrap().may, ["issue-token", "read"]);
        end(&mut world);
        world.restart(0, 1);
        assert_eq!(world.identify(&token).unwrap_err().code, Unauthenticated);
    }
}

#[test]
fn bad_requests_change_nothing_and_their_refusals_fit_into_the_log() {
    let mut world = World::new(&["a", "b"]);
    for name in ["", "..", "a/b", "line\nbreak", &"\"".repeat(100_000)] {
        assert_eq!(world.create(name, "fix", "").unwrap_err().code, BadInput);
    }
    let query = "[[gate]]\nname = 'q'\npromql = 'up'\nmin = 1";
    assert!(world.create("fix", "fix", query).unwrap_err().message.contains("needs `prometheus`"));
    assert_eq!(world.fleet.view().rollouts, []);
    world.start("fix", &format!("# {}", "\"".repeat(14_000))).unwrap();
    for request in
        [Steering::RollBack(0), Steering::Promote(usize::MAX), Steering::Retry("\"".repeat(14_000))]
    {
        world.steer("fix", request).unwrap_err();
    }
    assert_eq!(world.texts("rollout.request").len(), 1);
}

#[test]
fn who_has_left_can_neither_sign_nor_use_a_token() {
    let mut world = World::new(&[]);
    world.act("commander", issue(&world, "secret", "commander")).unwrap();
    world.root =
        root_with("", &format!("[[left]]\nname = 'commander'\nat = {}\nstatements = []", world.now()));
    assert_eq!(world.act("commander", Command::Audit).unwrap_err().code, Unauthenticated);
    assert_eq!(world.identify(&Credentials::Token("secret".to_owned())).unwrap_err().code, Unauthenticated);
    world.act("operator", Command::Audit).unwrap();
}

#[test]
fn a_key_that_ends_soon_is_announced_once_also_under_the_next_leader() {
    let mut world = World::new(&[]);
    let (ending, revoked) = (root(""), root("revoked = { at = 2030-01-01T00:00:00Z, reason = 'lost' }"));
    let left = ending.principals()[0].keys[0].valid_until.duration_since(world.now()).unsigned_abs();
    let mut announced = |time, root| {
        world.pass(time);
        world.restart(0, 1);
        world.fleet.announce_keys(root);
        world.texts("server.key-expires").len()
    };
    assert_eq!(announced(left.saturating_sub(31 * 24 * HOUR), &ending), 0);
    assert_eq!(announced(48 * HOUR, &revoked), 0);
    assert_eq!([announced(HOUR, &ending), announced(HOUR, &ending)], [4, 4]);
}

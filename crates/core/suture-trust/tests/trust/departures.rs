//! People who have left: what the trust root lists keeps counting, and nothing else does.

use suture_trust::{Digest, Kind, Role, Statement, TrustRoot, Verified, verify};

use crate::fixture::{
    BOB, CAROL, CAROLS_OTHER, DAVE_EXPIRED, ERIN_REVOKED, accepted, approved, bundle, code, now, refused,
    root, root_text, sign, time, withdrawn,
};

const EARLY: &str = "2030-02-01T00:00:00Z";
const LEFT: &str = "2030-05-15T00:00:00Z";

fn table(name: &str, listed: &[&Statement]) -> String {
    let digests: Vec<_> =
        listed.iter().map(|statement| Digest::of(&statement.to_json()).to_string()).collect();
    format!("[[left]]\nname = '{name}'\nat = {LEFT}\nstatements = {digests:?}\n")
}

fn judged(table: &str, signed: &[(&Statement, u8)], at: &str) -> Verified {
    let envelopes: Vec<_> = signed.iter().map(|(statement, key)| sign(statement, *key)).collect();
    verify(&TrustRoot::parse(&(root_text() + table)).unwrap(), bundle(), &envelopes, time(at))
}

#[test]
fn a_listed_statement_counts_also_after_its_key_has_expired_and_a_backdated_one_does_not() {
    let (old, backdated) = (approved(Role::Approver, EARLY), approved(Role::Commander, EARLY));
    let left = table("carol", &[&old]);
    for key in [CAROL, CAROLS_OTHER] {
        for at in [LEFT, "2040-01-01T00:00:00Z"] {
            assert_eq!(accepted(&judged(&left, &[(&old, key)], at)).principal, "carol");
            assert_eq!(code(&judged(&left, &[(&backdated, key)], at)), "signer-left");
        }
        accepted(&judged(&left, &[(&backdated, key)], "2030-05-14T23:59:59Z"));
    }
    assert!(!TrustRoot::parse(&(root_text() + &left)).unwrap().principal("carol").unwrap().can_sign(now()));
}

#[test]
fn the_list_revives_no_key_that_had_ended_and_helps_nobody_else() {
    let old = approved(Role::Approver, EARLY);
    for (name, key, expected) in [
        ("dave", DAVE_EXPIRED, "key-expired"),
        ("erin", ERIN_REVOKED, "key-revoked"),
        ("bob", BOB, "role-not-held"),
    ] {
        assert_eq!(code(&judged(&table(name, &[&old]), &[(&old, key)], LEFT)), expected);
    }
    let both = table("bob", &[&old]) + &table("carol", &[]);
    assert_eq!(code(&judged(&both, &[(&old, CAROL)], LEFT)), "signer-left");
}

#[test]
fn a_refusal_stays_unless_it_was_withdrawn_before_the_departure() {
    let refusal = refused(Role::Approver, EARLY);
    let withdrawal = withdrawn(Role::Approver, EARLY, &refusal);
    let signed = [(&refusal, CAROL), (&withdrawal, CAROL)];
    let blocking = |listed: &[&Statement]| judged(&table("carol", listed), &signed, LEFT).refusals().count();
    assert_eq!((blocking(&[]), blocking(&[&withdrawal])), (1, 0));
    let carols =
        |key| root().principal("carol").unwrap().statement_in(&sign(&refusal, key)).map(|(_, kind)| kind);
    assert_eq!((carols(CAROLS_OTHER), carols(BOB)), (Some(Kind::Refused), None));
}

#[test]
fn mistakes_in_a_departure_are_named() {
    for (wrong, expected) in [
        (table("carl", &[]), "no principal `carl`"),
        (table("carol", &[]).repeat(2), "left twice"),
        (table("carol", &[]).replace("statements = []", ""), "suture fleet signer carol --left"),
        (table("carol", &[]).replace("= []", "= ['abc']"), "abc"),
        (table("carol", &[]).replace(LEFT, "2030-05-15"), "not a moment"),
    ] {
        let error = TrustRoot::parse(&(root_text() + &wrong)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

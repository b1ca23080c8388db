//! Checks every run of a group of three honest members and a Byzantine one, with the library's code.
//!
//! - Any request reaches any node at any time, or never. That covers a coordinator that arms, commits
//!   and calls off at will, and the loss, delay and duplication of its messages.
//! - A block holds any subset of the signals that were ever sent, and what the Byzantine member likes.
//! - An unsteady node lags, restarts without its patch, goes back a block, or joins from a snapshot.
//!
//! The consensus engine is assumed: there is one chain, and a block needs two honest members.

mod by_server;
mod group;
mod world;

use stateright::{Checker, HasDiscoveries, Model};

use group::{Bounds, Group, ONE_RULE, STAYS_OFF};
use world::Flaw;

/// Commits count in block 1, call-offs also in block 2, and block 3 has the new rule.
const SMALL: Bounds = Bounds { points: &[3], wait: 2, threshold: 67, unsteady: 1, goes_back: false };

fn check(bounds: Bounds) {
    let checker = Group::new(bounds, None).checker().spawn_dfs().join();
    println!("{bounds:?}: {} states, {} steps", checker.unique_state_count(), checker.state_count());
    checker.assert_properties();
}

fn finds(flaw: Flaw, property: &'static str) {
    let until = HasDiscoveries::AnyOf([property].into());
    let checker = Group::new(SMALL, Some(flaw)).checker().finish_when(until).spawn_bfs().join();
    println!("{flaw:?}: {:?}", checker.assert_any_discovery(property).into_actions());
}

#[test]
fn the_properties_hold_in_the_small_model() {
    check(SMALL);
}

#[test]
fn the_properties_hold_when_all_members_must_commit() {
    check(Bounds { threshold: 95, goes_back: true, ..SMALL });
}

/// With two blocks for commits, a replayed commit can arrive in time after a call-off.
#[test]
fn the_properties_hold_with_two_blocks_for_commits() {
    check(Bounds { wait: 1, unsteady: 0, ..SMALL });
}

#[test]
fn a_node_that_goes_on_without_the_code_forks() {
    finds(Flaw::NeverStops, ONE_RULE);
}

#[test]
fn a_node_that_follows_its_own_commit_forks() {
    finds(Flaw::FollowsOwnCommit, ONE_RULE);
}

#[test]
fn a_node_that_reports_its_own_call_off_is_wrong() {
    finds(Flaw::ReportsOwnCallOff, STAYS_OFF);
}

#[test]
#[ignore = "needs an optimised build: make model"]
fn the_properties_hold_in_the_deep_models() {
    check(Bounds { points: &[4], goes_back: true, ..SMALL });
    check(Bounds { unsteady: 2, ..SMALL });
    check(Bounds { points: &[2, 3], wait: 1, unsteady: 0, ..SMALL });
}

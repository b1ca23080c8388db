//! Random chains with weights, changing members, all units, and restarts from snapshots.

use std::collections::BTreeSet;
use std::convert::Infallible;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use suture_activation::{Ledger, Node, Reply, Request, Stance, State, Terms, Unit};

use crate::group::{Group, chain, members, patched, signals, snapshot, terms};

fn candidates() -> [Terms; 5] {
    [
        terms(7),
        Terms { threshold: 80, wait: 1, ..terms(7) },
        Terms { version: 2, wait: 0, ..terms(9) },
        Terms { unit: Unit::Time, wait: 20, ..terms(75) },
        Terms { unit: Unit::Term, version: 3, wait: 1, ..terms(5) },
    ]
}

/// The powers after a block if they change, and its signals: senders, candidate and stance.
type Block = (Option<Vec<u64>>, Vec<(Vec<u64>, usize, bool)>);

fn block() -> impl Strategy<Value = Block> {
    let signals = (vec(0..6u64, 0..8), 0..candidates().len(), prop::bool::weighted(0.05));
    (prop::option::weighted(0.15, vec(1..5u64, 2..6)), vec(signals, 0..4))
}

fn is_called_off(terms: Terms, ledger: &Ledger) -> bool {
    let reply = Node::new(chain(), 0.into())
        .handle(Request::CallOff(terms), ledger, &patched(), |_| Ok::<_, Infallible>(()));
    matches!(reply, Reply::Standing(standing) if standing.state == State::CalledOff)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn outcomes_are_final_and_need_timely_commits(blocks in vec(block(), 12)) {
        let (mut group, mut restarted) = (Group::new(&[1; 4]), Group::new(&[1; 4]));
        let (mut timely, mut called_off) = (BTreeSet::new(), BTreeSet::new());
        for (height, (powers, sent)) in (1..).zip(blocks) {
            if let Some(powers) = powers {
                (group.members, restarted.members) = (members(&powers), members(&powers));
            }
            let stance = |against| if against { Stance::CallOff } else { Stance::Commit };
            let sent: Vec<_> = sent
                .iter()
                .flat_map(|(senders, which, against)| signals(senders, stance(*against), candidates()[*which]))
                .collect();
            let before = *group.ledger.rules();
            group.block(sent.clone());
            restarted.block(sent.clone());
            restarted.ledger = Ledger::decode(&snapshot(&restarted.ledger), chain()).unwrap();
            prop_assert_eq!(&group.ledger, &restarted.ledger);

            let now = suture_activation::Position { height, ..group.ledger.position() };
            let in_time = |terms: Terms| now.get(terms.unit) + terms.wait <= terms.at;
            timely.extend(sent.iter().filter(|(_, signal)| signal.stance == Stance::Commit && in_time(signal.terms)).copied());
            let power = |terms| -> u64 {
                let signal = signals(&[0], Stance::Commit, terms)[0].1;
                group.members.iter().filter(|member| timely.contains(&(member.id, signal))).map(|member| member.power).sum()
            };
            let total: u64 = group.members.iter().map(|member| member.power).sum();
            for rule in group.ledger.rules().iter().filter(|rule| before.get(rule.feature) != Some(rule)) {
                prop_assert!(before.get(rule.feature).is_none_or(|old| old.version < rule.version));
                prop_assert!(!called_off.contains(&(rule.version, rule.at)));
                let mut named = candidates().into_iter().filter(|terms| (terms.version, terms.at) == (rule.version, rule.at));
                prop_assert!(named.any(|terms| 100 * power(terms) >= u64::from(terms.threshold) * total));
            }
            let over = candidates().into_iter().filter(|terms| is_called_off(*terms, &group.ledger));
            called_off.extend(over.map(|terms| (terms.version, terms.at)));
        }
    }
}

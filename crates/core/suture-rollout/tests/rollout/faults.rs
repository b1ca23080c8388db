//! Random plans, faults and requests over a network that loses, doubles and delays messages.

use jiff::SignedDuration;
use rand::rngs::Xoshiro256PlusPlus as Random;
use rand::{RngExt, SeedableRng};
use suture_rollout::judge::Verdict;
use suture_rollout::{
    Action, Input, Labels, Node, Order, Plan, Refusal, Report, Request, Scope, Summary, Term,
};

use crate::fleet::{Fleet, GATE, node, plan, seconds};

const NODES: usize = 9;
const TARGETS: &str = "n0 n1 n2 n3 n4 n5 n6 n7";

/// The last node is outside the plan, and shares groups with the others.
fn member(number: usize) -> Node {
    let groups = [format!("a{}", number % 4), format!("b{}", number / 3)].into();
    Node { groups, labels: if number + 1 < NODES { node(0).labels } else { Labels::new() }, ..node(number) }
}

#[derive(Clone)]
enum Message {
    Order(String, Order),
    Report(String, Report),
}

struct Trial {
    random: Random,
    fleet: Fleet,
    network: Vec<Message>,
    term: Term,
}

impl Trial {
    fn new(seed: u64) -> Self {
        let mut random = Random::seed_from_u64(seed);
        let mut plan = Plan { max_unavailable: random.random_range(1..5), attempts: 100, ..plan() };
        let mut action = || [Action::Tell, Action::Hold, Action::RollBack][random.random_range(0..3)];
        (plan.gates.get_mut(GATE).unwrap().action, plan.missing_data.1) = (action(), action());
        plan.group_limits.insert("b0".into(), random.random_range(1..4));
        plan.emergency_soak = Some(seconds(random.random_range(1..8)));
        if random.random() {
            plan.stages[1].scope = Scope::Cohort(["n2".into(), "n7".into()].into());
        }
        let mut fleet = Fleet::new(plan, (0..NODES).map(member));
        fleet.ask(Request::Start).unwrap();
        Self { random, fleet, network: Vec::new(), term: Term::default() }
    }

    fn unreliable_second(&mut self) {
        for (name, agent) in self.fleet.agents.iter_mut().filter(|(_, agent)| !agent.away) {
            self.network.extend(
                self.fleet.rollout.state().order(name).map(|order| Message::Order(name.clone(), order)),
            );
            self.network.push(Message::Report(name.clone(), agent.work()));
        }
        // Most messages are the newest ones. The others stay behind, and may come at any later time.
        for _ in 0..2 * NODES {
            let Some(last) = self.network.len().checked_sub(1) else { break };
            let index = if self.random.random_bool(0.8) { last } else { self.random.random_range(0..=last) };
            let message = if self.random.random_bool(0.1) {
                self.network[index].clone()
            } else {
                self.network.remove(index)
            };
            if self.random.random_bool(0.9) {
                self.deliver(message);
            }
        }
        self.fleet.tick();
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Order(name, order) => self.fleet.agent(&name).receive(order),
            Message::Report(name, report) => self.fleet.step(Input::Report(name, report)).unwrap(),
        }
    }

    fn disturb(&mut self) {
        let Self { random, fleet, .. } = self;
        let node = member(random.random_range(0..NODES));
        let (name, stage) = (node.name.clone(), random.random_range(0..4));
        match random.random_range(0..200) {
            0..4 => fleet.agent(&name).away = true,
            4..8 => fleet.agent(&name).fails = true,
            8..12 => fleet.agent(&name).report.can_roll_back = false,
            12..15 => fleet.step(Input::Retire(name)).unwrap(),
            15..17 => fleet.verdict = None,
            17 => fleet.verdict = Some(Verdict::Fail("worse".into())),
            18..21 => fleet.now += SignedDuration::from_hours(random.random_range(-1..=1)),
            21..24 => fleet.restart(0),
            24..27 => {
                fleet.restart(random.random_range(1..4).min(fleet.log.len() - NODES - 1));
                self.term.timeline += 1;
                fleet.step(Input::Lead(self.term)).unwrap();
            }
            27..29 => _ = fleet.ask(Request::Pause),
            29..31 => _ = fleet.ask(Request::Hold),
            31..41 => _ = fleet.ask(Request::Promote(stage)),
            41..44 => _ = fleet.ask(Request::RollBack(stage)),
            44..47 => _ = fleet.ask(Request::Skip(name)),
            47 if stage == 0 => _ = fleet.ask(Request::Abort),
            48..50 => {
                let parent = fleet.rollout.state().plan().clone();
                let child = Plan { parent: Some(parent.digest()), max_unavailable: stage, ..parent };
                _ = fleet.ask(Request::Replace(child.into()));
            }
            50..60 => _ = fleet.ask(Request::Resume),
            60..75 => self.repair(),
            _ => {}
        }
    }

    fn repair(&mut self) {
        self.fleet.verdict = Some(Verdict::Pass("fine".into()));
        for node in (0..NODES).map(member) {
            let agent = self.fleet.agent(&node.name);
            (agent.away, agent.fails) = (false, false);
            assert!(matches!(
                self.fleet.ask(Request::Retry(node.name.clone())),
                Ok(()) | Err(Refusal::UnknownNode(_))
            ));
            self.fleet.join(node);
        }
    }

    /// A rollout in some state, from which on nothing more goes wrong.
    fn after_faults(seed: u64) -> Fleet {
        println!("seed {seed}");
        let mut trial = Self::new(seed);
        for _ in 0..trial.random.random_range(1..150) {
            trial.disturb();
            trial.unreliable_second();
        }
        trial.repair();
        while let Some(message) = trial.network.pop() {
            trial.deliver(message);
        }
        trial.fleet
    }
}

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("SUTURE_TEST_SEEDS").map_or(100, |count| count.parse().unwrap())
}

#[test]
fn an_unreliable_network_does_not_change_the_end() {
    for seed in seeds() {
        let mut trial = Trial::new(seed);
        let completes = (0..2000).any(|_| {
            trial.unreliable_second();
            trial.fleet.summary() == Summary::Completed
        });
        assert!(completes, "seed {seed}: {:?}", trial.fleet.rollout.status());
        assert_eq!(trial.fleet.patched(), TARGETS);
    }
}

#[test]
fn every_state_has_a_way_back() {
    for mut fleet in seeds().map(Trial::after_faults) {
        fleet.ask(Request::RollBack(0)).unwrap();
        fleet.run(3);
        assert_eq!((fleet.summary(), fleet.patched()), (Summary::RolledBack, String::new()));
    }
}

#[test]
fn every_state_leads_to_an_end_once_the_faults_stop() {
    let mut completed = 0;
    for mut fleet in seeds().map(Trial::after_faults) {
        fleet.run(6);
        if fleet.ask(Request::Resume).is_ok() {
            fleet.until(|fleet| fleet.summary() == Summary::Completed && fleet.patched() == TARGETS);
            completed += 1;
        } else if fleet.summary() != Summary::Aborted {
            assert_eq!((fleet.summary(), fleet.patched()), (Summary::RolledBack, String::new()));
        }
    }
    assert!(completed > seeds().end / 3, "most rollouts ended before they were tried");
}

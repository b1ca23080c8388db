//! Rule coverage: whether the examples exercise each rule both matching and not matching.

use std::collections::BTreeSet;

use super::{Answer, Example};
use crate::model::Route;
use crate::pack::Pack;
use crate::rule::{DISCLOSE, is_about};

/// The gaps in rule coverage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Rules that matched in no example.
    pub never_spoke: Vec<String>,
    /// Conditional rules that matched in every example of their actions.
    pub never_silent: Vec<String>,
}

/// Computes the coverage gaps from examples and their answers.
pub fn coverage<'e>(pack: &Pack, answers: impl Iterator<Item = (&'e Example, &'e Answer)>) -> Coverage {
    let (mut matching, mut silent) = (BTreeSet::new(), BTreeSet::new());
    for (example, answer) in answers {
        let matched_ids = matched_ids(answer);
        let actions = actions(example);
        for rule in pack.rules() {
            if matched_ids.contains(&rule.id) {
                matching.insert(rule.id.clone());
            } else if actions.iter().any(|action| is_about(&rule.actions, action)) {
                silent.insert(rule.id.clone());
            }
        }
    }
    silent.extend(pack.rules().iter().filter(|rule| !rule.is_conditional).map(|rule| rule.id.clone()));
    let left = |tried: &BTreeSet<String>| {
        let rules = pack.rules().iter().filter(|rule| !tried.contains(&rule.id));
        rules.map(|rule| rule.id.clone()).collect()
    };
    Coverage { never_spoke: left(&matching), never_silent: left(&silent) }
}

fn matched_ids(answer: &Answer) -> BTreeSet<String> {
    match answer {
        Answer::Decision(decision) => {
            let rules = decision.rules.iter().map(|rule| rule.rule.clone());
            rules.chain(decision.signing_rules.iter().cloned()).collect()
        }
        Answer::Disclosure(_) => answer.rules(),
        Answer::Route(decision) => {
            decision.routes.iter().flat_map(|verdict| &verdict.rules).map(|rule| rule.rule.clone()).collect()
        }
    }
}

/// The actions that Cedar is asked for by an example.
fn actions(example: &Example) -> Vec<&'static str> {
    match &example.ask {
        None if example.is_disclosure => vec![DISCLOSE],
        None => Route::ALL.iter().map(|route| route.word()).collect(),
        Some(ask) => {
            let signing = example.statements.iter().map(|statement| statement.kind.action());
            signing.chain([ask.action()]).collect()
        }
    }
}

//! Makes a failing scenario as small as it can be while it breaks the same invariant.

use std::time::Duration;

use crate::scenario::{FOR_GOOD, Patch, SECOND, Scenario};

impl Scenario {
    /// A simpler scenario that breaks the same invariant, or `None` if this one breaks none.
    pub fn shrink(&self) -> Option<Self> {
        let broken = |scenario: &Self| scenario.run().violation().map(|violation| violation.invariant);
        let invariant = broken(self)?;
        let mut smallest = self.clone();
        while let Some(smaller) =
            smallest.simpler().into_iter().find(|other| broken(other) == Some(invariant))
        {
            smallest = smaller;
        }
        Some(smallest)
    }

    /// Each has one thing less than this one.
    fn simpler(&self) -> Vec<Self> {
        let mut all = Vec::new();
        let mut add = |change: &dyn Fn(&mut Self)| {
            let mut other = self.clone();
            change(&mut other);
            all.extend((other != *self && other.plan.check().is_ok()).then_some(other));
        };
        add(&|other| other.faults.clear());
        add(&|other| other.day = None);
        add(&|other| other.update = None);
        for place in 0..self.update.as_ref().map_or(0, |update| update.mishaps.len()) {
            add(&|other| other.update.iter_mut().for_each(|update| _ = update.mishaps.remove(place)));
        }
        for place in 0..self.day.as_ref().map_or(0, |day| day.occurrences.len()) {
            add(&|other| other.day.iter_mut().for_each(|day| _ = day.occurrences.remove(place)));
        }
        for place in 0..self.faults.len() {
            add(&|other| _ = other.faults.remove(place));
        }
        add(&|other| other.patch = Patch::Good);
        add(&|other| other.has_real_agents = false);
        add(&|other| other.racks = 0);
        add(&|other| other.plan.gates.clear());
        add(&|other| other.timing.catch_up = 0);
        add(&|other| other.timing.operation.1 = other.timing.operation.0);
        for place in 0..self.plan.stages.len() {
            add(&|other| _ = other.plan.stages.remove(place));
            add(&|other| other.plan.stages[place].needs_approval = false);
            add(&|other| other.plan.stages[place].soak = Duration::ZERO);
        }
        for place in (0..self.faults.len()).filter(|place| self.faults[*place].lasts != FOR_GOOD) {
            add(&|other| other.faults[place].lasts = (other.faults[place].lasts / 2).max(SECOND));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{Fault, Kind, Milestone, Role};
    use crate::violation::Invariant;

    #[test]
    fn only_the_fault_that_breaks_the_invariant_is_left() {
        let fits = |scenario: &Scenario| {
            let is_plain = scenario.plan.activation.is_none() && scenario.roles[0] == Role::Target;
            is_plain && scenario.patch == Patch::Good && scenario.faults.len() > 5 && scenario.nodes() < 8
        };
        let mut scenario = (0..1000).map(|seed| Scenario::generate(seed, None)).find(fits).unwrap();
        // A node obeys this for an approved patch, and the log knows nothing of it.
        let forged =
            Fault { after: Milestone::Beginning, delay: 0, lasts: SECOND, kind: Kind::ForgedOrder(0) };
        scenario.faults.push(forged);
        let smallest = scenario.shrink().unwrap();
        assert_eq!(smallest.faults, [forged]);
        assert_eq!(smallest.run().violation().unwrap().invariant, Invariant::Exposure);
    }
}

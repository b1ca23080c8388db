//! Describes a scenario and its faults.

use std::fmt;

use suture_rollout::{Quorum, Scope};

use super::{Build, Kind, Lie, Patch, Role, SECOND, Scenario, Sight, Symptom, Trouble};

const GROUPS_SHOWN: usize = 3;

impl Scenario {
    /// What begins with a fault. It is `None` for one that is told as a request.
    pub(crate) fn describe(&self, kind: Kind) -> Option<String> {
        Some(match kind {
            Kind::Node(node, trouble) => format!("{} {trouble}", self.name(node)),
            Kind::Network => "messages are lost, doubled and late".to_owned(),
            Kind::Partition => "the server reaches no node".to_owned(),
            Kind::Restart => "the server is down".to_owned(),
            Kind::FailOver(steps) => format!("the database fails over, and loses up to {steps} steps"),
            Kind::Clock(seconds) => format!("the server's clock is off by {seconds} s"),
            Kind::NoSignals => "no signals arrive".to_owned(),
            Kind::Election(group) => format!("{} elects another leader", self.groups[group].name),
            Kind::ForgedOrder(node) => format!("a stolen server orders the patch on for {}", self.name(node)),
            Kind::Operator(_) => return None,
        })
    }

    fn write_groups(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sight = match self.sight {
            Sight::Peers => "members see each other",
            Sight::Own => "members speak only for themselves",
            Sight::Declared => "declared in the plan",
        };
        for group in self.groups.iter().take(GROUPS_SHOWN) {
            let quorum = if group.quorum == Quorum::Bft { "BFT" } else { "majority" };
            let members = group.members.iter().map(|(node, power)| format!("{}={power}", self.name(*node)));
            writeln!(f, "{}: {quorum}, {}; {sight}", group.name, members.collect::<Vec<_>>().join(" "))?;
        }
        match self.groups.len().saturating_sub(GROUPS_SHOWN) {
            0 => Ok(()),
            more => writeln!(f, "and {more} more groups"),
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let agents = if self.has_real_agents { "real" } else { "modelled" };
        write!(f, "fleet: {} nodes with {agents} agents", self.nodes())?;
        for (node, role) in self.roles.iter().enumerate().filter(|(_, role)| **role != Role::Target) {
            let place = if *role == Role::Foreign { "fleet" } else { "plan" };
            write!(f, "; {} is outside the {place}", self.name(node))?;
        }
        writeln!(f)?;
        self.write_groups(f)?;
        writeln!(f, "patch: {}, and {}", self.plan.class, self.patch)?;
        let stages = self.plan.stages.iter().map(|stage| {
            let scope = match &stage.scope {
                Scope::Count(count) => count.to_string(),
                Scope::Percent(percent) => format!("{percent} %"),
                Scope::Labels(_) => "by labels".to_owned(),
                Scope::Cohort(names) => names.iter().cloned().collect::<Vec<_>>().join(" "),
            };
            format!("{scope}{} for {} s", if stage.is_dark { " dark" } else { "" }, stage.soak.as_secs())
        });
        write!(
            f,
            "stages: {}; {} at once",
            stages.collect::<Vec<_>>().join(", "),
            self.plan.max_unavailable
        )?;
        if let Some(activation) = &self.plan.activation {
            write!(f, "; activation with {} % and a wait of {}", activation.threshold, activation.wait)?;
        }
        if let Some(update) = &self.update {
            write!(f, "\nthen: a full update of {} nodes", update.nodes)?;
        }
        self.day.as_ref().map_or(Ok(()), |day| {
            write!(
                f,
                "\nthen: a day of the real server with {} nodes of {} processes",
                day.nodes, day.processes
            )
        })
    }
}

impl fmt::Display for Patch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (symptom, after) = match self {
            Self::Good => return f.write_str("good"),
            Self::Unapproved => return f.write_str("not approved"),
            Self::Bad(symptom, after) => (symptom, after / SECOND),
        };
        match symptom {
            Symptom::Errors(ratio) => write!(f, "causes {ratio} times the errors after {after} s"),
            Symptom::Crash => write!(f, "crashes the process after {after} s"),
            Symptom::Stall => write!(f, "stalls the member after {after} s"),
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Down => "is down",
            Self::ProcessDown => "has lost its process",
            Self::AgentDown => "has lost its agent",
            Self::Slow => "is slow",
            Self::CutOff => "is cut off from the server",
            Self::Isolated => "is cut off from its group",
            Self::Blind => "can't ask its member",
            Self::Busy => "fails to apply patches",
            Self::NoWayBack => "couldn't revert a patch",
            Self::OtherWork => "is worked on by another rollout",
            Self::Upgraded(Build::Fixed) => "runs a build with the fix",
            Self::Upgraded(_) => "runs another build without the fix",
            Self::SecondFix => "has a second fix in place of the patch",
            Self::Leaver => "no longer trusts the patch's reviewer",
            Self::Hung => "hangs",
            Self::Moved => "moves to another machine",
            Self::Vanished => "has vanished",
            Self::Retired => "is retired",
            Self::Lies(Lie::Healthy) => "lies that it is well",
            Self::Lies(Lie::Accuses) => "lies that all others are down",
            Self::Lies(Lie::FarAhead) => "lies that the chain is far ahead",
            Self::Lies(Lie::Says(readiness)) => return write!(f, "lies that its readiness is {readiness:?}"),
        })
    }
}

//! The consensus class: the effect of a patch on the agreement between nodes.
//!
//! The class governs the rollout, because a single node that behaves differently forks a replicated
//! state machine. It is computed from call paths between changed functions and those marked in
//! `suture.toml`. The author also declares a class, and the stricter one counts. A function counts
//! as changed if it is replaced, is new, or refers to data that changes in place.
//!
//! The rules:
//!
//! 1. A change without a call path to or from a mark is [`Class::Local`], if the analysis is
//!    complete.
//! 2. A change that *calls* marked code, directly or not, is at least [`Class::Wire`]. It controls
//!    when and with which arguments that code runs, but the group's rules stay the same.
//! 3. A change that *is* marked code, or is *called by* it, is [`Class::Replicated`], because the
//!    marked code's results depend on it. For protocol marks it is [`Class::Wire`], since their
//!    results are messages.
//!
//! 4. A change is [`Class::Replicated`] if call paths may have been missed. That happens if nothing
//!    was marked, a pattern matches nothing, or the analysis has a gap, such as data with unknown
//!    users. Without marks, [`Class::Local`] requires that the project declares nothing critical
//!    and gives a reason.
//!
//! Groups with project-defined names count as consensus, because they are not known to be harmless.

use serde::{Deserialize, Serialize};

pub use suture_patch::Class;

use crate::values::Line;

/// Groups of marks whose code makes messages and nothing that is replicated.
const WIRE_GROUPS: [&str; 3] = ["protocol", "network", "wire"];

/// The relation between a changed function and a marked one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Relation {
    /// The changed function calls the marked one, directly or not.
    Calls,
    /// The marked function calls the changed one, directly or not.
    CalledBy,
    /// The changed function is marked, or has the code of the marked one inlined.
    Is,
}

/// A call path between a changed and a marked function.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Touch {
    /// The group of the mark.
    pub group: Line,
    /// The changed function.
    pub function: Line,
    /// Its relation to the marked function.
    pub relation: Relation,
    /// The marked function.
    pub marked: Line,
    /// The object that changes, where the function counts as changed because it refers to that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<Line>,
}

/// The facts of a delta that determine the class.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeltaFacts<'a> {
    /// The groups of marks that were looked for.
    pub groups: &'a [Line],
    /// Patterns that mark nothing.
    pub unmatched: &'a [Line],
    /// Why nothing is critical, if the project says so.
    pub none_critical: Option<&'a Line>,
    /// Gaps in the analysis of call paths, one sentence each.
    pub unseen: &'a [Line],
    /// Call paths between changed and marked functions.
    pub touches: &'a [Touch],
}

/// The class by the call paths.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Computed {
    /// The class.
    pub class: Class,
    /// The reasons, one sentence each. Empty if marks were searched for and none is affected.
    pub because: Vec<String>,
}

/// Declared and computed class, and which of them counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// By the author; `None` if not yet declared.
    pub declared: Option<Class>,
    /// By the delta; `None` without a delta.
    pub computed: Option<Computed>,
    /// The stricter one; `None` if there is neither.
    pub counts: Option<Class>,
    /// Whether the author declares less than was computed, which needs an approval of its own.
    pub is_laxer: bool,
    /// Why the author thinks so.
    pub reason: Option<String>,
    /// Limits of the computation, one sentence each.
    pub blind_spots: Vec<String>,
}

/// The class by the facts of a delta.
pub fn compute(facts: DeltaFacts<'_>) -> Computed {
    let unseen = unseen(facts);
    if !unseen.is_empty() {
        return Computed { class: Class::Replicated, because: unseen };
    }
    let class = facts.touches.iter().map(class_of).max().unwrap_or(Class::Local);
    let decisive = facts.touches.iter().filter(|touch| class_of(touch) == class);
    let declared = facts.none_critical.map(|why| format!("nothing is critical, as suture.toml says: {why}"));
    Computed { class, because: decisive.map(sentence).chain(declared).collect() }
}

/// The reasons why call paths may have been missed.
fn unseen(facts: DeltaFacts<'_>) -> Vec<String> {
    if facts.groups.is_empty() && facts.touches.is_empty() && facts.none_critical.is_none() {
        return vec!["nothing was marked as critical when the delta was made".to_owned()];
    }
    let lost =
        |pattern: &Line| format!("the pattern `{pattern}` in suture.toml marks nothing in either build");
    facts.unmatched.iter().map(lost).chain(facts.unseen.iter().map(ToString::to_string)).collect()
}

/// The class that one call path asks for.
pub fn class_of(touch: &Touch) -> Class {
    let is_wire = WIRE_GROUPS.contains(&touch.group.as_str());
    match touch.relation {
        Relation::Is | Relation::CalledBy if !is_wire => Class::Replicated,
        Relation::Is | Relation::CalledBy | Relation::Calls => Class::Wire,
    }
}

/// Puts declaration and computation together.
pub fn verdict(
    declared: Option<(Class, String)>,
    computed: Option<Computed>,
    blind_spots: Vec<String>,
) -> Verdict {
    let (declared, reason) = declared.unzip();
    let by_delta = computed.as_ref().map(|computed| computed.class);
    Verdict {
        declared,
        counts: declared.max(by_delta),
        is_laxer: declared.is_some_and(|declared| by_delta.is_some_and(|computed| declared < computed)),
        computed,
        reason,
        blind_spots,
    }
}

fn sentence(touch: &Touch) -> String {
    let Touch { group, function, relation, marked, reads } = touch;
    let changes = match reads {
        Some(object) => format!("{function} refers to {object}, which changes,"),
        None => format!("{function} changes"),
    };
    match relation {
        Relation::Is if function == marked => format!("{changes} and is marked as {group}"),
        Relation::Is => format!("{changes} and has {marked} inlined, which is marked as {group}"),
        Relation::CalledBy => format!("{changes} and is called by {marked}, which is marked as {group}"),
        Relation::Calls => format!("{changes} and calls {marked}, which is marked as {group}"),
    }
}

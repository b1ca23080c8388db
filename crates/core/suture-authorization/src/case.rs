//! Converts a case to policy facts and chooses its route.
//!
//! Rules cannot express "unknown", so missing answers take the worst value and are listed as
//! assumptions. The vulnerability is assumed reachable and critical, and the fix to affect
//! everything. Exploitation is never assumed, because it unlocks routes that are otherwise closed.

use jiff::Timestamp;
use suture_case::model::{Axis, DeltaSummary};
use suture_case::severity::Rating;
use suture_case::{Case, Classification, model};
use suture_policy::{
    CaseFacts, Class, Facts, Impact, Impacts, Moment, Pack, PatchFacts, Principal, RequestError,
    RouteDecision, Score, Severity, Verdict, route,
};

use crate::statements::moment;

/// The team of a case that no team has taken.
const NO_TEAM: &str = "nobody";
/// Placeholder digest for a case without a delta.
const NO_DELTA: &str = "none";

/// The policy facts of a case, and the assumptions behind them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaseView {
    /// The facts given to the rules.
    pub facts: CaseFacts,
    /// One sentence per assumed fact.
    pub assumed: Vec<String>,
}

/// The rules and principals used to route a case.
#[derive(Debug, Clone, Copy)]
pub struct Rules<'a> {
    /// The rules.
    pub pack: &'a Pack,
    /// The principals of the trust root. Empty if there is no trust root.
    pub principals: &'a [Principal],
}

/// The result of routing a case.
#[derive(Debug, Clone)]
pub struct Routed {
    /// The facts given to the rules.
    pub facts: Facts,
    /// One sentence per assumed fact.
    pub assumed: Vec<String>,
    /// The decision of the rules.
    pub decision: RouteDecision,
}

/// Converts a case and its classification to policy facts.
pub fn view(case: &Case, found: &Classification) -> CaseView {
    let mut assumed = Vec::new();
    let (severity, score) = severity(found, &mut assumed);
    let exploited = found.exploitation.map(|state| state == suture_case::inputs::Exploitation::Active);
    if exploited.is_none() {
        assumed.push("it is not exploited".to_owned());
    }
    let exposed = case.inputs.exposed.map(|answer| answer == suture_case::inputs::YesNo::Yes);
    if exposed.is_none() {
        assumed.push("attackers can reach it".to_owned());
    }
    let mut impact = |axis: Axis| {
        let judged = case.axes.get(axis).map(|judged| degree(judged.impact));
        judged.unwrap_or_else(|| {
            assumed.push(format!("the fix changes {}", effect(axis)));
            Impact::Direct
        })
    };
    let impact = Impacts {
        consensus: impact(Axis::Consensus),
        state: impact(Axis::State),
        client: impact(Axis::Client),
    };
    let facts = CaseFacts {
        id: case.id.to_string(),
        owner: owner(case),
        severity,
        score,
        exploited: exploited.unwrap_or(false),
        exposed: exposed.unwrap_or(true),
        impact,
        toggle: case.toggle.is_some(),
        opened: at(case.opened),
        due: found.due.as_ref().map(|due| Moment::nearest(due.ends_unix_s)),
        embargo: case.embargo_until.map(at),
    };
    CaseView { facts, assumed }
}

/// Chooses the route of `case` at `now`. Uses its delta or full-update verdict, if it has one.
///
/// # Errors
/// The request is invalid.
pub fn route_of(
    case: &Case,
    found: &Classification,
    rules: Rules<'_>,
    now: Timestamp,
) -> Result<Routed, RequestError> {
    let CaseView { facts, mut assumed } = view(case, found);
    let has_analysis = case.delta.is_some() || case.full_update.is_some();
    if has_analysis && found.class.counts.is_none() {
        assumed.push("the fix is of the class replicated".to_owned());
    }
    let author = case.people.author.iter().map(|person| person.name.to_string());
    let facts = Facts {
        now: moment(now),
        case: Some(facts),
        patch: patch(case, found),
        emergency: None,
        authors: author.collect(),
    };
    let decision = route(rules.pack, &facts, rules.principals)?;
    Ok(Routed { facts, assumed, decision })
}

fn severity(found: &Classification, assumed: &mut Vec<String>) -> (Severity, Score) {
    let tenths = [&found.severity.v3, &found.severity.v4];
    let tenths = tenths.into_iter().flatten().map(|scored| scored.score_tenths).max();
    let rated = found.severity.rating.zip(tenths);
    let (rating, tenths) = rated.unwrap_or_else(|| {
        assumed.push("its severity is critical".to_owned());
        (Rating::Critical, 100)
    });
    let severity = match rating {
        Rating::None => Severity::None,
        Rating::Low => Severity::Low,
        Rating::Medium => Severity::Medium,
        Rating::High => Severity::High,
        Rating::Critical => Severity::Critical,
    };
    (severity, Score::of_tenths(tenths))
}

/// Returns the owning team: the first known team of commander, author, operator and reviewer.
fn owner(case: &Case) -> String {
    let people = &case.people;
    let in_order = [&people.commander, &people.author, &people.operator, &people.reviewer];
    let team = in_order.into_iter().flatten().find_map(|person| person.team.as_ref());
    team.map_or_else(|| NO_TEAM.to_owned(), ToString::to_string)
}

fn patch(case: &Case, found: &Classification) -> Option<PatchFacts> {
    match (&case.delta, &case.full_update) {
        (Some(delta), _) => Some(of_delta(delta, found)),
        (None, Some(_)) => Some(PatchFacts { verdict: Verdict::FullUpdate, ..class_only_facts(found) }),
        (None, None) => None,
    }
}

fn of_delta(delta: &DeltaSummary, found: &Classification) -> PatchFacts {
    PatchFacts {
        digest: delta.id.to_string(),
        bytes: delta.bytes,
        functions: delta.functions.into(),
        data: delta.data.into(),
        types: delta.layouts.into(),
        critical: delta.paths.into(),
        unmatched: delta.unmatched.len() as u64,
        layouts: delta.layouts.into(),
        hooks: delta.layouts == 0 || delta.hooks,
        ..class_only_facts(found)
    }
}

/// A patch of which only the consensus class is known.
fn class_only_facts(found: &Classification) -> PatchFacts {
    // Without a delta it is what the author declares, or else the strictest.
    let declared = found.class.declared;
    let unseen = declared.unwrap_or(Class::Replicated);
    let computed = found.class.computed.as_ref().map_or(unseen, |computed| computed.class);
    PatchFacts {
        digest: NO_DELTA.to_owned(),
        verdict: Verdict::Hot,
        computed,
        declared: declared.unwrap_or(computed),
        bytes: 0,
        functions: 0,
        data: 0,
        types: 0,
        critical: 0,
        unmatched: 0,
        unconfirmed: 0,
        unknown_state: false,
        layouts: 0,
        hooks: true,
        encrypted: false,
        leaks: 0,
    }
}

fn at(time: suture_case::values::Moment) -> Moment {
    Moment::nearest(time.unix_s())
}

fn degree(impact: model::Impact) -> Impact {
    match impact {
        model::Impact::None => Impact::None,
        model::Impact::Indirect => Impact::Indirect,
        model::Impact::Direct => Impact::Direct,
    }
}

fn effect(axis: Axis) -> &'static str {
    match axis {
        Axis::Consensus => "what nodes agree on",
        Axis::State => "what is stored",
        Axis::Client => "what clients see",
    }
}

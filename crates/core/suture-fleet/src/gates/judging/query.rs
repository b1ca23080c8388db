//! The gates `promql` and `alerts`, which the monitoring system answers.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_fleet_api::signal::{Answer, Query};
use suture_rollout::judge::Verdict;
use suture_text::page::{clean, counted, listed};

use super::coverage::Selectors;
use super::moment::{Moment, NO_CANARY, NO_CONTROL};
use super::{Arms, rounded};
use crate::gates::chart::Chart;
use crate::gates::rule::{CANARY, CONTROL, GateRule, Range, Rule};

/// Verdicts go into the log, so they quote at most this many characters.
const QUOTE_MAX: usize = 200;

/// Follows the name of a gate in that of its second query. No gate's name has a slash.
pub(super) const CENSUS: &str = "/nodes";

/// The queries of a gate, each with its name. There are none if an arm that they name is empty.
pub(super) fn questions(gate: &GateRule, arms: &Arms<'_>) -> Vec<(String, Query)> {
    let fill = |query: String| {
        let mut used = [(CANARY, &arms.canary), (CONTROL, &arms.control)]
            .into_iter()
            .filter(|arm| query.contains(arm.0));
        let put = |text: String, (mark, names): (_, &Vec<_>)| {
            (!names.is_empty()).then(|| text.replace(mark, &any_of(names)))
        };
        used.try_fold(query.clone(), put).map(Query::Prometheus)
    };
    match &gate.rule {
        Rule::Alerts(labels, _) => vec![(gate.name.clone(), Query::Alerts(labels.clone()))],
        Rule::PromQl(query, _) => {
            let census = Selectors::of(query).map(|own| (format!("{}{CENSUS}", gate.name), own.census()));
            let all = [(gate.name.clone(), query.clone())].into_iter().chain(census);
            all.map_while(|(name, query)| Some((name, fill(query)?))).collect()
        }
        _ => Vec::new(),
    }
}

/// A regular expression for exactly these names, as it is written between quotes in PromQL.
fn any_of(names: &[&str]) -> String {
    let escape = |c: char| match c {
        'a'..='z' | 'A'..='Z' | '0'..='9' | '-' | '_' => c.to_string(),
        '.' => "[.]".to_owned(),
        _ => format!(r"\\x{{{:x}}}", u32::from(c)),
    };
    let names: Vec<String> = names.iter().map(|name| name.chars().map(escape).collect()).collect();
    format!("(?:{})", names.join("|"))
}

fn quote(text: &str) -> String {
    clean(&text.chars().take(QUOTE_MAX).collect::<String>())
}

/// The value that decides, with its sentence. Or why there is none.
type Finding = Result<(f64, String), String>;

fn alerts(firing: &[(String, f64)]) -> (f64, String) {
    if firing.is_empty() {
        return (0.0, "no alert fires".into());
    }
    let names: Vec<_> = firing.iter().map(|(name, _)| quote(name)).collect();
    (
        (names.len() as u32).into(),
        format!("Alertmanager has {}: {}", counted(names.len(), "firing alert"), listed(&names, 3)),
    )
}

fn worst(series: &[(String, f64)], range: &Range) -> Finding {
    let known = series.iter().filter(|(_, value)| value.is_finite());
    match known.clone().max_by(|a, b| range.excess(a.1).total_cmp(&range.excess(b.1))) {
        Some((name, value)) if range.excess(*value) > 0.0 || known.count() == series.len() => {
            let name = if name.is_empty() { "the result".into() } else { quote(name) };
            let among = if series.len() > 1 {
                format!(", the worst of {} series,", series.len())
            } else {
                String::new()
            };
            Ok((*value, format!("{name}{among} is {}, and must be {}", rounded(*value), range.words())))
        }
        _ if series.is_empty() => Err("the query finds no series".into()),
        _ => Err("the query gives NaN or infinity, as a division by zero does".into()),
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Answers {
    #[serde(skip)]
    pub(super) unread: Option<(Duration, Answer)>,
    #[serde(skip)]
    last: Option<(Duration, Finding)>,
    /// The names of the series in the last answer.
    #[serde(skip)]
    series: Vec<String>,
    /// The last answer to the second query.
    #[serde(skip)]
    pub(super) census: Option<(Duration, Answer)>,
    /// How long answers have been outside the limits. Time without answers doesn't count.
    breach: Duration,
}

impl Answers {
    fn read(&mut self, rule: &Rule, range: &Range, fresh_for: Duration) {
        let Some((clock, answer)) = self.unread.take() else { return };
        self.series = names_in(answer.as_deref().unwrap_or_default());
        let finding = match (answer, rule) {
            (Err(why), _) => Err(quote(&why)),
            (Ok(firing), Rule::Alerts(..)) => Ok(alerts(&firing)),
            (Ok(series), _) => worst(&series, range),
        };
        match (&self.last, &finding) {
            (_, Ok((value, _))) if range.excess(*value) <= 0.0 => self.breach = Duration::ZERO,
            (Some((then, Ok((before, _)))), Ok(_))
                if range.excess(*before) > 0.0 && clock <= *then + fresh_for =>
            {
                self.breach = self.breach.saturating_add(clock.saturating_sub(*then));
            }
            _ => {}
        }
        self.last = Some((clock, finding));
    }

    pub(super) fn tick(
        &mut self,
        rule: &Rule,
        range: &Range,
        moment: &Moment<'_>,
        chart: &mut Chart,
    ) -> Verdict {
        let names = |mark| matches!(rule, Rule::PromQl(query, _) if query.contains(mark));
        chart.unit = if matches!(rule, Rule::Alerts(..)) { "firing alerts" } else { "result" }.into();
        for (mark, arm, why) in [(CANARY, &moment.canary, NO_CANARY), (CONTROL, &moment.control, NO_CONTROL)]
        {
            if names(mark) && arm.is_empty() {
                *self = Self::default();
                return Verdict::Wait(why.into());
            }
        }
        self.read(rule, range, moment.plan.fresh_for);
        let fresh = self.last.as_ref().filter(|(at, _)| moment.clock <= *at + moment.plan.fresh_for);
        let value = fresh.and_then(|(_, finding)| Some(finding.as_ref().ok()?.0));
        chart.add(moment.now, [value, None, range.nearest(value.unwrap_or(0.0))]);
        match fresh.cloned() {
            None => Verdict::Wait("the monitoring system has given no fresh answer".into()),
            Some((_, Err(why))) => Verdict::Wait(why),
            Some((_, Ok((value, text)))) if range.excess(value) > 0.0 => {
                if self.breach >= range.grace {
                    Verdict::Fail(text)
                } else {
                    Verdict::Unsure(text)
                }
            }
            Some((at, _)) if names(CANARY) && moment.canary.iter().any(|node| node.since > at.as_secs()) => {
                Verdict::Wait("the last answer is older than the last patched node".into())
            }
            Some((_, Ok((_, text)))) => self.lack(rule, moment).map_or(Verdict::Pass(text), Verdict::Wait),
        }
    }

    /// Why the answer isn't about each patched node.
    fn lack(&self, rule: &Rule, moment: &Moment<'_>) -> Option<String> {
        let Rule::PromQl(query, _) = rule else { return None };
        let selectors = Selectors::of(query)?;
        let census = match self.census.as_ref().filter(|(at, _)| moment.clock <= *at + moment.plan.fresh_for)
        {
            None => return Some("the monitoring system has yet to say which nodes have a series".into()),
            Some((_, Err(why))) => return Some(quote(why)),
            Some((_, Ok(census))) => names_in(census),
        };
        let missing = selectors.missing(&moment.canary, &self.series, &census);
        (!missing.is_empty()).then(|| format!("the query finds no series of {}", listed(&missing, 3)))
    }
}

fn names_in(series: &[(String, f64)]) -> Vec<String> {
    series.iter().map(|(name, _)| name.clone()).collect()
}

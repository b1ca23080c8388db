//! Finds series in the text formats of Prometheus and OpenMetrics.

use std::collections::BTreeMap;

use jiff::Timestamp;
use regex::Regex;

const SERIES_MAX: usize = 20_000;
/// A sample whose own time is further from now, in seconds, says nothing about the present.
const AGE_MAX: f64 = 60.0;
/// Prometheus writes times in milliseconds and OpenMetrics in seconds. In milliseconds, this is in 1973.
const SECONDS_MAX: f64 = 1e11;

pub(crate) type Labels = BTreeMap<String, String>;
/// The values of series, by their labels.
pub type Series = BTreeMap<Labels, f64>;
pub(crate) type Samples = BTreeMap<Labels, Sample>;

/// The value of one series on a page.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) value: f64,
    /// When it was measured, in seconds since 1970, if the page says so.
    pub(crate) time: Option<f64>,
}

/// A metric's name with conditions on labels, as in PromQL: `requests_total{code=~"5..",path!="/"}`.
#[derive(Debug)]
pub struct Selector {
    pub(crate) name: String,
    /// A label, a pattern, and whether it must match.
    conditions: Vec<(String, Regex, bool)>,
}

/// A label, an operator and a value.
type Pair<'a> = (&'a str, &'static str, String);

impl Selector {
    /// Reads a selector.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (name, rest) = word(text);
        let Some((pairs, "")) = pairs(rest.trim_end()).filter(|_| !name.is_empty()) else {
            return Err(format!(
                "`{text}` is no selector; write for example requests_total{{code=~\"5..\"}}"
            ));
        };
        let condition = |(label, operator, value): Pair<'_>| {
            let pattern = if operator.ends_with('~') { value } else { regex::escape(&value) };
            let whole = Regex::new(&format!("^(?s:{pattern})$"))
                .map_err(|_| format!("`{pattern}` is no regular expression"))?;
            Ok((label.to_owned(), whole, operator.starts_with('=')))
        };
        let conditions = pairs.into_iter().map(condition).collect::<Result<_, String>>()?;
        Ok(Self { name: name.to_owned(), conditions })
    }

    /// The samples of the metric, whatever their labels. Lines of other metrics are not parsed.
    fn lines(&self, page: &str) -> impl Iterator<Item = Result<(Labels, Sample), String>> {
        let own = page.lines().map(word).zip(1u64..).filter(|((name, _), _)| *name == self.name);
        own.map(|((_, rest), number)| sample(rest).ok_or_else(|| format!("line {number} is no sample")))
    }

    /// Whether the page has the metric, if only in a line `# TYPE` or `# HELP`.
    pub(crate) fn is_on(&self, page: &str) -> bool {
        let declared = |line| match word(str::strip_prefix(line, "#")?) {
            ("TYPE" | "HELP", rest) => Some(word(rest).0),
            _ => None,
        };
        // OpenMetrics declares a counter without its suffix.
        let is_own = |name| name == self.name || Some(name) == self.name.strip_suffix("_total");
        self.lines(page).next().is_some() || page.lines().filter_map(declared).any(is_own)
    }

    /// A label of the conditions that none of the metric's series has, if it has series.
    pub(crate) fn unknown_label(&self, page: &str) -> Option<&str> {
        let lacks = |label: &&str| !self.lines(page).flatten().any(|(labels, _)| labels.contains_key(*label));
        let unknown = self.conditions.iter().map(|(label, ..)| label.as_str()).find(lacks);
        unknown.filter(|_| self.lines(page).next().is_some())
    }

    /// The matching series of a page. One with an old timestamp is an error.
    pub fn select(&self, page: &str) -> Result<Series, String> {
        Ok(self.samples(page)?.into_iter().map(|(labels, sample)| (labels, sample.value)).collect())
    }

    pub(crate) fn samples(&self, page: &str) -> Result<Samples, String> {
        let (mut series, name, now) =
            (Samples::new(), &self.name, Timestamp::now().as_duration().as_secs_f64());
        for line in self.lines(page) {
            let (labels, sample) = line?;
            let holds = |(label, pattern, wanted): &(String, Regex, bool)| {
                pattern.is_match(labels.get(label).map_or("", String::as_str)) == *wanted
            };
            if self.conditions.iter().all(holds) {
                if let Some(age) = sample.time.map(|time| now - time).filter(|age| age.abs() > AGE_MAX) {
                    let side = if age > 0.0 { "old" } else { "ahead" };
                    return Err(format!(
                        "the timestamp of {name} is {:.0} s {side}; check the exporter and its clock",
                        age.abs()
                    ));
                }
                series.insert(labels, sample);
            }
            if series.len() > SERIES_MAX {
                return Err(format!(
                    "{name} has more than {SERIES_MAX} series; select fewer by their labels"
                ));
            }
        }
        Ok(series)
    }
}

/// A time or an exemplar may follow the value.
fn sample(text: &str) -> Option<(Labels, Sample)> {
    let (pairs, rest) = pairs(text)?;
    let mut numbers = rest.split_whitespace().map(|word| word.parse::<f64>().ok());
    let value = numbers.next()??;
    let time = numbers.next().flatten().filter(|time| time.is_finite());
    let time = time.map(|time| if time < SECONDS_MAX { time } else { time / 1e3 });
    Some((
        pairs.into_iter().map(|(label, _, value)| (label.to_owned(), value)).collect(),
        Sample { value, time },
    ))
}

fn word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != ':').unwrap_or(text.len());
    (&text[..end], text[end..].trim_start())
}

/// The labels in braces, if there are any, and the text after them.
fn pairs(text: &str) -> Option<(Vec<Pair<'_>>, &str)> {
    let mut pairs = Vec::new();
    let Some(mut rest) = text.strip_prefix('{') else { return Some((pairs, text)) };
    loop {
        let (label, after) = word(rest);
        if label.is_empty() {
            return Some((pairs, after.strip_prefix('}')?));
        }
        let operator = ["=~", "!~", "!=", "="].into_iter().find(|operator| after.starts_with(operator))?;
        let (value, after) = quoted(after[operator.len()..].trim_start())?;
        pairs.push((label, operator, value));
        rest = after.strip_prefix(',').unwrap_or(after);
    }
}

fn quoted(text: &str) -> Option<(String, &str)> {
    let (mut chars, mut value) = (text.strip_prefix('"')?.chars(), String::new());
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str().trim_start())),
            '\\' => match chars.next()? {
                'n' => value.push('\n'),
                c @ ('"' | '\\') => value.push(c),
                c => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
}

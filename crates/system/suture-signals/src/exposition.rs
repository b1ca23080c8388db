//! Finds series in the text formats of Prometheus and OpenMetrics.

use std::collections::BTreeMap;

use regex::Regex;

const SERIES_MAX: usize = 20_000;

/// The values of series, by their labels.
pub type Series = BTreeMap<BTreeMap<String, String>, f64>;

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

    pub(crate) fn labels(&self) -> impl Iterator<Item = &String> {
        self.conditions.iter().map(|(label, ..)| label)
    }

    /// The matching series of a page. Lines of other metrics are not parsed.
    pub fn select(&self, page: &str) -> Result<Series, String> {
        let mut series = Series::new();
        for (line, number) in page.lines().zip(1u64..) {
            let (name, rest) = word(line);
            if name != self.name {
                continue;
            }
            let (labels, value) = sample(rest).ok_or_else(|| format!("line {number} is no sample"))?;
            let holds = |(label, pattern, wanted): &(String, Regex, bool)| {
                pattern.is_match(labels.get(label).map_or("", String::as_str)) == *wanted
            };
            if self.conditions.iter().all(holds) {
                series.insert(labels, value);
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
fn sample(text: &str) -> Option<(BTreeMap<String, String>, f64)> {
    let (pairs, rest) = pairs(text)?;
    let value = rest.split_whitespace().next()?.parse().ok()?;
    Some((pairs.into_iter().map(|(label, _, value)| (label.to_owned(), value)).collect(), value))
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

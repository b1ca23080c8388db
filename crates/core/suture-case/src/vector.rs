//! Normalizes CVSS vectors to the canonical form that is scored, compared and published.
//!
//! Names and values may be in lower case, in any order, with spaces around them and a slash at the
//! end. A metric with the value `X` (not defined) says the same as no metric: v3.1 section 4, v4.0
//! sections 3 to 5. The form that comes out has the metrics that are defined, in capitals, in the
//! order of the specification.

/// Longest vector that is read, in bytes: all metrics of v4.0 take less than 200.
pub const VECTOR_BYTES_MAX: usize = 256;
/// The value of a metric that is not defined.
const NOT_DEFINED: &str = "X";

/// The metrics of one version of CVSS.
pub(crate) struct Metrics {
    /// Each accepted prefix with the name of its version.
    pub(crate) versions: &'static [(&'static str, &'static str)],
    /// Name and values of each metric that a vector must have.
    pub(crate) base: &'static [(&'static str, &'static [&'static str])],
    /// Those of each metric that it may have. All may be `X` too.
    pub(crate) optional: &'static [(&'static str, &'static [&'static str])],
    /// A vector of it.
    pub(crate) example: &'static str,
}

/// CVSS v3.1 section 6, and v3.0, which has the same metrics.
pub(crate) const V3: Metrics = Metrics {
    versions: &[("CVSS:3.1", "v3.1"), ("CVSS:3.0", "v3.0")],
    base: &[
        ("AV", &["N", "A", "L", "P"]),
        ("AC", &["L", "H"]),
        ("PR", &["N", "L", "H"]),
        ("UI", &["N", "R"]),
        ("S", &["U", "C"]),
        ("C", &["N", "L", "H"]),
        ("I", &["N", "L", "H"]),
        ("A", &["N", "L", "H"]),
    ],
    optional: &[
        ("E", &["U", "P", "F", "H"]),
        ("RL", &["O", "T", "W", "U"]),
        ("RC", &["U", "R", "C"]),
        ("CR", &["L", "M", "H"]),
        ("IR", &["L", "M", "H"]),
        ("AR", &["L", "M", "H"]),
        ("MAV", &["N", "A", "L", "P"]),
        ("MAC", &["L", "H"]),
        ("MPR", &["N", "L", "H"]),
        ("MUI", &["N", "R"]),
        ("MS", &["U", "C"]),
        ("MC", &["N", "L", "H"]),
        ("MI", &["N", "L", "H"]),
        ("MA", &["N", "L", "H"]),
    ],
    example: "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H",
};

/// CVSS v4.0 section 7. Parsers require this order.
pub(crate) const V4: Metrics = Metrics {
    versions: &[("CVSS:4.0", "v4.0")],
    base: &[
        ("AV", &["N", "A", "L", "P"]),
        ("AC", &["L", "H"]),
        ("AT", &["N", "P"]),
        ("PR", &["N", "L", "H"]),
        ("UI", &["N", "P", "A"]),
        ("VC", &["H", "L", "N"]),
        ("VI", &["H", "L", "N"]),
        ("VA", &["H", "L", "N"]),
        ("SC", &["H", "L", "N"]),
        ("SI", &["H", "L", "N"]),
        ("SA", &["H", "L", "N"]),
    ],
    optional: &[
        ("E", &["A", "P", "U"]),
        ("CR", &["H", "M", "L"]),
        ("IR", &["H", "M", "L"]),
        ("AR", &["H", "M", "L"]),
        ("MAV", &["N", "A", "L", "P"]),
        ("MAC", &["L", "H"]),
        ("MAT", &["N", "P"]),
        ("MPR", &["N", "L", "H"]),
        ("MUI", &["N", "P", "A"]),
        ("MVC", &["H", "L", "N"]),
        ("MVI", &["H", "L", "N"]),
        ("MVA", &["H", "L", "N"]),
        ("MSC", &["H", "L", "N"]),
        ("MSI", &["S", "H", "L", "N"]),
        ("MSA", &["S", "H", "L", "N"]),
        ("S", &["N", "P"]),
        ("AU", &["N", "Y"]),
        ("R", &["A", "U", "I"]),
        ("V", &["D", "C"]),
        ("RE", &["L", "M", "H"]),
        ("U", &["Clear", "Green", "Amber", "Red"]),
    ],
    example: "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N",
};

impl Metrics {
    /// The canonical form of `text`, with only the defined metrics.
    ///
    /// # Errors
    /// The first mistake in it, and what to write.
    pub(crate) fn canonical(&self, text: &str) -> Result<String, String> {
        if text.len() > VECTOR_BYTES_MAX {
            return Err(format!("a vector of {} bytes where at most {VECTOR_BYTES_MAX} may be", text.len()));
        }
        let mut parts = text.trim().trim_end_matches('/').split('/').map(str::trim);
        let begin = parts.next().unwrap_or_default();
        let Some((begin, version)) = self.versions.iter().find(|(known, _)| is_same(begin, known)) else {
            return Err(self.other_version(text.trim(), begin));
        };
        let wrong = |what: String| {
            format!(
                "{:?} is not a CVSS {version} vector: {what}; an example is {}",
                text.trim(),
                self.example
            )
        };
        let mut values = vec![None; self.base.len() + self.optional.len()];
        for part in parts {
            let (index, value) = self.metric(part, version).map_err(wrong)?;
            if values[index].replace(value).is_some() {
                return Err(wrong(format!("{} is in it twice", self.name(index))));
            }
        }
        let missing: Vec<&str> = (0..self.base.len())
            .filter(|index| values[*index].is_none())
            .map(|index| self.name(index))
            .collect();
        if !missing.is_empty() {
            return Err(wrong(format!("it lacks {}", missing.join(", "))));
        }
        let defined =
            values.iter().enumerate().filter_map(|(index, value)| Some((self.name(index), (*value)?)));
        Ok(defined
            .filter(|(_, value)| *value != NOT_DEFINED)
            .fold((*begin).to_owned(), |text, (name, value)| text + "/" + name + ":" + value))
    }

    /// Parses one `NAME:VALUE` part into the metric's index and value.
    fn metric(&self, part: &str, version: &str) -> Result<(usize, &'static str), String> {
        let Some((name, value)) = part.split_once(':') else {
            return Err(format!("{part:?} is not a metric with its value"));
        };
        let (name, value) = (name.trim(), value.trim());
        let Some(index) = self.all().position(|(known, _)| is_same(name, known)) else {
            return Err(format!("{name:?} is not a metric of {version}"));
        };
        let is_optional = index >= self.base.len();
        let values = self.all().nth(index).map_or(&[][..], |(_, values)| values);
        let may_be = || values.iter().copied().chain(is_optional.then_some(NOT_DEFINED));
        may_be().find(|known| is_same(value, known)).map(|value| (index, value)).ok_or_else(|| {
            let may_be: Vec<&str> = may_be().collect();
            format!("{} can't be {value:?}, only {}", self.name(index), may_be.join(", "))
        })
    }

    fn all(&self) -> impl Iterator<Item = &(&'static str, &'static [&'static str])> {
        self.base.iter().chain(self.optional)
    }

    fn name(&self, index: usize) -> &'static str {
        self.all().nth(index).map_or("", |(name, _)| name)
    }

    /// The error message for a vector with the wrong prefix.
    fn other_version(&self, text: &str, begin: &str) -> String {
        let name = self.versions[0].1;
        let advice = format!("write a CVSS {name} vector, such as {}", self.example);
        let others = [&V3, &V4].into_iter().flat_map(|metrics| metrics.versions);
        if let Some((_, other)) = others.clone().find(|(known, _)| is_same(begin, known)) {
            return format!("{text:?} is a CVSS {other} vector, and one of {name} belongs here; {advice}");
        }
        if is_v2(text) {
            return format!("{text:?} is a CVSS v2 vector, which is not used any more; {advice}");
        }
        format!("{text:?} is not a CVSS {name} vector; {advice}")
    }
}

/// Whether a vector is one of v2, which begins with its first metric. Only v2 asks for
/// authentication (`Au`) in its base.
fn is_v2(text: &str) -> bool {
    let text = text.trim_matches(['(', ')']).to_ascii_uppercase();
    text.starts_with("CVSS:2") || text.starts_with("AV:") && text.contains("/AU:")
}

fn is_same(text: &str, known: &str) -> bool {
    text.eq_ignore_ascii_case(known)
}

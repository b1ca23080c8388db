//! Checks whether an unparsable statement may be a refusal.
//!
//! Parsers differ in duplicate-key handling, size limits and known types. A refusal must not be
//! ignored just because this parser rejects it. The probe therefore reads all duplicate keys and
//! assumes the worst about missing fields. Its result never causes a statement to be accepted.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::digest::Digest;

/// A substring of every refusal's predicate type, in any version.
const REFUSAL: &str = "refus";

/// The result of probing a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Probe {
    /// Whether the predicate type is a refusal. `None` if the type is missing or not a string.
    declares_refusal: Option<bool>,
    /// Whether every subject has a digest, and none is the bundle's.
    is_about_others: bool,
}

impl Probe {
    /// Whether nothing in it rules out that it is a refusal of the bundle.
    pub(crate) fn may_refuse(self) -> bool {
        self.declares_refusal != Some(false) && !self.is_about_others
    }

    /// Whether it declares itself a refusal and may concern the bundle.
    pub(crate) fn reads_as_refusal(self) -> bool {
        self.declares_refusal == Some(true) && !self.is_about_others
    }
}

/// Probes the payload of an envelope for a refusal of `bundle`.
pub(crate) fn probe(payload: &[u8], bundle: Digest) -> Probe {
    let Ok(seen) = serde_json::from_slice::<LenientJson>(payload) else {
        return Probe { declares_refusal: None, is_about_others: false };
    };
    let types = seen.all("predicateType");
    let texts: Vec<String> = types.iter().filter_map(|seen| seen.text()).map(str::to_lowercase).collect();
    let declares_refusal = if texts.iter().any(|text| text.contains(REFUSAL)) {
        Some(true)
    } else if texts.is_empty() || texts.len() < types.len() {
        None
    } else {
        Some(false)
    };
    let is_about_others = match seen.all("subject")[..] {
        [LenientJson::List(subjects)] if !subjects.is_empty() => {
            subjects.iter().all(|subject| is_another(subject, bundle))
        }
        _ => false,
    };
    Probe { declares_refusal, is_about_others }
}

/// Whether a subject has one digest, and that of something else.
fn is_another(subject: &LenientJson, bundle: Digest) -> bool {
    let [digests] = subject.all("digest")[..] else { return false };
    let [LenientJson::Text(digest)] = digests.all("sha256")[..] else { return false };
    digest.parse::<Digest>().is_ok_and(|digest| digest != bundle)
}

/// A JSON value that keeps duplicate keys.
enum LenientJson {
    Text(String),
    List(Vec<Self>),
    Object(Vec<(String, Self)>),
    Other,
}

impl LenientJson {
    fn all(&self, key: &str) -> Vec<&Self> {
        let Self::Object(entries) = self else { return Vec::new() };
        entries.iter().filter(|(name, _)| name == key).map(|(_, value)| value).collect()
    }

    fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }
}

impl<'de> Deserialize<'de> for LenientJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Any)
    }
}

struct Any;

impl<'de> Visitor<'de> for Any {
    type Value = LenientJson;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<LenientJson, E> {
        Ok(LenientJson::Other)
    }

    fn visit_bool<E>(self, _: bool) -> Result<LenientJson, E> {
        Ok(LenientJson::Other)
    }

    fn visit_u64<E>(self, _: u64) -> Result<LenientJson, E> {
        Ok(LenientJson::Other)
    }

    fn visit_i64<E>(self, _: i64) -> Result<LenientJson, E> {
        Ok(LenientJson::Other)
    }

    fn visit_f64<E>(self, _: f64) -> Result<LenientJson, E> {
        Ok(LenientJson::Other)
    }

    fn visit_str<E>(self, text: &str) -> Result<LenientJson, E> {
        Ok(LenientJson::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<LenientJson, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(LenientJson::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<LenientJson, A::Error> {
        let mut list = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            list.push(entry);
        }
        Ok(LenientJson::Object(list))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(json: &str) -> (bool, bool) {
        let bundle = Digest::of(b"the bundle");
        let other = Digest::of(b"another");
        let json = json.replace("BUNDLE", &bundle.to_string()).replace("OTHER", &other.to_string());
        let glimpse = probe(json.as_bytes(), bundle);
        (glimpse.may_refuse(), glimpse.reads_as_refusal())
    }

    /// Distinguishes possible refusals from declared ones.
    #[test]
    fn an_ambiguous_payload_may_be_a_refusal() {
        let rows = [
            ("no JSON", (true, false)),
            ("{}", (true, false)),
            (r#"{"predicateType":7}"#, (true, false)),
            (r#"{"predicateType":"urn:suture:statement:reviewed:v1"}"#, (false, false)),
            (r#"{"predicateType":"urn:suture:statement:Refused"}"#, (true, true)),
            (r#"{"predicateType":"a","predicateType":"urn:suture:statement:refused:v1"}"#, (true, true)),
            (r#"{"predicateType":"a","predicateType":null}"#, (true, false)),
            (r#"{"predicateType":"refused","subject":[{"digest":{"sha256":"BUNDLE"}}]}"#, (true, true)),
            (r#"{"predicateType":"refused","subject":[{"digest":{"sha256":"OTHER"}}]}"#, (false, false)),
            (r#"{"predicateType":"refused","subject":[]}"#, (true, true)),
            (r#"{"predicateType":"refused","subject":[{"digest":{"sha256":"OTHER"}},{}]}"#, (true, true)),
            (
                r#"{"predicateType":"refused","subject":[{"digest":{"sha256":"OTHER","sha256":"BUNDLE"}}]}"#,
                (true, true),
            ),
            (
                r#"{"predicateType":"refused","subject":[{"digest":{"sha256":"OTHER"}}],"subject":[]}"#,
                (true, true),
            ),
        ];
        for (json, expected) in rows {
            assert_eq!(seen(json), expected, "{json}");
        }
        assert_eq!(seen(&"[".repeat(100_000)), (true, false));
    }
}

//! Lenient TOML input: times with or without quotes, and a hint for missing quotes.

use std::borrow::Cow;
use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};
use toml::value::Datetime;

/// A time or date as text, read from a TOML string or an unquoted TOML datetime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenTime(pub String);

impl<'de> Deserialize<'de> for WrittenTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Either).map(Self)
    }
}

struct Either;

impl<'de> Visitor<'de> for Either {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a time, such as 2026-10-30T17:00:00Z")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<String, A::Error> {
        Datetime::deserialize(MapAccessDeserializer::new(map)).map(|time| time.to_string())
    }
}

/// Replaces a TOML error about missing quotes with advice. Other messages are unchanged.
pub fn mistake(message: &str) -> Cow<'_, str> {
    let is_bare =
        message.strip_prefix("invalid type: ").and_then(|rest| rest.split_once(", expected a string"));
    match is_bare {
        Some((found, _)) if found != "sequence" => {
            Cow::Borrowed("a text belongs here: write the value in double quotes")
        }
        _ => Cow::Borrowed(message),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    struct File {
        time: WrittenTime,
    }

    #[test]
    fn a_time_needs_no_quotes() {
        let rows = [
            ("2026-10-30T17:00:00Z", "2026-10-30T17:00:00Z"),
            ("2026-10-30t17:00:00z", "2026-10-30T17:00:00Z"),
            ("2026-10-30 17:00:00.25+02:00", "2026-10-30T17:00:00.25+02:00"),
            ("2026-10-30", "2026-10-30"),
        ];
        for (bare, text) in rows {
            let read: File = toml::from_str(&format!("time = {bare}")).unwrap();
            assert_eq!(read.time.0, text);
            let quoted: File = toml::from_str(&format!("time = \"{bare}\"")).unwrap();
            assert_eq!(quoted.time.0, bare);
        }
        assert!(toml::from_str::<File>("time = 7").is_err());
        assert!(toml::from_str::<File>("time = {a = 1}").is_err());
    }

    #[test]
    fn missing_quotes_get_a_hint() {
        #[derive(Debug, Deserialize)]
        struct Text {
            #[serde(rename = "text")]
            _text: String,
        }
        for (value, is_told) in [
            ("2026-10-30T17:00:00Z", true),
            ("2026-10-30", true),
            ("7.2", true),
            ("7", true),
            ("true", true),
            ("[1]", false),
        ] {
            let error = toml::from_str::<Text>(&format!("text = {value}")).unwrap_err();
            assert_eq!(mistake(error.message()).contains("double quotes"), is_told, "{value}: {error}");
        }
    }
}

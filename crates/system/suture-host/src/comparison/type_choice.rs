//! `--type NAME=hooks` and `--type 'NAME=compatible: REASON'`.

use std::fmt;
use std::str::FromStr;

/// Separates the name of a type from the reason why its old objects are compatible.
const COMPATIBLE: &str = "=compatible:";
/// Longest reason, characters.
const REASON_MAX: usize = 1000;

/// The author's decision about one type whose layout changed.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TypeChoice {
    /// Name of the type, scopes included.
    pub name: String,
    /// Why new code can use old objects as they are; `None`: hooks convert them.
    pub compatible: Option<String>,
}

impl FromStr for TypeChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, compatible) = match text.split_once(COMPATIBLE) {
            Some((name, reason)) => (name, Some(reason.trim().to_owned())),
            None => match text.strip_suffix("=hooks") {
                Some(name) => (name, None),
                None => {
                    return Err(format!(
                        "`{text}` ends neither with `=hooks` nor with `=compatible: REASON`"
                    ));
                }
            },
        };
        if name.is_empty() {
            return Err("the name of the type is missing".to_owned());
        }
        match &compatible {
            Some(reason) if reason.is_empty() => {
                Err("the reason is missing behind `=compatible:`".to_owned())
            }
            Some(reason) if reason.chars().any(char::is_control) || reason.chars().count() > REASON_MAX => {
                Err(format!("the reason must be one line of at most {REASON_MAX} characters"))
            }
            _ => Ok(Self { name: name.to_owned(), compatible }),
        }
    }
}

impl fmt::Display for TypeChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.compatible {
            Some(reason) => write!(f, "{}{COMPATIBLE} {reason}", self.name),
            None => write!(f, "{}=hooks", self.name),
        }
    }
}

//! The request and reply lines of a node's socket.
//!
//! `Display` writes a line without its line feed. `FromStr` takes it with or without.

use core::fmt;
use core::str::{FromStr, SplitAsciiWhitespace};

use crate::error::Error;
use crate::limits::LINE_MAX;
use crate::names::Feature;
use crate::refusal::Refusal;
use crate::terms::{Terms, Unit};

/// What an agent asks of a node. Each request can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Request {
    /// `status FEATURE VERSION UNIT`: asks about the node's latest point for this version.
    Status(Feature, u32, Unit),
    /// `arm FEATURE VERSION UNIT AT THRESHOLD WAIT`: the node checks and stores the terms.
    Arm(Terms),
    /// `commit …`: the node tells the chain that it is ready. It arms first if it has to.
    Commit(Terms),
    /// `call-off …`: the node tells the chain that it is against the point, for good.
    CallOff(Terms),
}

/// A node's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// `standing STATE AT POSITION SUPPORT`, such as `standing armed 500 120 supported`.
    Standing(Standing),
    /// `refused CODE VALUES: SENTENCE`.
    Refused(Refusal),
}

/// Where a node stands on one version of a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Standing {
    /// Where the node is, in the unit asked for: the height being decided, or the last block's term or time.
    pub position: u64,
    /// Whether the running code has this version.
    pub supported: bool,
    /// The point that `state` is about: that of the request, or the latest for a status.
    ///
    /// Once the version is active, it is always the point at which that happened. It is `None` if there is
    /// no point in this unit, or if a higher version is active.
    pub at: Option<u64>,
    /// The state of that point.
    pub state: State,
}

/// The state of a point on one node. The last three come from the chain, and the outcome is final.
///
/// After a call-off, a node reports its earlier state until the chain has an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    /// The node has not stored the terms, or its code no longer has the version that it was armed for.
    Unarmed,
    /// The node has stored the terms, and its code has the version.
    Armed,
    /// The node has stored the commit too.
    Committed,
    /// The point never activates.
    CalledOff,
    /// The version is active.
    Active,
    /// The version is active, but the running code lacks it. The node takes no part.
    Stopped,
}

impl State {
    const ALL: [Self; 6] =
        [Self::Unarmed, Self::Armed, Self::Committed, Self::CalledOff, Self::Active, Self::Stopped];

    fn word(self) -> &'static str {
        match self {
            Self::Unarmed => "unarmed",
            Self::Armed => "armed",
            Self::Committed => "committed",
            Self::CalledOff => "called-off",
            Self::Active => "active",
            Self::Stopped => "stopped",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl FromStr for State {
    type Err = Error;

    fn from_str(word: &str) -> Result<Self, Error> {
        let expected = "unarmed, armed, committed, called-off, active or stopped";
        Self::ALL
            .into_iter()
            .find(|state| state.word() == word)
            .ok_or(Error::Field { field: "state", expected })
    }
}

impl fmt::Display for Terms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { feature, version, unit, at, threshold, wait } = self;
        write!(f, "{feature} {version} {unit} {at} {threshold} {wait}")
    }
}

impl FromStr for Terms {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self, Error> {
        Words::read(line, Words::terms)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(feature, version, unit) => write!(f, "status {feature} {version} {unit}"),
            Self::Arm(terms) => write!(f, "arm {terms}"),
            Self::Commit(terms) => write!(f, "commit {terms}"),
            Self::CallOff(terms) => write!(f, "call-off {terms}"),
        }
    }
}

impl FromStr for Request {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self, Error> {
        Words::read(line, |words| match words.word() {
            "status" => Ok(Self::Status(words.word().parse()?, words.version()?, words.word().parse()?)),
            "arm" => words.terms().map(Self::Arm),
            "commit" => words.terms().map(Self::Commit),
            "call-off" => words.terms().map(Self::CallOff),
            _ => Err(Error::Field { field: "request", expected: "status, arm, commit or call-off" }),
        })
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            Some(at) => write!(f, "{} {at}", self.state)?,
            None => write!(f, "{} none", self.state)?,
        }
        write!(f, " {} {}", self.position, if self.supported { "supported" } else { "unsupported" })
    }
}

impl FromStr for Standing {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self, Error> {
        Words::read(line, Words::standing)
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let refusal = match self {
            Self::Standing(standing) => return write!(f, "standing {standing}"),
            Self::Refused(refusal) => refusal,
        };
        f.write_str("refused ")?;
        match refusal {
            Refusal::Malformed => f.write_str("malformed"),
            Refusal::Past { at, position } => write!(f, "past {at} {position}"),
            Refusal::TooNear { at, position, wait } => write!(f, "too-near {at} {position} {wait}"),
            Refusal::Taken(feature, version) => write!(f, "taken {feature} {version}"),
            Refusal::OtherTerms => f.write_str("other-terms"),
            Refusal::Threshold(threshold) => write!(f, "threshold {threshold}"),
            Refusal::BelowActive(version) => write!(f, "below-active {version}"),
            Refusal::BelowFloor(version) => write!(f, "below-floor {version}"),
            Refusal::Unsupported => f.write_str("unsupported"),
            Refusal::TooManyPoints => f.write_str("too-many-points"),
            Refusal::TooManyFeatures => f.write_str("too-many-features"),
            Refusal::NotStored => f.write_str("not-stored"),
        }?;
        write!(f, ": {refusal}")
    }
}

impl FromStr for Reply {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self, Error> {
        // The sentence after the colon is for people. Its wording may change.
        let line = one_line(line)?;
        Words::read(line.split_once(':').map_or(line, |(values, _)| values), |words| match words.word() {
            "standing" => words.standing().map(Self::Standing),
            "refused" => words.refusal().map(Self::Refused),
            _ => Err(Error::Field { field: "reply", expected: "standing or refused" }),
        })
    }
}

fn one_line(text: &str) -> Result<&str, Error> {
    let line = text.strip_suffix('\n').unwrap_or(text);
    if line.len() >= LINE_MAX {
        return Err(Error::TooMany {
            what: "bytes in a line",
            count: line.len() as u64 + 1,
            limit: LINE_MAX,
        });
    }
    if line.contains('\n') { Err(Error::Field { field: "text", expected: "one line" }) } else { Ok(line) }
}

fn number(word: &str, field: &'static str, limit: u64) -> Result<u64, Error> {
    if word.is_empty() || !word.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Error::Field { field, expected: "a decimal number" });
    }
    word.parse().ok().filter(|number| *number <= limit).ok_or(Error::TooLarge { field, limit })
}

struct Words<'l>(SplitAsciiWhitespace<'l>);

impl<'l> Words<'l> {
    fn read<T>(line: &'l str, fields: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        let mut words = Self(one_line(line)?.split_ascii_whitespace());
        let value = fields(&mut words)?;
        match words.word() {
            "" => Ok(value),
            _ => Err(Error::Field { field: "line", expected: "without words after its last field" }),
        }
    }

    /// The next word, or an empty one at the end.
    fn word(&mut self) -> &'l str {
        self.0.next().unwrap_or_default()
    }

    fn number(&mut self, field: &'static str) -> Result<u64, Error> {
        number(self.word(), field, u64::MAX)
    }

    fn version(&mut self) -> Result<u32, Error> {
        Ok(number(self.word(), "version", u32::MAX.into())? as u32)
    }

    fn threshold(&mut self) -> Result<u8, Error> {
        Ok(number(self.word(), "threshold", u8::MAX.into())? as u8)
    }

    fn terms(&mut self) -> Result<Terms, Error> {
        Ok(Terms {
            feature: self.word().parse()?,
            version: self.version()?,
            unit: self.word().parse()?,
            at: self.number("point")?,
            threshold: self.threshold()?,
            wait: self.number("waiting period")?,
        })
    }

    fn standing(&mut self) -> Result<Standing, Error> {
        Ok(Standing {
            state: self.word().parse()?,
            at: match self.word() {
                "none" => None,
                word => Some(number(word, "point", u64::MAX)?),
            },
            position: self.number("position")?,
            supported: match self.word() {
                "supported" => true,
                "unsupported" => false,
                _ => return Err(Error::Field { field: "support", expected: "supported or unsupported" }),
            },
        })
    }

    fn refusal(&mut self) -> Result<Refusal, Error> {
        Ok(match self.word() {
            "malformed" => Refusal::Malformed,
            "past" => Refusal::Past { at: self.number("point")?, position: self.number("position")? },
            "too-near" => Refusal::TooNear {
                at: self.number("point")?,
                position: self.number("position")?,
                wait: self.number("waiting period")?,
            },
            "taken" => Refusal::Taken(self.word().parse()?, self.version()?),
            "other-terms" => Refusal::OtherTerms,
            "threshold" => Refusal::Threshold(self.threshold()?),
            "below-active" => Refusal::BelowActive(self.version()?),
            "below-floor" => Refusal::BelowFloor(self.version()?),
            "unsupported" => Refusal::Unsupported,
            "too-many-points" => Refusal::TooManyPoints,
            "too-many-features" => Refusal::TooManyFeatures,
            "not-stored" => Refusal::NotStored,
            _ => {
                return Err(Error::Field {
                    field: "refusal",
                    expected: "one that this library version knows",
                });
            }
        })
    }
}

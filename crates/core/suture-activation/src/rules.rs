//! The active versions, the function that a patch asks, and the reasons for a node to stop.

use core::fmt;

use crate::encoding::{self, Bytes, Field, Kind, Reader, Writer};
use crate::error::Error;
use crate::limits::{FEATURES_MAX, RULES_BYTES_MAX};
use crate::list::{Keyed, List};
use crate::names::Feature;
use crate::support::Support;
use crate::terms::{Point, Unit};

const KIND: Kind = Kind(b'R', "a flag");

/// The symbol of the decision function contains this text in Rust, and equals it in C.
pub const DECISION_SYMBOL: &str = "suture_activation_is_active";

/// The decision function: whether `version` of `feature`, or a higher one, is active.
///
/// `rules` comes from [`Ledger::rules`](crate::Ledger::rules), or from the flag of a decided message.
#[inline(never)]
pub fn suture_activation_is_active(rules: &Rules, feature: &str, version: u32) -> bool {
    rules.iter().any(|rule| rule.feature.as_bytes() == feature.as_bytes() && rule.version >= version)
}

/// The active version of one feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rule {
    /// The feature.
    pub feature: Feature,
    /// Its active version.
    pub version: u32,
    /// The unit of `at`.
    pub unit: Unit,
    /// The point that the terms named.
    pub at: u64,
    /// The first height with this version, whatever the unit.
    pub since: u64,
}

impl Keyed for Rule {
    type Key = Feature;

    fn key(&self) -> Feature {
        self.feature
    }
}

impl Field for Rule {
    fn write(&self, writer: &mut Writer<'_>) {
        Point { feature: self.feature, version: self.version, unit: self.unit, at: self.at }.write(writer);
        writer.number(self.since);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let Point { feature, version, unit, at } = Point::read(reader)?;
        Ok(Self { feature, version, unit, at, since: reader.number("height")? })
    }
}

/// The versions that are active at one height. Their encoding is the flag that messages carry.
///
/// A receiver obeys the flag of a message that a quorum has decided, even if it knows of no activation.
/// It decodes the flag, calls [`check`](Self::check), and passes the rules to the decision function.
/// The flag of a mere proposal must equal [`Ledger::rules`](crate::Ledger::rules).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Rules(pub(crate) List<Rule, FEATURES_MAX>);

impl Rules {
    /// The active version of a feature, if it has one.
    pub fn get(&self, feature: Feature) -> Option<&Rule> {
        self.0.get(&feature)
    }

    /// All active versions, sorted by feature.
    pub fn iter(&self) -> impl Iterator<Item = &Rule> {
        self.0.iter()
    }

    /// Checks that the running code has all active versions.
    pub fn check(&self, support: &Support) -> Result<(), Stop> {
        let missing = self.iter().find(|rule| !support.has(rule.feature, rule.version));
        missing.map_or(Ok(()), |rule| Err(Stop::Lacks(*rule)))
    }

    /// The flag for a message.
    pub fn encode(&self) -> Bytes<RULES_BYTES_MAX> {
        Bytes::of(KIND, |writer| self.write(writer))
    }

    /// Reads a flag from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        encoding::read(KIND, bytes, Self::read)
    }

    /// The rule that has the version of this point, or a higher one.
    pub(crate) fn covering(&self, point: &Point) -> Option<&Rule> {
        self.get(point.feature).filter(|rule| rule.version >= point.version)
    }
}

impl Field for Rules {
    fn write(&self, writer: &mut Writer<'_>) {
        writer.list(&self.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        reader.list("active features").map(Self)
    }
}

/// Why a node must not propose, vote on or execute a block. It goes on when its code has the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stop {
    /// The running code lacks an active version.
    Lacks(Rule),
    /// The running code is older than the node's floor.
    BelowFloor {
        /// The feature.
        feature: Feature,
        /// The lowest version that may run.
        floor: u32,
    },
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lacks(Rule { feature, version, since, .. }) => {
                write!(f, "version {version} of {feature} is active since height {since}")?;
            }
            Self::BelowFloor { feature, floor } => write!(f, "the floor of {feature} is version {floor}")?,
        }
        f.write_str(", but the running code lacks it: switch the patch on, or start a build that has it")
    }
}

impl core::error::Error for Stop {}

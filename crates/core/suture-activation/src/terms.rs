//! The terms of an activation, and positions in a chain.

use core::fmt;
use core::str::FromStr;

use crate::encoding::{Field, Reader, Writer};
use crate::error::Error;
use crate::limits::THRESHOLD_MIN;
use crate::list::Keyed;
use crate::names::Feature;

/// The measure in which a point is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Unit {
    /// The height of a block, or the index of a log entry. The block at the point has the new rule.
    Height,
    /// The term or epoch. The new rule begins after the first block that reaches the point.
    Term,
    /// The block time in Unix seconds, never a node's clock. The new rule begins as for a term.
    Time,
}

impl Unit {
    const ALL: [Self; 3] = [Self::Height, Self::Term, Self::Time];
    const UNKNOWN: Error = Error::Field { field: "unit", expected: "height, term or time" };

    fn word(self) -> &'static str {
        match self {
            Self::Height => "height",
            Self::Term => "term",
            Self::Time => "time",
        }
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl FromStr for Unit {
    type Err = Error;

    fn from_str(word: &str) -> Result<Self, Error> {
        Self::ALL.into_iter().find(|unit| unit.word() == word).ok_or(Self::UNKNOWN)
    }
}

impl Field for Unit {
    fn write(&self, writer: &mut Writer<'_>) {
        writer.raw(&[*self as u8]);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        Self::ALL.get(usize::from(reader.byte()?)).copied().ok_or(Self::UNKNOWN)
    }
}

/// A place in the chain, in all units. A host without terms or block times leaves them at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Position {
    /// The height.
    pub height: u64,
    /// The term or epoch.
    pub term: u64,
    /// The time that the group has agreed on, in Unix seconds.
    pub time: u64,
}

impl Position {
    /// The position in one unit.
    pub fn get(&self, unit: Unit) -> u64 {
        match unit {
            Unit::Height => self.height,
            Unit::Term => self.term,
            Unit::Time => self.time,
        }
    }
}

/// Which rule changes, where, and how many members must be ready. Only equal terms are counted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Terms {
    /// The rule that changes.
    pub feature: Feature,
    /// Its new version.
    pub version: u32,
    /// The unit of `at` and `wait`.
    pub unit: Unit,
    /// The point at which the rule changes.
    pub at: u64,
    /// The percentage of the voting power that must commit, from 67 to 100.
    pub threshold: u8,
    /// The waiting period before `at`. Commits in it don't count.
    pub wait: u64,
}

impl Terms {
    pub(crate) fn point(&self) -> Point {
        Point { feature: self.feature, version: self.version, unit: self.unit, at: self.at }
    }

    pub(crate) fn has_valid_threshold(&self) -> bool {
        (THRESHOLD_MIN..=100).contains(&self.threshold)
    }

    pub(crate) fn takes_commits(&self, position: &Position) -> bool {
        let now = position.get(self.unit);
        now < self.at && self.at - now >= self.wait
    }
}

impl Field for Terms {
    fn write(&self, writer: &mut Writer<'_>) {
        self.point().write(writer);
        writer.raw(&[self.threshold]);
        writer.number(self.wait);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let Point { feature, version, unit, at } = Point::read(reader)?;
        Ok(Self {
            feature,
            version,
            unit,
            at,
            threshold: reader.byte()?,
            wait: reader.number("waiting period")?,
        })
    }
}

/// The part of the terms that has one final outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Point {
    pub(crate) feature: Feature,
    pub(crate) version: u32,
    pub(crate) unit: Unit,
    pub(crate) at: u64,
}

impl Point {
    pub(crate) fn is_reached(&self, position: &Position) -> bool {
        position.get(self.unit) >= self.at
    }
}

impl Keyed for Point {
    type Key = Self;

    fn key(&self) -> Self {
        *self
    }
}

impl Field for Point {
    fn write(&self, writer: &mut Writer<'_>) {
        self.feature.write(writer);
        writer.number(self.version);
        self.unit.write(writer);
        writer.number(self.at);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let (feature, version) = (Feature::read(reader)?, reader.version()?);
        Ok(Self { feature, version, unit: Unit::read(reader)?, at: reader.number("point")? })
    }
}

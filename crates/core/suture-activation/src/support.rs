//! The versions that the running code has, and the lowest versions that a node accepts.

use core::ops::RangeInclusive;

use crate::encoding::{Field, Reader, Writer};
use crate::error::Error;
use crate::limits::FEATURES_MAX;
use crate::list::{Keyed, List};
use crate::names::Feature;

pub(crate) const TOO_MANY_FEATURES: Error =
    Error::TooMany { what: "features", count: FEATURES_MAX as u64 + 1, limit: FEATURES_MAX };

/// The versions of each feature that the running code has.
///
/// A live patch changes them, and so does its rollback. Build this value anew for each question, in a
/// function that the patch replaces. Never store it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Support(List<Range, FEATURES_MAX>);

impl Support {
    /// Support for no feature.
    pub const fn new() -> Self {
        Self(List::new())
    }

    /// Sets the versions of one feature.
    pub fn with(mut self, feature: Feature, versions: RangeInclusive<u32>) -> Result<Self, Error> {
        let range = Range::new(feature, *versions.start(), *versions.end())?;
        if self.0.put(range) { Ok(self) } else { Err(TOO_MANY_FEATURES) }
    }

    /// The versions of a feature, if the code has any.
    pub fn versions(&self, feature: Feature) -> Option<RangeInclusive<u32>> {
        self.0.get(&feature).map(|range| range.lowest..=range.highest)
    }

    /// Whether the code has this version.
    pub fn has(&self, feature: Feature, version: u32) -> bool {
        self.versions(feature).is_some_and(|versions| versions.contains(&version))
    }

    /// All features with their versions, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (Feature, RangeInclusive<u32>)> {
        self.0.iter().map(|range| (range.feature, range.lowest..=range.highest))
    }
}

impl Field for Support {
    fn write(&self, writer: &mut Writer<'_>) {
        writer.list(&self.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        reader.list("features").map(Self)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Range {
    feature: Feature,
    lowest: u32,
    highest: u32,
}

impl Range {
    fn new(feature: Feature, lowest: u32, highest: u32) -> Result<Self, Error> {
        if lowest > highest {
            return Err(Error::Field { field: "lowest version", expected: "at most the highest version" });
        }
        Ok(Self { feature, lowest, highest })
    }
}

impl Keyed for Range {
    type Key = Feature;

    fn key(&self) -> Feature {
        self.feature
    }
}

impl Field for Range {
    fn write(&self, writer: &mut Writer<'_>) {
        self.feature.write(writer);
        writer.number(self.lowest);
        writer.number(self.highest);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        Self::new(Feature::read(reader)?, reader.version()?, reader.version()?)
    }
}

/// One version for each of some features.
pub(crate) type Versions = List<Version, FEATURES_MAX>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Version {
    pub(crate) feature: Feature,
    pub(crate) version: u32,
}

impl Version {
    /// Whether the code has this version or a higher one.
    pub(crate) fn is_met_by(&self, support: &Support) -> bool {
        support.versions(self.feature).is_some_and(|versions| *versions.end() >= self.version)
    }
}

impl Keyed for Version {
    type Key = Feature;

    fn key(&self) -> Feature {
        self.feature
    }
}

impl Field for Version {
    fn write(&self, writer: &mut Writer<'_>) {
        self.feature.write(writer);
        writer.number(self.version);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        Ok(Self { feature: Feature::read(reader)?, version: reader.version()? })
    }
}

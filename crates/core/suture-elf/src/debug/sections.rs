//! The sections that debug information is read from.

use std::borrow::Cow;

use gimli::SectionId;

use crate::build::Build;
use crate::error::ElfError;

use super::Slice;

/// The debug sections of a build, decompressed: what [`DebugInfo`](super::DebugInfo) borrows from.
#[derive(Debug)]
pub struct DebugSections<'d> {
    sections: gimli::DwarfSections<Cow<'d, [u8]>>,
    code: Vec<(u64, u64)>,
    shared: Option<String>,
    is_empty: bool,
}

impl<'d> DebugSections<'d> {
    /// Takes the sections from `build`. Fails if one can't be decompressed.
    pub fn load(build: &Build<'d>) -> Result<Self, ElfError> {
        let mut is_empty = true;
        let load = |id: SectionId| match id {
            // Macros, location lists and indexes are not needed.
            SectionId::DebugAbbrev
            | SectionId::DebugAddr
            | SectionId::DebugInfo
            | SectionId::DebugLine
            | SectionId::DebugLineStr
            | SectionId::DebugRanges
            | SectionId::DebugRngLists
            | SectionId::DebugStr
            | SectionId::DebugStrOffsets
            | SectionId::DebugTypes => {
                let data = build.section_data(id.name())?;
                is_empty &= id != SectionId::DebugInfo || data.is_empty();
                Ok::<_, ElfError>(data)
            }
            _ => Ok(Cow::Borrowed(&[][..])),
        };
        let code = build.sections().iter().filter(|section| section.is_loaded() && section.is_code());
        let code = code.map(|section| (section.address, section.address.saturating_add(section.size)));
        let sections = gimli::DwarfSections::load(load)?;
        Ok(Self { sections, code: code.collect(), shared: shared(build)?, is_empty })
    }

    /// Whether the build has no debug information.
    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// The file, shared with other builds, that holds a part of the debug information.
    pub(super) fn shared(&self) -> Option<&str> {
        self.shared.as_deref()
    }

    pub(super) fn dwarf(&self) -> gimli::Dwarf<Slice<'_>> {
        let mut dwarf = self.sections.borrow(|section| Slice::new(section, gimli::LittleEndian));
        dwarf.populate_abbreviations_cache(gimli::AbbreviationsCacheStrategy::Duplicates);
        dwarf
    }

    /// Addresses of code.
    pub(super) fn code(&self) -> &[(u64, u64)] {
        &self.code
    }
}

/// The name of the supplementary debug file, from `.gnu_debugaltlink` or `.debug_sup` (DWARF 5,
/// 7.3.6). The latter has a version and a flag before the name.
fn shared(build: &Build<'_>) -> Result<Option<String>, ElfError> {
    const VERSION_AND_MARK: usize = 3;
    let (gnu, standard) = (build.section_data(".gnu_debugaltlink")?, build.section_data(".debug_sup")?);
    let is_user = standard.get(2) == Some(&0);
    let named =
        if gnu.is_empty() { standard.get(VERSION_AND_MARK..).filter(|_| is_user) } else { Some(&*gnu) };
    let name = named.and_then(|named| named.split(|byte| *byte == 0).next());
    Ok(name.map(|name| String::from_utf8_lossy(name).into_owned()))
}

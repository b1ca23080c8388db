//! The debug information of both builds.

use suture_elf::debug::DebugInfo;

/// Debug information of the two builds, as far as it can be read.
///
/// Without it a difference of line numbers counts as a change, and a change whose types are not
/// known is refused.
#[derive(Debug, Clone, Copy, Default)]
pub struct Debug<'a, 'd> {
    /// For the old build.
    pub old: Option<&'a DebugInfo<'d>>,
    /// For the new build.
    pub new: Option<&'a DebugInfo<'d>>,
}

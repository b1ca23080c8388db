//! The order of a patch's hooks: one runs before each switch and one after it.
//!
//! ```text
//!  on    Old ── pre_apply ──► Both ── post_apply ──► New
//!  off   Old ◄─ post_revert ─ Both ◄─ pre_revert ─── New
//! ```
//!
//! Each call is recorded in the patch image before it starts. If the patcher is killed during the
//! call, the result is unknown. The next operation repeats the hook if it goes in the same
//! direction, and otherwise undoes it with the opposite hook.

use serde::{Deserialize, Serialize};

use crate::direction::Direction;

/// Which code the hooks have prepared the process for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Prepared {
    /// Old code only: no hook has run, or all have been undone.
    Old,
    /// A hook between [`Prepared::Old`] and [`Prepared::Both`] has been called.
    OldOrBoth,
    /// For either: between the hook before a switch and the one after it.
    Both,
    /// A hook between [`Prepared::Both`] and [`Prepared::New`] has been called.
    BothOrNew,
    /// New code: both apply hooks have run.
    New,
}

/// One hook call and the states around it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hook {
    /// Its name in the source of the fix.
    pub name: &'static str,
    /// Where it is in the process; `None` if the patch lacks it.
    pub function: Option<u64>,
    /// The state recorded in the patch image while the hook runs.
    pub during: Prepared,
    /// The state recorded after the hook has succeeded.
    pub after: Prepared,
}

impl Prepared {
    const ALL: [Self; 5] = [Self::Old, Self::OldOrBoth, Self::Both, Self::BothOrNew, Self::New];

    /// The state after the last hook of this direction.
    pub fn at_the_end_of(way: Direction) -> Self {
        match way {
            Direction::On => Self::New,
            Direction::Off => Self::Old,
        }
    }

    /// The byte in the head of a patch image.
    pub fn code(self) -> u8 {
        self as u8
    }

    /// Decodes the byte; `None` if it is invalid.
    pub fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|prepared| prepared.code() == code)
    }
}

/// Addresses of the hooks in this process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedHooks {
    /// Runs before new code is switched on.
    pub pre_apply: Option<u64>,
    /// Runs after new code is switched on.
    pub post_apply: Option<u64>,
    /// Runs before old code is switched on again.
    pub pre_revert: Option<u64>,
    /// Runs after old code is switched on again.
    pub post_revert: Option<u64>,
}

impl RecordedHooks {
    /// The hook that must succeed before a switch in this direction, if it is still due.
    pub fn before_switch(&self, way: Direction, prepared: Prepared) -> Option<Hook> {
        let (name, function, during, is_due) = match way {
            Direction::On => {
                ("suture_pre_apply", self.pre_apply, Prepared::OldOrBoth, prepared < Prepared::Both)
            }
            Direction::Off => {
                ("suture_pre_revert", self.pre_revert, Prepared::BothOrNew, prepared > Prepared::Both)
            }
        };
        (is_due && self.any()).then_some(Hook { name, function, during, after: Prepared::Both })
    }

    /// The hook that runs after the switch, if it has not yet.
    pub fn after_switch(&self, way: Direction, prepared: Prepared) -> Option<Hook> {
        let (name, function, during) = match way {
            Direction::On => ("suture_post_apply", self.post_apply, Prepared::BothOrNew),
            Direction::Off => ("suture_post_revert", self.post_revert, Prepared::OldOrBoth),
        };
        let after = Prepared::at_the_end_of(way);
        (prepared != after && self.any()).then_some(Hook { name, function, during, after })
    }

    /// Whether the patch has any hook.
    fn any(&self) -> bool {
        *self != Self::default()
    }
}

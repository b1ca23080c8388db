//! The direction of a switch between old and new code.

/// In which direction to switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From old to new code.
    On,
    /// From new to old code.
    Off,
}

impl Direction {
    /// The direction that leaves the switch `on`, or not.
    pub fn of(on: bool) -> Self {
        if on { Self::On } else { Self::Off }
    }
}

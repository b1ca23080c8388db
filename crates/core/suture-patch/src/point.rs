//! What a patch is told about its point of activation, if its program doesn't link `suture-activation`.

/// The name of the variable through which a patch asks contains this.
pub const POINT_SYMBOL: &str = "suture_point_";

/// The answer that a patch gets. Until it has one, it waits at each question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Told {
    /// The old rule holds.
    NoPoint,
    /// The old rule holds before this position. From there on, the patch waits.
    Open(u64),
    /// The new rule holds from this position on. That is final.
    Decided(u64),
}

/// What a process says after it has been told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Heeded {
    /// Whether it runs the patch.
    pub is_on: bool,
    /// The highest position for which the patch has answered with the old rule.
    pub passed: u64,
}

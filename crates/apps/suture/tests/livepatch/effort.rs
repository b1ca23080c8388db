//! How many of the moments are tried at which a patcher can be killed or a call be interrupted.
//!
//! `make test-deep` tries all of them. Otherwise a fifth is tried.

/// One moment in this many is tried. Not a multiple of 2 or 3, which tests use to pick their next
/// step.
const SAMPLE: usize = 5;

/// The number of system calls between two kill points.
pub(crate) fn stride() -> usize {
    if is_whole() { 1 } else { SAMPLE }
}

/// Scales a repeat count to the current effort.
pub(crate) fn repeats(times: usize) -> usize {
    times / stride()
}

fn is_whole() -> bool {
    std::env::var_os("SUTURE_TEST_EVERY_CALL").is_some_and(|value| !value.is_empty())
}

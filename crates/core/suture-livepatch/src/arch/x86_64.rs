//! The state of a stopped thread on x86-64.

pub mod registers;
pub mod resume_frame;

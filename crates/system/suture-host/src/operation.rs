//! Operations on processes: which patch, which processes, and what became of each.

pub mod applied;
mod config;
pub mod entries;
pub mod explanation;
mod new_processes;
pub mod operate;
pub mod patch_name;
pub mod processes;
pub mod row;

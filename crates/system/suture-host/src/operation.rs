//! Operations on processes: selecting the patch and the targets, and reporting each outcome.

pub mod applied;
mod config;
pub mod entries;
pub mod explanation;
mod new_processes;
pub mod operate;
pub mod patch_name;
pub mod processes;
pub mod row;

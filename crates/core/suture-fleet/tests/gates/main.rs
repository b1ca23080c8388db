//! Plan files, and their gates on made-up fleets. All times are simulated.

mod comparisons;
mod evidence;
mod fits;
mod fleet;
mod limits;
mod plans;
mod statistics;
mod traces;

//! Rollouts over a simulated fleet. Every step checks the invariants, and every test the replay.

mod faults;
mod fleet;
mod gates;
mod invariants;
mod nodes;
mod operators;
mod plans;
mod stages;

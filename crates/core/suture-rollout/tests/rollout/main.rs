//! Rollouts over a simulated fleet. Every step checks the invariants, and every test the replay.

mod activation;
mod faults;
mod fleet;
mod gates;
mod groups;
mod harm;
mod invariants;
mod nodes;
mod operators;
mod plans;
mod protection;
mod seats;
mod stages;

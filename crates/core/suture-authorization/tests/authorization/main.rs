//! Tests of authorizing patches with their statements.

mod cases;
mod decisions;
mod fixture;
mod patches;
#[path = "../../../suture-bundle/tests/bundle/sample.rs"]
mod sample;
mod unverifiable;

//! Verification tests: one per check, plus property tests.

mod departures;
mod fixture;
mod foreign;
mod malformed_input;
mod properties;
mod refusals;
mod rejections;
mod roots;

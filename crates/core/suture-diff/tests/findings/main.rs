//! Tests of unwind rules, type layouts and call graphs on compiled programs.

mod compatible;
mod constants;
mod frames;
mod impact;
mod many_units;
mod mutants;
mod owned;
mod same_names;
mod serving_loops;
mod touched;
mod types;

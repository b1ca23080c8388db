//! Reads plan files, and turns the signals of nodes into verdicts of gates.
#![forbid(unsafe_code)]

//! Transcripts of the command line: what is typed, what comes out where, and with which code.

mod builds;
mod doctor;
mod help;
mod linkage;
mod option_names;
mod outputs;
mod places;
mod processes;
mod refusals;
mod relocations;
mod sim;
mod streams;
mod transcript;
mod usage;

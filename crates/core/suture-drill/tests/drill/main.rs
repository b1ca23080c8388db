//! Drills at an invented site, in virtual time.

mod calendar;
mod chain;
mod files;
mod runs;
mod site;

//! Reads, runs, scores and schedules drills of a fleet.
//!
//! ```text
//!  scenario ─┐         ┌─ acts and commands ─► Site
//!            ├─► run ──┤
//!  target ───┘    │    └─ views, log and probes ◄─┘
//!                 └─► report ─► the fleet's log ─► trend, calendar
//! ```
//!
//! A [`Scenario`] names roles, faults and probes. A [`Target`] says what they are at one site. All
//! effects go through the [`Site`], including time.
#![forbid(unsafe_code)]

mod built_in;
mod calendar;
mod chain;
mod command;
mod condition;
mod facts;
mod file;
mod run;
mod scenario;
mod score;
mod target;
mod trend;

pub use built_in::BUILT_IN;
pub use calendar::{Appointment, Calendar, next_time};
pub use chain::Chain;
pub use file::{FILE_BYTES_MAX, FileError, check_name};
pub use run::{Person, Site, SiteError, run};
pub use scenario::Scenario;
pub use score::check_report;
pub use target::Target;
pub use trend::{Past, Trend, trends};

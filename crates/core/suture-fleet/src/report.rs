//! The report on a rollout, from the audit log alone.
//!
//! ```text
//!  records ─► replay ─► Report ─┬─► JSON
//!                               └─► sections and plots ─► Markdown, HTML
//! ```

pub mod model;
mod render;
mod replay;
pub mod words;

pub use model::Report;
pub use render::{MARK, Plot, html, markdown, plots};
pub use replay::{Logged, report};

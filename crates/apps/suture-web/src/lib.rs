//! The HTTP API and the dashboard of the server.
#![forbid(unsafe_code)]

mod backend;

pub use backend::{Backend, Reply, Route};

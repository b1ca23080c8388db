//! What the server of a fleet does next.
#![forbid(unsafe_code)]

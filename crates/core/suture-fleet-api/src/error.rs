//! Why the server didn't do what it was asked.

use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

/// The body of every answer that is not a success.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize, ToSchema)]
#[error("{message}")]
pub struct ApiError {
    /// The cause, for programs.
    pub code: ErrorKind,
    /// What is wrong, and what to do.
    pub message: String,
}

/// The cause of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The request is malformed (400).
    BadInput,
    /// The token, signature or certificate doesn't count (401).
    Unauthenticated,
    /// The role or the policy doesn't allow it (403).
    Forbidden,
    /// There is no such rollout, node or bundle (404).
    NotFound,
    /// The request doesn't fit the current state (409).
    Conflict,
    /// No server leads, it is overloaded, or its database fails (503). The request may be repeated.
    #[serde(other)]
    Unavailable,
}

impl ErrorKind {
    /// An error of this kind.
    pub fn because(self, message: impl Into<String>) -> ApiError {
        ApiError { code: self, message: message.into() }
    }
}

//! Drains nodes at a load balancer, and restores them.
#![forbid(unsafe_code)]

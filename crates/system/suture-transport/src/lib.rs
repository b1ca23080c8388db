//! Certificates and TLS of a fleet, and the client of its server.
#![forbid(unsafe_code)]

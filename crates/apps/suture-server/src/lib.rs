//! The server of a fleet: runs its state machine against the database and the network.
#![forbid(unsafe_code)]

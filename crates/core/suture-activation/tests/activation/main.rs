//! Tests of the library through its public interface.

mod counting;
mod encodings;
mod group;
mod handshake;
mod properties;
mod requests;

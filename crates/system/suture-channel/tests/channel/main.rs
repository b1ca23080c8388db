//! End-to-end tests with a real directory, web server and client, including attacks on the network
//! and by key holders.

mod attacks;
mod content;
mod embargo;
mod fixture;
mod held;
mod keys;
mod other;
mod policy;
mod python_tuf;
mod robbed;
mod server;
mod unfinished;

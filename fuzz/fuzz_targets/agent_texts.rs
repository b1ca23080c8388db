//! Any bytes as an agent's settings and as its stored orders.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &[u8]| suture_fuzz::agent::texts(text));

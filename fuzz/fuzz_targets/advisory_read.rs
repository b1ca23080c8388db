//! Any bytes as an advisory, and as input to the leak check.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::advisory_read(file));

//! Any bytes as a full update.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::update_read(file));

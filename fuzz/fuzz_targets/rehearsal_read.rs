//! Any bytes as a rehearsal file.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &[u8]| suture_fuzz::rehearsal_read(text));

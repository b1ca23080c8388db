//! Any bytes as metrics, or as a reply of Redis.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::gates::signal_texts(file));

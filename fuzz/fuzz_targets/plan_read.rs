//! Any bytes as a plan file.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::gates::plan_read(file));

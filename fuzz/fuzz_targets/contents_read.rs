//! Any bytes as a program or a jar that a scan identifies.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| suture_fuzz::contents::read(bytes));

//! Any bytes as a package database, its log, or two versions.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| suture_fuzz::contents::packages(bytes));

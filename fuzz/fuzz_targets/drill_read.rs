//! Any bytes as a scenario, a target file, a sample of a chain and a cron expression.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::drill::drill_read(file));

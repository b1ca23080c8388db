//! Any bytes as a record or a line of `suture-activation`.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::activation::activation_read(file));

//! Any bytes as the record and the answer of the agent in a JVM.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| suture_jvm::read_untrusted(bytes));

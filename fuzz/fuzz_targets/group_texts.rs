//! What members of consensus groups tell the agent.
#![no_main]

libfuzzer_sys::fuzz_target!(|file: &[u8]| suture_fuzz::groups::texts(file));

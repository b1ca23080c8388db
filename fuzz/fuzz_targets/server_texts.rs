//! Any bytes as a database URL, an answer of HAProxy and a file of nginx.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &[u8]| suture_fuzz::server::server_texts(text));

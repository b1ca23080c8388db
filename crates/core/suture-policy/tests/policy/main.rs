//! The default pack and its examples, what always holds, and what is refused.

mod always;
mod default_pack;
mod disclosure;
mod mutants;
mod packs;
mod requests;
mod sample;

//! Modules, stacks, judgements and symbols of real processes, compared with what the processes say
//! about themselves.

mod scenario;

mod modules;
mod stacks;
mod symbols;

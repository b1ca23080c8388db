//! `suture case`: the real binary, on real files, on a real terminal.

mod delta;
mod directory;
mod route;
#[path = "../cli/saved.rs"]
mod saved;
mod saved_files;
mod scenario;
mod terminal;

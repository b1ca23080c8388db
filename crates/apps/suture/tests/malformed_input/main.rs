//! Malicious or corrupt deltas, builds and processes. `suture` must exit with one sentence and its
//! code, within a memory limit, and leave the target unharmed.

mod builds;
mod chance;
mod deltas;
mod elf_file;
mod ending;
mod forged;
#[path = "../cli/little_memory.rs"]
#[allow(dead_code, reason = "other tests use more of it")]
mod little_memory;
mod patch_images;
#[path = "../livepatch/shared_builds.rs"]
mod shared_builds;
#[path = "../livepatch/support.rs"]
#[allow(dead_code, reason = "other tests use more of it")]
mod support;
mod target_process;

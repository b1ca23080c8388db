//! What the short way derives, read back by the code of the long way.

mod advisories;
mod daemons;
mod files;
mod packages;
mod restart;
mod stored;
mod versions;

//! Class files of the JVM, by chapter 4 of its specification.
//!
//! ```text
//!  bytes ◄─► ClassFile ─► Class      members and code by name, without places in the pool
//!                ▲          │
//!                └─ Code ◄──┘        encoded again, with constants added to the pool
//! ```
//!
//! A [`ClassFile`] is written back byte for byte. The agent inside a JVM uses this crate too, so it has
//! no dependency, not even the standard library, and no input makes it panic.
//!
//! Each `char` of a name or a text stands for one byte of the JVM's modified UTF-8. [`shown`] decodes that.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod access;
mod annotations;
mod attribute;
mod bytes;
mod class;
mod code;
pub mod descriptor;
mod file;
mod loaded;
mod metadata;
pub mod opcode;
mod pool;

pub use attribute::Attribute;
pub use bytes::{Error, Reader, encoded, shown};
pub use class::{Class, Field, Method};
pub use code::{Code, Frame, Handler, Instruction, Type};
pub use file::{ClassFile, Entry, has_text};
pub use loaded::{Likeness, Loaded, LoadedMethod};
pub use pool::{Dynamic, Member, Pool, Value};

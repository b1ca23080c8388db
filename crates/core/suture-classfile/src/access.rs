//! The flags of classes, fields and methods.
#![expect(missing_docs, reason = "they have the names of the specification")]

pub const PUBLIC: u16 = 0x1;
pub const PRIVATE: u16 = 0x2;
pub const PROTECTED: u16 = 0x4;
pub const STATIC: u16 = 0x8;
pub const FINAL: u16 = 0x10;
pub const SYNCHRONIZED: u16 = 0x20;
pub const VOLATILE: u16 = 0x40;
pub const TRANSIENT: u16 = 0x80;
pub const NATIVE: u16 = 0x100;
pub const INTERFACE: u16 = 0x200;
pub const ABSTRACT: u16 = 0x400;
pub const SYNTHETIC: u16 = 0x1000;
pub const ENUM: u16 = 0x4000;

/// How far a member is visible: 0 for private, up to 3 for public.
pub fn visibility(flags: u16) -> u8 {
    match flags & (PUBLIC | PRIVATE | PROTECTED) {
        PRIVATE => 0,
        0 => 1,
        PROTECTED => 2,
        _ => 3,
    }
}

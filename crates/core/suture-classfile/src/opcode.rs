//! The instructions that code outside this crate names.
#![expect(missing_docs, reason = "they have the names of the specification")]

pub const ACONST_NULL: u8 = 1;
pub const ICONST_M1: u8 = 2;
pub const ICONST_0: u8 = 3;
pub const ICONST_1: u8 = 4;
pub const LCONST_0: u8 = 9;
pub const FCONST_0: u8 = 11;
pub const DCONST_0: u8 = 14;
pub const BIPUSH: u8 = 16;
pub const SIPUSH: u8 = 17;
pub const ILOAD: u8 = 21;
pub const ALOAD: u8 = 25;
pub const IALOAD: u8 = 46;
pub const AALOAD: u8 = 50;
pub const SALOAD: u8 = 53;
pub const ISTORE: u8 = 54;
pub const IASTORE: u8 = 79;
pub const AASTORE: u8 = 83;
pub const POP: u8 = 87;
pub const DUP: u8 = 89;
pub const DUP2_X2: u8 = 94;
pub const IADD: u8 = 96;
pub const LADD: u8 = 97;
pub const ISUB: u8 = 100;
pub const LSUB: u8 = 101;
pub const DSUB: u8 = 103;
pub const INEG: u8 = 116;
pub const LNEG: u8 = 117;
pub const IF_ACMPNE: u8 = 166;
pub const GOTO: u8 = 167;
pub const IRETURN: u8 = 172;
pub const RETURN: u8 = 177;
pub const GETSTATIC: u8 = 178;
pub const PUTSTATIC: u8 = 179;
pub const GETFIELD: u8 = 180;
pub const PUTFIELD: u8 = 181;
pub const INVOKEVIRTUAL: u8 = 182;
pub const INVOKESPECIAL: u8 = 183;
pub const INVOKESTATIC: u8 = 184;
pub const INVOKEINTERFACE: u8 = 185;
pub const NEW: u8 = 187;
pub const NEWARRAY: u8 = 188;
pub const ANEWARRAY: u8 = 189;
pub const ARRAYLENGTH: u8 = 190;
pub const ATHROW: u8 = 191;
pub const CHECKCAST: u8 = 192;
pub const INSTANCEOF: u8 = 193;
pub const MONITORENTER: u8 = 194;
pub const MONITOREXIT: u8 = 195;
pub const IFNULL: u8 = 198;
pub const IFNONNULL: u8 = 199;

/// The instruction that each kind of method handle behaves as, from kind 1 on. Kind 8 makes an object.
pub const OF_HANDLES: [u8; 9] = [
    GETFIELD,
    GETSTATIC,
    PUTFIELD,
    PUTSTATIC,
    INVOKEVIRTUAL,
    INVOKESTATIC,
    INVOKESPECIAL,
    NEW,
    INVOKEINTERFACE,
];
/// The kind of a handle of a static method.
pub const STATIC_HANDLE: u8 = 6;

//! The versions of the delta format.

/// The first version of the metadata and file format, used if a delta needs no later feature.
pub const SCHEMA: u32 = 1;
/// The version of a delta whose report names the groups of marks that were looked for.
pub const SCHEMA_MARKED: u32 = 2;
/// The version of a delta whose report has patterns that match nothing, or says why nothing is
/// critical.
pub const SCHEMA_MARKS_TOLD: u32 = 3;
/// The version of a delta whose report lists the analyses performed or the readers of changed data.
pub const SCHEMA_FOLLOWED: u32 = 4;
/// The version of a delta for a build with an unwinder of its own.
pub const SCHEMA_OWN_UNWINDER: u32 = 5;
/// The version of a delta with expected content of constants, absent symbols or IFUNC resolvers.
pub const SCHEMA_EXPECTED: u32 = 6;
/// The version of a delta with a jump after a function's first instruction, or with GOT-relative
/// relocations.
pub const SCHEMA_ENTERED: u32 = 7;
/// The version of a delta that adds exports to a library.
pub const SCHEMA_EXPORTS: u32 = 8;
/// The version of a delta whose report lists the types that its hooks convert.
pub const SCHEMA_CONVERTED: u32 = 9;
/// The version of a delta for a Go program.
pub const SCHEMA_GO: u32 = 10;
/// The version of a delta for a jar.
pub const SCHEMA_JVM: u32 = 11;
/// The version of a delta for a Go program that describes its scheduler.
pub const SCHEMA_SCHEDULER: u32 = 12;
/// The version of a delta that describes what old code may have left in a process.
pub const SCHEMA_OLD_STATE: u32 = 13;
/// The version of a delta that gives classes another shape when they load.
pub const SCHEMA_ON_LOAD: u32 = 14;
/// The version of a delta with results that last only as long as the frames in a loop.
pub const SCHEMA_LOOPS: u32 = 15;
/// The version of a delta with results that a process lacks if some variables are empty.
pub const SCHEMA_HOLDERS: u32 = 16;
/// The version of a delta whose holders are objects on Go's heap, or name the code that fills them.
pub const SCHEMA_OBJECTS: u32 = 17;
/// The newest version.
pub const SCHEMA_NEWEST: u32 = SCHEMA_OBJECTS;

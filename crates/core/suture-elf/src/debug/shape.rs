//! The structure of a type, one level deep.

use super::entry::EntryId;

/// The kind of a type and its direct components.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// A number, character or boolean.
    Base {
        /// Name.
        name: String,
        /// `DW_ATE_*`: how the bits are read.
        encoding: u8,
        /// Size in bytes.
        size: u64,
    },
    /// A pointer or reference.
    Pointer {
        /// Name, where the language gives pointers one.
        name: Option<String>,
        /// Which kind.
        kind: PointerKind,
        /// The pointee type; `None` for `void`.
        target: Option<EntryId>,
    },
    /// A pointer to a member of a class.
    MemberPointer {
        /// The class.
        class: Option<EntryId>,
        /// The member's type.
        target: Option<EntryId>,
    },
    /// An array.
    Array {
        /// The element type.
        element: Option<EntryId>,
        /// The length of each dimension; `None` if unspecified.
        counts: Vec<Option<u64>>,
    },
    /// A `typedef` or a qualifier (`const`, `volatile`).
    Alias {
        /// The name of a `typedef`.
        name: Option<String>,
        /// The underlying type.
        target: Option<EntryId>,
    },
    /// A structure, class or union.
    Aggregate(Box<Aggregate>),
    /// An enumeration.
    Enumeration(Enumeration),
    /// A function.
    Function {
        /// The return type.
        result: Option<EntryId>,
        /// The parameter types, in order.
        parameters: Vec<Option<EntryId>>,
    },
    /// A type of which only the name is known here.
    Declaration {
        /// Name.
        name: String,
    },
    /// A type without values or layout, such as that of `nullptr`.
    Unspecified {
        /// Name.
        name: String,
    },
}

/// Which kind of pointer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PointerKind {
    /// `T *`
    Pointer,
    /// `T &`
    Reference,
    /// `T &&`
    RvalueReference,
}

/// A structure, class or union.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Aggregate {
    /// Structure or union.
    pub kind: AggregateKind,
    /// Size in bytes.
    pub size: u64,
    /// Base classes, in order.
    pub bases: Vec<Member>,
    /// Members in order, including the vtable pointer.
    pub members: Vec<Member>,
    /// The variants of a Rust enumeration.
    pub variants: Option<Variants>,
    /// Virtual functions: vtable index and linkage name.
    pub virtuals: Vec<(u64, String)>,
    /// Template or generic type arguments, in order.
    pub arguments: Vec<Option<EntryId>>,
}

/// Which kind of aggregate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AggregateKind {
    /// A structure or class.
    Structure,
    /// A union.
    Union,
}

/// A member or base class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Name; empty if it has none.
    pub name: String,
    /// Where it is.
    pub place: MemberPosition,
    /// Size in bits of a bit field.
    pub bits: Option<u64>,
    /// The member's type.
    pub type_id: Option<EntryId>,
}

/// Where a member is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberPosition {
    /// An offset in bits.
    Bit(u64),
    /// A DWARF expression that is evaluated at run time (virtual base classes).
    Computed(Vec<u8>),
}

/// The variants of a Rust enumeration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Variants {
    /// The member that selects the variant.
    pub discriminant: Option<Member>,
    /// The variants, in order.
    pub variants: Vec<Variant>,
}

/// One variant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Variant {
    /// The value of the discriminant; `None`: any other.
    pub value: Option<u64>,
    /// Its members.
    pub members: Vec<Member>,
}

/// An enumeration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Enumeration {
    /// Size in bytes.
    pub size: u64,
    /// Names and values, in order; values are taken modulo 2^64.
    pub values: Vec<(String, u64)>,
}

//! The fixed limits of tables and encodings.

/// Most bytes in the name of a feature, a chain or a member.
pub const NAME_MAX: usize = 32;
/// Most features that a node supports, that have a floor, or that are active in a chain.
pub const FEATURES_MAX: usize = 32;
/// Most members of a group, unless the host gives its [`Ledger`](crate::Ledger) another size.
pub const MEMBERS_MAX: usize = 128;
/// Most points without an outcome that one member can take a stance on.
pub const OPEN_POINTS_MAX: usize = 4;
/// Most future points that a chain records as called off.
pub const CALLED_OFF_MAX: usize = 16;
/// The lowest threshold, in percent of the voting power. It is above two thirds.
pub const THRESHOLD_MIN: u8 = 67;
/// The threshold for a plan that names none.
pub const THRESHOLD_DEFAULT: u8 = 95;
/// Most bytes in a request or a reply, with its line feed.
pub const LINE_MAX: usize = 512;
/// Most bytes in an encoded [`Signal`](crate::Signal).
pub const SIGNAL_BYTES_MAX: usize = 128;
/// Most bytes in encoded [`Rules`](crate::Rules).
pub const RULES_BYTES_MAX: usize = 2048;
/// Most bytes in the stored state of a [`Node`](crate::Node).
pub const NODE_BYTES_MAX: usize = 2048;
/// Most bytes in an encoded [`Offer`](crate::Offer).
pub const OFFER_BYTES_MAX: usize = 5120;

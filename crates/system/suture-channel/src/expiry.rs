//! Converts times of expiry to and from the older version of `jiff` that `tough` uses.

use jiff::Timestamp;

/// When this metadata expires. A time out of range counts as expired.
pub(crate) fn of(metadata: &impl tough::schema::Role) -> Timestamp {
    Timestamp::from_nanosecond(metadata.expires().as_nanosecond()).unwrap_or(Timestamp::MIN)
}

/// A time of expiry for new metadata.
pub(crate) fn field(time: Timestamp) -> jiff_of_tough::Timestamp {
    jiff_of_tough::Timestamp::from_nanosecond(time.as_nanosecond()).unwrap_or(jiff_of_tough::Timestamp::MIN)
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;

    #[test]
    fn each_time_survives_the_conversion() {
        for time in [Timestamp::MIN, Timestamp::constant(1_800_000_000, 5), Timestamp::MAX] {
            assert_eq!(of(&tough::schema::Snapshot::new(String::new(), NonZeroU64::MIN, field(time))), time);
        }
    }
}

//! The instructions of aarch64 that Go's linker completes (`archreloc` in `cmd/link/internal/arm64/asm.go`).
//!
//! They serve link maps and the proof of a twin. No patch is made for this CPU.

/// The variable for the place of the goroutine in thread-local storage, which has no address.
pub(crate) const THREAD_VARIABLE: &str = "runtime.tls_g";

/// The bits that hold an address: those of `B` and `BL`, of `ADRP`, and of an addition, a load or a store.
const DISTANCE: u32 = (1 << 26) - 1;
const PAGE: u32 = 3 << 29 | ((1 << 19) - 1) << 5;
const OFFSET: u32 = 0xfff << 10;
/// It tells `ADRP` from `ADR`. A C linker puts the latter in its place to avoid an erratum of the Cortex-A53.
const IN_PAGES: u32 = 1 << 31;

fn words(field: &[u8]) -> impl Iterator<Item = u32> {
    field.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes))
}

/// The lowest `bits` of a word, with their sign.
fn signed(word: u32, bits: u32) -> i64 {
    ((word << (32 - bits)).cast_signed() >> (32 - bits)).into()
}

/// Whether a field is a call or a jump.
pub(crate) fn is_branch(field: &[u8]) -> bool {
    field.len() == 4 && words(field).all(|word| word >> 26 & 0x1f == 0b101)
}

/// Where the instructions of a field at some address lead.
pub(crate) fn target(field: &[u8], address: u64) -> Option<u64> {
    let mut words = words(field);
    let first = words.next()?;
    if is_branch(field) {
        return Some(address.wrapping_add_signed(4 * signed(first, 26)));
    }
    (first >> 24 & 0x1f == 0b1_0000).then_some(())?;
    let (distance, second) = (signed(first >> 5, 19) << 2 | i64::from(first >> 29 & 3), words.next()?);
    let page = if first & IN_PAGES == 0 {
        address.wrapping_add_signed(distance)
    } else {
        (address & !0xfff).wrapping_add_signed(distance << 12)
    };
    // A load or a store counts in units of its size.
    let scale = match second >> 24 & 0x3f {
        0x11 => 0,
        0x3d if second & 1 << 23 != 0 => 4,
        0x39 | 0x3d => second >> 30,
        _ => return None,
    };
    Some(page.wrapping_add(u64::from(second >> 10 & 0xfff) << scale))
}

/// Whether two fields have the same operations and registers.
pub(crate) fn differ_only_in_target(one: &[u8], other: &[u8]) -> bool {
    let masks = if one.len() == 4 { [DISTANCE; 2] } else { [PAGE | IN_PAGES, OFFSET] };
    words(one).zip(words(other)).zip(masks).all(|((one, other), mask)| (one ^ other) & !mask == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_le_bytes()).collect()
    }

    #[test]
    fn a_field_leads_where_the_cpu_would_go() {
        for (words, to) in [
            (&[0x9400_0010][..], Some(0x5_0fec)),          // bl +64
            (&[0x17ff_ffff], Some(0x5_0fa8)),              // b -4
            (&[0xb000_0000, 0x9100_4000], Some(0x5_1010)), // adrp +1; add 16
            (&[0xf0ff_ffe0, 0xf940_0800], Some(0x4_f010)), // adrp -1; ldr x0, 16
            (&[0x9000_0000, 0x7900_2000], Some(0x5_0010)), // adrp 0; strh 16
            (&[0x9000_0000, 0x3dc0_0400], Some(0x5_0010)), // adrp 0; ldr q0, 16
            (&[0x1000_02a0, 0x9100_4000], Some(0x5_1010)), // adr +84; add 16
            (&[0x9000_0000, 0xd503_201f], None),           // adrp 0; nop
            (&[0xd280_0200], None),                        // mov 16
        ] {
            assert_eq!(target(&bytes(words), 0x5_0fac), to, "{words:x?}");
        }
    }

    #[test]
    fn another_register_or_operation_is_a_difference() {
        let same = |one: &[u32], other: &[u32]| differ_only_in_target(&bytes(one), &bytes(other));
        assert!(same(&[0x9400_0010], &[0x97ff_ffff]) && !same(&[0x9400_0010], &[0x1400_0010]));
        assert!(same(&[0xb000_0000, 0x9100_4000], &[0x1000_02a0, 0x9100_0000]));
        assert!(!same(&[0xb000_0000, 0x9100_4000], &[0xb000_0000, 0x9100_4001]));
    }
}

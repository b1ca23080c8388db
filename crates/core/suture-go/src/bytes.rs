//! Little-endian numbers in untrusted bytes.

/// Reads from the front of some bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader<'d>(pub(crate) &'d [u8]);

impl<'d> Reader<'d> {
    pub(crate) fn at(bytes: &'d [u8], offset: usize) -> Self {
        Self(bytes.get(offset..).unwrap_or_default())
    }

    pub(crate) fn take(&mut self, len: usize) -> Option<&'d [u8]> {
        self.0.split_off(..len)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(crate) fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    /// Seven bits in each byte, the lowest first.
    pub(crate) fn varint(&mut self) -> Option<u32> {
        let mut value = 0;
        for shift in (0..32).step_by(7) {
            let byte = self.u8()?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    /// A text that ends with a zero byte.
    pub(crate) fn text(&mut self) -> Option<&'d str> {
        let len = self.0.iter().position(|byte| *byte == 0)?;
        std::str::from_utf8(self.take(len)?).ok()
    }
}

pub(crate) fn push_varint(bytes: &mut Vec<u8>, mut value: u32) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

/// Whether two contents are equal outside of `fields`, which are ascending. What is missing at the end of one is zero.
pub(crate) fn equal_outside(a: &[u8], b: &[u8], fields: impl Iterator<Item = (usize, usize)>) -> bool {
    let same = |from: usize, to: usize| {
        let [a, b] = [a, b].map(|bytes| bytes.get(from..to.min(bytes.len())).unwrap_or_default());
        let (short, long) = if a.len() < b.len() { (a, b) } else { (b, a) };
        long.starts_with(short) && long[short.len()..].iter().all(|byte| *byte == 0)
    };
    let mut from = 0;
    for (start, end) in fields {
        if !same(from, start) {
            return false;
        }
        from = from.max(end);
    }
    same(from, usize::MAX)
}

//! Commitments: a salted digest of an advisory that can be published before its text.
//!
//! Advisories follow templates, so anyone who suspects the vulnerability could guess a bare digest.
//! A salt of 32 random bytes prevents that. Only the original salt and text open the commitment.

use crate::digest::Digest;

/// Keeps these digests apart from digests of anything else.
const DOMAIN: &[u8] = b"suture commitment v1\0";

/// The commitment to `text`: SHA-256 over a domain, the salt and the text. The salt has a fixed
/// length, so that salt and text can't be cut apart in two ways.
pub fn commit(salt: &[u8; 32], text: &[u8]) -> Digest {
    Digest::of(&[DOMAIN, salt, text].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn salt_and_text_both_count() {
        let committed = commit(&[7; 32], b"advisory");
        assert_eq!(committed, commit(&[7; 32], b"advisory"));
        assert_ne!(committed, commit(&[7; 32], b"advisory."));
        assert_ne!(committed, commit(&[8; 32], b"advisory"));
        assert_ne!(committed, Digest::of(b"advisory"));
    }
}

//! Files of statements: one envelope on each line (`.intoto.jsonl`, in-toto attestation framework,
//! `bundle.md`).
//!
//! Anyone may append to such a file, and those lines must not crowd out a refusal. Lines that may
//! come from the trust root therefore have their own limit. Lines that name other keys are kept
//! while they are few, and otherwise dropped by key id alone.
//!
//! The write limit exceeds the read limit. A file that is too long to read authorizes nothing, and
//! still has room for a refusal.

use thiserror::Error;

use crate::envelope::{ENVELOPE_LEN_MAX, Envelope, EnvelopeError};
use crate::root::TrustRoot;

/// Maximum size of a statement file that is read for a decision, in bytes.
pub const FILE_LEN_MAX: usize = 62 << 20;
/// Longest file that signing makes, in bytes.
pub const WRITTEN_LEN_MAX: usize = 64 << 20;
/// Maximum number of lines kept. It applies separately to possibly trusted and to untrusted
/// signers.
pub const ENVELOPES_MAX: usize = 1024;

const _: () = assert!(WRITTEN_LEN_MAX - FILE_LEN_MAX >= ENVELOPE_LEN_MAX + 2);

/// A file of statements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lines {
    /// The envelopes with their lines, counted from 1.
    pub envelopes: Vec<(usize, Envelope)>,
    /// Lines that are not envelopes. in-toto (`bundle.md`) ignores them, but authorization needs
    /// them because they may be damaged refusals.
    pub unread: Vec<EnvelopeError>,
    /// Number of lines dropped because too many named only keys outside the trust root.
    pub left_out: usize,
}

impl Lines {
    /// The envelopes without their line numbers.
    pub fn envelopes(&self) -> impl Iterator<Item = &Envelope> {
        self.envelopes.iter().map(|(_, envelope)| envelope)
    }
}

/// Why a file of statements is not read at all.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LimitExceeded {
    /// Too many bytes.
    #[error("it is {0} bytes long, a file of statements is at most {FILE_LEN_MAX}")]
    Bytes(usize),
    /// Too many lines.
    #[error("it has more than {ENVELOPES_MAX} statements that may count")]
    Statements,
}

/// Parses each non-empty line and yields it with its line number.
pub fn lines(bytes: &[u8]) -> impl Iterator<Item = (usize, Result<Envelope, EnvelopeError>)> {
    let lines = (1..).zip(bytes.split(|byte| *byte == b'\n'));
    let lines = lines.filter(|(_, json)| !json.trim_ascii().is_empty());
    lines.map(|(line, json)| (line, Envelope::parse(line, json)))
}

/// Reads a whole file.
///
/// # Errors
/// A limit is passed.
pub fn read_lines(bytes: &[u8]) -> Result<Lines, LimitExceeded> {
    read(bytes, |_| false)
}

/// Reads a file for verification against `root`.
///
/// # Errors
/// The file is too long or has too many possibly trusted lines.
pub fn read_lines_for(bytes: &[u8], root: &TrustRoot) -> Result<Lines, LimitExceeded> {
    read(bytes, |envelope| names_only_unknown_keys(root, envelope))
}

/// Reads a file for verification against any of `roots`. Without roots, every line is possibly
/// trusted.
///
/// # Errors
/// The file is too long or has too many possibly trusted lines.
pub fn read_lines_for_any(bytes: &[u8], roots: &[TrustRoot]) -> Result<Lines, LimitExceeded> {
    let is_untrusted = |envelope: &Envelope| roots.iter().all(|root| names_only_unknown_keys(root, envelope));
    read(bytes, |envelope| !roots.is_empty() && is_untrusted(envelope))
}

fn read(bytes: &[u8], is_untrusted: impl Fn(&Envelope) -> bool) -> Result<Lines, LimitExceeded> {
    if bytes.len() > FILE_LEN_MAX {
        return Err(LimitExceeded::Bytes(bytes.len()));
    }
    let mut read = Lines::default();
    let (mut untrusted, mut others) = (0, 0);
    for (line, envelope) in lines(bytes) {
        let is_untrusted = envelope.as_ref().is_ok_and(&is_untrusted);
        let count = if is_untrusted { &mut untrusted } else { &mut others };
        *count += 1;
        match envelope {
            _ if *count > ENVELOPES_MAX => {}
            Ok(envelope) => read.envelopes.push((line, envelope)),
            Err(error) => read.unread.push(error),
        }
    }
    if others > ENVELOPES_MAX {
        return Err(LimitExceeded::Statements);
    }
    if untrusted > ENVELOPES_MAX {
        // All or none, so that the order of the lines makes no difference.
        read.envelopes.retain(|(_, envelope)| !is_untrusted(envelope));
        read.left_out = untrusted;
    }
    Ok(read)
}

/// Whether every signature names an OpenSSH fingerprint that is not in `root`.
fn names_only_unknown_keys(root: &TrustRoot, envelope: &Envelope) -> bool {
    envelope
        .signatures
        .iter()
        .all(|signature| signature.key.is_fingerprint() && root.key(&signature.key).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::IN_TOTO;
    use crate::keys::Signer as _;
    use crate::testing::MemoryKey;

    #[test]
    fn an_envelope_is_read_as_it_was_written() {
        let key = MemoryKey::new(1);
        let envelope = Envelope::sign(IN_TOTO, b"{}".to_vec(), &key).unwrap();
        assert!(key.public_key().verifies(&envelope.pae(), &envelope.signatures[0].signature));
        let line = envelope.to_json();
        assert!(!line.contains('\n'));
        let read = read_lines(format!("{line}\n\n{line}\n").as_bytes()).unwrap();
        assert_eq!(read, Lines { envelopes: vec![(1, envelope.clone()), (3, envelope)], ..Lines::default() });
    }

    #[test]
    fn an_invalid_envelope_is_reported_with_its_line() {
        let cases = [
            ("{}", "payloadType"),
            (r#"{"payloadType":"t","payload":"*","signatures":[{"sig":""}]}"#, "`payload` is not base64"),
            (r#"{"payloadType":"t","payload":"","signatures":[]}"#, "nobody has signed it"),
            (r#"{"payloadType":"t","payload":"","signatures":[{"sig":"*"}]}"#, "`sig` is not base64"),
        ];
        for (json, why) in cases {
            let error_line = read_lines(format!("\n{json}\n").as_bytes()).unwrap().unread[0].to_string();
            assert!(error_line.contains("line 2") && error_line.contains(why), "{error_line}");
        }
    }
}

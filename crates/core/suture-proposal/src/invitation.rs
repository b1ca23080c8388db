//! The token of `suture join`. It has the trust root, so a machine takes nothing on the server's word.

use std::collections::BTreeSet;
use std::io::Read as _;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use flate2::Compression;
use flate2::read::{ZlibDecoder, ZlibEncoder};
use serde::{Deserialize, Serialize};
use suture_trust::{Digest, TrustRoot};

const PREFIX: &str = "suture1.";
const CANDIDATES_MAX: usize = 16;
/// Earlier releases named the groups of these presets after the preset alone.
const EARLIER_PRESETS: [&str; 7] =
    ["cometbft", "corosync", "etcd", "kraft", "nats", "redis-cluster", "zookeeper"];

/// All that a node or a person needs to reach a fleet.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The URL of the server.
    pub server: String,
    /// Its `ca.pem`.
    pub ca: String,
    /// The text of `root.toml`.
    pub root: String,
    /// For a node, the secret with which it joins. The server knows its labels by it. People have their keys.
    pub secret: Option<String>,
    /// The presets whose group has the preset's bare name in this fleet. A token of an earlier release
    /// lacks the list, and all nodes that have joined with it use bare names.
    #[serde(default)]
    pub bare_groups: Option<BTreeSet<String>>,
}

/// The value of [`Invitation::bare_groups`] for a fleet with these groups.
pub fn bare_groups(groups: &BTreeSet<String>) -> BTreeSet<String> {
    let is_digest = |text: &str| text.len() == 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let derived: BTreeSet<_> = groups
        .iter()
        .filter_map(|name| name.rsplit_once('-'))
        .filter_map(|(preset, digest)| is_digest(digest).then_some(preset))
        .collect();
    let is_bare = |preset: &&str| groups.contains(*preset) && !derived.contains(preset);
    EARLIER_PRESETS.into_iter().filter(is_bare).map(str::to_owned).collect()
}

/// The name that all members of the group with this identity have for it.
pub fn group_name(preset: &str, identity: &str) -> String {
    format!("{preset}-{:.8}", Digest::of(identity.as_bytes()).to_string())
}

impl Invitation {
    /// The name that all members of the group with this identity have for it in this fleet.
    pub fn group_name(&self, preset: &str, identity: &str) -> String {
        if self.bare_groups.as_ref().map_or(EARLIER_PRESETS.contains(&preset), |bare| bare.contains(preset)) {
            return preset.to_owned();
        }
        group_name(preset, identity)
    }

    /// One word, which a shell takes as it is.
    pub fn token(&self) -> String {
        let (json, mut packed) = (serde_json::to_vec(self).unwrap_or_default(), Vec::new());
        // Memory is read, and memory is written.
        let _ = ZlibEncoder::new(json.as_slice(), Compression::best()).read_to_end(&mut packed);
        format!("{PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(packed))
    }

    /// Finds the token in a text, such as the printed command or a mail that wraps and quotes it.
    pub fn read(text: &str) -> Result<Self, String> {
        let text = text.replace(|sign: char| sign.is_whitespace() || ">|=\\".contains(sign), "");
        let (mut found, mut error) = (None, format!("it has no word that begins with `{PREFIX}`"));
        for candidate in text.split(PREFIX).skip(1).take(CANDIDATES_MAX) {
            match Self::unpack(candidate) {
                Ok(next) if found.as_ref().is_some_and(|first| *first != next) => {
                    return Err("the text has several tokens; give only one".to_owned());
                }
                Ok(next) => found = Some(next),
                Err(why) => error = why,
            }
        }
        found.ok_or(error)
    }

    /// Other words may follow. The compressed stream has its own end and checksum.
    fn unpack(text: &str) -> Result<Self, String> {
        const DAMAGED: &str = "it is cut short or changed";
        let mut text: Vec<_> =
            text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte)).collect();
        text.resize(text.len().next_multiple_of(4), b'_');
        let (packed, mut json) = (BASE64_URL_SAFE_NO_PAD.decode(text).map_err(|_| DAMAGED)?, Vec::new());
        ZlibDecoder::new(packed.as_slice())
            .take(TrustRoot::TEXT_LEN_MAX as u64)
            .read_to_end(&mut json)
            .map_err(|_| DAMAGED)?;
        let invitation: Self = serde_json::from_slice(&json).map_err(|_| DAMAGED)?;
        TrustRoot::parse(&invitation.root)
            .map_err(|error| format!("its trust root can't be used: {error}"))?;
        Ok(invitation)
    }
}

//! The directory of one validator: its settings, its key, and the paths of its files.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ed25519_dalek::{SigningKey, VerifyingKey};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use self::member::Member;
use crate::files::at;

const MEMBERS_MAX: usize = 64;
const POWER_MAX: u64 = 1_000_000_000;
const MILLISECONDS_MAX: u64 = 600_000;

/// `settings.json`. All validators have the same `members`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    http: SocketAddr,
    block_time_ms: u64,
    timeout_ms: u64,
    members: Vec<Member>,
}

/// Serde's types have the same names for all structures of a module, and `suture diff` pairs types by name.
mod member {
    #[derive(Clone, serde::Serialize, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct Member {
        #[serde(with = "hex")]
        pub(super) key: [u8; 32],
        pub(super) power: u64,
        pub(super) address: std::net::SocketAddr,
    }
}

#[derive(clap::Args)]
pub(crate) struct Init {
    /// Gets one directory for each validator: v0, v1 and so on
    directory: PathBuf,
    /// How many validators
    #[arg(long, default_value_t = 4)]
    validators: usize,
    /// One address for all validators, or one for each
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1")]
    hosts: Vec<IpAddr>,
    /// One voting power for all validators, or one for each
    #[arg(long, value_delimiter = ',', default_value = "1")]
    powers: Vec<u64>,
    /// Validator N listens for peers at this port + 2N, and for HTTP at the next one
    #[arg(long, default_value_t = 26600)]
    port: u16,
    /// The time from one block to the next
    #[arg(long, default_value_t = 1000)]
    block_time_ms: u64,
    /// How long a step of a round waits for a proposal or for votes
    #[arg(long, default_value_t = 3000)]
    timeout_ms: u64,
}

impl Init {
    pub(crate) fn run(&self) -> Result<(), String> {
        let count = self.validators;
        if !(1..=MEMBERS_MAX).contains(&count) {
            return Err(format!("--validators must be between 1 and {MEMBERS_MAX}"));
        }
        if [self.hosts.len(), self.powers.len()].iter().any(|&given| given != 1 && given != count) {
            return Err(format!("--hosts and --powers take one value, or {count} values"));
        }
        if self.port == 0 || usize::from(self.port) + 2 * count > 1 << 16 {
            return Err(format!("--port must be above 0 and leave room for {} ports", 2 * count));
        }
        let directory = |index| self.directory.join(name(index));
        if let Some(taken) = (0..count).map(directory).find(|directory| directory.exists()) {
            return Err(format!("{} exists. Choose an empty directory", taken.display()));
        }
        let mut secrets = vec![[0; 32]; count];
        getrandom::fill(secrets.as_flattened_mut()).map_err(|error| format!("no random keys: {error}"))?;
        let member = |(index, secret): (usize, &[u8; 32])| Member {
            key: SigningKey::from_bytes(secret).verifying_key().to_bytes(),
            power: self.powers[index % self.powers.len()],
            address: SocketAddr::new(self.hosts[index % self.hosts.len()], self.port + 2 * index as u16),
        };
        let members: Vec<Member> = secrets.iter().enumerate().map(member).collect();
        for (index, secret) in secrets.iter().enumerate() {
            let peers = members[index].address;
            let http = SocketAddr::new(peers.ip(), peers.port() + 1);
            let Self { block_time_ms, timeout_ms, .. } = *self;
            let settings = Settings { http, block_time_ms, timeout_ms, members: members.clone() };
            settings.check()?;
            write(&directory(index), &settings, secret).map_err(at(&directory(index)))?;
            println!("{} http://{http}", name(index));
        }
        Ok(())
    }
}

fn write(directory: &Path, settings: &Settings, secret: &[u8; 32]) -> std::io::Result<()> {
    fs::create_dir_all(directory.join("signing"))?;
    fs::create_dir(directory.join("data"))?;
    fs::write(directory.join("settings.json"), serde_json::to_string_pretty(settings)? + "\n")?;
    let mut key = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(directory.join("signing/key.json"))?;
    writeln!(key, "\"{}\"", hex::encode(secret))
}

impl Settings {
    fn check(&self) -> Result<(), String> {
        if !(1..=MEMBERS_MAX).contains(&self.members.len()) {
            return Err(format!("a chain has 1 to {MEMBERS_MAX} members"));
        }
        if ![self.block_time_ms, self.timeout_ms].iter().all(|time| (1..=MILLISECONDS_MAX).contains(time)) {
            return Err(format!("block time and timeout must be between 1 and {MILLISECONDS_MAX} ms"));
        }
        for (index, member) in self.members.iter().enumerate() {
            if !(1..=POWER_MAX).contains(&member.power) {
                return Err(format!("the power of {} must be between 1 and {POWER_MAX}", name(index)));
            }
            if self.members[..index].iter().any(|other| other.key == member.key) {
                return Err(format!("{} has the key of another member", name(index)));
            }
        }
        Ok(())
    }
}

/// The name of a member in metrics and logs.
pub(crate) fn name(member: usize) -> String {
    format!("v{member}")
}

pub(crate) struct Home {
    directory: PathBuf,
    pub(crate) http: SocketAddr,
    pub(crate) block_time: Duration,
    pub(crate) engine: chain_engine::Settings,
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T, String> {
    let text =
        fs::read(path).map_err(|error| format!("{}. `chain init` writes this file", at(path)(error)))?;
    serde_json::from_slice(&text).map_err(at(path))
}

impl Home {
    pub(crate) fn open(directory: &Path) -> Result<Self, String> {
        let path = directory.join("settings.json");
        let settings: Settings = read(&path)?;
        settings.check().map_err(at(&path))?;
        let (key_path, mut secret) = (directory.join("signing/key.json"), [0; 32]);
        let digits = hex::decode_to_slice(read::<String>(&key_path)?, &mut secret);
        digits.map_err(|_| at(&key_path)("a key has 64 hexadecimal digits"))?;
        let key = SigningKey::from_bytes(&secret);
        let own = settings.members.iter().position(|member| member.key == key.verifying_key().to_bytes());
        let own = own.ok_or("no member has the key in signing/key.json").map_err(at(&path))?;
        let (mut members, mut chain) = (Vec::new(), Sha256::new());
        for &Member { key, power, address } in &settings.members {
            chain.update(key);
            chain.update(power.to_le_bytes());
            let key =
                VerifyingKey::from_bytes(&key).map_err(|_| at(&path)("a member's key is no Ed25519 key"))?;
            members.push(chain_engine::Member { key, power, address });
        }
        let (wal, timeout) = (directory.join("signing/wal"), Duration::from_millis(settings.timeout_ms));
        Ok(Self {
            directory: directory.to_owned(),
            http: settings.http,
            block_time: Duration::from_millis(settings.block_time_ms),
            engine: chain_engine::Settings {
                chain: chain.finalize().into(),
                members,
                own,
                key,
                wal,
                timeout,
            },
        })
    }

    /// Blocks and state. Unlike `signing`, it may be restored from a copy.
    pub(crate) fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// The activation requests that this validator has accepted.
    pub(crate) fn promises(&self) -> PathBuf {
        self.directory.join("signing/activation")
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.join("activation.sock")
    }
}

//! The preset `kraft`: the controllers of Kafka 3.3 and later, through version 1 of the request `DescribeQuorum`.
//!
//! Only the leader answers it, so each agent asks the controllers of its server's settings in turn.

use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_rollout::{Membership, Peer, Quorum};

use super::java_settings::Settings;
use crate::probes;

/// Its length; API 55, version 1, request 0, no client, no tags; one topic with the partition 0.
const REQUEST: &[u8] =
    b"\0\0\0\x27\0\x37\0\x01\0\0\0\0\xff\xff\0\x02\x13__cluster_metadata\x02\0\0\0\0\0\0\0";
const ANSWER_BYTES_MAX: u32 = 1 << 20;
const LOG_KEYS: [&str; 3] = ["metadata.log.dir", "log.dirs", "log.dir"];
pub(super) const ALONE: &str = "the broker uses ZooKeeper, and is not in KRaft mode";
const NOT_LEADER: i64 = 6;
/// The default of `controller.quorum.fetch.timeout.ms`.
const FETCH_TIMEOUT_MS: u32 = 2000;

/// What the leader knows.
#[derive(Debug)]
pub struct Description {
    leader: i64,
    voters: Vec<Replica>,
    observers: Vec<Replica>,
}

/// Its times are milliseconds on the leader's clock, or -1.
#[derive(Debug)]
struct Replica {
    id: i64,
    fetched: i64,
    caught_up: i64,
}

struct Reader<'b>(&'b [u8]);

impl Reader<'_> {
    fn number(&mut self, len: usize) -> Option<i64> {
        let bytes = self.0.split_off(..len)?;
        Some(
            bytes
                .iter()
                .fold(-i64::from(*bytes.first()? >> 7), |number, byte| number << 8 | i64::from(*byte)),
        )
    }

    fn varint(&mut self) -> Option<usize> {
        let digits = self.0.split_off(..=self.0.iter().take(5).position(|byte| *byte < 0x80)?)?;
        Some(digits.iter().rev().fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f)))
    }

    fn skip(&mut self, len: usize) -> Option<()> {
        self.0.split_off(..len).map(drop)
    }

    fn skip_tags(&mut self) -> Option<()> {
        (0..self.varint()?)
            .try_for_each(|_| self.varint().and_then(|_| self.varint()).and_then(|len| self.skip(len)))
    }

    fn replicas(&mut self) -> Option<Vec<Replica>> {
        let replica = |reader: &mut Self| {
            let (id, _offset, fetched, caught_up) =
                (reader.number(4)?, reader.number(8)?, reader.number(8)?, reader.number(8)?);
            reader.skip_tags().map(|()| Replica { id, fetched, caught_up })
        };
        (1..self.varint()?).map(|_| replica(self)).collect()
    }
}

/// Reads an answer without its length. `None` is that of a controller that doesn't lead.
pub fn description(answer: &[u8]) -> Result<Option<Description>, String> {
    let read = |reader: &mut Reader<'_>| {
        reader.skip(4).and_then(|()| reader.skip_tags())?;
        let mut error = reader.number(2)?;
        if error == 0 {
            let (_topics, name_len) = (reader.varint()?, reader.varint()?);
            reader.skip(name_len.checked_sub(1)?)?;
            (_, _, error) = (reader.varint()?, reader.number(4)?, reader.number(2)?);
        }
        if error != 0 {
            return Some(Err(error));
        }
        let (leader, _epoch, _committed) = (reader.number(4)?, reader.number(4)?, reader.number(8)?);
        Some(Ok(Description { leader, voters: reader.replicas()?, observers: reader.replicas()? }))
    };
    match read(&mut Reader(answer)).ok_or("the answer is not that of a Kafka controller")? {
        Ok(description) => Ok(Some(description)),
        Err(NOT_LEADER) => Ok(None),
        Err(code) => Err(format!("a controller refuses `DescribeQuorum` with the error {code}")),
    }
}

fn ask(address: &str, timeout: Duration) -> Result<Option<Description>, String> {
    let (mut len, mut answer) = ([0; 4], Vec::new());
    let asked = probes::connect(address, timeout).and_then(|mut stream| {
        stream.set_read_timeout(Some(timeout))?;
        stream.write_all(REQUEST)?;
        stream.read_exact(&mut len)?;
        stream.take(u32::from_be_bytes(len).min(ANSWER_BYTES_MAX).into()).read_to_end(&mut answer)
    });
    asked.map_err(|error| format!("a controller doesn't answer, or is older than 3.3: {error}"))?;
    description(&answer)
}

/// The ids and addresses of `controller.quorum.voters`.
fn voters(settings: &Settings) -> impl Iterator<Item = (&str, &str)> {
    settings.list("controller.quorum.voters").filter_map(|own| own.split_once('@'))
}

pub(super) fn discover(file: &Path, timeout: Duration) -> Result<Membership, String> {
    let settings = Settings::of(file)?;
    let has_zookeeper =
        settings.get("zookeeper.connect").is_some() && settings.get("process.roles").is_none();
    let why = if has_zookeeper { ALONE } else { "the server is not in KRaft mode" };
    let listener = settings.list("controller.listener.names").next().ok_or(why)?;
    let mut protocols = settings.list("listener.security.protocol.map").filter_map(|own| own.split_once(':'));
    if protocols.any(|(name, protocol)| {
        name.eq_ignore_ascii_case(listener) && !protocol.eq_ignore_ascii_case("PLAINTEXT")
    }) {
        return Err("the controllers take only TLS or SASL; use the preset `prometheus`".to_owned());
    }
    let addresses = voters(&settings)
        .map(|(_, address)| address)
        .chain(settings.list("controller.quorum.bootstrap.servers"));
    let addresses: Vec<_> = addresses.take(super::MEMBERS_MAX).collect();
    // A frozen controller must not use up the time.
    let each = timeout / addresses.len().max(1) as u32;
    let mut answer = Err("its settings name no controller".to_owned());
    for address in addresses {
        match ask(address, each) {
            Ok(Some(description)) => return membership(&settings, Some(&description)),
            other => answer = answer.or(other),
        }
    }
    answer.and_then(|_| membership(&settings, None))
}

/// Without a leader, the voters are those of the settings, and nothing is known of them.
pub fn membership(settings: &Settings, described: Option<&Description>) -> Result<Membership, String> {
    let id = settings
        .number("node.id")?
        .or(settings.number("broker.id")?)
        .ok_or("its settings have no `node.id`")?;
    let timeout = settings.number("controller.quorum.fetch.timeout.ms")?.unwrap_or(FETCH_TIMEOUT_MS);
    let mut seen = Membership {
        member: id.to_string(),
        quorum: Quorum::Majority,
        timeout_ms: Some(timeout),
        ..Membership::default()
    };
    if let Some(Description { leader, voters, observers }) = described {
        // The leader gives the present as its own last fetch.
        let now = voters.iter().map(|own| own.fetched).max().unwrap_or(0);
        let is_recent = |time: i64| time >= 0 && now.saturating_sub(time) < timeout.into();
        seen.peers.extend(
            voters
                .iter()
                .map(|own| (own.id.to_string(), Peer { power: 1, is_up: Some(is_recent(own.caught_up)) })),
        );
        seen.caught_up =
            voters.iter().chain(observers).any(|own| own.id == i64::from(id) && is_recent(own.caught_up));
        seen.leads = *leader == i64::from(id);
    } else {
        seen.peers.extend(voters(settings).map(|(id, _)| (id.to_owned(), Peer { power: 1, is_up: None })));
    }
    if seen.peers.is_empty() {
        return Err("the controllers have no leader".to_owned());
    }
    // A broker has no vote.
    seen.peers.entry(seen.member.clone()).or_insert(Peer { power: 0, is_up: None });
    super::checked(seen)
}

/// `quorum-state` lies in the directory of the metadata log.
pub(super) fn voting_state(file: &Path) -> Result<Vec<PathBuf>, String> {
    let directory = Settings::of(file)?.directory(&LOG_KEYS)?;
    Ok(vec![directory.join("__cluster_metadata-0")])
}

/// The cluster id, with which the storage was formatted.
pub(super) fn identity(file: &Path) -> Result<Option<String>, String> {
    let directory = Settings::of(file)?.directory(&LOG_KEYS)?;
    Ok(Settings::of(&directory.join("meta.properties"))?.get("cluster.id").map(str::to_owned))
}

//! Configures and starts Malachite's actors.

use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use malachite::{ConsensusContext, EngineBuilder, NetworkIdentity, RequestContext, SyncContext, WalContext};
use malachite_app::config::{ConsensusConfig, NodeConfig, PubSubProtocol, ValuePayload, ValueSyncConfig};
use malachite_app::metrics::SharedRegistry;
use malachite_app::net::Multiaddr;
use malachite_app::types::codec::Codec;
use malachite_app::types::core::{HeightParams, LinearTimeouts};
use malachite_app::types::{Keypair, PeerId};
use malachite_engine::network::NetworkMsg;
use malachite_signing::Signer;
use ractor::Actor;

use crate::application::{Application, Member, Settings, Shared};
use crate::codec::Borsh;
use crate::driver::Driver;
use crate::signing::Keys;
use crate::types::{Address, Chain, Validator, Validators};
use crate::wal;
use crate::watcher::Watcher;

/// How often a validator tells its height. A peer that is behind then asks for blocks.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// All validators of a demo may share one address.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 256;

/// Runs consensus on this thread, until the application halts it or something fails.
pub fn run(settings: &Settings, application: Arc<Mutex<dyn Application>>) -> Result<(), String> {
    let level =
        if std::env::var_os("CHAIN_VERBOSE").is_some() { tracing::Level::INFO } else { tracing::Level::WARN };
    tracing_subscriber::fmt().with_max_level(level).with_writer(std::io::stderr).init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    runtime.block_on(Box::pin(start(settings, Shared(application))))
}

fn failed(error: impl Display) -> String {
    format!("the consensus engine can't start: {error:#}")
}

async fn start(settings: &Settings, application: Shared) -> Result<(), String> {
    let (signed, next) = (wal::signed_height(&settings.wal)?, application.lock().height() + 1);
    if signed > next {
        return Err(format!(
            "the state is at height {}, but this validator has voted at height {signed}, and could sign twice. \
             Load a newer snapshot from another validator",
            next - 1
        ));
    }
    let proposed = if signed == next { wal::proposed(&settings.wal)? } else { Vec::new() };

    let own = Address(settings.own);
    let keys = Keys { chain: settings.chain, own: settings.key.clone() };
    let peers: Vec<PeerId> = settings.members.iter().map(peer).collect();
    let config = config(settings, &peers)?;
    let public = settings.key.verifying_key().to_bytes().to_vec();
    let proof = keys.sign_validator_proof(public, peers[settings.own].to_bytes()).await.map_err(failed)?;
    let keypair = Keypair::ed25519_from_bytes(settings.key.to_bytes()).map_err(failed)?;
    let proof = Borsh.encode(&proof).map_err(failed)?;
    let identity = NetworkIdentity::new_validator(own.to_string(), keypair, own.to_string(), proof);

    let registry = SharedRegistry::global().with_moniker(&config.name);
    let network = malachite::spawn::spawn_network_actor::<Chain, _>(
        identity,
        &config.consensus,
        &config.sync,
        &registry,
        Borsh,
    );
    let (network, parts) = network.await.map_err(failed)?;
    let watcher = Watcher { application: application.clone(), peers: peers.clone() };
    let (watcher, _) = Actor::spawn(None, watcher, ()).await.map_err(failed)?;
    network.cast(NetworkMsg::Subscribe(Box::new(watcher))).map_err(failed)?;

    let engine = EngineBuilder::new(Chain, config)
        .with_default_wal(WalContext::new(settings.wal.clone(), Borsh))
        .with_custom_network(network, parts)
        .with_default_sync(SyncContext::new(Borsh))
        .with_default_consensus(ConsensusContext::new_validator(own, Box::new(keys.clone()), Box::new(keys)))
        .with_default_request(RequestContext::new(1));
    let (channels, _engine) = engine.build().await.map_err(failed)?;
    Driver::new(application, own, peers, parameters(settings), proposed).run(channels).await
}

/// A member's identity in libp2p: its key in protobuf, inside a multihash that doesn't hash.
fn peer(member: &Member) -> PeerId {
    let bytes = [&[0x00, 0x24, 0x08, 0x01, 0x12, 0x20], &member.key.as_bytes()[..]].concat();
    PeerId::from_bytes(&bytes).expect("the prefix is that of an Ed25519 key")
}

fn parameters(settings: &Settings) -> HeightParams<Chain> {
    let validator = |(index, member): (usize, &Member)| Validator {
        address: Address(index),
        key: member.key,
        power: member.power,
    };
    let (timeout, delta) = (settings.timeout, settings.timeout / 4);
    let timeouts = LinearTimeouts {
        propose: timeout,
        propose_delta: delta,
        prevote: timeout,
        prevote_delta: delta,
        precommit: timeout,
        precommit_delta: delta,
        rebroadcast: timeout,
        max_timeout: timeout * 4,
    };
    HeightParams::new(
        Validators(settings.members.iter().enumerate().map(validator).collect()),
        timeouts,
        None,
    )
}

fn config(settings: &Settings, peers: &[PeerId]) -> Result<Config, String> {
    let address = |member: &Member, rest: &str| -> Result<Multiaddr, String> {
        let family = if member.address.is_ipv4() { "ip4" } else { "ip6" };
        format!("/{family}/{}/tcp/{}{rest}", member.address.ip(), member.address.port())
            .parse()
            .map_err(failed)
    };
    let mut consensus =
        ConsensusConfig { value_payload: ValuePayload::ProposalAndParts, ..Default::default() };
    let p2p = &mut consensus.p2p;
    p2p.listen_addr = address(&settings.members[settings.own], "")?;
    for (index, member) in settings.members.iter().enumerate() {
        if index != settings.own {
            p2p.persistent_peers.push(address(member, &format!("/p2p/{}", peers[index]))?);
        }
    }
    // All members are connected to each other, and nobody relays. So the peer that delivers a message is its author.
    p2p.persistent_peers_only = true;
    p2p.protocol = PubSubProtocol::Broadcast;
    p2p.discovery.max_connections_per_ip = CONNECTIONS_PER_ADDRESS_MAX;
    p2p.discovery.ip_throttle_duration = Duration::ZERO;
    // The engine dials each second anyway, and retries would make that wait longer and longer.
    p2p.discovery.dial_max_retries = 0;
    let sync = ValueSyncConfig {
        status_update_interval: STATUS_INTERVAL,
        request_timeout: settings.timeout * 2,
        ..Default::default()
    };
    Ok(Config { name: Address(settings.own).to_string(), consensus, sync })
}

struct Config {
    name: String,
    consensus: ConsensusConfig,
    sync: ValueSyncConfig,
}

impl NodeConfig for Config {
    fn moniker(&self) -> &str {
        &self.name
    }

    fn consensus(&self) -> &ConsensusConfig {
        &self.consensus
    }

    fn consensus_mut(&mut self) -> &mut ConsensusConfig {
        &mut self.consensus
    }

    fn value_sync(&self) -> &ValueSyncConfig {
        &self.sync
    }

    fn value_sync_mut(&mut self) -> &mut ValueSyncConfig {
        &mut self.sync
    }
}

//! Signals of real processes, files and servers.

mod activation;
mod cassandra;
mod cometbft;
mod corosync;
mod endpoints;
mod etcd;
mod groups;
mod jvm_groups;
mod local;
mod nats;
mod redis_groups;
mod rig;
mod servers;

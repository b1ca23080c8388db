//! A chain of validators on a loopback address of its own.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::{Deref, DerefMut};
use std::process::{Child, Stdio};

use tempfile::TempDir;

use crate::{Validator, command, succeeds, wait_until};

/// Whoever listens at this port owns the address. It is below the ports that the kernel hands out.
const CLAIM_PORT: u16 = 26599;

/// The validators of one chain. It dereferences to them.
pub struct Network {
    validators: Vec<Validator>,
    load: Option<Child>,
    _directory: TempDir,
    _claim: TcpListener,
}

impl Network {
    /// Writes the settings of a chain, and starts nothing.
    pub fn init(validators: usize, block_time_ms: u64, timeout_ms: u64) -> Self {
        let mut hosts = (1..=254).map(|last| Ipv4Addr::new(127, 66, 0, last));
        let claim =
            hosts.find_map(|host| TcpListener::bind((host, CLAIM_PORT)).ok()).expect("a free address");
        let (host, directory) = (claim.local_addr().unwrap().ip(), TempDir::new().unwrap());
        let options = format!(
            "--validators {validators} --hosts {host} --block-time-ms {block_time_ms} --timeout-ms {timeout_ms}"
        );
        let listed = succeeds(command("chain").arg("init").arg(directory.path()).args(options.split(' ')));
        let validator = |line: &str| {
            let (name, http) = line.split_once(" http://").unwrap();
            Validator { home: directory.path().join(name), http: http.parse().unwrap(), process: None }
        };
        Self {
            validators: listed.lines().map(validator).collect(),
            load: None,
            _directory: directory,
            _claim: claim,
        }
    }

    /// Starts the old program on all validators, and waits until all take part.
    #[must_use]
    pub fn started(mut self) -> Self {
        for validator in &mut self.validators {
            validator.start("chain");
        }
        self.wait_until_whole();
        self
    }

    /// A running chain with short times, for tests.
    pub fn of(validators: usize) -> Self {
        Self::init(validators, 200, 1000).started()
    }

    /// Sends transactions to all validators until the network is dropped, for half an hour at most.
    pub fn load(&mut self, rate: u32) {
        let mut load = command("chain");
        load.args(["load", "--seconds", "1800", "--rate", &rate.to_string()]);
        load.args(self.iter().map(|validator| validator.http.to_string()));
        self.load = Some(load.stdout(Stdio::null()).spawn().unwrap());
    }

    /// Waits until each validator has decided a block and is caught up, and the first sees all others.
    #[track_caller]
    pub fn wait_until_whole(&self) {
        for (index, validator) in self.iter().enumerate() {
            let up = format!("consensus_member_up{{member=\"v{index}\"}}");
            wait_until(&format!("v{index} takes part"), || {
                validator.height() > 0 && validator.says("consensus_caught_up") && self[0].says(&up)
            });
        }
    }

    /// Waits for some more blocks, and checks that all validators have the same last one.
    ///
    /// Each has compared the root in that block with its own state.
    #[track_caller]
    pub fn agree(&self) {
        let height = self.iter().map(Validator::height).max().unwrap() + 2;
        for validator in self.iter() {
            validator.reach(height);
            let path = format!("/blocks/{height}");
            assert_eq!(validator.json(&path), self[0].json(&path));
        }
    }
}

impl Deref for Network {
    type Target = [Validator];

    fn deref(&self) -> &[Validator] {
        &self.validators
    }
}

impl DerefMut for Network {
    fn deref_mut(&mut self) -> &mut [Validator] {
        &mut self.validators
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if let Some(load) = &mut self.load {
            load.kill().and_then(|()| load.wait()).unwrap();
        }
    }
}

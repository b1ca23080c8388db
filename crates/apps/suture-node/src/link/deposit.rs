//! Keeps the server's deposit, and gives it back with the amendments and bundles before it takes another.

use std::path::PathBuf;
use std::time::Duration;

use suture_agent::member::bundle_file;
use suture_fleet_api::node::Position;
use suture_fleet_api::recovery::{Deposit, Offer};
use suture_fleet_api::{ApiError, ErrorKind};
use suture_host::files;
use suture_host::trust::{amendments, statement_file, trust_dir};

use super::Link;
use crate::StateDirectory;

pub(super) struct Depositary {
    path: PathBuf,
    bundles: PathBuf,
    deposit: Option<Deposit>,
    /// The server's position at the last exchange.
    exchanged: Option<Position>,
    /// Whether the file lacks the deposit.
    is_unwritten: bool,
}

impl Depositary {
    /// A damaged file is as good as none, and the server sends the deposit again.
    pub(super) fn read(state: &StateDirectory) -> Self {
        let path = state.fleet().join("deposit.json");
        let deposit: Option<Deposit> =
            std::fs::read(&path).ok().and_then(|json| serde_json::from_slice(&json).ok());
        let exchanged = deposit.as_ref().map(|own| own.position);
        Self { exchanged, deposit, path, bundles: state.assigned(), is_unwritten: false }
    }

    /// Whether the server has had the chance to take this deposit.
    pub(super) fn is_current(&self, position: Option<Position>) -> bool {
        self.exchanged == position
    }

    /// Gives the server, whose deposit is at `position`, what it lacks, and keeps its deposit.
    pub(super) fn exchange(&mut self, link: &Link, position: Option<Position>) -> Result<(), ApiError> {
        let shared = link.wait(Duration::from_secs(10), |shared| shared.machine().patches.is_some());
        let trust = trust_dir::find(shared.machine().trust.as_deref());
        drop(shared);
        let amendments = trust.map_or_default(|directory| amendments::followed(&directory));
        let (client, offer) = (link.client(), Offer { deposit: self.deposit.clone(), amendments });
        let mut receipt = match client.offer(&offer) {
            // A server of an earlier release has no deposit.
            Err(error) if error.code == ErrorKind::NotFound => {
                self.exchanged = position;
                return Ok(());
            }
            receipt => receipt?,
        };
        if !receipt.missing.is_empty() {
            for digest in
                receipt.missing.iter().filter(|digest| digest.bytes().all(|byte| byte.is_ascii_hexdigit()))
            {
                let bundle = self.bundles.join(bundle_file(digest));
                let both = [statement_file::beside(&bundle), bundle].map(std::fs::read);
                // Another node may have what this one lacks.
                if let [Ok(statements), Ok(bundle)] = both {
                    let sent = client
                        .offer_file(digest, &bundle)
                        .and_then(|()| client.offer_file(digest, &statements));
                    sent.or_else(
                        |error| if error.code == ErrorKind::Unavailable { Err(error) } else { Ok(()) },
                    )?;
                }
            }
            receipt = client.offer(&offer)?;
        }
        self.exchanged = receipt.deposit.as_ref().map(|own| own.position);
        if receipt.deposit.is_some() {
            (self.deposit, self.is_unwritten) = (receipt.deposit, true);
        }
        Ok(())
    }

    /// Writes the deposit, unless that has succeeded since it came.
    pub(super) fn store(&mut self, link: &Link) {
        if self.is_unwritten {
            let written = files::write(&self.path, &serde_json::to_vec(&self.deposit).unwrap_or_default());
            self.is_unwritten = written.is_err();
            link.problem("deposit", written.err().map(|failure| failure.in_one_line()));
        }
    }
}

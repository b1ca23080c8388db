//! `suture people`: two people each type the same change of the trust root. Neither signs the server's words.

use std::collections::BTreeSet;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use suture_fleet_api::act::{Amendment, Command, digest};
use suture_fleet_api::amendment::{SIGNERS, signed};
use suture_host::Failure;
use suture_host::trust::amendments;
use suture_proposal::team::{BUILDER, PERSON, arrival, departure};
use suture_transport::OperatorClient;
use suture_trust::{Principal, PublicKey, Role, TrustRoot};

use super::login::public_key;
use super::member::{Member, now};

/// Somebody who is to come.
pub struct Newcomer {
    /// Their name.
    pub name: String,
    /// Their key.
    pub key: PublicKey,
}

impl Newcomer {
    /// Reads `NAME=FILE`. Without a name, it is that of the file, or for `id_ed25519.pub` that in the key's comment.
    pub fn read(text: &str) -> Result<Self, Failure> {
        let named = text.split_once('=').filter(|_| !Path::new(text).exists());
        let path = Path::new(named.map_or(text, |(_, path)| path));
        let key = public_key(path)?;
        let stem = path.file_stem().and_then(|stem| stem.to_str()).filter(|stem| !stem.starts_with("id_"));
        let name = named
            .map(|(name, _)| name)
            .or(stem)
            .or(key.comment().split('@').next())
            .unwrap_or_default()
            .to_owned();
        Ok(Self { name, key })
    }
}

/// A change, and who has signed it.
#[derive(Serialize)]
pub struct Change {
    /// What it does.
    pub summary: String,
    /// The commanders.
    pub signers: BTreeSet<String>,
    /// Whether they are enough.
    pub in_force: bool,
    /// The patches that need the signature of somebody who is removed.
    pub resting: Vec<String>,
}

impl Member<'_> {
    /// Everybody in the trust root.
    pub fn people(&self) -> &[Principal] {
        self.authority.root.principals()
    }

    /// The changes that wait for a second person.
    pub fn waiting_changes(&self) -> Result<Vec<Change>, Failure> {
        let all = signed(
            &amendments::root_text(&self.login.trust())?,
            self.server.fleet(),
            &self.amendments,
            Timestamp::now(),
        );
        Ok(all
            .into_iter()
            .map(|(own, signers)| Change {
                summary: own.summary.clone(),
                signers,
                in_force: false,
                resting: Vec::new(),
            })
            .collect())
    }

    /// Signs that somebody comes, as a person or as a builder.
    pub fn add(&self, Newcomer { name, key }: &Newcomer, is_builder: bool) -> Result<Change, Failure> {
        let (roles, kind) = if is_builder { (BUILDER, " as a builder") } else { (PERSON, "") };
        self.amend(format!("add {name}{kind} with the key {}", key.id()), &mut |at| {
            Ok(arrival(name, roles, key, at))
        })
    }

    /// Signs that somebody leaves. What they have signed keeps counting, unless their key `is_stolen`.
    pub fn remove(&self, name: &str, is_stolen: bool) -> Result<Change, Failure> {
        let mut resting = Vec::new();
        let change =
            self.amend(format!("remove {name}{}", if is_stolen { " --stolen" } else { "" }), &mut |at| {
                let patches = self.server.ask(|client, login| client.signer(login, name, at))?;
                resting = patches
                    .iter()
                    .filter(|patch| !patch.missing.is_empty())
                    .map(|patch| patch.title.clone())
                    .collect();
                let kept = patches
                    .iter()
                    .flat_map(|patch| &patch.statements)
                    .filter(|own| own.is_older && !is_stolen);
                Ok(departure(name, &kept.map(|own| own.digest).collect::<Vec<_>>(), at))
            })?;
        Ok(Change { resting, ..change })
    }

    fn amend(
        &self,
        summary: String,
        tables: &mut dyn FnMut(Timestamp) -> Result<String, Failure>,
    ) -> Result<Change, Failure> {
        let (directory, fleet) = (self.login.trust(), self.server.fleet());
        let (root, next) = (amendments::root_text(&directory)?, now() + SignedDuration::from_secs(1));
        // Only the time is taken from the first person, who must not put a departure off.
        let is_same =
            |own: &Amendment| own.summary == summary && own.at <= next + SignedDuration::from_mins(5);
        let first = signed(&root, fleet, &self.amendments, Timestamp::now())
            .into_iter()
            .rfind(|(own, _)| is_same(own));
        let at = first.as_ref().map_or(next, |(own, _)| own.at);
        let amendment =
            Amendment { parent: digest(root.as_bytes()), summary: summary.clone(), at, text: tables(at)? };
        let new = TrustRoot::parse(&(root + &amendment.text)).map_err(|error| {
            Failure::usage("this change to the trust root is not possible")
                .why(&error.what)
                .help("`suture people list` shows it; a new key needs a new name")
        })?;
        let commanders =
            new.principals().iter().filter(|own| own.roles.contains(&Role::Commander) && own.left.is_none());
        if commanders.count() < SIGNERS {
            return Err(Failure::refused(
                "only one person would be left, and one person can't change the trust root",
            )
            .help("`suture people add` another first"));
        }
        let mut signers = first.filter(|(own, _)| **own == amendment).map_or_default(|(_, names)| names);
        if signers.insert(self.name.clone()) {
            self.server.act(Command::Amend(amendment), "")?;
        }
        let in_force = signers.len() >= SIGNERS;
        // Somebody who has just removed themselves is answered no more.
        if let Ok(acts) = self.server.ask(OperatorClient::amendments) {
            amendments::follow(&directory, fleet, &acts)?;
        }
        Ok(Change { summary, signers, in_force, resting: Vec::new() })
    }
}

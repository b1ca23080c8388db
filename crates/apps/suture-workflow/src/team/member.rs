//! Somebody of the trust root who is connected to the server, and can sign.

use std::rc::Rc;

use jiff::Timestamp;
use serde_json::{Value, json};
use suture_authorization::Authority;
use suture_fleet_api::act::Act;
use suture_host::Failure;
use suture_host::signer::BoxedSigner;
use suture_host::trust::{amendments, trust_dir};
use suture_transport::OperatorClient;
use suture_trust::{Digest, Envelope, IN_TOTO, Kind, Role, Statement, Subject};

use super::login::Login;
use crate::Progress;
use crate::connection::{Connection, Proof};

/// A person, or the builder.
pub struct Member<'v> {
    /// Their name in the trust root.
    pub name: String,
    /// Their directory.
    pub login: Login,
    /// The server.
    pub server: Connection<'v>,
    /// Their own copy of the trust root and the rules.
    pub(super) authority: Authority,
    pub(super) amendments: Vec<Act>,
    pub(super) progress: &'v dyn Progress,
    key: Rc<BoxedSigner>,
}

/// Statements have whole seconds.
pub(super) fn now() -> Timestamp {
    Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default()
}

impl<'v> Member<'v> {
    /// Connects, and brings the copy of the trust root up to date.
    pub fn connect(login: Login, progress: &'v dyn Progress) -> Result<Self, Failure> {
        Self::with_key(login.signer()?, login, progress)
    }

    pub(super) fn with_key(
        key: BoxedSigner,
        login: Login,
        progress: &'v dyn Progress,
    ) -> Result<Self, Failure> {
        let key = Rc::new(key);
        let server = Connection::new(&login.server, &login.ca(), || Ok(Proof::Key(key.clone())), progress)?;
        let acts = server.ask(OperatorClient::amendments)?;
        amendments::follow(&login.trust(), server.fleet(), &acts)?;
        let authority = trust_dir::read(&login.trust())?;
        let (owner, _) = authority.root.key(&key.public_key().id()).ok_or_else(|| {
            Failure::refused("your key is not in the trust root")
                .help("two colleagues add it with `suture people add`")
        })?;
        Ok(Self { name: owner.name.clone(), login, server, authority, amendments: acts, progress, key })
    }

    /// One line of the statements about a bundle. `role` is for the kinds whose predicate names one.
    pub(super) fn sign(
        &self,
        (name, digest): (&str, Digest),
        kind: Kind,
        role: Option<Role>,
        fields: Value,
    ) -> Result<String, Failure> {
        let unsigned =
            |why: &dyn std::fmt::Display| Failure::usage(format!("`{kind}` can't be signed")).why(why);
        let mut fields = if let Value::Object(fields) = fields { fields } else { serde_json::Map::new() };
        fields.extend(
            role.into_iter()
                .flat_map(|role| [("role".to_owned(), json!(role)), ("signedOn".to_owned(), json!(now()))]),
        );
        let subject = Subject { name: format!("{name}.bundle"), digest };
        let statement =
            Statement::from_fields(vec![subject], kind, fields, now()).map_err(|error| unsigned(&error))?;
        let envelope = Envelope::sign(IN_TOTO, statement.to_json(), self.key.as_ref().as_ref())
            .map_err(|error| unsigned(&error))?;
        Ok(envelope.to_json() + "\n")
    }
}

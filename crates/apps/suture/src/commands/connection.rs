//! Finds the server and the key of a command: in its options, in the environment, or in the user's login.

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

use serde::Serialize;
use suture_fleet_api::act::Command;
use suture_host::{Failure, signer};
use suture_text::page::clean;
pub(super) use suture_workflow::connection::UNAVAILABLE;
use suture_workflow::connection::{self, NAME_THE_CA, Proof};
use suture_workflow::team::Login;

use crate::args::connection::{ConnectionArgs, Reason};
use crate::console::Console;
use crate::exit::Exit;

/// A connection to the server that can print its answers.
pub(super) struct Connection<'c> {
    server: connection::Connection<'c>,
    console: &'c Console,
}

/// `content` as a document, with its keys beside `schema`.
pub(super) fn document(content: impl Serialize) -> impl Serialize {
    #[derive(Serialize)]
    struct Document<T> {
        schema: u32,
        #[serde(flatten)]
        content: T,
    }
    Document { schema: 1, content }
}

impl<'c> Connection<'c> {
    /// Nothing is sent yet.
    pub(super) fn new(args: &ConnectionArgs, console: &'c Console) -> Result<Self, Failure> {
        let missing = |what: &str, help: &str| Failure::usage(format!("no {what} is given")).help(help);
        let login = if Self::is_named(args) { None } else { Login::if_any()? };
        let urls = args
            .server
            .clone()
            .or_else(|| variable("SUTURE_SERVER"))
            .or(login.as_ref().map(|own| own.server.clone()));
        let urls = urls.ok_or_else(|| {
            missing("server", "give --server URL, or set SUTURE_SERVER; `suture join` saves your login. Without a fleet, `sudo suture fix --dry-run` lists the vulnerabilities of this machine")
        })?;
        let ca = args
            .ca
            .clone()
            .or_else(|| variable("SUTURE_SERVER_CA").map(PathBuf::from))
            .or(login.as_ref().map(Login::ca));
        let proof = || match (
            signer::named(args.key.as_deref(), args.agent.as_deref())?,
            variable("SUTURE_TOKEN"),
            &login,
        ) {
            (Some(key), ..) => Ok(Proof::Key(key.into())),
            (_, Some(token), _) => Ok(Proof::Token(token)),
            (.., Some(login)) => Ok(Proof::Key(login.signer()?.into())),
            _ => Err(missing("key or token", "give --key or --agent, or set SUTURE_TOKEN")),
        };
        let mut server = connection::Connection::new(
            &urls,
            &ca.ok_or_else(|| missing("CA certificate", NAME_THE_CA))?,
            proof,
            console,
        )?;
        server.timeout = args.timeout.unwrap_or(server.timeout);
        Ok(Self { server, console })
    }

    /// Whether an option or the environment names a server.
    pub(super) fn is_named(args: &ConnectionArgs) -> bool {
        args.server.is_some() || variable("SUTURE_SERVER").is_some()
    }

    /// Has the server carry out `command`. Returns the id of the act.
    pub(super) fn act(&self, command: Command, reason: &Reason) -> Result<String, Failure> {
        self.server.act(command, &reason.text)
    }

    /// Like [`Self::act`], and prints `done` as the answer of the command.
    pub(super) fn act_and_answer(
        &self,
        command: Command,
        reason: &Reason,
        done: &str,
    ) -> Result<Exit, Failure> {
        let asked = serde_json::json!(command);
        let id = self.act(command, reason)?;
        let answer = document(serde_json::json!({ "id": id, "command": asked }));
        self.console.answer(&answer, |_| clean(done) + "\n")?;
        Ok(Exit::Done)
    }
}

impl<'c> Deref for Connection<'c> {
    type Target = connection::Connection<'c>;

    fn deref(&self) -> &Self::Target {
        &self.server
    }
}

impl DerefMut for Connection<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.server
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

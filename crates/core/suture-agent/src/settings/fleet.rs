//! The settings that only an agent in a fleet has: `[server]`, `[programs]` and `[patch.checkpoint]`.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{File, duration};

const CHECKPOINT_TIMEOUT: Duration = Duration::from_mins(5);

/// The keys of `[server]`, or the options of the same meaning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "as in `ServerSettings`")]
pub struct ServerOptions {
    pub urls: Vec<String>,
    pub ca: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
}

/// The keys of `[programs]`. It is a table of its own, so that a chart's extra settings can have it.
#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProgramsTable {
    send: bool,
}

/// How the server of a fleet is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerSettings {
    /// The addresses of its replicas.
    pub urls: Vec<String>,
    /// The file with the certificate of its authority.
    pub ca: PathBuf,
    /// The file with the one-time token. A node that has joined doesn't need it.
    pub token_file: Option<PathBuf>,
    /// Whether the server may ask for the programs that the rules cover.
    pub send_programs: bool,
}

/// How the data of a service is saved and restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointSettings {
    /// How it is saved.
    pub method: CheckpointMethod,
    /// The command that restores it.
    pub restore: Option<Vec<String>>,
    /// The time limit for either.
    pub timeout: Duration,
}

/// How a checkpoint is made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointMethod {
    /// A command writes it.
    Command(Vec<String>),
    /// Redis saves in the background, and its file is copied.
    Redis {
        /// `redis-cli` with the options that reach the server.
        client: Vec<String>,
        /// The file, if redis can't tell where it is.
        file: Option<PathBuf>,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Preset {
    Redis,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CheckpointTable {
    command: Option<Vec<String>>,
    preset: Option<Preset>,
    client: Option<Vec<String>>,
    file: Option<PathBuf>,
    restore: Option<Vec<String>>,
    timeout: Option<String>,
}

impl CheckpointTable {
    pub(super) fn settings(self) -> Result<CheckpointSettings, String> {
        let Self { command, preset, client, file, restore, timeout } = self;
        if [&command, &client, &restore].into_iter().flatten().any(Vec::is_empty) {
            return Err("a command of the checkpoint is empty".to_owned());
        }
        let method = match (command, preset) {
            (Some(_), None) if client.is_some() || file.is_some() => {
                return Err("`client` and `file` belong to a `preset`, not to a `command`".to_owned());
            }
            (Some(command), None) => CheckpointMethod::Command(command),
            (None, Some(Preset::Redis)) => CheckpointMethod::Redis {
                client: client.unwrap_or_else(|| vec!["redis-cli".to_owned()]),
                file,
            },
            _ => return Err("a checkpoint has either a `command` or a `preset`".to_owned()),
        };
        let timeout = timeout.as_deref().map_or(Ok(CHECKPOINT_TIMEOUT), duration)?;
        Ok(CheckpointSettings { method, restore, timeout })
    }
}

/// The server, if the file or the options name one. An error comes with its offset in the file.
pub(super) fn server(
    file: &File,
    options: &ServerOptions,
) -> Result<Option<ServerSettings>, (usize, String)> {
    if file.server.is_none() && *options == ServerOptions::default() {
        if file.kubernetes.is_some() || !file.instance.is_empty() {
            return Err((0, "only an agent with a server has [kubernetes] or [[instance]]".to_owned()));
        }
        if let Some(table) = file.group.first() {
            return Err((table.span().start, "only an agent with a server looks after groups".to_owned()));
        }
        if let Some(table) = file.patch.iter().find_map(|patch| patch.update.as_ref()) {
            return Err((table.span().start, "only an agent with a server installs updates".to_owned()));
        }
        return match file.patch.iter().find_map(|patch| patch.checkpoint.as_ref()) {
            Some(table) => {
                Err((table.span().start, "only an agent with a server makes checkpoints".to_owned()))
            }
            None => Ok(None),
        };
    }
    let start = file.server.as_ref().map_or(0, |table| table.span().start);
    let wrong = |what: &str| Err((start, what.to_owned()));
    let table = file.server.clone().map_or_default(toml::Spanned::into_inner);
    let urls = if options.urls.is_empty() { table.urls } else { options.urls.clone() };
    if urls.is_empty() {
        return wrong("the server has no address: give --server, or `urls` in [server]");
    }
    if let Some(url) = urls.iter().find(|url| !url.starts_with("https://")) {
        return wrong(&format!("the server's address `{}` doesn't begin with https://", url.escape_debug()));
    }
    if file.folder.is_some() || file.channel.is_some() {
        return wrong("with a server, all bundles come from it: remove `folder` and `[channel]`");
    }
    if let Some(unverified) = file.unverified.as_ref().filter(|unverified| *unverified.as_ref()) {
        let what = "`unverified` would let the server run any code here: remove it, and set up a trust root";
        return Err((unverified.span().start, what.to_owned()));
    }
    let Some(ca) = options.ca.clone().or(table.ca) else {
        return wrong("the server's `ca.pem` is not named: give --ca, or `ca` in [server]");
    };
    let send_programs = file.programs.is_none_or(|table| table.send);
    Ok(Some(ServerSettings {
        urls,
        ca,
        token_file: options.token_file.clone().or(table.token_file),
        send_programs,
    }))
}

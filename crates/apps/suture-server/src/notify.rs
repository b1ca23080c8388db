//! Sends notifications as signed webhooks and as mail.
//!
//! The caller keeps the order and repeats what has failed. A repeated message has the same id.

pub(crate) mod backlog;
mod channel;
mod greeting;
mod mail;
mod topic;
mod webhook;

use std::collections::BTreeSet;

use globset::{Glob, GlobMatcher};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use suture_fleet_api::view::LogLine;
use suture_text::page::clean;

use channel::{Channel, Message};
use topic::Topic;

/// The result of opening or sending.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why nothing was sent. No message contains a secret, or the path of a URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A setting is wrong.
    #[error("`[[notify]]` can't be used: {}", clean(.0))]
    Settings(String),
    /// The receiver can't be reached, or has refused.
    #[error("{} didn't take a notification: {:.500}", clean(.receiver), clean(.why))]
    Undelivered {
        /// Its host.
        receiver: String,
        /// The reason.
        why: String,
    },
}

/// One `[[notify]]` of a server's settings.
#[derive(Debug, Clone, Deserialize)]
pub struct Settings {
    #[serde(default = "Topic::defaults")]
    events: BTreeSet<Topic>,
    /// Patterns of names. None means all.
    #[serde(default)]
    rollouts: BTreeSet<String>,
    #[serde(flatten)]
    kind: Kind,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
enum Kind {
    Webhook(webhook::Webhook),
    Smtp(mail::Mail),
}

impl Settings {
    /// Checks the settings and the files that they name. Sends nothing.
    pub fn open(&self) -> Result<Notifier> {
        if self.events.is_empty() {
            return Err(Error::Settings("`events` is empty; leave it out to get the usual ones".into()));
        }
        self.channel().check().map_err(Error::Settings)?;
        let patterns = self.rollouts.iter().map(|pattern| match Glob::new(pattern) {
            Ok(glob) => Ok(glob.compile_matcher()),
            Err(error) => Err(Error::Settings(format!("`rollouts`: {error}"))),
        });
        Ok(Notifier { settings: self.clone(), rollouts: patterns.collect::<Result<_>>()? })
    }

    fn channel(&self) -> &dyn Channel {
        match &self.kind {
            Kind::Webhook(webhook) => webhook,
            Kind::Smtp(mail) => mail,
        }
    }
}

/// Sends lines of the log to one receiver.
#[derive(Debug, Clone)]
pub struct Notifier {
    settings: Settings,
    rollouts: Vec<GlobMatcher>,
}

impl Notifier {
    /// A name that changes only with the receiver or the filter. It shows no secret.
    pub fn id(&self) -> String {
        let (channel, Settings { events, rollouts, .. }) = (self.settings.channel(), &self.settings);
        let identity = serde_json::json!([channel.destination(), events, rollouts]);
        format!("{}-{:.16}", channel.host(), hex::encode(Sha256::digest(identity.to_string())))
    }

    /// Whether the receiver has asked for this line.
    pub fn wants(&self, line: &LogLine) -> bool {
        let is_named = |name: &String| self.rollouts.iter().any(|pattern| pattern.is_match(name));
        Topic::of(&line.kind).is_some_and(|topic| self.settings.events.contains(&topic))
            && (self.rollouts.is_empty() || line.rollout.as_ref().is_none_or(is_named))
    }

    /// Sends a message that only shows that the receiver works.
    pub fn send_test(&self) -> Result<()> {
        let (kind, text) = ("server.test".to_owned(), "Suture will send its notifications here".to_owned());
        self.send("", &LogLine { index: 0, at: jiff::Timestamp::now(), kind, rollout: None, text })
    }

    /// Tries once to deliver the line. It blocks, and must not be called inside a tokio runtime.
    pub fn send(&self, fleet: &str, line: &LogLine) -> Result<()> {
        let channel = self.settings.channel();
        channel
            .send(&Message { fleet, line })
            .map_err(|why| Error::Undelivered { receiver: channel.host(), why })
    }
}

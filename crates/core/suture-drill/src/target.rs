//! A target file: the server, keys, bundles, plans, faults and probes of one site.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use toml::Spanned;

use crate::command::{FROM, OF_ROLLOUT, Template};
use crate::file::{self, FileError, Mistake, Name, Span};

/// The probe that prints heights, rounds and state roots.
pub(crate) const CHAIN: &str = "chain";
/// The probe that says whether all acknowledged writes are there.
pub(crate) const WRITES: &str = "writes";
const TIMEOUT: Duration = Duration::from_mins(5);
const SAMPLE_EVERY: Duration = Duration::from_millis(500);
const AHEAD: u64 = 100;

/// One site. Its paths are relative to the directory of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The name of the site in reports.
    pub name: String,
    /// The URL of the server, or several with commas between them.
    pub server: String,
    /// The fleet's `ca.pem`.
    pub ca: String,
    /// The private key of the commander.
    pub commander: String,
    /// The private key of the second person.
    pub approver: Option<String>,
    /// The site's own scenario files.
    pub scenarios: Vec<String>,
    pub(crate) has_consensus: bool,
    pub(crate) timeout: Duration,
    pub(crate) sample_every: Duration,
    pub(crate) ahead: u64,
    pub(crate) reset: Option<Template>,
    pub(crate) bundles: BTreeMap<Name, String>,
    pub(crate) plans: BTreeMap<Name, String>,
    pub(crate) faults: BTreeMap<Name, Fault>,
    pub(crate) probes: BTreeMap<Name, Template>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) inject: Template,
    pub(crate) heal: Template,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(rename = "version")]
    _version: u32,
    name: Name,
    for_drills: Option<Spanned<bool>>,
    server: String,
    ca: String,
    consensus: Option<bool>,
    timeout: Option<Span>,
    sample_every: Option<Span>,
    ahead: Option<u32>,
    reset: Option<Spanned<Template>>,
    #[serde(default)]
    scenarios: Vec<String>,
    keys: Keys,
    #[serde(default)]
    bundles: BTreeMap<Name, String>,
    #[serde(default)]
    plans: BTreeMap<Name, String>,
    #[serde(default)]
    faults: BTreeMap<Name, WrittenFault>,
    #[serde(default)]
    probes: BTreeMap<Name, Spanned<Template>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Keys {
    commander: String,
    approver: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenFault {
    inject: Spanned<Template>,
    heal: Spanned<Template>,
}

fn checked(command: Spanned<Template>, known: &[&str]) -> Result<Template, Mistake> {
    let unknown = command.as_ref().placeholders().find(|name| !known.contains(name)).map(str::to_owned);
    let Some(unknown) = unknown else { return Ok(command.into_inner()) };
    let known: Vec<_> = known.iter().map(|name| format!("{{{name}}}")).collect();
    let advice = if known.is_empty() { "remove it".to_owned() } else { format!("use {}", known.join(", ")) };
    Err((command.span().start, format!("this command has no placeholder {{{unknown}}}; {advice}")))
}

impl Target {
    /// Reads a target file. One that doesn't say `for_drills = true` is refused.
    pub fn parse(text: &str) -> Result<Self, FileError> {
        file::read(text, Self::of)
    }

    fn of(file: File) -> Result<Self, Mistake> {
        if !file.for_drills.as_ref().is_some_and(|is| *is.as_ref()) {
            let what = "the file doesn't say that this fleet is for drills, which harm it on purpose; \
                        write `for_drills = true` if it is";
            return Err((file.for_drills.map_or(0, |is| is.span().start), what.to_owned()));
        }
        let faults = file.faults.into_iter().map(|(name, WrittenFault { inject, heal })| {
            Ok((name, Fault { inject: checked(inject, &OF_ROLLOUT)?, heal: checked(heal, &OF_ROLLOUT)? }))
        });
        let probes = file.probes.into_iter().map(|(name, command)| {
            let known: &[&str] = if name.0 == CHAIN { &[FROM] } else { &OF_ROLLOUT };
            Ok((name, checked(command, known)?))
        });
        Ok(Self {
            name: file.name.0,
            server: file.server,
            ca: file.ca,
            commander: file.keys.commander,
            approver: file.keys.approver,
            scenarios: file.scenarios,
            has_consensus: file.consensus.unwrap_or(true),
            timeout: file.timeout.map_or(TIMEOUT, |span| span.0),
            sample_every: file.sample_every.map_or(SAMPLE_EVERY, |span| span.0),
            ahead: file.ahead.map_or(AHEAD, u64::from),
            reset: file.reset.map(|command| checked(command, &[])).transpose()?,
            bundles: file.bundles,
            plans: file.plans,
            faults: faults.collect::<Result<_, Mistake>>()?,
            probes: probes.collect::<Result<_, Mistake>>()?,
        })
    }
}

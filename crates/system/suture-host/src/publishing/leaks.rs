//! Searches a pending publication for traces of embargoed bundles.
//!
//! A channel keeps a private plaintext copy of each embargoed bundle until the embargo ends, even
//! if the bundle is removed. The search terms come from these copies, so nobody has to remember to
//! list them.

use crate::Failure;
use suture_advisory::leak::{Closed, Finding, Findings, Secrets, Watch};
use suture_authorization::Patch;
use suture_channel::name::{Kind, STATEMENTS};
use suture_channel::{Bundle, ChannelError, PendingPublication};

use super::PublishChecks;
use crate::cases::secrets;
use crate::trust::channel_failure::failure;

/// The most findings listed in a refusal.
const FINDINGS_SHOWN_MAX: usize = 5;

impl PublishChecks<'_> {
    /// Searches all new files for all secrets.
    pub(super) fn refuse_leaks(&self, pending: &PendingPublication<'_>) -> Result<(), Failure> {
        let unread = |error: ChannelError| failure("nothing was published", &error);
        let mut secrets = self.secrets()?;
        for bundle in pending.embargoes().map_err(unread)? {
            let bundle = bundle.map_err(unread)?;
            let patch = super::read(&bundle)?;
            if self.secret_until(&patch, &bundle)?.is_some_and(|until| until > self.moment()) {
                self.secrets_of(&patch, &bundle, &mut secrets)?;
            } else {
                pending.is_over(&bundle);
            }
        }
        let watch = Watch::new(&secrets).map_err(|why| {
            Failure::usage("nothing was published").why(&why).help("let some of the embargoes end first")
        })?;
        let mut found = Findings::default();
        for target in pending.names {
            let is_sealed = matches!(Kind::parse(target), Ok(Kind::Sealed(_)));
            let content = if is_sealed { Vec::new() } else { pending.content(target).map_err(unread)? };
            watch.look(target, &content, &mut found);
        }
        match found.closed.first() {
            _ if found.count > 0 => Err(leaking(&found, pending)),
            Some(closed) if !watch.is_empty() => Err(unsearchable(closed)),
            _ => Ok(()),
        }
    }

    /// The secrets and allowed terms from the command line.
    fn secrets(&self) -> Result<Secrets, Failure> {
        let known = self.settings.known.iter().map(ToString::to_string).collect();
        let mut secrets = Secrets { known, ..Secrets::default() };
        for id in self.settings.secrets {
            secrets::of_case(id.as_str().as_ref(), self.settings.cases, &mut secrets)?;
        }
        Ok(secrets)
    }

    /// Adds the secrets of an embargoed bundle and of its case.
    fn secrets_of(&self, patch: &Patch, bundle: &Bundle, secrets: &mut Secrets) -> Result<(), Failure> {
        secrets.more.push(bundle.name.clone());
        secrets.titles.extend(patch.title.clone());
        for delta in patch.payloads.iter().filter_map(|(payload, _)| payload.delta()) {
            secrets::of_delta(delta, secrets);
        }
        match self.case_of(patch, bundle)? {
            Some(id) => secrets::of_case(id.as_str().as_ref(), self.settings.cases, secrets),
            None => Ok(()),
        }
    }
}

/// The refusal for a file that can't be searched while an embargo holds.
fn unsearchable(closed: &Closed) -> Failure {
    Failure::refused("a new file in the channel can't be searched for traces of bundles under embargo")
        .with_code("closed")
        .why(&format!("{}: {}", closed.location(), closed.kind))
        .help("take it out and add it again unpacked or as text, or wait for the end of the embargo; nothing was published")
}

fn leaking(found: &Findings, pending: &PendingPublication<'_>) -> Failure {
    let location = |finding: &Finding| match finding.line {
        0 => format!("{} (its name)", finding.file),
        line => format!("{}:{line}", finding.file),
    };
    let shown = found.findings.iter().take(FINDINGS_SHOWN_MAX);
    let mut lines: Vec<String> = shown
        .map(|finding| format!("{}: `{}` {}", location(finding), finding.term, finding.why.words()))
        .collect();
    if found.count > lines.len() {
        lines.push(format!("and {} more", found.count - lines.len()));
    }
    lines.extend(held_back(found, pending).map(|bundle| {
        format!("`{bundle}` is public, and until this is settled nodes are not told of new statements about it, such as a refusal")
    }));
    Failure::refused("the new files in the channel reveal a bundle under embargo")
        .with_code("leaks")
        .why(&lines.join("\n"))
        .help(
            "take it out and add it again, wait for the end of the embargo (`suture channel show` lists all), or name harmless terms with --allow-term; nothing was published",
        )
}

/// Finds a public bundle whose new statements are blocked by a finding.
fn held_back<'a>(found: &'a Findings, pending: &PendingPublication<'_>) -> Option<&'a str> {
    let targets = found.findings.iter().filter_map(|finding| finding.file.strip_suffix(STATEMENTS));
    targets
        .filter(|target| !pending.names.iter().any(|name| name == target))
        .find_map(|target| target.strip_prefix("bundle."))
}

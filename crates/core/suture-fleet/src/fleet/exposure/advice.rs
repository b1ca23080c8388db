//! Says why a finding of a scan has no patch, and what to do next.

use jiff::Timestamp;
use suture_fleet_api::profile::Profile;
use suture_fleet_api::proposal::{ProposalSummary, Readiness};
use suture_fleet_api::scan::{ComponentFinding, Impact, Judged};
use suture_fleet_api::software::{Ecosystem, Service};

/// The explanation of an exposed process.
pub(super) struct Advice {
    pub(super) why: String,
    pub(super) since: Option<Timestamp>,
    /// A command in backquotes, or a short instruction.
    pub(super) next: String,
}

/// Names come from nodes and advisories, and people paste commands into a shell.
fn plain(word: &str) -> &str {
    let is_plain = word.starts_with(|first: char| first.is_ascii_alphanumeric())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+~:/@".contains(&byte));
    if is_plain { word } else { "NAME" }
}

impl Advice {
    pub(super) fn with_idle_classes(self) -> Self {
        Self { why: format!("its classes are not loaded; {}", self.why), ..self }
    }

    pub(super) fn for_stale_patch(id: &str) -> Self {
        let why = "its advisory or its recipe has changed since its patch was made".to_owned();
        Self { why, since: None, next: format!("`suture propose {}`", plain(id)) }
    }

    pub(super) fn without_bundle(
        judged: &Judged<'_>,
        service: &Service,
        (is_covered, has_image): (bool, bool),
        proposal: Option<&ProposalSummary>,
    ) -> Self {
        let ComponentFinding { id, component, impact, .. } = judged.finding;
        let (name, daemon) = (plain(&component.name), plain(&service.name));
        let runs = format!("{} {}", component.name, component.version);
        let advice = |why, next| Self { why, since: proposal.map(|known| known.at), next };
        let caveat = if is_covered {
            ""
        } else {
            "; this daemon can't be patched until it is added to the node's settings"
        };
        let Impact::FixedIn(fixed) = impact else {
            let who =
                if *impact == Impact::Deferred { "the distribution has published no" } else { "there is no" };
            let next = "mitigate it, and accept it in the node's /etc/suture/scan.toml";
            return advice(format!("{who} fix for {runs}{caveat}"), next.to_owned());
        };
        let manager = component.ecosystem.manager();
        if let Some(installed) = judged.file.replaced_by.as_ref().filter(|_| manager.is_some()) {
            let restart =
                service.unit.as_ref().map(|unit| format!("`systemctl restart {}`", plain(&unit.name)));
            let why = format!("it still runs {runs}, although {installed} is installed; {fixed} has the fix");
            return advice(why, restart.unwrap_or_else(|| format!("restart {daemon}")));
        }
        let upgrade = if let Some(manager) = manager.filter(|_| !has_image) {
            format!("`{}`, then restart {daemon}", manager.upgrade(Profile::of(&service.release), name))
        } else {
            format!("deploy {daemon} with {name} {} or later", plain(fixed))
        };
        let outdated = format!("it runs {runs}, and {fixed} has the fix{caveat}");
        match proposal.map(|known| (&known.proposal, &known.proposal.progress)) {
            _ if component.ecosystem == Ecosystem::Jdk => {
                advice(format!("it runs {runs}, and a JDK can't be patched"), upgrade)
            }
            _ if !is_covered => advice(
                outdated,
                format!("run `suture join` on the node again, or name {daemon} in a [[patch]] there"),
            ),
            None => advice(outdated, format!("`suture propose {}`", plain(id))),
            Some((proposal, Readiness::Building)) => {
                advice(proposal.state(), format!("`suture approve {}`, after the build", proposal.name))
            }
            Some((proposal, Readiness::Ready(_))) => {
                advice(format!("the patch {} doesn't close it", proposal.name), upgrade)
            }
            Some((proposal, _)) => advice(proposal.state(), upgrade),
        }
    }
}

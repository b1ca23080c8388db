//! `suture approve`: a second person reads a proposal, builds it again, signs it and starts its rollout.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};
use suture_authorization::{Authorization, Patch, Use, authorize};
use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::proposal::{ProposalSummary, ReviewPage};
use suture_fleet_api::software::{Ecosystem, LoadedFile};
use suture_fleet_api::view::{FleetView, RolloutState};
use suture_host::trust::permission;
use suture_host::{Failure, renewal};
use suture_proposal::bundle::{Made, Opened};
use suture_proposal::plan::{Nodes, Plan};
use suture_proposal::update::{Target, Update};
use suture_proposal::{marks, restart, review};
use suture_text::page::listed;
use suture_transport::OperatorClient;
use suture_trust::{Kind, Role};

use super::member::Member;
use super::propose::require_stageable;
use crate::patches::Sources;
use crate::patches::make::Maker;
use crate::scan::Scanner;

/// A proposal in a reviewer's hands. All that they see comes from the signed bundle.
pub struct Review<'a> {
    /// Its name.
    pub name: String,
    /// What they read.
    pub page: ReviewPage,
    member: &'a Member<'a>,
    fleet: FleetView,
    opened: Opened,
    patch: Patch,
    statements: Vec<u8>,
}

impl Member<'_> {
    /// The proposals that wait for somebody.
    pub fn proposals(&self) -> Result<Vec<ProposalSummary>, Failure> {
        Ok(self.server.ask(OperatorClient::fleet)?.proposals.into_iter().filter(|own| own.is_open).collect())
    }

    /// Fetches the proposal with this name, or the only waiting one with this subject, jar or vulnerability.
    pub fn review(&self, word: &str) -> Result<Review<'_>, Failure> {
        let fleet = self.server.ask(OperatorClient::fleet)?;
        let waiting = fleet.proposals.iter().filter(|own| own.is_open).map(|own| &own.proposal);
        // One proposal may have several jars, and is then named after their daemon.
        let software = self.server.ask(OperatorClient::software)?;
        let files = software.services.iter().flat_map(|view| {
            let is_meant = |file: &&LoadedFile| {
                view.service.is_called(word) || file.components.iter().any(|part| part.is_called(word))
            };
            view.service.files.iter().filter(is_meant).collect::<Vec<_>>()
        });
        let jars: BTreeSet<_> = files
            .filter(|file| file.components.iter().all(|part| part.ecosystem == Ecosystem::Maven))
            .map(|file| file.build.clone())
            .collect();
        let is_name = fleet.proposals.iter().any(|known| known.proposal.name == word);
        let meant = waiting.filter(|_| !is_name).filter(|own| {
            own.follows.is_none() && !own.builds.is_disjoint(&jars)
                || own.vulnerabilities.iter().chain([&own.subject]).any(|own| own.eq_ignore_ascii_case(word))
                || own.follows.is_some() && restart::is_of(&own.subject, word)
        });
        let (restarts, live): (Vec<_>, Vec<_>) = meant.partition(|own| own.follows.is_some());
        let (ready, failed): (Vec<_>, Vec<_>) = live.into_iter().partition(|own| own.bundle().is_some());
        let meant = [ready, restarts, failed].into_iter().find(|all| !all.is_empty()).unwrap_or_default();
        let name = match meant.iter().map(|own| own.name.clone()).collect::<Vec<_>>().as_slice() {
            [] => word.to_owned(),
            [name] => name.clone(),
            names => {
                return Err(Failure::usage(format!("several proposals are for `{word}`"))
                    .help(format!("name one of {}", listed(names, 8))));
            }
        };
        let [bundle, statements] = self.server.ask(|client, login| client.proposed(login, &name))?;
        let unusable = |why: &dyn std::fmt::Display| {
            Failure::refused(format!("the bundle of {name} can't be used")).why(why)
        };
        let (opened, patch) = (
            Opened::read(&bundle).map_err(|why| unusable(&why))?,
            Patch::read(&bundle).map_err(|why| unusable(&why))?,
        );
        let page = review::page(&opened, patch.digest, &statements, &self.authority.root);
        Ok(Review { name, page, member: self, fleet, opened, patch, statements })
    }
}

impl Review<'_> {
    /// Whether it restarts a service.
    pub fn is_restart(&self) -> bool {
        self.opened.is_update()
    }

    /// The full updates for which this is the last live patch that waits. One that is unusable doesn't hold the patch up.
    pub fn followers(&self) -> Vec<Self> {
        let has_rollout = |name: &String| self.fleet.rollouts.iter().any(|rollout| rollout.name == *name);
        let waiting = || {
            self.fleet
                .proposals
                .iter()
                .filter(|known| known.is_open && !has_rollout(&known.proposal.name))
                .map(|known| &known.proposal)
        };
        let is_last = |names: &Vec<String>| {
            names.contains(&self.name)
                && waiting().all(|other| other.name == self.name || !names.contains(&other.name))
        };
        waiting()
            .filter(|proposal| proposal.follows.as_ref().is_some_and(is_last))
            .flat_map(|proposal| {
                self.member
                    .review(&proposal.name)
                    .inspect_err(|failure| self.member.progress.note(&failure.in_one_line()))
            })
            .filter(Self::is_restart)
            .collect()
    }

    /// Whether its rollout starts without another command. A restart does so only in a window of its plan.
    pub fn starts_by_itself(&self) -> bool {
        !self.is_restart() || Plan::read(&self.opened.plan).is_ok_and(|plan| plan.has_update_window())
    }

    /// Whether the reviewer must say why members with and without the patch agree. Nothing has computed that.
    pub fn needs_reason(&self) -> Result<bool, Failure> {
        Ok(self.judged("")?.facts.is_laxer())
    }

    /// Whether a reviewer has refused it.
    pub(super) fn is_refused(&self) -> bool {
        self.judged("").map_or(true, |judged| !judged.refusals.is_empty())
    }

    /// Refuses the author before they read and build.
    pub fn require_second_person(&self) -> Result<(), Failure> {
        let accepted = self.judged("")?.verified.accepted;
        if accepted
            .iter()
            .any(|own| own.statement.kind() == Kind::Authored && own.principal == self.member.name)
        {
            return Err(Failure::refused("an author may not approve their own patch")
                .help(format!("ask a colleague to run `suture approve {}`", self.name)));
        }
        Ok(())
    }

    /// Signs a refusal, which no node passes over.
    pub fn refuse(&self, reason: &str) -> Result<(), Failure> {
        self.upload(&self.sign(Kind::Refused, json!({ "reason": reason }))?)
    }

    /// Nothing that is signed leaves this process unless the same deltas come out. Returns the rollout's state before.
    ///
    /// The rollout waits for the one named by `after`.
    pub fn approve(
        &self,
        reason: Option<&str>,
        after: Option<&str>,
        sources: &Sources,
    ) -> Result<Option<RolloutState>, Failure> {
        let mut statements = self.sign(Kind::Reviewed, json!({}))? + &self.sign(Kind::Approved, json!({}))?;
        if let Some(reason) = reason.filter(|_| self.needs_reason().unwrap_or(true)) {
            statements += &self.sign(Kind::Laxer, json!({ "reason": reason }))?;
        }
        let is_refused = !self.judged("")?.refusals.is_empty();
        for delta in if is_refused { Vec::new() } else { self.build_again(sources)?.deltas } {
            let name = suture_bundle::payload_name(&delta.facts).map_or_default(|name| name.to_string());
            let products = json!([{ "name": name, "digest": { "sha256": delta.facts.id } }]);
            statements += &self.sign(
                Kind::Reproduced,
                json!({ "buildDefinition": delta.origin.build_definition(), "products": products }),
            )?;
        }
        let judged = self.judged(&statements)?;
        if !is_refused {
            // Stricter rules may want a second reviewer, who finds these statements then.
            self.upload(&statements)?;
        }
        if !judged.decision.allowed {
            let help = if is_refused {
                "`suture propose --again` makes a new proposal"
            } else {
                "your statements are on the server"
            };
            return Err(Failure::refused(format!("the policy does not let {} run", self.name))
                .why(&permission::missing(&judged).join("\n"))
                .help(help));
        }
        let (server, rollout, bundle) =
            (&self.member.server, self.name.clone(), self.patch.digest.to_string());
        let state = self.fleet.rollouts.iter().find(|own| own.name == rollout).map(|own| own.state);
        if state.is_none() {
            server.act(
                Command::Create {
                    rollout: rollout.clone(),
                    bundle,
                    plan: self.opened.plan.clone(),
                    after: after.filter(|_| self.starts_by_itself()).map(str::to_owned),
                },
                "",
            )?;
        } else if server.ask(|client, login| client.rollout(login, &rollout))?.bundle != bundle {
            return Err(Failure::by_target(format!("the rollout {rollout} has another bundle"))
                .help("`suture propose --again` takes another name"));
        }
        if self.starts_by_itself()
            && after.is_none()
            && state.is_none_or(|state| state == RolloutState::Planned)
        {
            server
                .act(
                    Command::Steer { rollout: rollout.clone(), request: Steering::Start },
                    reason.unwrap_or_default(),
                )
                .map_err(|cause| {
                    let why = cause.in_one_line();
                    Failure { what: format!("{rollout} is approved, but can't start now"), ..cause }
                        .why(&why)
                        .help(format!("then run `suture rollout start {rollout}`"))
                })?;
        }
        Ok(state.filter(|state| *state != RolloutState::Planned))
    }

    /// It takes the sources from this machine's archives, and the marks from the fleet as it is now.
    fn build_again(&self, sources: &Sources) -> Result<Made, Failure> {
        let (record, progress) = (&self.opened.record, self.member.progress);
        let differs = |why: &str| {
            Failure::refused(format!("{} can't be confirmed, and nothing was signed", self.name))
                .with_code("not-reproduced")
                .why(why)
                .help(format!(
                    "if the proposal is at fault, run `suture approve {} --refuse REASON`",
                    self.name
                ))
        };
        let is_patched = |target: &&Target| {
            self.is_restart() || self.opened.facts.iter().any(|facts| facts.old_build_id == target.build)
        };
        let families: BTreeSet<_> =
            record.update.targets.iter().filter(is_patched).map(Target::family).collect();
        let targets = record
            .update
            .targets
            .iter()
            .filter(|target| families.contains(target.family()))
            .cloned()
            .collect();
        let update = Update { targets, ..record.update.clone() };
        let claimed: Vec<_> = self.patch.vulnerabilities.iter().map(String::as_str).collect();
        Scanner::default().confirm(&update, &claimed, sources, progress).map_err(|why| differs(&why))?;
        let software = self.member.server.ask(OperatorClient::software)?;
        let in_group = Nodes::of(&record.update, &software, &self.fleet.sources).in_group();
        let is_local = self.opened.dossier.answers.case.consensus_class == "local";
        if in_group && is_local {
            return Err(differs(
                "it is proposed as `local`, but one of its nodes is a member of a consensus group",
            ));
        }
        // On a shared machine, the author's builds must not stand in for the reviewer's.
        let sources = &Sources {
            accepted: record.accepted.clone(),
            cache: sources.cache.join("review"),
            new_releases: true,
            ..sources.clone()
        };
        super::images::fetch_programs(&update, &software, sources, self.member)?;
        let maker = Maker {
            sources,
            marks: marks::of(&record.update, !is_local),
            local: &[],
            is_reviewed: !self.opened.diff.is_empty(),
            progress,
        };
        let made = if self.is_restart() {
            let again = maker.restart_again(&update, &record.fates)?;
            if let Some(id) = again.update.introduces.keys().find(|id| !update.introduces.contains_key(*id)) {
                return Err(differs(&format!("its new versions have {id}, which its record omits")));
            }
            again.made
        } else {
            let mut made = maker.make(&update)?;
            if let Some(replaced) = self.opened.facts.iter().find_map(|facts| renewal::replaced(&facts.notes))
            {
                renewal::renew(&mut made, replaced)?;
            }
            made
        };
        require_stageable(&made)?;
        self.opened.difference(&made).map_or(Ok(made), |why| Err(differs(&why)))
    }

    fn sign(&self, kind: Kind, fields: Value) -> Result<String, Failure> {
        self.member.sign((&self.name, self.patch.digest), kind, Some(Role::Reviewer), fields)
    }

    fn upload(&self, statements: &str) -> Result<(), Failure> {
        let digest = self.patch.digest.to_string();
        self.member
            .server
            .ask(|client, login| client.upload_statements(login, &digest, statements.as_bytes()))
            .map(drop)
    }

    /// What the reviewer's own rules say, with these statements more.
    fn judged(&self, more: &str) -> Result<Authorization, Failure> {
        let (authority, unjudged) =
            (&self.member.authority, || Failure::refused("the policy can't judge the bundle"));
        let lines =
            suture_trust::read_lines_for(&[&self.statements, more.as_bytes()].concat(), &authority.root)
                .map_err(|error| unjudged().why(&error))?;
        authorize(authority, &self.patch, &lines, &Use::Run { dark: false }, None, Timestamp::now())
            .map_err(|error| unjudged().why(&error))
    }
}

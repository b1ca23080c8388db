//! The checks before a publication. The policy must permit each new bundle. No embargoed bundle may
//! be unencrypted, and no new file may leak one (see `leaks`).
//!
//! The last two checks apply whatever the rules say, even without a trust root. Embargoes are read
//! from case records. If a bundle's case record is missing, nothing is published unless
//! `--without-case` names it.
//!
//! An embargo declared for a bundle also holds, even after the bundle is replaced or removed. If
//! both case and bundle have one, the later time counts.

mod leaks;

use std::path::Path;

use crate::Failure;
use crate::trust::permission;
use crate::trust::statement_file;
use crate::trust::trust_dir;
use jiff::Timestamp;
use suture_authorization::{Authority, Authorization, Patch, Use, authorize};
use suture_case::names::CaseId;
use suture_case::values::Line;
use suture_channel::{Bundle, ChannelError, PendingPublication, PublicKey, RoleSigner, name};
use suture_policy::{CaseFacts, Moment, RequirementState};
use suture_trust::{KeyId, Lines, TrustRoot, read_lines_for, verify};

use crate::cases::store::CASE;
use crate::trust::channel_failure::failure;
use crate::{Note, cases};

/// The most people listed who could sign a missing statement.
const PEOPLE_SHOWN_MAX: usize = 8;

/// What the publisher has said about the checks.
#[derive(Debug, Clone, Copy)]
pub struct Settings<'a> {
    /// The trust directory, unless it is the one of this machine.
    pub trust: Option<&'a Path>,
    /// The directory of all cases.
    pub cases: &'a Path,
    /// Cases whose record may be missing.
    pub without_case: &'a [Line],
    /// More cases to search for.
    pub secrets: &'a [CaseId],
    /// Terms that reveal nothing.
    pub known: &'a [Line],
}

/// The context for checking one publication.
pub struct PublishChecks<'a> {
    settings: Settings<'a>,
    /// The trust root and rules. Without them only embargoes are enforced.
    authority: Option<Authority>,
    /// The principals in the trust root that own one of the signing keys.
    publishers: Vec<String>,
    now: Timestamp,
    note: Note<'a>,
}

impl<'a> PublishChecks<'a> {
    /// Reads the rules, and identifies the publishers by their signing keys.
    pub fn open(
        settings: Settings<'a>,
        signers: &[&dyn RoleSigner],
        note: Note<'a>,
    ) -> Result<Self, Failure> {
        let authority = trust_dir::find(settings.trust).map(|found| trust_dir::read(&found)).transpose()?;
        let now = Timestamp::now();
        let who = |signer: &&dyn RoleSigner| owner(authority.as_ref()?, &signer.public(), now);
        let mut publishers: Vec<String> = signers.iter().filter_map(who).collect();
        publishers.sort();
        publishers.dedup();
        Ok(Self { settings, authority, publishers, now, note })
    }

    /// The trust root of this machine.
    pub fn root(&self) -> Option<TrustRoot> {
        self.authority.as_ref().map(|authority| authority.root.clone())
    }

    /// Runs all checks on a pending publication.
    pub fn check(&self, pending: &PendingPublication<'_>) -> Result<(), Failure> {
        self.refuse_unknown(pending)?;
        if self.authority.is_none() {
            (self.note)("nothing was verified: this machine has no trust root (--trust, SUTURE_TRUST_DIR)");
        }
        let unread = |error: ChannelError| failure("nothing was published", &error);
        for bundle in pending.bundles().map_err(unread)? {
            self.check_bundle(pending, &bundle.map_err(unread)?)?;
        }
        self.refuse_leaks(pending)
    }

    /// Refuses to publish while an embargo record is unusable, because leaks can't be detected
    /// then. Refusals of public bundles still pass, since nodes need them. So do removals, which
    /// reveal nothing.
    fn refuse_unknown(&self, pending: &PendingPublication<'_>) -> Result<(), Failure> {
        let unread = |error: ChannelError| failure("nothing was published", &error);
        let Some(unknown) = pending.unknown().map_err(unread)? else { return Ok(()) };
        let is_statements =
            |target: &String| target.starts_with("bundle.") && target.ends_with(name::STATEMENTS);
        if !pending.names.iter().all(is_statements) {
            return Err(unread(unknown.error()));
        }
        for bundle in pending.bundles().map_err(unread)? {
            let bundle = bundle.map_err(unread)?;
            if !bundle.is_public || !self.is_refused(pending, &read(&bundle)?, &bundle)? {
                return Err(unread(unknown.error()));
            }
        }
        Ok(())
    }

    /// Checks a new bundle, or new statements about a public one.
    fn check_bundle(&self, pending: &PendingPublication<'_>, bundle: &Bundle) -> Result<(), Failure> {
        let patch = read(bundle)?;
        let lines = match &self.authority {
            Some(authority) => lines(bundle, &authority.root)?,
            None => Lines::default(),
        };
        if bundle.is_public {
            match &self.authority {
                // Only statements are new, and there is no policy to check them against.
                None => return Ok(()),
                Some(_) if self.is_refused(pending, &patch, bundle)? => {
                    // The policy would deny it, and nodes would never learn of the refusal.
                    (self.note)(&format!(
                        "`{}` is public and refused: nodes are told so, and the policy is not asked",
                        bundle.name
                    ));
                    return Ok(());
                }
                Some(_) => {}
            }
        }
        permission::require_complete(&patch, bundle.name.as_ref())?;
        let case = self.facts(&patch, bundle)?;
        if let Some(authority) = &self.authority {
            self.ask(authority, bundle, &patch, &lines, case.as_ref())?;
        }
        if bundle.is_public { Ok(()) } else { self.refuse_early(bundle, case.as_ref()) }
    }

    /// Whether a refusal is in force under this machine's trust root or the published one. An
    /// unverifiable statement by a known principal counts too, because it also stops nodes.
    fn is_refused(
        &self,
        pending: &PendingPublication<'_>,
        patch: &Patch,
        bundle: &Bundle,
    ) -> Result<bool, Failure> {
        let public = pending.public_root().map_err(|error| failure("nothing was published", &error))?;
        for root in self.root().into_iter().chain(public) {
            let lines = lines(bundle, &root)?;
            let verified = verify(&root, patch.digest, lines.envelopes(), self.now);
            let mut unread = verified.unverifiable().filter(|rejected| rejected.principal.is_some());
            if verified.refusals().next().is_some() || unread.next().is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Evaluates the policy for each publisher. One permitted publisher is enough.
    fn ask(
        &self,
        authority: &Authority,
        bundle: &Bundle,
        patch: &Patch,
        lines: &Lines,
        case: Option<&CaseFacts>,
    ) -> Result<(), Failure> {
        let mut refused = None;
        for by in &self.publishers {
            // Leaks are checked separately, whatever the rules say.
            let wanted = Use::Publish { by: by.clone(), encrypted: bundle.embargo_until.is_some(), leaks: 0 };
            let asked = authorize(authority, patch, lines, &wanted, case, self.now);
            let authorization = asked.map_err(|error| {
                let name = bundle.name.as_ref();
                permission::unanswered(&error, name, &statement_file::beside(name))
            })?;
            if authorization.decision.allowed {
                return Ok(());
            }
            refused.get_or_insert((by, authorization));
        }
        Err(not_permitted(bundle, refused.as_ref().map(|(by, authorization)| (by.as_str(), authorization))))
    }

    /// Refuses an unencrypted bundle while it or its case is under embargo.
    fn refuse_early(&self, bundle: &Bundle, case: Option<&CaseFacts>) -> Result<(), Failure> {
        let of_case = case.and_then(|case| case.embargo);
        let until = of_case.max(declared(bundle)).filter(|until| *until > self.moment());
        let Some(until) = until.filter(|_| bundle.embargo_until.is_none()) else { return Ok(()) };
        let (what, help) = if declared(bundle) == Some(until) {
            (
                "it was put into the channel under embargo",
                "wait, or end that with `suture channel reveal` and --early",
            )
        } else {
            (
                "its case is under embargo",
                "add it with --embargo-until and --to, wait, or end the embargo with `suture case classify CASE --embargo-until TIME`",
            )
        };
        Err(Failure::refused(format!("`{}` would be published before its embargo ends", bundle.name))
            .with_code("embargo")
            .why(&format!("{what} until {until}, and the bundle in the channel is not encrypted"))
            .help(format!("{help}; nothing was published")))
    }

    /// The end of a bundle's embargo, or of its case's if that is later. A postponed disclosure is
    /// recorded in the case.
    fn secret_until(&self, patch: &Patch, bundle: &Bundle) -> Result<Option<Moment>, Failure> {
        let of_case = match self.case_of(patch, bundle)? {
            Some(id) => cases::for_rules(self.settings.cases, &id)?.embargo,
            None => None,
        };
        Ok(of_case.max(declared(bundle)))
    }

    /// The facts about a bundle's case, with the bundle's embargo if that ends later.
    fn facts(&self, patch: &Patch, bundle: &Bundle) -> Result<Option<CaseFacts>, Failure> {
        let Some(id) = self.case_of(patch, bundle)? else {
            if let Some(named) = &patch.case {
                (self.note)(&format!(
                    "the case `{}` is not in `{}`: rules about cases don't apply, and its embargo is unknown",
                    named.escape_debug(),
                    self.settings.cases.display()
                ));
            }
            return Ok(None);
        };
        let mut facts = cases::for_rules(self.settings.cases, &id)?;
        facts.embargo = facts.embargo.max(declared(bundle));
        Ok(Some(facts))
    }

    /// The case that a bundle names. A missing record is an error unless `--without-case` allows
    /// it.
    fn case_of(&self, patch: &Patch, bundle: &Bundle) -> Result<Option<CaseId>, Failure> {
        let Some(named) = &patch.case else { return Ok(None) };
        let id = named
            .parse()
            .ok()
            .filter(|id: &CaseId| self.settings.cases.join(id.as_str()).join(CASE).exists());
        if id.is_some() || self.settings.without_case.iter().any(|without| without.as_str() == named) {
            return Ok(id);
        }
        let (case, cases) = (named.escape_debug(), self.settings.cases.display());
        Err(Failure::refused(format!("it is unknown whether `{}` may be public yet", bundle.name))
            .with_code("case-missing")
            .why(&format!("it is for the case `{case}`, whose record, with its embargo, is not in `{cases}`"))
            .help("name the directory of cases with --cases, or say --without-case with that case if there is no record to be had; nothing was published"))
    }

    fn moment(&self) -> Moment {
        Moment::nearest(self.now.as_second())
    }
}

/// The disclosure time that was declared for a bundle.
fn declared(bundle: &Bundle) -> Option<Moment> {
    let until = bundle.embargo_until.max(bundle.declared_until);
    until.map(|until| Moment::nearest(until.as_second()))
}

/// Parses a bundle. Errors name its path in the channel directory.
fn read(bundle: &Bundle) -> Result<Patch, Failure> {
    let is_sealed = matches!(name::Kind::parse(&bundle.target), Ok(name::Kind::Sealed(_)));
    let directory = if is_sealed { "embargo" } else { "content" };
    let path = Path::new(directory).join(if is_sealed { &bundle.name } else { &bundle.target });
    Patch::read(&bundle.content).map_err(|error| permission::unusable(&path, &error))
}

/// The principal that owns `key`, if the key is valid at `now`.
fn owner(authority: &Authority, key: &PublicKey, now: Timestamp) -> Option<String> {
    let (principal, key) = authority.root.key(&KeyId::from(key.fingerprint()))?;
    key.holds(now).then(|| principal.name.clone())
}

fn lines(bundle: &Bundle, root: &TrustRoot) -> Result<Lines, Failure> {
    let Some(statements) = &bundle.statements else { return Ok(Lines::default()) };
    read_lines_for(statements, root).map_err(|error| {
        Failure::refused(format!("the statements about `{}` can't be used", bundle.name))
            .why(&error)
            .help("`suture statements FILE --trust DIR --prune` removes the lines that no key of the trust root has signed; then add it again")
    })
}

fn not_permitted(bundle: &Bundle, refused: Option<(&str, &Authorization)>) -> Failure {
    let failure = Failure::refused(format!("the policy does not let `{}` be published", bundle.name));
    match refused {
        Some((by, authorization)) => failure
            .why(&format!("published by {by}\n{}", lacking(authorization).join("\n")))
            .help("put it in again with what is missing, encrypted with --embargo-until and --recipient, or remove it with `suture channel remove`; nothing was published"),
        None => failure
            .why("none of the keys given belongs to anybody in the trust root, so that nobody publishes it")
            .help("give the key of somebody who may publish with --key as well; nothing was published"),
    }
}

/// Lists the unmet requirements for publishing, and who could meet them. `policy check` can't show
/// these, because it evaluates running.
fn lacking(authorization: &Authorization) -> Vec<String> {
    let mut lines = permission::missing(authorization);
    let missing = authorization.decision.requirements.iter();
    let missing = missing
        .filter(|missing| matches!(missing.state, RequirementState::Missing | RequirementState::Overdue));
    lines.extend(missing.filter(|missing| !missing.could.is_empty()).map(|missing| {
        let people: Vec<&str> =
            missing.could.iter().take(PEOPLE_SHOWN_MAX).map(|person| person.name.as_str()).collect();
        let more = if missing.could.len() > people.len() { " and others" } else { "" };
        format!("{} could be given by {}{more}", missing.rule, people.join(", "))
    }));
    lines
}

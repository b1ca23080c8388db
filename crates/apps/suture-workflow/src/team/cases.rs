//! Keeps a case for each proposal in the author's directory. A failure here doesn't stop the proposal.

use std::path::Path;

use suture_case::Case;
use suture_case::model::Tlp;
use suture_case::names::{CaseId, Role};
use suture_case::values::{Line, List};
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::cases::changes::{Changes, now};
use suture_host::cases::judge::Judge;
use suture_host::cases::store::Store;
use suture_proposal::update::Update;

use super::member::Member;

const CASES: &str = "cases";

impl Member<'_> {
    pub(super) fn open_case(&self, update: &Update) {
        if self.login.directory.join(CASES).join(update.name()).exists() {
            return;
        }
        self.with_case(update, "case.open", |id, store, judge, act| {
            let mut case =
                Case::new(id, Line::fitting(&update.title()), Line::fitting(&update.subject), now()?);
            let rank = |severity: &str| {
                ["low", "medium", "high", "critical"].iter().position(|known| *known == severity)
            };
            let worst = update.holes.values().max_by_key(|hole| rank(&hole.severity));
            let vectors = || worst.into_iter().flat_map(|hole| &hole.vectors);
            case.severity.cvss_v3 = vectors().find_map(|vector| vector.parse().ok());
            case.severity.cvss_v4 = vectors().find_map(|vector| vector.parse().ok());
            case.ids = List::first_of(update.holes.keys().filter_map(|id| id.parse().ok()));
            case.tlp = Tlp::Clear;
            let mut changes = Changes::default();
            changes.assign(&mut case, Role::Author, Some(self.name.parse().map_err(Failure::usage)?));
            changes.open(store, &case, Line::fitting(&self.name), judge, act).map(drop)
        });
    }

    pub(super) fn classify_case(&self, update: &Update, delta: &[u8]) {
        self.with_case(update, "case.classify", |id, store, judge, act| {
            let stored = store.open_to_change(&id)?;
            act.on(stored.subject());
            let (mut case, mut changes) = (stored.case.clone(), Changes::default());
            changes.read_delta(&mut case, Path::new(id.as_str()), delta)?;
            changes.classify(stored, &case, || Ok(Line::fitting(&self.name)), judge, act).map(drop)
        });
    }

    fn with_case(
        &self,
        update: &Update,
        operation: &str,
        work: impl FnOnce(CaseId, &Store<'_>, &Judge, &Act) -> Result<(), Failure>,
    ) {
        let (name, directory) = (update.name(), &self.login.directory);
        let done = Act::within(operation, &|text| self.progress.note(text), |act| {
            let judge = Judge::new(Some(&directory.join("trust")))?;
            work(name.parse().map_err(Failure::usage)?, &Store::at(&directory.join(CASES)), &judge, act)
        });
        if let Err(failure) = done {
            self.progress.note(&format!("the case {name} can't be recorded: {}", failure.in_one_line()));
        }
    }
}

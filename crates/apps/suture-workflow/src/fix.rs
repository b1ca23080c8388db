//! `suture fix`: closes the holes of one machine that has no trust root.

mod keeper;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::Serialize;
use suture_builder::series::cves;
use suture_host::Failure;
use suture_host::processes::{self, Selection};
use suture_host::software::{self, Running};
use suture_host::trust::trust_dir;
use suture_proposal::daemons::Daemon;
use suture_proposal::update::{Fate, Fates, Update, merge};
use suture_proposal::{Authorship, marks};

use self::keeper::Keeper;
pub(crate) use self::keeper::has_patches;
use crate::Voice;
use crate::machine::{daemons, require_root, scripts};
use crate::patches::make::{Maker, obstacle};
use crate::patches::search::Search;
use crate::patches::{Supply, Unchecked};

/// What the user asks for.
pub struct Request<'a> {
    /// A process by its name, unit or id, a package, or a vulnerability. Without one, everything.
    pub target: Option<&'a str>,
    /// Where updates come from.
    pub supply: &'a Supply,
    /// How long a new patch is watched.
    pub probation: Duration,
    /// Whether members of consensus groups are patched too.
    pub members: bool,
}

/// The holes of the chosen processes.
#[derive(Serialize)]
pub struct Survey {
    /// The updates that they lack.
    pub updates: Vec<Finding>,
    /// What nobody can tell about.
    pub unchecked: Unchecked,
    #[serde(skip)]
    running: Vec<Running>,
}

/// One update on this machine.
#[derive(Serialize)]
pub struct Finding {
    /// The update.
    #[serde(flatten)]
    pub update: Update,
    /// The processes that lack it, by name.
    pub processes: BTreeMap<String, Vec<i32>>,
    /// The packages of this machine to upgrade.
    pub packages: BTreeSet<String>,
    /// What has become of its vulnerabilities. Those that are missing have yet to be built.
    pub fates: Fates,
}

impl Finding {
    /// Whether there is something to build or to apply.
    pub fn is_due(&self) -> bool {
        self.update.holes.keys().any(|id| !self.fates.contains_key(id))
    }

    /// Whether a vulnerability is open.
    pub fn is_open(&self) -> bool {
        self.is_due() || self.fates.values().any(|fate| matches!(fate, Fate::Open(_)))
    }

    fn daemons(&self) -> Vec<Daemon> {
        self.processes.iter().map(|(name, pids)| daemons::describe(name, pids)).collect()
    }
}

/// The processes that a word chooses.
fn chosen(word: &str) -> Vec<i32> {
    let (none, own) = (Selection::default, vec![word.to_owned()]);
    let ways = [
        Selection { pids: Vec::from_iter(word.parse().ok()), ..none() },
        Selection { names: own.clone(), ..none() },
        Selection { units: own, ..none() },
    ];
    ways.iter().flat_map(processes::chosen).flatten().collect()
}

fn names(word: &str) -> BTreeSet<String> {
    daemons::by_name(&chosen(word)).into_keys().collect()
}

/// Waits for services that are starting, and returns the processes that still run a script then.
///
/// No event tells when a daemon has loaded its libraries, or whether a script is going to become one.
fn await_start(word: Option<&str>) -> Result<Vec<i32>, Failure> {
    const LOADING: Duration = Duration::from_secs(2);
    const START_SCRIPT: Duration = Duration::from_secs(15);
    let look = || -> Result<_, Failure> {
        let named = word.map(chosen).filter(|pids| !pids.is_empty());
        let is_named = named.is_some();
        let pids = named.map_or_else(processes::all, Ok)?;
        let is_script = |pid: &i32| scripts::runs_script(*pid) && (is_named || scripts::leads_service(*pid));
        Ok((pids.iter().copied().filter(is_script).collect::<Vec<_>>(), pids))
    };
    let youngest = |pids: &[i32]| pids.iter().copied().filter_map(suture_os::process::age).min();
    std::thread::sleep(LOADING.saturating_sub(youngest(&look()?.1).unwrap_or(LOADING)));
    let (first, began) = (look()?.0, Instant::now());
    let mut now = first.clone();
    while youngest(&now).is_some_and(|age| age.max(began.elapsed()) < START_SCRIPT) {
        std::thread::sleep(Duration::from_millis(100));
        now = look()?.0;
    }
    // A process keeps its age when a script makes way for the daemon.
    if now != first {
        std::thread::sleep(LOADING);
    }
    Ok(now)
}

impl Request<'_> {
    /// Lists the holes, and changes no process.
    pub fn survey(&self, voice: &dyn Voice) -> Result<Survey, Failure> {
        require_root("fix")?;
        let scripts = await_start(self.target)?;
        let (names, mut all) =
            (self.target.map(names).unwrap_or_default(), daemons::by_name(&processes::all()?));
        // The agent knows processes by their names, so all with that name get the patch.
        all.retain(|name, _| names.is_empty() || names.contains(name));
        let mut running = software::services(&all.into_values().flatten().collect::<Vec<_>>());
        let word = self.target.filter(|_| names.is_empty());
        if let Some(word) =
            word.filter(|word| cves(word).is_empty() && !word.to_ascii_uppercase().starts_with("GHSA-"))
        {
            running.retain(|own| own.service.has(word));
            if running.is_empty() {
                return Err(Failure::by_target(format!("`{word}` is no running process, unit or package"))
                    .with_code("gone")
                    .help("`suture fix --dry-run` lists all that is exposed"));
            }
        }
        let mut search = Search::default();
        for pid in scripts {
            let name = format!("{} ({pid})", suture_os::process::name(pid));
            search.unchecked.add(&name, "it runs a script, of which only the interpreter is checked");
        }
        search.refresh(voice);
        let mut updates = search.updates(
            &running.iter().map(|own| &own.service).collect::<Vec<_>>(),
            self.supply,
            voice,
        )?;
        updates.retain(|update| word.is_none_or(|word| update.is_called(word)));
        if let Some(id) =
            word.filter(|word| updates.is_empty() && running.iter().all(|own| !own.service.has(word)))
        {
            search.unchecked.add(id, "no waiting update names it, so it is fixed here, not in these programs, or without a fix so far");
        }
        let keeper = Keeper::read()?;
        let updates = updates.into_iter().map(|update| self.finding(update, &running, &keeper)).collect();
        Ok(Survey { updates, unchecked: search.unchecked, running })
    }

    fn finding(&self, update: Update, running: &[Running], keeper: &Keeper) -> Finding {
        let concerned = || running.iter().filter(|own| update.concerns(&own.service));
        let processes = daemons::by_name(&concerned().flat_map(|own| own.pids.clone()).collect::<Vec<_>>());
        let (files, builds) =
            (concerned().filter(|own| !own.in_container).flat_map(|own| &own.service.files), update.builds());
        let packages = files
            .filter(|file| builds.contains(&file.build))
            .filter_map(|file| Some(file.package()?.name.clone()))
            .collect();
        let mut finding = Finding { update, processes, packages, fates: Fates::new() };
        if let Some(fates) = keeper.in_force(&finding.update, &finding.daemons()) {
            return Finding { fates, ..finding };
        }
        let member =
            finding.daemons().into_iter().find(|own| !self.members && !daemons::groups(own).is_empty());
        let grouped = member.map(|own| {
            format!("{} may be in a consensus group, whose margin only `suture propose` keeps; --members patches it anyway", own.name)
        });
        let mut tried = BTreeSet::new();
        for (target, step) in finding
            .update
            .targets
            .iter()
            .flat_map(|target| target.steps.iter().map(move |step| (target, step)))
        {
            match obstacle(target, step, self.supply).or(grouped.clone()) {
                Some(why) => merge(&mut finding.fates, step.all(&Fate::Open(why))),
                None => tried.extend(step.holes.clone()),
            }
        }
        finding.fates.retain(|id, _| !tried.contains(id));
        finding
    }

    /// Refuses a machine whose policy asks for a review.
    pub fn require_ungoverned() -> Result<(), Failure> {
        trust_dir::find(None).map_or(Ok(()), |directory| {
            Err(Failure::refused("this machine takes only reviewed patches")
                .why(&format!("it has the trust root `{}`", directory.display()))
                .help("`suture propose` makes one, and `suture fix --dry-run` lists the holes"))
        })
    }

    /// Builds and applies each update that is due, and waits for the end of its probation.
    pub fn carry_out(&self, survey: &mut Survey, voice: &dyn Voice) -> Result<(), Failure> {
        for finding in survey.updates.iter_mut().filter(|own| own.is_due()) {
            let update = &finding.update;
            let (bundle, fates) = if let Some(kept) = Keeper::read()?.bundle_for(update) {
                kept
            } else {
                let maker = Maker {
                    supply: self.supply,
                    marks: marks::of(update, self.members),
                    local: &survey.running,
                    is_reviewed: false,
                    voice,
                };
                let made = maker.make(update)?;
                if made.deltas.is_empty() {
                    finding.fates = made.fates;
                    continue;
                }
                let bundle = made.bundle(
                    update,
                    &self.supply.accepted,
                    Authorship { by: "root", in_group: self.members, ..Authorship::default() },
                );
                (bundle.map_err(|why| Failure::unexpected("no bundle can be made").why(&why))?, made.fates)
            };
            // They may have been restarted during the builds.
            let mut now = daemons::by_name(&processes::all()?);
            finding
                .processes
                .iter_mut()
                .for_each(|(name, pids)| *pids = now.remove(name).unwrap_or_default());
            voice.step(&format!("applying {}, and watching it for {:?}", update.name(), self.probation));
            let refusal =
                Keeper::locked()?.keep(&update.name(), &bundle, &finding.daemons(), self.probation, voice)?;
            finding.fates = keeper::settled(fates, refusal.as_deref());
        }
        Ok(())
    }
}

/// Takes back the patches that a word names, or all. Returns their titles.
pub fn undo(target: Option<&str>, is_dry: bool, voice: &dyn Voice) -> Result<Vec<String>, Failure> {
    require_root("fix")?;
    let names = target.map(names).unwrap_or_default();
    let is_meant = |update: &Update, own: &[String]| {
        target.is_none_or(|word| {
            update.is_called(word) || own.iter().any(|name| name == word || names.contains(name))
        })
    };
    if is_dry { Keeper::read() } else { Keeper::locked() }?.remove(&is_meant, is_dry, voice)
}

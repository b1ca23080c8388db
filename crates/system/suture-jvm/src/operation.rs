//! Decides from a JVM's record which patches it is to have, and has its agent switch to them.

use std::time::{Duration, Instant, SystemTime};

use suture_delta::Delta;
use suture_delta::jvm::Condition;

use crate::process::Jvm;
use crate::record::{Listing, OldCode, Patch, Record, Trace};
use crate::refusal::{RESTART, Refusal};
use crate::request;

/// How long a JVM may take for a switch.
const SWITCH_MAX: Duration = Duration::from_mins(1);
/// The same for counting frames. A stopped JVM must not hold up a listing, so its last count then stands.
const COUNT_MAX: Duration = Duration::from_secs(1);
/// The same for an audit.
const READ_MAX: Duration = Duration::from_secs(10);
/// The objects of the requests that were under way during a switch have so long to become unreachable.
const SETTLING: Duration = Duration::from_millis(300);

/// The state to reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The patch is in the process, and on unless it is dark.
    Apply {
        /// Whether the old code goes on running.
        dark: bool,
    },
    /// It is on, or off.
    Toggle(bool),
    /// It is gone.
    Revert,
}

/// A patch, as the user names it.
#[derive(Debug, Clone, Copy)]
pub struct Wanted<'w> {
    /// Its id, or the beginning of that. An empty one names all patches.
    pub id: &'w str,
    /// Its delta, unless only the id is known.
    pub delta: Option<&'w Delta>,
}

/// An operation on one JVM. All its patches switch at once.
#[derive(Debug, Clone, Copy)]
pub struct Order<'o> {
    /// The state to reach.
    pub goal: Goal,
    /// The patches.
    pub wanted: &'o [Wanted<'o>],
    /// With `Some`, the other patches of the same jars go, except those with these ids.
    pub replace: Option<&'o [String]>,
    /// The name of the user.
    pub by: &'o str,
    /// How long to wait for a JVM that is starting, or that another `suture` works on.
    pub timeout: Duration,
}

/// An operation that has reached its goal.
#[derive(Debug, Clone, Default)]
pub struct Done {
    /// The ids of the patches that it was about.
    pub ids: Vec<String>,
    /// How long the JVM took for the switch, which includes its stop. `None` if nothing was to do.
    pub micros: Option<u64>,
    /// The patches that have made way.
    pub replaced: Vec<Patch>,
}

/// The patches that a JVM is to have.
struct Plan {
    listing: Listing,
    done: Done,
    /// The deltas that its agent lacks, by their ids.
    fitted: Vec<(String, Delta)>,
}

impl Jvm {
    /// Its patches, each with its old code. If there were old frames or objects, the agent counts them again.
    pub fn patches(&self) -> Result<Vec<(Patch, Vec<OldCode>)>, Refusal> {
        let mut record = self.record()?;
        let deadline = Instant::now() + COUNT_MAX;
        if (record.has_frames() || record.has_old_objects() || record.watches_reflection())
            && self.ask(&request::count(record.serial), deadline, COUNT_MAX).is_ok()
        {
            record = self.record()?;
        }
        let patches = &record.listing.patches;
        let is_patched =
            |class: &String| patches.iter().any(|patch| patch.is_on && patch.hosts.contains(class));
        let loaded = std::cell::LazyCell::new(|| self.loaded_classes());
        let may_run = |class: &String| loaded.as_ref().map_or(true, |loaded| loaded.contains(class));
        let with_old_code = |patch: &Patch| {
            let copies = patch.is_on.then(|| self.copies(&patch.id, &patch.prints)).into_iter().flatten();
            let copies = copies.filter(|(_, class)| !is_patched(class) && may_run(class));
            let copies =
                copies.map(|(jar, class)| OldCode::Copy(class.replace('/', "."), jar.name().to_owned()));
            (patch.clone(), record.old_code(patch).into_iter().chain(copies).collect())
        };
        Ok(patches.iter().map(with_old_code).collect())
    }

    /// The shaded copies of the classes that its patches for one jar replace, whether or not they are loaded.
    pub fn shaded_copies(&self, build: &str) -> Vec<String> {
        let patches = self.record().map_or_default(|record| record.listing.patches);
        let on = || patches.iter().filter(|patch| patch.is_on);
        let copies =
            on().filter(|patch| patch.build_id == build).flat_map(|own| self.copies(&own.id, &own.prints));
        copies
            .map(|(_, class)| class)
            .filter(|class| on().all(|patch| !patch.hosts.contains(class)))
            .collect()
    }

    /// Has the agent read the patched classes from the JVM. [`Self::patches`] then tells of those that lack their fix.
    /// Returns those that have it, and another agent's code besides.
    pub fn read_back(&self) -> Result<Vec<String>, Refusal> {
        let record = self.record()?;
        if record.listing.patches.iter().any(|patch| patch.is_on) {
            micros(&self.ask(&request::count(record.serial), Instant::now() + READ_MAX, READ_MAX)?)?;
        }
        Ok(self.record()?.extended)
    }

    /// The ids of its patches, without attaching.
    pub fn patch_ids(&self) -> Result<Vec<String>, Refusal> {
        Ok(self.record()?.listing.patches.into_iter().map(|patch| patch.id).collect())
    }

    /// How a patch of the process differs from the delta with its id.
    pub fn difference(&self, patch: &Patch, delta: &Delta) -> Option<String> {
        let listing = self.record().ok()?.listing;
        let delta = listing.with_fresh_names(delta);
        let classes = delta.meta.kind.classes()?;
        let is_same = classes.hosts.iter().map(|host| &host.name).eq(&patch.hosts)
            && classes.added.iter().all(|own| {
                listing.has_class(&own.name, delta.content(own.content).unwrap_or_default()) == Some(true)
            });
        (!is_same).then(|| format!("the patch {:.16} has other classes than its delta", patch.id))
    }

    /// The conditions for which it would refuse a delta, or stay unprotected. Nothing is switched.
    pub fn obstacles(&self, delta: &Delta) -> Result<Vec<Condition>, Refusal> {
        let mut listing = Listing::default();
        let (patch, delta) = self.admit("trial", delta, &mut listing)?;
        let others = self.record()?.listing.patches;
        let mut others =
            others.iter().filter(|other| other.build_id != patch.build_id).flat_map(|other| &other.hosts);
        if let Some(host) = others.find(|host| patch.hosts.contains(host)) {
            return Ok(vec![crate::fit::certain(host, "is changed by the patch of another jar")]);
        }
        listing.patches.push(patch);
        let request = request::trial(request::change(self.record()?.serial, &listing, &[("trial", &delta)])?);
        let answer = self.ask(&request, Instant::now() + READ_MAX, SWITCH_MAX)?;
        let Some(indices) = answer.strip_prefix("holding") else {
            return micros(&answer).map(|_| Vec::new());
        };
        let all = request::conditions(&delta);
        Ok(indices.split(' ').filter_map(|index| all.get(index.parse::<usize>().ok()?)).cloned().collect())
    }

    /// Carries out an order.
    pub fn operate(&self, order: &Order<'_>) -> Result<Done, Refusal> {
        let deadline = Instant::now() + order.timeout;
        loop {
            match self.try_once(order, deadline) {
                Err(refusal) if refusal.is_waited_for() && Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(10));
                }
                ended => return ended,
            }
        }
    }

    fn try_once(&self, order: &Order<'_>, deadline: Instant) -> Result<Done, Refusal> {
        let (record, start) = (self.record()?, Instant::now());
        let Plan { listing, mut done, fitted } = self.plan(&record, order)?;
        // Reading the other jars must not use up the time that the JVM has to answer.
        let deadline = deadline + start.elapsed();
        // Applying again also reaches a class that was loaded during an earlier switch.
        let has_missed = |patch: &Patch| {
            done.ids.contains(&patch.id)
                && record.old_code(patch).iter().any(|own| matches!(own, OldCode::Class(_)))
        };
        if listing.patches == record.listing.patches && !listing.patches.iter().any(has_missed) {
            return Ok(done);
        }
        record.check_conditions(&listing)?;
        let deltas: Vec<_> = fitted.iter().map(|(id, delta)| (id.as_str(), delta)).collect();
        let answer = self.ask(&request::change(record.serial, &listing, &deltas)?, deadline, SWITCH_MAX)?;
        done.micros = Some(micros(&answer)?);
        if matches!(order.goal, Goal::Apply { dark: false } | Goal::Toggle(true))
            && let Some(record) = self.record().ok().filter(Record::has_old_objects)
        {
            std::thread::sleep(SETTLING);
            // If that fails, the objects still count.
            let _ = self.ask(&request::search(record.serial), Instant::now() + READ_MAX, READ_MAX);
        }
        Ok(done)
    }

    fn plan(&self, record: &Record, order: &Order<'_>) -> Result<Plan, Refusal> {
        let (mut listing, mut done, mut fitted) = (record.listing.clone(), Done::default(), Vec::new());
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        for wanted in order.wanted {
            let has_it = listing.patches.iter().any(|patch| patch.id.starts_with(wanted.id));
            match (order.goal, wanted.delta) {
                (Goal::Apply { .. }, Some(delta)) if !has_it => {
                    let (patch, delta) = self.admit(wanted.id, delta, &mut listing)?;
                    listing.traces.entry(patch.id.clone()).or_insert_with(|| Trace::of(&patch, &delta));
                    fitted.push((patch.id.clone(), delta));
                    listing.patches.push(Patch { changed_at: now, by: order.by.to_owned(), ..patch });
                }
                (Goal::Revert, _) if !has_it && (wanted.id.is_empty() || wanted.delta.is_some()) => {
                    done.ids.push(wanted.id.to_owned());
                }
                _ if !has_it => return Err(Refusal::not_applied()),
                _ => {}
            }
            for patch in listing.patches.iter_mut().filter(|patch| patch.id.starts_with(wanted.id)) {
                let is_on = match order.goal {
                    Goal::Apply { dark } => !dark || patch.is_on,
                    Goal::Toggle(is_on) => is_on,
                    Goal::Revert => false,
                };
                patch.changed_at = if is_on == patch.is_on { patch.changed_at } else { now };
                (patch.is_on, patch.was_on) = (is_on, patch.was_on || is_on);
                done.ids.push(patch.id.clone());
            }
        }
        let (own, others): (Vec<_>, Vec<_>) =
            listing.patches.iter().cloned().partition(|patch| done.ids.contains(&patch.id));
        let makes_way = |other: &Patch| {
            order.replace.is_some_and(|stay| !stay.contains(&other.id))
                && own.iter().any(|patch| patch.build_id == other.build_id)
                && own.iter().all(|patch| !patch.bases.contains(&other.id))
        };
        done.replaced = others.into_iter().filter(makes_way).collect();
        for (id, trace) in &mut listing.traces {
            if done.replaced.iter().any(|gone| gone.id == *id || trace.successors.contains(&gone.id)) {
                trace.successors.extend(done.ids.iter().cloned());
            }
        }
        listing.patches.retain(|patch| {
            !done.replaced.contains(patch) && (order.goal != Goal::Revert || !own.contains(patch))
        });
        check_order(&listing.patches)?;
        Ok(Plan { listing, done, fitted })
    }
}

/// Each patch needs its bases, and shares a class only with them.
fn check_order(patches: &[Patch]) -> Result<(), Refusal> {
    for (index, patch) in patches.iter().enumerate() {
        let below = &patches[..index];
        let is_there = |id: &&String| below.iter().any(|own| own.id == **id && (own.is_on || !patch.is_on));
        if let Some(base) = patch.bases.iter().find(|id| !is_there(id)) {
            let why = format!("the patch {:.16} lies on {base:.16}, which would be missing or off", patch.id);
            return Err(Refusal::new("order", why, "apply a base first, and revert it last"));
        }
        for other in below.iter().filter(|other| !patch.bases.contains(&other.id)) {
            if let Some(host) = other.hosts.iter().find(|host| patch.hosts.contains(host)) {
                let why = format!("the patch {:.16} changes {} too", other.id, host.replace('/', "."));
                return Err(Refusal::new(
                    "order",
                    why,
                    "make a delta with both fixes: with --base, or for `apply --replace`",
                ));
            }
        }
    }
    Ok(())
}

/// How long a switch took, as the agent answers.
pub(crate) fn micros(answer: &str) -> Result<u64, Refusal> {
    let (word, rest) = answer.split_once(' ').unwrap_or((answer, ""));
    let why = rest.escape_debug().to_string().replace("\\'", "'");
    Err(match word {
        "done" => return Ok(rest.parse().unwrap_or(0)),
        "another-surgeon" => Refusal::another_patcher(),
        "not-applied" => Refusal::not_applied(),
        "foreign-code" => Refusal::new(
            "foreign-code",
            why,
            "take out the agent that rewrites the class, or restart the process with the fixed jar",
        ),
        "busy" => Refusal::new(
            "busy",
            why,
            "try again with less load or a longer --timeout, or restart the process with the fixed jar",
        ),
        "foreign-data" => Refusal::new(
            "foreign-data",
            why,
            "restart the process with the fixed jar; for a new field, --value can name a method that computes it",
        ),
        "newer-data" => Refusal::new(
            "foreign-data",
            why,
            "try again when those objects are gone, or restart the process; until then it keeps the patch",
        ),
        "unresolved-symbol" => Refusal::new("unresolved-symbol", why, RESTART),
        "no-resources" => Refusal::new("no-resources", why, "raise its limit of open files, and try again"),
        _ => Refusal::new("unsupported", why, RESTART),
    })
}

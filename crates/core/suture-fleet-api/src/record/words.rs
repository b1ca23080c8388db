//! Names the records of the log, and says in one sentence what each means.

use suture_rollout::{Action, Alarm, Desired, Event, Point, Progress, Request};

use super::{Record, RolloutRecord, SERVER};
use crate::act::{Command, Steering};
use crate::recovery::Recovered;

impl Record {
    /// The name of its entry.
    pub fn kind(&self) -> String {
        let name = match self {
            Self::Acted { act, .. } => return format!("operator.{}", act.command.name()),
            Self::Refused { .. } => "operator.refused",
            Self::Uploaded { .. } => "operator.upload",
            Self::Scanned { .. } => "operator.scan",
            Self::Led { .. } => "server.lead",
            Self::EntriesLost(..) => "server.entries-lost",
            Self::Recovered(..) => "server.recovered",
            Self::Joined { .. } | Self::Admitted { .. } => "node.join",
            Self::Placed(_) => "node.place",
            Self::Ended(_) => "node.end",
            Self::Kept(_) => "node.keep",
            Self::Runs { .. } => "node.runs",
            Self::PoolClosed { .. } => "node.pool-closed",
            Self::Cloned { .. } => "node.cloned",
            Self::Alone(_) => "node.alone",
            Self::Audited { .. } => "node.audit",
            Self::Draining { .. } => "node.drain",
            Self::Restored(_) => "node.restore",
            Self::KeyExpires { .. } => "server.key-expires",
            Self::DrillOverdue { .. } => "drill.overdue",
            Self::Rollout(_, record) => return format!("rollout.{}", record.kind()),
        };
        name.to_owned()
    }

    /// One sentence, or `None` for bookkeeping.
    pub fn text(&self) -> Option<String> {
        Some(match self {
            Self::Led { server, .. } => format!("server {server} leads"),
            Self::Acted { by, role, act } => {
                let separator = if act.reason.is_empty() { "" } else { ": " };
                format!("{by} ({role}) {}{separator}{}", command(&act.command), act.reason)
            }
            Self::Refused { by: Some(by), command, why, .. } => {
                format!("{by} was refused `{command}`: {why}")
            }
            Self::Refused { by: None, why, .. } => why.clone(),
            Self::Scanned { by, builds, .. } => {
                format!("{by} scanned {builds} build{}", if *builds == 1 { "" } else { "s" })
            }
            Self::Runs { node, subject } => format!("{node} runs {subject}"),
            Self::Joined { node, .. } | Self::Admitted { node, .. } => format!("{node} joined"),
            Self::Placed(placed) => format!("{} runs on {}", placed.node.name, placed.place.host),
            Self::Ended(node) => format!("{node} has ended"),
            Self::Kept(node) => format!("{} keeps the region, labels and groups that it had", node.name),
            Self::PoolClosed { pool, .. } => format!(
                "a machine can't join the pool {pool}, and gets no patches: its token has expired or is \
                 used up; make one with `suture fleet invite {pool} --count N`"
            ),
            Self::Cloned { node, machines } => cloned(node, machines),
            Self::Alone(node) => format!("only one machine reports as {node} again"),
            Self::Uploaded { by, bundle, title, .. } => {
                format!("{by} uploaded bundle {bundle:.12} ({title})")
            }
            Self::Audited { node, audit } => format!("{node} has drift: {}", audit.drift.first()?),
            Self::Draining { node, .. } => format!("{node} is drained"),
            Self::Restored(node) => format!("{node} has its traffic again"),
            Self::EntriesLost(node, _) => format!("the database has lost entries that {node} has seen"),
            Self::Recovered(node, part) => format!("{node} has given back {}", recovered(part)?),
            Self::KeyExpires { principal, key, at } => format!(
                "the key {key} of {principal} expires at {at:.0}, and its statements stop counting then; \
                 extend it, or sign again what `suture fleet signer {principal}` lists"
            ),
            Self::DrillOverdue { scenario, due } => {
                format!("the drill {scenario} was due at {due:.0}; run it with `suture drill run --due`")
            }
            Self::Rollout(_, record) => record.text()?,
        })
    }
}

impl RolloutRecord {
    fn kind(&self) -> &'static str {
        match self {
            Self::Created(_) => "plan",
            Self::Operated { .. } => "operated",
            Self::Judged { .. } => "verdict",
            Self::Event(event) => match event {
                Event::LeaderChanged(_) => "lead",
                Event::Joined(_)
                | Event::Retired(_)
                | Event::Forgotten(_)
                | Event::Seated(..)
                | Event::Replaced(_)
                | Event::Recognized(_) => "member",
                Event::Accepted(_) => "request",
                Event::Ordered(..) | Event::Recalled(_) | Event::OrderExpired(_) => "order",
                Event::Activation(_) => "activation",
                Event::Confirmed(_) => "confirm",
                Event::AttemptFailed(..) => "attempt-failed",
                Event::StageStarted(_) => "stage",
                Event::Soaked(_) => "soak",
                Event::GatesWaived(_) | Event::GateFailed(..) | Event::GateRecovered(_) => "gate",
                Event::Raised(..) | Event::Exposed(..) => "alarm",
                Event::Fixed(..) | Event::Gone(..) => "node",
                Event::Protected(_) | Event::Released(_) => "protected",
                Event::PatchRetired(_) => "retired",
                Event::Acknowledged(..) => "acknowledged",
                Event::RollbackStarted(_) => "rolling-back",
                Event::RollbackFinished => "rolled-back",
                Event::Completed => "completed",
            },
        }
    }

    fn text(&self) -> Option<String> {
        match self {
            Self::Created(_) => None,
            Self::Event(transition) => event(transition),
            Self::Judged { gate, text } => Some(format!("gate {gate}: {text}")),
            Self::Operated { node, desired, pause_us, notes } => {
                let done = match desired {
                    Desired::On => "runs the patch",
                    Desired::Dark => "has the patch dark",
                    Desired::Off => "switched the patch off",
                    Desired::Removed => "removed the patch",
                };
                let pause = pause_us
                    .filter(|us| *us > 0)
                    .map(|us| format!(", after a pause of {:.2} ms", f64::from(us) / 1000.0));
                let first = format!("{node} {done}{}", pause.unwrap_or_default());
                Some([&[first], notes.as_slice()].concat().join("; "))
            }
        }
    }
}

/// Says that several machines have one identity, and what to do.
pub fn cloned(node: &str, machines: &[String]) -> String {
    let which = if machines.is_empty() { String::new() } else { format!(" ({})", machines.join("; ")) };
    format!(
        "two machines report with the identity of {node}{which}, so neither counts as protected; \
         give the clone a token for another name, from `suture fleet invite`"
    )
}

fn event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Accepted(signed) if signed.by == SERVER && signed.request == Request::Pause => {
            format!("the server paused the rollout: {}", signed.reason)
        }
        Event::OrderExpired(node) => {
            format!("{node} follows the standing rule, and gets a new order if it lacks the patch")
        }
        Event::Replaced(node) => format!("{node} starts afresh, because a machine has taken its name"),
        Event::Recognized(node) => format!("{node} has what it had before, and continues from there"),
        Event::AttemptFailed(node, why) => format!("{node} didn't get the patch: {why}"),
        Event::StageStarted(stage) => format!("stage {} began", stage.saturating_add(1)),
        Event::Soaked(time) if time.is_zero() => "the stage has all of its nodes, and soaks".to_owned(),
        Event::GatesWaived(gates) => {
            let names: Vec<_> = gates.iter().map(String::as_str).collect();
            format!("the stage ended without a pass of these gates: {}", names.join(", "))
        }
        Event::GateFailed(gate, _) => format!("gate {gate} failed"),
        Event::GateRecovered(gate) => format!("gate {gate} passes again"),
        Event::Raised(_, Action::Tell, text) | Event::Exposed(_, _, text) => format!("warning: {text}"),
        Event::Protected(node) => format!("{node} is protected again"),
        Event::Fixed(node, true) => format!("{node} runs a build with the fix, and needs no patch"),
        Event::Fixed(node, false) => format!("{node} no longer runs only builds with the fix"),
        Event::Gone(node, true) => format!("{node} has long been silent, and is no longer waited for"),
        Event::Gone(node, false) => format!("{node} reports again"),
        Event::PatchRetired(true) => "the patch retired: all nodes run builds with the fix".to_owned(),
        Event::PatchRetired(false) => "the patch is needed again".to_owned(),
        Event::Raised(Alarm::Workload(_), _, text) => text.clone(),
        Event::Released(workload) => {
            format!("new processes of {workload} get the patch again, because they fail without it too")
        }
        Event::Raised(_, Action::Hold, text) => format!("the rollout waits for an operator, because {text}"),
        Event::Raised(_, Action::RollBack, text) => format!("the patch is rolled back, because {text}"),
        Event::Acknowledged(_, text) => format!("also acknowledged: {text}"),
        Event::RollbackStarted(0) => "the rollback of all stages began".to_owned(),
        Event::RollbackStarted(stage) => format!("the rollback from stage {} began", stage.saturating_add(1)),
        Event::RollbackFinished => "the rollback finished on every node".to_owned(),
        Event::Completed => "the rollout completed".to_owned(),
        Event::Activation(Point { at, progress, .. }) => match progress {
            Progress::Arming => format!("the nodes are being armed for {at}"),
            Progress::Committed => {
                format!("the new rule takes effect at {at}, unless it is called off before")
            }
            Progress::Decided => {
                format!("the new rule takes effect at {at}, and can no longer be called off")
            }
            Progress::CallingOff => format!("the group is told to call off the activation at {at}"),
            Progress::CalledOff => format!("the activation at {at} is off"),
            Progress::Active => format!("the new rule is active since {at}"),
        },
        _ => return None,
    })
}

fn recovered(part: &Recovered) -> Option<String> {
    Some(match part {
        Recovered::Amendment(act) if let Command::Amend(amendment) = &act.command => {
            format!("a signature on a change of the trust root: {}", amendment.summary)
        }
        Recovered::Revocation(node) => format!("the revocation of {node}"),
        Recovered::Rule(rollout, _) => format!("the standing rule of {rollout}"),
        _ => return None,
    })
}

fn command(command: &Command) -> String {
    match command {
        Command::Login => "logged in".to_owned(),
        Command::Create { bundle, .. } => format!("planned the rollout of bundle {bundle:.12}"),
        Command::Steer { request, .. } => steering(request),
        Command::Invite { node, .. } => format!("invited {}", node.name),
        Command::InvitePool { pool, expires, count, .. } => {
            format!("invited up to {count} machines to the pool {}, until {expires:.0}", pool.name)
        }
        Command::RevokePool(pool) => format!("revoked the tokens of the pool {pool}"),
        Command::Label(node) => format!("changed the labels of {}", node.name),
        Command::Revoke(node) => format!("revoked the certificates of {node}"),
        Command::Retire(node) => format!("retired {node}"),
        Command::IssueToken { role, expires, .. } => format!("made a token as {role}, until {expires:.0}"),
        Command::RevokeTokens(principal) => format!("revoked the tokens of {principal}"),
        Command::Propose(proposal) => format!("reports {}; {}", proposal.title, proposal.state()),
        Command::Search(search) => format!("scanned {} builds for updates", search.builds.len()),
        Command::Amend(amendment) => format!("signed a change of the trust root: {}", amendment.summary),
        Command::Acknowledge => "acknowledged the loss of entries".to_owned(),
        Command::Audit => "asked for an audit of all nodes".to_owned(),
        Command::ScheduleDrill { scenario, schedule: Some(schedule) } => {
            format!("scheduled the drill {scenario} for {:?} in {}", schedule.cron, schedule.zone)
        }
        Command::ScheduleDrill { scenario, schedule: None } => {
            format!("removed the schedule of the drill {scenario}")
        }
        Command::ReportDrill(report) => {
            format!("ran the drill {}: {}, score {}", report.scenario, report.outcome, report.score)
        }
    }
}

fn steering(request: &Steering) -> String {
    match request {
        Steering::Start => "started the rollout".to_owned(),
        Steering::Pause => "paused the rollout".to_owned(),
        Steering::Hold => "held the rollout at this stage".to_owned(),
        Steering::Resume => "resumed the rollout".to_owned(),
        Steering::Promote(stage) => format!("promoted stage {stage}"),
        Steering::Waive(gate) => format!("waived gate {gate}"),
        Steering::Abort => "aborted the rollout".to_owned(),
        Steering::RollBack(1) => "ordered a rollback".to_owned(),
        Steering::RollBack(stage) => format!("ordered a rollback from stage {stage}"),
        Steering::Skip(node) => format!("skipped {node}"),
        Steering::Retry(node) => format!("had {node} tried again"),
        Steering::Rescue(nodes) => format!("sent the patch as a rescue to {}", nodes.join(", ")),
        Steering::RollBackNow => "ordered a rollback that waits for no group".to_owned(),
        Steering::Arm(terms) => format!("armed the group for {}", terms.point()),
        Steering::Activate(terms) => format!("approved the activation at {}", terms.point()),
        Steering::CallOff => "called the activation off".to_owned(),
        Steering::Replace { .. } => "replaced the plan".to_owned(),
    }
}

//! `suture rollout …`: dispatches the subcommands, and steers rollouts.

mod consensus;
pub(super) mod create;
mod fit;
mod gates;
pub(super) mod plan;
mod status;
mod watch;

use serde_json::json;
use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::view::RolloutView;
use suture_host::Failure;
use suture_text::page::{INDENT, Page, Tone, clean, listed};
use suture_transport::OperatorClient;

use super::connection::{Connection, document};
use crate::args::rollout::{MemberArgs, PointArgs, RolloutArgs, RolloutCommand, RolloutName, SteerCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &RolloutArgs, console: &Console) -> Result<Exit, Failure> {
    let connect = || Connection::new(&args.connection, console);
    match &args.command {
        RolloutCommand::Check { plan, fit } => plan::check(plan, fit, &args.connection, console),
        RolloutCommand::Create(args) => create::run(&connect()?, args, console),
        RolloutCommand::Upload { bundle, statements } => {
            create::upload(&connect()?, bundle, statements.as_deref(), console)
        }
        RolloutCommand::List => {
            let rollouts = connect()?.ask(OperatorClient::fleet)?.rollouts;
            console
                .answer(&document(json!({ "rollouts": rollouts })), |look| status::list(&rollouts, look))?;
            Ok(Exit::Done)
        }
        RolloutCommand::Status(rollout) => {
            let server = connect()?;
            let view = by_any_name(&server, rollout, console, &|rollout| view(&server, rollout))?;
            console.answer(&document(&view), |look| status::text(&view, look, status::Detail::Full))?;
            Ok(Exit::Done)
        }
        RolloutCommand::Watch(rollout) => {
            let server = connect()?;
            let name =
                by_any_name(&server, rollout, console, &|rollout| view(&server, rollout))?.summary.name;
            watch::run(server, &RolloutName { name }, args.connection.timeout, console)
        }
        RolloutCommand::Steer(command) => {
            let server = connect()?;
            by_any_name(&server, &command.args().rollout, console, &|rollout| {
                steer(&server, command, rollout, console)
            })
        }
    }
}

/// If no rollout has the name, it may be the package or a vulnerability of a proposal, as for `suture approve`.
fn by_any_name<T>(
    server: &Connection<'_>,
    given: &RolloutName,
    console: &Console,
    run: &dyn Fn(&RolloutName) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let failure = match run(given) {
        Err(failure) if failure.code == "not-found" => failure,
        result => return result,
    };
    let Ok(fleet) = server.ask(OperatorClient::fleet) else { return Err(failure) };
    let (word, exists) =
        (&given.name, |name: &String| fleet.rollouts.iter().any(|rollout| rollout.name == *name));
    let meant = fleet.proposals.iter().map(|known| &known.proposal).filter(|proposal| {
        proposal.vulnerabilities.iter().chain([&proposal.subject]).any(|name| name.eq_ignore_ascii_case(word))
            || proposal.follows.is_some() && suture_proposal::restart::is_of(&proposal.subject, word)
    });
    match meant.map(|proposal| proposal.name.clone()).filter(exists).collect::<Vec<_>>().as_slice() {
        names if names.is_empty() || exists(word) => Err(failure),
        [name] => {
            console.note(&format!("the rollout for {word} is {name}"));
            run(&RolloutName { name: name.clone() })
        }
        names => Err(Failure::usage(format!("several rollouts are for `{word}`"))
            .help(format!("name one of {}", listed(names, 8)))),
    }
}

fn view(server: &Connection<'_>, rollout: &RolloutName) -> Result<RolloutView, Failure> {
    server.ask(|client, login| client.rollout(login, &rollout.name))
}

fn steer(
    server: &Connection<'_>,
    command: &SteerCommand,
    named: &RolloutName,
    console: &Console,
) -> Result<Exit, Failure> {
    let args = command.args();
    let has_reason = !args.reason.text.trim().is_empty();
    let request = match command {
        SteerCommand::Start(_) => Steering::Start,
        SteerCommand::Pause(_) => Steering::Pause,
        SteerCommand::Hold(_) => Steering::Hold,
        SteerCommand::Resume(_) => Steering::Resume,
        SteerCommand::Abort(_) => Steering::Abort,
        SteerCommand::Promote { stage: Some(stage), .. } => Steering::Promote(*stage),
        SteerCommand::Promote { stage: None, .. } => Steering::Promote(view(server, named)?.summary.stage),
        SteerCommand::Waive { gate, .. } => Steering::Waive(gate.clone()),
        SteerCommand::Rollback { now: true, .. } => Steering::RollBackNow,
        SteerCommand::Rollback { from_stage, .. } => Steering::RollBack(*from_stage),
        SteerCommand::Arm(PointArgs { at, .. }) => {
            Steering::Arm(consensus::terms(&view(server, named)?, at)?)
        }
        SteerCommand::Activate(PointArgs { at, .. }) => {
            Steering::Activate(consensus::terms(&view(server, named)?, at)?)
        }
        SteerCommand::CallOff(_) => Steering::CallOff,
        SteerCommand::Skip(_) if !has_reason => {
            return Err(Failure::usage("a node is skipped only with a reason").help("give --reason TEXT"));
        }
        SteerCommand::Skip(MemberArgs { node, .. }) => Steering::Skip(node.clone()),
        SteerCommand::Retry(MemberArgs { node, .. }) => Steering::Retry(node.clone()),
        SteerCommand::Rescue { .. } if !has_reason => {
            return Err(Failure::usage("nodes are rescued only with a reason").help("give --reason TEXT"));
        }
        SteerCommand::Rescue { nodes, .. } => Steering::Rescue(nodes.clone()),
        SteerCommand::Replace { plan: path, fit, .. } => {
            // The deadline may have passed while the rollout ran, so it is left alone.
            let (plan, file) = plan::read(path)?;
            for warning in fit::hold(path, &file, &server.ask(OperatorClient::fleet)?, fit)?.warnings {
                console.note(&warning);
            }
            Steering::Replace { parent: view(server, named)?.plan, plan }
        }
    };
    let rollout = named.name.clone();
    let done = done(&rollout, &request);
    if !matches!(request, Steering::RollBack(_) | Steering::RollBackNow) {
        return server.act_and_answer(Command::Steer { rollout, request }, &args.reason, &done);
    }
    let command = Command::Steer { rollout, request };
    let id = server.act(command.clone(), &args.reason)?;
    // The rollback has begun, whatever becomes of this question.
    let warnings = view(server, named).map_or_else(
        |failure| vec![format!("it is not known which other fixes this affects: {}", failure.in_one_line())],
        |view| view.on_rollback,
    );
    console.answer(&document(json!({ "id": id, "command": command, "warnings": warnings })), |look| {
        let mut page = Page::new(*look);
        page.line(&clean(&done));
        for warning in &warnings {
            page.prose(INDENT, "warning:", Tone::Warn, warning);
        }
        page.finish()
    })?;
    Ok(Exit::Done)
}

fn done(name: &str, request: &Steering) -> String {
    let follow = format!("follow it with `suture rollout watch {name}`");
    match request {
        Steering::Start => format!("{name} has started; {follow}"),
        Steering::Pause => format!("{name} is paused"),
        Steering::Hold => format!("{name} stops after the current stage"),
        Steering::Resume => format!("{name} is resumed"),
        Steering::Promote(stage) => format!("stage {stage} of {name} is promoted"),
        Steering::Waive(gate) => format!("{name} patches the current stage without gate {gate}"),
        Steering::Abort => format!("{name} is aborted; patched nodes keep the patch"),
        Steering::Arm(terms) => format!(
            "{name} arms its nodes for {}: {}; somebody else must approve that with `suture rollout activate`",
            terms.point(),
            consensus::planned(&terms.activation)
        ),
        Steering::Activate(terms) => {
            format!(
                "{name} changes the rule at {}; until then `suture rollout call-off {name}` stops it",
                terms.point()
            )
        }
        Steering::CallOff => {
            format!("{name} calls its activation off; the status says when the group has confirmed that")
        }
        Steering::RollBack(1) | Steering::RollBackNow => format!("{name} is rolling back; {follow}"),
        Steering::RollBack(stage) => format!("{name} is rolling back from stage {stage}, and pauses there"),
        Steering::Skip(node) => format!("{name} leaves {node} out"),
        Steering::Retry(node) => format!("{name} tries {node} again"),
        Steering::Rescue(nodes) => {
            format!("{name} no longer waits for the health of {}; {follow}", nodes.join(", "))
        }
        Steering::Replace { .. } => format!("{name} has the new plan"),
    }
}

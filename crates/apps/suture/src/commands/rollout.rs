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
use suture_text::page::{INDENT, Page, Tone, clean};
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
            let view = view(&connect()?, rollout)?;
            console.answer(&document(&view), |look| status::text(&view, look, status::Detail::Full))?;
            Ok(Exit::Done)
        }
        RolloutCommand::Watch(rollout) => watch::run(connect()?, rollout, args.connection.timeout, console),
        RolloutCommand::Steer(command) => steer(&connect()?, command, console),
    }
}

fn view(server: &Connection<'_>, rollout: &RolloutName) -> Result<RolloutView, Failure> {
    server.ask(|client, login| client.rollout(login, &rollout.name))
}

fn steer(server: &Connection<'_>, command: &SteerCommand, console: &Console) -> Result<Exit, Failure> {
    let (args, request) = match command {
        SteerCommand::Start(args) => (args, Steering::Start),
        SteerCommand::Pause(args) => (args, Steering::Pause),
        SteerCommand::Hold(args) => (args, Steering::Hold),
        SteerCommand::Resume(args) => (args, Steering::Resume),
        SteerCommand::Abort(args) => (args, Steering::Abort),
        SteerCommand::Promote { args, stage: Some(stage) } => (args, Steering::Promote(*stage)),
        SteerCommand::Promote { args, stage: None } => {
            (args, Steering::Promote(view(server, &args.rollout)?.summary.stage))
        }
        SteerCommand::Waive { args, gate } => (args, Steering::Waive(gate.clone())),
        SteerCommand::Rollback { args, now: true, .. } => (args, Steering::RollBackNow),
        SteerCommand::Rollback { args, from_stage, .. } => (args, Steering::RollBack(*from_stage)),
        SteerCommand::Arm(PointArgs { args, at }) => {
            (args, Steering::Arm(consensus::terms(&view(server, &args.rollout)?, at)?))
        }
        SteerCommand::Activate(PointArgs { args, at }) => {
            (args, Steering::Activate(consensus::terms(&view(server, &args.rollout)?, at)?))
        }
        SteerCommand::CallOff(args) => (args, Steering::CallOff),
        SteerCommand::Skip(MemberArgs { args, .. }) if args.reason.text.trim().is_empty() => {
            return Err(Failure::usage("a node is skipped only with a reason").help("give --reason TEXT"));
        }
        SteerCommand::Skip(MemberArgs { args, node }) => (args, Steering::Skip(node.clone())),
        SteerCommand::Retry(MemberArgs { args, node }) => (args, Steering::Retry(node.clone())),
        SteerCommand::Rescue { args, .. } if args.reason.text.trim().is_empty() => {
            return Err(Failure::usage("nodes are rescued only with a reason").help("give --reason TEXT"));
        }
        SteerCommand::Rescue { args, nodes } => (args, Steering::Rescue(nodes.clone())),
        SteerCommand::Replace { args, plan: path, fit } => {
            // The deadline may have passed while the rollout ran, so it is left alone.
            let (plan, file) = plan::read(path)?;
            for warning in fit::hold(path, &file, &server.ask(OperatorClient::fleet)?, fit)?.warnings {
                console.note(&warning);
            }
            (args, Steering::Replace { parent: view(server, &args.rollout)?.plan, plan })
        }
    };
    let rollout = args.rollout.name.clone();
    let done = done(&rollout, &request);
    if !matches!(request, Steering::RollBack(_) | Steering::RollBackNow) {
        return server.act_and_answer(Command::Steer { rollout, request }, &args.reason, &done);
    }
    let command = Command::Steer { rollout, request };
    let id = server.act(command.clone(), &args.reason)?;
    // The rollback has begun, whatever becomes of this question.
    let warnings = view(server, &args.rollout).map_or_else(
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

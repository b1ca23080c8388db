//! Records commands in the audit log. The log is opened before a command runs, and gets the outcome
//! before the answer is printed.
//!
//! The matches here are exhaustive, so every new command must state whether it is recorded.
//! Read-only commands are not. Neither are `diff` and `build`, which only derive files: those
//! appear in the log when they are used. The `audit` commands leave their traces in the log itself.

use suture_host::Failure;
use suture_host::audit::Act;

use crate::args::advisory::AdvisoryCommand;
use crate::args::audit::AuditCommand;
use crate::args::case::CaseCommand;
use crate::args::channel::ChannelCommand;
use crate::args::{BundleCommand, Command, DossierCommand, KeyCommand, PolicyCommand, Switch};
use crate::console::Console;
use crate::exit::Exit;

/// Runs `command`, and records it if it is audited and a log is configured.
///
/// An operation that can't be recorded does not start, unless it is a rollback. If the entry can't
/// be written afterwards, the command prints its answer and then fails.
pub(crate) fn recorded(
    command: &Command,
    console: &Console,
    run: impl FnOnce(&Act) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    let act = match operation_name(command) {
        None => Act::unrecorded(),
        Some(name) => Act::begin(name, is_rollback(command), &|text| console.note(text))?,
    };
    if !act.is_recorded() {
        return run(&act);
    }
    console.hold();
    let ended = run(&act);
    let outcome = match &ended {
        Ok(exit) => exit.outcome(act.code()),
        Err(failure) => Exit::of(failure).outcome(Some(failure.code)),
    };
    match (ended, act.end(&outcome)) {
        (Ok(exit), Ok(())) => console.release().map(|()| exit),
        (Err(failure), Ok(())) => Err(failure),
        (ended, Err(unrecorded)) => console.unrecorded(ended, &unrecorded),
    }
}

/// The operation's name in the audit log, or `None` if `command` is not recorded.
fn operation_name(command: &Command) -> Option<&'static str> {
    match command {
        Command::Apply(_) => Some("process.apply"),
        Command::Toggle(_) => Some("process.toggle"),
        Command::Revert(_) => Some("process.revert"),
        Command::Case(args) => case(&args.command),
        Command::Dossier(args) => dossier(&args.command),
        Command::Bundle(args) => bundle(&args.command),
        Command::Rehearse(_) => Some("bundle.rehearse"),
        Command::Reproduce(_) => Some("bundle.reproduce"),
        // The command appends the kind of statement to this name.
        Command::Sign(_) => Some("sign"),
        Command::Policy(args) => policy(&args.command),
        Command::Advisory(args) => advisory(&args.command),
        Command::LeakCheck(_) => Some("leak-check"),
        Command::Statements(args) => args.prune.then_some("statements.prune"),
        Command::Channel(args) => channel(&args.command),
        Command::Fetch(_) => Some("channel.fetch"),
        Command::Key(args) => key(&args.command),
        Command::Audit(args) => audit(&args.command),
        Command::Diff(_)
        | Command::Build(_)
        | Command::CheckRecipe(_)
        | Command::BuildRequest { .. }
        | Command::Inspect(_)
        | Command::RehearsalSandbox
        | Command::RehearsalConnections
        | Command::Exposure(_)
        | Command::Report(_)
        | Command::Sim(_)
        | Command::Ps(_)
        | Command::Doctor(_)
        // The server records these in the fleet's log.
        | Command::Init(_)
        | Command::InitServices { .. } | Command::InitPod { .. }
        | Command::Join(_)
        | Command::Propose(_)
        | Command::Approve(_)
        | Command::People(_)
        | Command::Builder(_)
        | Command::Fleet(_)
        | Command::Rollout(_)
        | Command::Drill(_)
        // The agent records each of its operations separately.
        | Command::Agent(_)
        | Command::Fix(_)
        // It records itself after its question.
        | Command::Leave(_)
        // The server has a log of its own.
        | Command::Server(_)
        | Command::Completions(_)
        | Command::ManPages(_) => None,
    }
}

/// Whether `command` is a rollback. Nothing may block a rollback, not even a broken audit log.
fn is_rollback(command: &Command) -> bool {
    match command {
        Command::Revert(_) => true,
        Command::Toggle(args) => args.switch == Switch::Off,
        _ => false,
    }
}

fn case(command: &CaseCommand) -> Option<&'static str> {
    match command {
        CaseCommand::New(_) => Some("case.open"),
        CaseCommand::Classify(_) => Some("case.classify"),
        CaseCommand::Show(_) | CaseCommand::List(_) => None,
    }
}

fn dossier(command: &DossierCommand) -> Option<&'static str> {
    match command {
        DossierCommand::New(_) => Some("dossier.new"),
        DossierCommand::Lint(_) | DossierCommand::Render(_) => None,
    }
}

fn bundle(command: &BundleCommand) -> Option<&'static str> {
    match command {
        BundleCommand::Create(_) => Some("bundle.create"),
        BundleCommand::Show(_) | BundleCommand::Verify(_) | BundleCommand::Diff(_) => None,
    }
}

fn policy(command: &PolicyCommand) -> Option<&'static str> {
    match command {
        PolicyCommand::Check(_) => Some("policy.check"),
        PolicyCommand::Show(_) | PolicyCommand::Test(_) | PolicyCommand::Try(_) | PolicyCommand::Route(_) => {
            None
        }
    }
}

fn advisory(command: &AdvisoryCommand) -> Option<&'static str> {
    match command {
        AdvisoryCommand::New(_) => Some("advisory.new"),
        AdvisoryCommand::Update(args) if args.stage.is_some() => Some("advisory.stage"),
        AdvisoryCommand::Publish(_) => Some("advisory.stage"),
        AdvisoryCommand::Update(_) => Some("advisory.update"),
        AdvisoryCommand::Render(_) => Some("advisory.render"),
        AdvisoryCommand::Show(_) => None,
    }
}

fn channel(command: &ChannelCommand) -> Option<&'static str> {
    match command {
        ChannelCommand::Init(_) => Some("channel.init"),
        ChannelCommand::Add(_) => Some("channel.add"),
        ChannelCommand::Reveal(_) => Some("channel.reveal"),
        ChannelCommand::Remove(_) => Some("channel.remove"),
        ChannelCommand::Publish(_) => Some("channel.publish"),
        ChannelCommand::Refresh(_) => Some("channel.refresh"),
        ChannelCommand::Rotate(_) => Some("channel.rotate"),
        ChannelCommand::Show(_) => None,
    }
}

fn key(command: &KeyCommand) -> Option<&'static str> {
    match command {
        KeyCommand::New(_) => Some("key.new"),
        KeyCommand::Show(_) => None,
    }
}

fn audit(command: &AuditCommand) -> Option<&'static str> {
    match command {
        AuditCommand::Init(_)
        | AuditCommand::Show(_)
        | AuditCommand::Verify(_)
        | AuditCommand::Export(_)
        | AuditCommand::Fleet(_)
        | AuditCommand::Prove(_)
        | AuditCommand::Consistency(_)
        | AuditCommand::Witness(_)
        | AuditCommand::Receive(_) => None,
    }
}

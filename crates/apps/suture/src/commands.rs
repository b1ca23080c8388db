//! One module for each command. A command takes its arguments and the console, and returns an exit
//! code. An audited command also adds its subjects to its [`Act`].

mod advisory;
mod advisory_salt;
mod agent;
mod apply;
mod audit;
mod build;
mod bundle;
mod case;
mod channel;
mod comparison;
mod completions;
mod connection;
mod diff;
mod doctor;
mod dossier;
mod drill;
mod exposure;
mod fetch;
mod fleet;
mod inspect;
mod key;
mod leak_check;
mod man_pages;
mod operate;
mod outcomes;
mod policy;
mod ps;
mod rehearse;
mod report;
mod reproduce;
mod revert;
mod rollout;
mod server;
mod short_way;
mod sign;
mod sim;
mod statements;
mod symbols;
mod toggle;
mod update;

use suture_host::Failure;
use suture_host::audit::Act;

use suture_host::trust::permission::{CaseQuery, Terms};

use crate::args::{Command, TrustArgs};
use crate::console::Console;
use crate::exit::Exit;

/// The trust directory and the case with which a patch is authorized.
fn terms(args: &TrustArgs) -> Terms<'_> {
    let case = args.case.as_ref().map(|id| CaseQuery {
        id,
        cases: &args.cases,
        read: suture_host::cases::for_rules,
    });
    Terms { trust: args.trust.as_deref(), case }
}

/// Dispatches `command`.
pub(crate) fn run(command: &Command, act: &Act, console: &Console) -> Result<Exit, Failure> {
    match command {
        Command::Fix(args) => short_way::fix::run(args, console),
        Command::Init(args) => short_way::setup::init(args, console),
        Command::InitPod { packed, directory } => {
            suture_workflow::team::chart::unpack(packed, directory).map(|()| Exit::Done)
        }
        Command::InitServices { builder } => short_way::setup::install(*builder, console),
        Command::Join(args) => short_way::setup::join(args, console),
        Command::Leave(args) => short_way::leave::run(args, console),
        Command::Propose(args) => short_way::propose::run(args, console),
        Command::Approve(args) => short_way::approve::run(args, console),
        Command::People(args) => short_way::people::run(args, console),
        Command::Builder(args) => short_way::propose::builder(args, console),
        Command::Diff(args) => diff::run(args, console),
        Command::Build(args) => build::run(args, console),
        Command::BuildRequest { file } => build::serve(file, console),
        Command::Inspect(args) => inspect::run(args, console),
        Command::Ps(args) => ps::run(args, console),
        Command::Doctor(args) => doctor::run(args, console),
        Command::Apply(args) => apply::run(args, act, console),
        Command::Toggle(args) => toggle::run(args, act, console),
        Command::Revert(args) => revert::run(args, act, console),
        Command::Agent(args) => agent::run(args, console),
        Command::Server(args) => server::run(args, console),
        Command::Advisory(args) => advisory::run(args, act, console),
        Command::LeakCheck(args) => leak_check::run(args, act, console),
        Command::Case(args) => case::run(args, act, console),
        Command::Policy(args) => policy::run(args, act, console),
        Command::Key(args) => key::run(args, act, console),
        Command::Sign(args) => sign::run(args, act, console),
        Command::Statements(args) => statements::run(args, act, console),
        Command::Dossier(args) => dossier::run(args, act, console),
        Command::Bundle(args) => bundle::run(args, act, console),
        Command::CheckRecipe(args) => short_way::check_recipe::run(args, console),
        Command::Rehearse(args) => rehearse::run(args, act, console),
        Command::RehearsalSandbox => suture_rehearsal::serve().map(|()| Exit::Done),
        Command::RehearsalConnections => suture_rehearsal::connect().map(|()| Exit::Done),
        Command::Reproduce(args) => reproduce::run(args, act, console),
        Command::Audit(args) => audit::run(args, console),
        Command::Channel(args) => channel::run(args, act, console),
        Command::Fetch(args) => fetch::run(args, act, console),
        Command::Fleet(args) => fleet::run(args, console),
        Command::Rollout(args) => rollout::run(args, console),
        Command::Exposure(args) => exposure::run(args, console),
        Command::Drill(args) => drill::run(args, console),
        Command::Report(args) => report::run(args, console),
        Command::Sim(args) => sim::run(args, console),
        Command::Completions(args) => completions::run(args),
        Command::ManPages(args) => man_pages::run(args),
    }
}

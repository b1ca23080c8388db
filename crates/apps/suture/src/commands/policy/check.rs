//! `suture policy check BUNDLE`: authorizes a patch as `apply` does, without applying it.

use jiff::Timestamp;
use suture_authorization::Use;
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::engine::live::entries::subject;
use suture_host::trust::freshness;
use suture_host::trust::permission;
use suture_host::trust::statement_file::StatementFile;
use suture_host::trust::trust_dir;

use super::{decision, summary};
use crate::args::PolicyCheckArgs;
use crate::commands::terms;
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &PolicyCheckArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let directory = trust_dir::find(args.trust.trust.as_deref()).ok_or_else(|| {
        Failure::usage("there is no trust root to ask")
            .why("no trust directory is named, and this machine has none")
            .help("name one with --trust, or set SUTURE_TRUST_DIR")
    })?;
    let authority = trust_dir::read(&directory)?;
    let patch = permission::read_patch(&args.file)?;
    act.on(subject(&patch));
    act.flag("dark", args.dark);
    freshness::require(&directory, &args.file)?;
    let case = permission::case_of(&patch, terms(&args.trust).case)?;
    // Report an unusable key before the policy is evaluated.
    let key = summary::signer(args, &authority)?;
    let wanted = Use::Run { dark: args.dark };
    let statements = StatementFile::of(&args.file, args.statements.as_deref());
    let authorization = permission::ask(&authority, &patch, &args.file, &statements, &wanted, case.as_ref())?;
    let key = key.filter(|_| authorization.decision.allowed);
    let signed = key.map(|key| summary::sign(args, &authority, &patch, &authorization, &*key, act));
    let about = decision::About::new(&authorization.ask, &authorization.facts.digest)
        .with_class_because(suture_authorization::because(&patch))
        .with_way_out(authorization.way_out)
        .with_summary(signed.transpose()?)
        .with_refusals(&authorization.refusals)
        .with_rejected(&authorization.verified.rejected)
        .with_left_out(authorization.left_out)
        .with_absent(statements.absent());
    let unknown_names = authority.pack.unknown_names(&authority.principals(Timestamp::now()));
    decision::answer(&about, &authorization.decision, &unknown_names, console)
}

//! Applies command-line options to an advisory.

use suture_advisory::Advisory;
use suture_advisory::from_case::TooMany;
use suture_advisory::model::{BuildId, Credit, HotPatch, Reference, ReferenceKind};
use suture_case::values::List;
use suture_host::Failure;
use suture_host::files;
use suture_host::trust::permission;

use super::too_many;
use crate::args::advisory::{ChangeArgs, PatchChoice};

/// Writes the given options into `advisory`.
pub(super) fn apply(args: &ChangeArgs, advisory: &mut Advisory) -> Result<(), Failure> {
    set(&mut advisory.title, args.title.as_ref());
    set(&mut advisory.tlp, args.tlp.as_ref());
    set_some(&mut advisory.summary, args.summary.as_ref());
    set_some(&mut advisory.impact, args.impact.as_ref());
    set_some(&mut advisory.workaround, args.workaround.as_ref());
    set_some(&mut advisory.cwe, args.cwe.as_ref());
    set_some(&mut advisory.disclose_at, args.disclose_at.as_ref());
    set_some(&mut advisory.program.vendor, args.vendor.as_ref());
    set_some(&mut advisory.program.purl, args.purl.as_ref());
    let full = |error: TooMany| too_many(&error);
    advisory.name_versions(&args.affected, &args.fixed).map_err(full)?;
    for choice in &args.hot_patches {
        if choice.file.is_file() && files::is_bundle(&choice.file)? {
            offer_bundle(choice, args, advisory)?;
            continue;
        }
        let patch = hot_patch(choice)?;
        advisory.offer(HotPatch { bundle: args.bundle.clone(), ..patch }).map_err(full)?;
    }
    for choice in &args.credits {
        let (name, organization) = (choice.name.clone(), choice.organization.clone());
        advisory.add_credit(Credit { role: choice.role, name, organization }).map_err(full)?;
    }
    let mut references = advisory.reference.to_vec();
    for choice in &args.references {
        let (summary, url) = (choice.summary.clone(), choice.url.clone());
        if references.iter().all(|known| known.url != url) {
            references.push(Reference { summary, url, kind: ReferenceKind::Web });
        }
    }
    let many = |why: String| Failure::usage("too many references").why(&why);
    advisory.reference = List::new(references).map_err(many)?;
    Ok(())
}

fn set<T: Clone>(field: &mut T, value: Option<&T>) {
    if let Some(value) = value {
        *field = value.clone();
    }
}

fn set_some<T: Clone>(field: &mut Option<T>, value: Option<&T>) {
    if value.is_some() {
        *field = value.cloned();
    }
}

/// Names a bundle and its deltas in the advisory, unless its dossier is about another case.
fn offer_bundle(choice: &PatchChoice, args: &ChangeArgs, advisory: &mut Advisory) -> Result<(), Failure> {
    let patch = permission::read_patch(&choice.file)?;
    let odd = |why: String| {
        Failure::usage(format!("`{}` can't be named in this advisory", choice.file.display())).why(&why)
    };
    if let Some(case) = patch.case.as_ref().filter(|case| *case != advisory.id.as_str()) {
        return Err(odd(format!("its dossier is about the case {case:?}"))
            .help(format!("name a bundle of the case {}", advisory.id)));
    }
    let bundle = Some(patch.digest.to_string().parse().map_err(odd)?);
    if args.bundle.is_some() && args.bundle != bundle {
        return Err(odd("its SHA-256 is not that of --bundle".to_owned()).help("leave --bundle out"));
    }
    for facts in patch.facts() {
        let offered = HotPatch {
            version: choice.version.clone(),
            build_id: BuildId::try_from(facts.old_build_id.clone()).map_err(odd)?,
            patch: facts.id.parse().map_err(odd)?,
            bundle: bundle.clone(),
        };
        advisory.offer(offered).map_err(|error| too_many(&error))?;
    }
    Ok(())
}

/// Describes a delta file as a hot patch of the advisory.
fn hot_patch(choice: &PatchChoice) -> Result<HotPatch, Failure> {
    let (delta, id, _) = files::read_delta(&choice.file)?;
    let odd = |why: String| {
        Failure::usage(format!("`{}` can't be named in an advisory", choice.file.display())).why(&why)
    };
    Ok(HotPatch {
        version: choice.version.clone(),
        build_id: BuildId::try_from(delta.meta.old.build_id.clone()).map_err(odd)?,
        patch: id.to_string().parse().map_err(odd)?,
        bundle: None,
    })
}

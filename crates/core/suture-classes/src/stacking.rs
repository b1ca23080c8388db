//! Lets a delta lie on top of others. It has all fixes, and a JVM takes each class from the topmost patch.

use suture_classfile::encoded;
use suture_delta::RefusalCode::StackMismatch;
use suture_delta::model::BuildRef;

use crate::findings::Findings;
use crate::lower::Lowered;
use crate::names;
use crate::versions::Versions;

pub(crate) fn cover_bases(
    versions: &Versions<'_>,
    old: &BuildRef,
    lowered: &mut Lowered,
    findings: &mut Findings<'_>,
) {
    let below = &findings.options.below;
    for (index, base) in below.iter().enumerate() {
        let (meta, id) = (&base.delta.meta, base.id.to_string());
        let is_in_order = below[..index].iter().map(|own| own.id.to_string()).eq(meta.on.iter().cloned());
        let Some(classes) = meta.kind.classes().filter(|_| meta.old.build_id == old.build_id && is_in_order)
        else {
            let help = "give --base the patches of the old jar, the oldest first";
            findings.refuse(
                StackMismatch,
                None,
                &id,
                "the base patch is for another jar, or lies on other patches",
                help,
            );
            continue;
        };
        // A class that only the base changes gets its old code back.
        for class in classes.hosts.iter().filter_map(|host| versions.old.get(&encoded(&host.name))) {
            if !lowered.hosts.contains_key(&class.name)
                && let Ok(bytes) = class.file.clone().write()
            {
                findings.notes.insert(format!(
                    "{} loses the change of the base patch {id:.16}",
                    names::class(&class.name)
                ));
                lowered.hosts.insert(class.name.clone(), bytes);
            }
        }
        for field in meta.report.data.iter().filter(|own| own.writable) {
            findings.notes.insert(format!("{}, which a base patch has added, is reinitialised", field.name));
        }
    }
}

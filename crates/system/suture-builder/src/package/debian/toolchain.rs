//! The tools of a build root: linkers keep relocations, nothing strips, and compilers use a cache.

use std::fs;
use std::io;
use std::path::Path;

use crate::crate_hashes::Pass;
use crate::go::Links;
use crate::interrupt::Watch;
use crate::package::root::Root;
use crate::sandbox::{Mount, Sandbox, files};
use crate::wrappers;

const LINKERS: [&str; 4] = ["ld", "ld.bfd", "ld.gold", "ld.lld"];

/// Runs the real linker under its own name, without the options that strip.
const LINKER: &str = r#"for argument; do
  shift
  case $argument in
    -s|-S|--strip-all|--strip-debug) ;;
    *) set -- "$@" "$argument" ;;
  esac
done
exec "/suture/linkers/${0##*/}" --emit-relocs "$@"
"#;

/// Reports the kernel version of the distribution's release. Build scripts choose code by it, and some
/// refuse a kernel that is newer than they are.
const UNAME: &str = r#"said=$(/bin/uname "$@") || exit
code=$(sed -n 's/^#define LINUX_VERSION_CODE //p' /usr/include/linux/version.h)
real=$(/bin/uname -r)
case $said in
  *"$real"*) echo "${said%%"$real"*}$((code >> 16)).$((code >> 8 & 255)).0${said#*"$real"}" ;;
  *) echo "$said" ;;
esac
"#;

/// Shell commands, run in the source tree, after which the build with the fix compiles only what
/// the fix changes.
///
/// A wrong hit would lose a part of the fix. So the cache goes by the whole preprocessed source, and
/// stays off where the assembler includes files, which the preprocessor doesn't see.
pub(super) const USE_CACHE: &str = r#"export CCACHE_DIR=/suture/ccache CCACHE_NODIRECT=1 PATH=/usr/lib/ccache:$PATH
! grep -rqE --include='*.[chsS]' --include='*.[ch][cpx]*' '\.inc(lude|bin)[[:space:]]+\\?"' . || export CCACHE_DISABLE=1
"#;

pub(super) fn wrap(root: &Root) -> io::Result<()> {
    fs::create_dir_all(root.own("linkers"))?;
    for name in LINKERS {
        let Some(real) = root.ask(&format!("realpath -e /usr/bin/{name}")) else { continue };
        fs::hard_link(root.resolve(&real)?, root.resolve(format!("{real}.for-{name}"))?)?;
        std::os::unix::fs::symlink(format!("{real}.for-{name}"), root.own("linkers").join(name))?;
        root.write_script(&format!("usr/bin/{name}"), LINKER)?;
    }
    for name in ["strip", "x86_64-linux-gnu-strip"] {
        root.write_script(&format!("usr/bin/{name}"), wrappers::STRIP)?;
    }
    root.write_script("usr/sbin/uname", UNAME)
}

/// The sandbox of a build. Only the shipped source fills the caches: a build with a fix gets copies.
pub(super) fn sandbox(watch: &Watch, root: &Root, pass: Pass) -> io::Result<Sandbox> {
    root.admit_build_user()?;
    let mut places = vec![("/tmp".into(), root.own("work/tmp"))];
    for name in ["ccache", "gocache"] {
        let (kept, copy) = (files::writable(root.own(name))?, root.own("work").join(name));
        if pass == Pass::New {
            files::copy_regular(watch, &kept, &copy)?;
        }
        places.push((Path::new("/suture").join(name), if pass == Pass::New { copy } else { kept }));
    }
    places.extend(["go", "work/packages"].map(|name| (Path::new("/suture").join(name), root.own(name))));
    let above = suture_os::files::directory_of(&root.build_path);
    places.retain(|(place, _)| !above.starts_with(place));
    places.push((above.to_owned(), root.work()));
    files::directory(&root.own("work"), 0o755)?;
    let mut sandbox = root.sandbox();
    for (place, directory) in places {
        let directory = files::writable(directory)?;
        files::hand_over(&directory)?;
        sandbox.mount(place, Mount::Writable(directory));
    }
    Ok(sandbox)
}

/// Makes Go keep its links in the next build, and its cache from build to build, if the root has it.
pub(super) fn wrap_go(root: &Root) -> io::Result<Option<Links>> {
    const GO: &str = "/usr/bin/go";
    if root.inside(GO).symlink_metadata().is_err() {
        return Ok(None);
    }
    let links = Links::new(root.directory(), "/suture/go".into());
    root.write_script(
        "usr/sbin/go",
        &format!("export GOCACHE=/suture/gocache\n{}", links.begin(Path::new(GO))?),
    )?;
    Ok(Some(links))
}

//! Runs dpkg and the install scripts of packages in a root, inside the installer's sandbox.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::package::root::Root;
use crate::package::tool;
use crate::sandbox::{self, Mount, SYSTEM_PATH, SYSTEM_PLACE, Sandbox, files};
use crate::wrappers;

/// Where apt puts the packages that it has fetched, within its directory.
pub(super) const PACKAGES: &str = "var/cache/apt/archives";

/// Runs the arguments in the system, which sees the packages in the place of Suture's own files.
///
/// The output goes through a file, because a script can't open a pipe of the host's root as `/dev/stderr`.
const IN_SYSTEM: &str = r#"mkdir -p dev proc && mount -n --rbind /dev dev && mount -n --rbind /proc proc &&
  mount -n --bind /packages suture || exit
chroot . "$@" >> /tmp/output 2>&1 3<&-
status=$?
cat /tmp/output
exit $status"#;

/// Unpacks the essential packages with the host's tools, so that their own dpkg can install them.
const UNPACK: &str = r#"for top in bin sbin lib lib64; do
  [ ! -L /$top ] || { mkdir -p usr/$top && ln -s usr/$top $top; } || exit
done
for package in /packages/*.deb; do
  dpkg-deb --fsys-tarfile "$package" | tar --extract --keep-directory-symlink || exit
done
mkdir -p var/lib/dpkg && touch var/lib/dpkg/status
printf '#!/bin/sh\nexit 101\n' > usr/sbin/policy-rc.d && chmod 755 usr/sbin/policy-rc.d || exit
set -- sh -c 'for packages in "/suture/base-passwd_*.deb" "/suture/*.deb"; do
  dpkg --force-unsafe-io --force-depends --install $packages || exit
done'"#;

/// Turns apt's arguments into those for the sandbox. `$packages` is the directory that the system sees as `/suture`.
///
/// The descriptor for progress reports would be a channel from the scripts to apt, so the sandbox doesn't get it.
/// apt 3 names the directory of its own copy of the status, in which dpkg would start an empty database.
const ARGUMENTS: &str = r#"previous=
for argument; do
  shift
  case $previous:$argument in
    *:--status-fd | --status-fd:* | *:--admindir | --admindir:* | *:--admindir=*) ;;
    *:"$packages"/*) set -- "$@" "/suture${argument#"$packages"}" ;;
    *) set -- "$@" "$argument" ;;
  esac
  previous=$argument
done"#;

/// A command that runs `script`, and then the arguments in the system.
fn command(root: &Root, script: &str) -> io::Result<Command> {
    let packages = root.apt().join(PACKAGES);
    files::directory(&packages, 0o755)?;
    // `Root::check` opens it again.
    files::directory(&root.own(""), 0o700)?;
    sandbox::installer::hand_over(root.directory(), &root.own(""))?;
    let mut sandbox = Sandbox::of_installer(root.directory());
    sandbox.mount("/packages", Mount::ReadOnly(packages));
    sandbox.set("DEBIAN_FRONTEND", "noninteractive");
    sandbox.set("LC_ALL", "C.UTF-8");
    sandbox.set("HOME", "/root");
    sandbox.shell(&format!("cd {SYSTEM_PLACE} || exit\n{script}\n{IN_SYSTEM}"))
}

/// Installs the fetched packages into an empty root.
pub(super) fn bootstrap(watch: &Watch, root: &Root) -> Result<(), BuildError> {
    let mut command = command(root, UNPACK).map_err(BuildError::doing("preparing the sandbox"))?;
    install(watch, root, &mut command)
}

/// Runs a command that installs packages. After a failure its output stays beside the root, which may be removed.
pub(super) fn install(watch: &Watch, root: &Root, command: &mut Command) -> Result<(), BuildError> {
    let output = tool::output(watch, command);
    root.check()?;
    let output = output?;
    if output.status.success() {
        return Ok(());
    }
    let (text, log) = (tool::text(output), root.directory().with_added_extension("install.log"));
    // The error shows the most important lines without it.
    let log = fs::write(&log, &text).ok().map(|()| log);
    Err(PackageError::NoDependencies { said: tool::cause(&text)?, log }.into())
}

/// Writes the program that apt runs in the place of dpkg, and returns its path.
pub(super) fn wrapper(root: &Root) -> io::Result<PathBuf> {
    let (command, path) = (command(root, "")?, root.apt().join("dpkg"));
    let words = [command.get_program()].into_iter().chain(command.get_args());
    let words: Vec<_> = words.map(|word| wrappers::quoted(Path::new(word))).collect();
    let body = format!(
        "packages={}\n{ARGUMENTS}\ncd /\nexec env -i PATH={SYSTEM_PATH} {} sh dpkg \"$@\"\n",
        wrappers::quoted(&root.apt().join(PACKAGES)),
        words.join(" ")
    );
    wrappers::script(&path, &body).map(|()| path)
}

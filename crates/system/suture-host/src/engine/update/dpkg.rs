//! Installs Debian packages. `apt-get` only checks their dependencies. `dpkg` installs them, because it
//! takes exactly the files that were signed, and also works after it was interrupted.

use std::path::PathBuf;
use std::time::Duration;

use suture_bundle::update::{Side, Update};
use suture_os::command::{self, Leftovers, Run};
use suture_text::page::listed;

use super::tools::{self, Package, QUERY_TIMEOUT, files, tool};
use super::{Installation, Installed};

fn packages(update: &Update) -> Result<Vec<Package>, String> {
    let mut query = tool("dpkg-query");
    query.args(["--show", "--showformat=${Package}\t${db:Status-Abbrev}\t${Version}\n", "--"]);
    query.args(update.files.iter().map(|file| &file.name));
    let failed = |why| format!("`dpkg-query` {why}");
    let mut run = Run::start(&mut query, QUERY_TIMEOUT, Leftovers::Kill).map_err(failed)?;
    // It ends with 1 if it doesn't know one of them.
    if run.wait().map_err(failed)?.code() != Some(1) {
        run = run.succeed().map_err(failed)?;
    }
    let package = |line: &str| {
        let [name, status, version] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
        let &[wish, state, error] = status.as_bytes() else { return None };
        // `n` and `c`: not installed, or removed but for its settings. `W` and `t`: only triggers are open.
        (!b"nc".contains(&state)).then_some(Package {
            index: update.files.iter().position(|file| file.name == name)?,
            version: version.to_owned(),
            is_whole: b"iWt".contains(&state) && error == b' ',
            is_held: wish == b'h',
        })
    };
    Ok(run.stdout.text().lines().filter_map(package).collect())
}

pub(super) fn installed(update: &Update) -> Result<Installed, String> {
    Ok(tools::installed(update, &packages(update)?))
}

/// Refuses an update that would change other packages, for which it has no way back.
pub(super) fn check(installation: &Installation<'_>, timeout: Duration) -> Result<(), String> {
    let (update, packages) = (installation.update(), packages(installation.update())?);
    if let Some(held) = packages.iter().find(|package| package.is_held) {
        return Err(format!(
            "{0} is on hold; `apt-mark unhold {0}` allows the update",
            update.files[held.index].name
        ));
    }
    let mut simulation = tool("apt-get");
    simulation.args(["--simulate", "--allow-downgrades", "--no-install-recommends", "install"]);
    simulation.args(files(installation, &packages, Side::New));
    let plan = command::succeed(&mut simulation, timeout, Leftovers::Kill)
        .map_err(|why| format!("`apt-get --simulate` {why}"))?;
    let identify = |file| {
        let mut query = tool("dpkg-deb");
        query.args(["--show", "--showformat=${Package}:${Architecture}", "--"]).arg(file);
        let run = command::succeed(&mut query, QUERY_TIMEOUT, Leftovers::Kill);
        run.map(|run| run.stdout.text().trim().to_owned()).map_err(|why| format!("`dpkg-deb` {why}"))
    };
    let signed = files(installation, &packages, Side::New).into_iter().map(identify);
    let others = other_changes(&plan.stdout.text(), &signed.collect::<Result<Vec<_>, _>>()?);
    if others.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the update would also change {}; do that first, or put it into the update",
        listed(&others, 6)
    ))
}

/// The packages that apt's plan removes, or installs although they are no `NAME:ARCHITECTURE` of `signed`.
fn other_changes(plan: &str, signed: &[String]) -> Vec<String> {
    // `Inst NAME[:ARCHITECTURE] [OLD] (NEW ORIGIN [ARCHITECTURE])`
    let installs = |line: &str| {
        let name = line.strip_prefix("Inst ")?.split([' ', ':']).next()?;
        Some(format!("{name}:{}", line.split_once("])")?.0.rsplit_once('[')?.1))
    };
    plan.lines()
        .filter(|line| ["Inst ", "Remv ", "Purg "].iter().any(|verb| line.starts_with(verb)))
        .filter(|line| !installs(line).is_some_and(|package| signed.contains(&package)))
        .filter_map(|line| line.split(' ').nth(1).map(str::to_owned))
        .collect()
}

pub(super) fn await_locks(timeout: Duration) -> Result<(), String> {
    let directory = std::env::var_os("DPKG_ADMINDIR").map_or_else(|| "/var/lib/dpkg".into(), PathBuf::from);
    tools::await_locks("dpkg", &["lock-frontend", "lock"].map(|name| directory.join(name)), timeout)
}

pub(super) fn install(installation: &Installation<'_>, side: Side, timeout: Duration) -> Result<(), String> {
    let mut dpkg = tool("dpkg");
    // Settings that somebody has changed stay as they are.
    dpkg.args(["--install", "--auto-deconfigure", "--force-confdef", "--force-confold", "--"]);
    dpkg.args(files(installation, &packages(installation.update())?, side));
    command::succeed(&mut dpkg, timeout, Leftovers::Keep).map(drop).map_err(|why| format!("`dpkg` {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_name_in_another_architecture_is_another_package() {
        let plan = "Remv libx:i386 [1]\nPurg old [1]\nInst libx [1] (2 local-deb [amd64]) [libx:armhf ]\n\
                    Inst libx:armhf [1] (2 Debian:12/stable [armhf])\nInst data [1] (1:2 local-deb [all])\n\
                    Conf libx (2 local-deb [amd64])";
        let signed = ["libx:amd64", "data:all"].map(String::from);
        assert_eq!(other_changes(plan, &signed), ["libx:i386", "old", "libx:armhf"]);
    }
}

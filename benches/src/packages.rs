//! Which daemons of the distribution can be patched as shipped, and which vulnerabilities of their
//! last security update go live.
//!
//! Each package is taken in the newest version whose source the archives have, and its twin is
//! proven. Archives don't keep older versions, so the version before the update is made by taking
//! the update's patches out. The search of `suture build` then chooses the parts to try, and
//! `suture diff` compares each changed file in the direction of the fix.

mod update;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use suture_builder::series::{Objection, Part, Split, State, Trial};
use suture_builder::{BuildError, Fix, Origins, PackageError, PackageFile, PackageOrder, Pair};

use crate::Failure;
use update::{Undone, Update};

/// A package, its source, and the file that is patched.
const PACKAGES: [[&str; 3]; 20] = [
    ["redis-tools", "redis", "/usr/bin/redis-check-rdb"],
    ["memcached", "memcached", "/usr/bin/memcached"],
    ["mosquitto", "mosquitto", "/usr/sbin/mosquitto"],
    ["dnsmasq-base", "dnsmasq", "/usr/sbin/dnsmasq"],
    ["lighttpd", "lighttpd", "/usr/sbin/lighttpd"],
    ["chrony", "chrony", "/usr/sbin/chronyd"],
    ["haproxy", "haproxy", "/usr/sbin/haproxy"],
    ["openssh-server", "openssh", "/usr/sbin/sshd"],
    ["unbound", "unbound", "/usr/sbin/unbound"],
    ["nginx", "nginx", "/usr/sbin/nginx"],
    ["openvpn", "openvpn", "/usr/sbin/openvpn"],
    ["corosync", "corosync", "/usr/sbin/corosync"],
    ["rsyslog", "rsyslog", "/usr/sbin/rsyslogd"],
    ["exim4-daemon-light", "exim4", "/usr/sbin/exim4"],
    ["postfix", "postfix", "/usr/lib/postfix/sbin/smtpd"],
    ["dovecot-core", "dovecot", "/usr/sbin/dovecot"],
    ["apache2-bin", "apache2", "/usr/sbin/apache2"],
    ["squid", "squid", "/usr/sbin/squid"],
    ["bind9", "bind9", "/usr/sbin/named"],
    ["libssl3", "openssl", "/usr/lib/x86_64-linux-gnu/libssl.so.3"],
];

/// Prints a row for each of the `chosen` packages, or for all. Builds and sources stay in `directory`.
pub(crate) fn measure(suture: &Path, directory: &Path, chosen: &[String]) -> Result<(), Failure> {
    fs::create_dir_all(directory)?;
    let directory = &directory.canonicalize()?;
    println!(
        "| package | version | twin | last security update | live | needs a restart | not in it | builds |\n{}|",
        "| --- ".repeat(8)
    );
    for [package, source, file] in PACKAGES {
        if chosen.is_empty() || chosen.iter().any(|name| name == package) {
            let daemon = PackageFile { package: package.to_owned(), file: file.into() };
            let cells = row(suture, directory, source, &daemon)
                .unwrap_or_else(|failure| format!("| {failure} | | | | |"));
            println!("| {package} | {} |", cells.replace('\n', " "));
        }
    }
    Ok(())
}

fn row(suture: &Path, directory: &Path, source: &str, daemon: &PackageFile) -> Result<String, Failure> {
    let sources = directory.join("sources");
    done(Command::new("scripts/fetch-source").arg(source).arg(&sources))?;
    let tree = sources.join(source);
    let changelog = String::from_utf8_lossy(&fs::read(tree.join("debian/changelog"))?).into_owned();
    let version = changelog.split(['(', ')']).nth(1).ok_or("the changelog has no version")?;
    let work = directory.join("builds").join(source);
    fs::create_dir_all(&work)?;
    let trial = Builds { suture, cache: &directory.join("cache"), work: &work, version };
    let twin = match trial.build(daemon, |order| suture_builder::prepare_package(order, &mut |_| {}))? {
        Ok(shipped) if shipped.accepted.is_empty() => "identical".to_owned(),
        Ok(shipped) => format!("except `{}`", shipped.accepted.join("`, `")),
        Err(error) => return Ok(format!("{version} | no: {error} | | | | |")),
    };
    let Some(update) = Update::last(&tree, &changelog)? else {
        return Ok(format!("{version} | {twin} | came as a new upstream version | | | |"));
    };
    let verdict = trial
        .verdict(daemon, &update, &update.undo(&tree)?)
        .unwrap_or_else(|failure| format!("{failure} | | |"));
    Ok(format!("{version} | {twin} | {update} | {verdict}"))
}

/// The builds of one source package.
struct Builds<'a> {
    suture: &'a Path,
    cache: &'a Path,
    work: &'a Path,
    version: &'a str,
}

impl Builds<'_> {
    /// Runs `build` for a file. Differences of the twin that have names are accepted.
    fn build<T>(
        &self,
        file: &PackageFile,
        build: impl Fn(PackageOrder<'_>) -> Result<T, BuildError>,
    ) -> Result<Result<T, BuildError>, Failure> {
        let package = format!("{}={}", file.package, binary_version(&file.package, self.version)?);
        let origins = Origins::default();
        let program = &suture_builder::program_of(&package, Some(&file.file), origins)?;
        let order = PackageOrder {
            program,
            accepted: &[],
            origins,
            cache: self.cache,
            timeout: Duration::from_hours(6),
        };
        Ok(match build(order) {
            Err(BuildError::Package(PackageError::NoTwin(difference))) if !difference.parts.is_empty() => {
                build(PackageOrder { accepted: &difference.parts, ..order })
            }
            result => result,
        })
    }

    fn pair(&self, file: &PackageFile, fix: &[u8]) -> Result<Result<Pair, BuildError>, Failure> {
        self.build(file, |order| suture_builder::build_package(order, Fix::Patch(fix), &mut |_| {}))
    }

    /// The daemon, and each library and module of its package, if the update changes them.
    fn changed(&self, daemon: &PackageFile, undo: &[u8]) -> Result<Vec<PackageFile>, Failure> {
        let (mut files, others) = match self.pair(daemon, undo)? {
            Ok(pair) => (vec![daemon.clone()], pair.provenance.package.ok_or("no package")?.also_changed),
            Err(BuildError::Package(PackageError::Unchanged { others, .. })) => (Vec::new(), others),
            Err(error) => return Err(error.into()),
        };
        let is_loaded = |other: &PackageFile| other.package == daemon.package && other.is_library();
        files.extend(others.into_iter().filter(is_loaded));
        Ok(files)
    }

    fn verdict(&self, daemon: &PackageFile, update: &Update, undone: &Undone) -> Result<String, Failure> {
        let undo = undone.leaving(&Part::new())?;
        let files = self.changed(daemon, &undo)?;
        let whole = self.trial(&files, &undo, None)?;
        let mut builds = 1;
        let split = undone.series.split(&undone.series.needs()?, &whole, &mut |part| {
            builds += 1;
            undone.leaving(part).map_or(Ok(Trial::Unbuildable), |fix| self.trial(&files, &undo, Some(&fix)))
        })?;
        Ok(format!("{} | {builds}", cells(&split, &update.vulnerabilities)))
    }

    /// Compares the build before the update with the one that `fix` makes, or else with the shipped one.
    fn trial(&self, files: &[PackageFile], undo: &[u8], fix: Option<&[u8]>) -> Result<Trial, Failure> {
        let mut reports = Vec::new();
        for file in files {
            let Pair { old: shipped, new: before, .. } = self.pair(file, undo)??;
            let after = match fix.map(|fix| self.pair(file, fix)).transpose()? {
                Some(Ok(pair)) => pair.new,
                None | Some(Err(BuildError::Package(PackageError::Unchanged { .. }))) => shipped,
                Some(Err(BuildError::CommandFailed { .. })) => return Ok(Trial::Unbuildable),
                Some(Err(error)) => return Err(error.into()),
            };
            if before != after {
                reports.push(self.compare(&before, &after)?);
            }
        }
        let all =
            |key: &'static str| reports.iter().filter_map(move |report| report[key].as_array()).flatten();
        let refusals: Vec<_> = all("refusals").filter(|refusal| refusal["code"] != "no-difference").collect();
        let objection = |own: &&Value| Objection {
            why: format!("`{}`, {}", text(&own["code"]), text(&own["symbol"])),
            file: text(&own["file"]).to_owned(),
            symbol: text(&own["symbol"]).to_owned(),
            ..Objection::default()
        };
        let files: BTreeSet<_> =
            all("changed").chain(all("new")).map(|function| text(&function["file"]).to_owned()).collect();
        Ok(match refusals.first() {
            Some(_) => Trial::Refused(refusals.iter().map(objection).collect()),
            None if reports.iter().all(|report| report["verdict"] != "hot") => Trial::Same,
            None => Trial::Live { files, changes_library: false },
        })
    }

    fn compare(&self, before: &[u8], after: &[u8]) -> Result<Value, Failure> {
        let (old, new) = (self.work.join("before"), self.work.join("after"));
        fs::write(&old, before)?;
        fs::write(&new, after)?;
        let mut diff = Command::new(self.suture);
        let output = diff.args(["--json", "diff", "--old"]).arg(old).arg("--new").arg(new).output()?;
        let report: Value = serde_json::from_slice(&output.stdout)?;
        if report["refusals"].is_array() { Ok(report) } else { Err(report["error"].to_string().into()) }
    }
}

/// How many CVEs go live, which need a restart and why, and how many aren't in the program.
fn cells(split: &Split, vulnerabilities: &BTreeSet<String>) -> String {
    let counted =
        split.verdicts.iter().filter(|own| own.id.as_ref().is_some_and(|id| vulnerabilities.contains(id)));
    let those = |state| counted.clone().filter(move |verdict| verdict.state == state);
    let restarts: Vec<_> = those(State::NeedsRestart)
        .map(|verdict| {
            let [id, why] = [&verdict.id, &verdict.why].map(|text| text.as_deref().unwrap_or_default());
            format!("{id} ({why})")
        })
        .collect();
    format!(
        "{} | {} | {}",
        those(State::Live).count(),
        restarts.join(", "),
        those(State::NotInProgram).count()
    )
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The output of a program that must succeed.
fn done(command: &mut Command) -> Result<String, Failure> {
    let output = command.output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned().into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The version of the package that was made of this version of its source: `+bN` stands behind it if that was done again.
fn binary_version(package: &str, source: &str) -> Result<String, Failure> {
    let versions = done(Command::new("apt-cache").args(["madison", package]))?;
    let mut versions = versions.lines().filter_map(|line| line.split('|').nth(1)).map(str::trim);
    let is_it = |version: &&str| {
        version.strip_prefix(source).is_some_and(|rest| rest.is_empty() || rest.starts_with("+b"))
    };
    Ok(versions
        .find(is_it)
        .ok_or_else(|| format!("the archives have no {package} of source {source}"))?
        .to_owned())
}

//! Which daemons of the distribution can be patched as shipped, and whether their last security
//! update goes live.
//!
//! Each package is taken in the newest version whose source the archives have, and its twin is
//! proven. Archives don't keep older versions, so the version before the update is made by taking
//! the update's patches out. Then `suture diff` compares each changed file in the direction of the fix.

mod update;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use suture_builder::{BuildError, Fix, Origins, PackageError, PackageFile, PackageOrder};

use crate::Failure;
use update::Update;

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
        "| package | version | twin | last security update | goes live |\n| --- | --- | --- | --- | --- |"
    );
    for [package, source, file] in PACKAGES {
        if chosen.is_empty() || chosen.iter().any(|name| name == package) {
            let daemon = PackageFile { package: package.to_owned(), file: file.into() };
            let cells =
                row(suture, directory, source, &daemon).unwrap_or_else(|failure| format!("| {failure} | |"));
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
    let trial = Trial { suture, cache: &directory.join("cache"), work: &work, version };
    let twin = match trial.build(daemon, |order| suture_builder::prepare_package(order, &mut |_| {}))? {
        Ok(shipped) if shipped.accepted.is_empty() => "identical".to_owned(),
        Ok(shipped) => format!("except `{}`", shipped.accepted.join("`, `")),
        Err(error) => return Ok(format!("{version} | no: {error} | |")),
    };
    let Some(update) = Update::last(&tree, &changelog)? else {
        return Ok(format!("{version} | {twin} | came as a new upstream version | not measured"));
    };
    let patch = work.join("undo.patch");
    fs::write(&patch, update.undo(&tree)?)?;
    let verdict = trial.verdict(daemon, &patch).unwrap_or_else(|failure| format!("no: {failure}"));
    Ok(format!("{version} | {twin} | {update} | {verdict}"))
}

/// The builds of one source package.
struct Trial<'a> {
    suture: &'a Path,
    cache: &'a Path,
    work: &'a Path,
    version: &'a str,
}

impl Trial<'_> {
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

    /// Compares the daemon, and each library and module of its package that the update changes.
    fn verdict(&self, daemon: &PackageFile, undo: &Path) -> Result<String, Failure> {
        let undo = &fs::read(undo)?;
        let pair = |file: &PackageFile| {
            self.build(file, |order| suture_builder::build_package(order, Fix::Patch(undo), &mut |_| {}))
        };
        let (mut files, others) = match pair(daemon)? {
            Ok(pair) => (vec![daemon.clone()], pair.provenance.package.ok_or("no package")?.also_changed),
            Err(BuildError::Package(PackageError::Unchanged { others, .. })) => (Vec::new(), others),
            Err(error) => return Err(error.into()),
        };
        let is_loaded = |other: &PackageFile| {
            other.package == daemon.package && other.file.to_string_lossy().contains(".so")
        };
        files.extend(others.into_iter().filter(is_loaded));
        let (mut functions, mut refusals) = (0, BTreeSet::new());
        for file in &files {
            let pair = pair(file)??;
            let name = file.file.file_name().unwrap_or_default().to_string_lossy();
            let [before, after] = ["before", "after"].map(|which| self.work.join(format!("{name}.{which}")));
            fs::write(&before, pair.new)?;
            fs::write(&after, pair.old)?;
            let mut diff = Command::new(self.suture);
            let output =
                diff.args(["--json", "diff", "--old"]).arg(before).arg("--new").arg(after).output()?;
            let report: Value = serde_json::from_slice(&output.stdout)?;
            functions += report["changed"].as_array().ok_or_else(|| report["error"].to_string())?.len();
            let found = report["refusals"].as_array().into_iter().flatten();
            refusals.extend(
                found.map(|refusal| format!("`{}` ({})", text(&refusal["code"]), text(&refusal["symbol"]))),
            );
        }
        let first: Vec<&str> = refusals.iter().take(3).map(String::as_str).collect();
        Ok(match (files.len(), refusals.len()) {
            (0, _) => "changes nothing in this daemon".to_owned(),
            (_, 0) => format!("yes; functions: {functions}"),
            (_, 1..=3) => format!("no: {}", first.join(", ")),
            (_, count) => format!("no: {} and {} more", first.join(", "), count - first.len()),
        })
    }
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

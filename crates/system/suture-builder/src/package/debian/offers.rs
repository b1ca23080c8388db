//! What the archives of this machine offer for a version of a package, which need not be installed here.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use super::updates::{USUAL_PRIORITY, is_newer};
use super::version::split_rebuild;
use crate::error::BuildError;
use crate::package::tool;

/// Backports have it. From here on, apt upgrades a package that no usual archive has in a version as new.
const INSTALLED_PRIORITY: i32 = 100;
/// The origins with a security team that tracks what their packages contain.
const DISTRIBUTIONS: [&str; 4] = ["Debian", "Ubuntu", "UbuntuESM", "UbuntuESMApps"];

/// The versions of some packages, by apt's current lists.
#[derive(Debug, Default)]
pub struct Offers {
    /// Whether apt is set up to ask the security archive of this release.
    pub has_security_archive: bool,
    /// The newest first, and once for each archive.
    packages: BTreeMap<String, Vec<Offer>>,
}

#[derive(Debug)]
struct Offer {
    version: String,
    archive: String,
    origin: String,
    priority: i32,
    is_of_distribution: bool,
    is_of_release: bool,
    is_security: bool,
}

/// What the archives say about a version that they have, or have had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing {
    /// Whether it is the distribution's package, and not a vendor's or a backport.
    pub is_of_distribution: bool,
    /// Its newest update, even if apt's preferences hold that back.
    pub upgrade: Option<Upgrade>,
}

/// A newer version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upgrade {
    /// The version.
    pub version: String,
    /// Whether the security archive has it, or an update before it.
    pub is_security: bool,
}

/// Whether two versions of a package were built from the same source.
pub fn is_rebuild(version: &str, of: &str) -> bool {
    split_rebuild(version).0 == split_rebuild(of).0
}

impl Offers {
    /// Asks apt about packages of the release with this codename.
    pub fn read(release: &str, names: &BTreeSet<&str>) -> Result<Self, BuildError> {
        let archives = tool::query(Command::new("apt-cache").arg("policy"))?;
        let packages = tool::query(Command::new("apt-cache").args(["policy", "--"]).args(names))?;
        // Unlike the policy, this lists an archive that has no packages yet.
        let suites = ["indextargets", "--no-release-info", "--format", "$(RELEASE)", "Created-By: Packages"];
        let suites = tool::query(Command::new("apt-get").args(suites))?;
        Ok(Self {
            // Ubuntu Pro's pockets, such as `noble-apps-security`, only add to that archive.
            has_security_archive: suites
                .lines()
                .any(|suite| pocket(suite, release) == Some("security") && suite.matches('-').count() == 1),
            ..Self::parse(release, &archives, &packages)
        })
    }

    fn parse(release: &str, archives: &str, policy: &str) -> Self {
        let described = archives.lines().zip(archives.lines().skip(1));
        let fields: BTreeMap<_, _> = described
            .filter_map(|(line, next)| {
                Some((line.trim().split_once(' ')?.1, next.trim().strip_prefix("release ")?))
            })
            .collect();
        let (mut offers, mut name, mut version) = (Self::default(), "", ("", 0));
        for line in policy.lines() {
            let (first, rest) = line.trim_start_matches([' ', '*']).split_once(' ').unwrap_or_default();
            let mut words = rest.split(' ');
            if !line.starts_with(' ') {
                name = line.trim_end_matches(':');
            } else if let Ok(priority) = words.next().unwrap_or_default().parse() {
                version = (first, priority);
            } else if let (Ok(priority), Some(suite)) = (first.parse::<i32>(), words.next()) {
                let field = |key| fields.get(rest)?.split(',').find_map(|field| field.strip_prefix(key));
                let pocket = pocket(suite.split('/').next().unwrap_or_default(), release);
                let is_of_distribution = field("o=").is_some_and(|origin| DISTRIBUTIONS.contains(&origin));
                offers.packages.entry(name.to_owned()).or_default().push(Offer {
                    version: version.0.to_owned(),
                    archive: rest.to_owned(),
                    priority: priority.max(version.1),
                    is_of_distribution: is_of_distribution && pocket != Some("backports"),
                    origin: field("o=").unwrap_or_default().to_owned(),
                    is_of_release: is_of_distribution && matches!(pocket, Some("" | "updates" | "security")),
                    is_security: pocket == Some("security"),
                });
            }
        }
        offers
    }

    /// `None` if no archive has this version or an update of it, so that nobody is known to maintain it.
    pub fn listing(&self, name: &str, version: &str) -> Option<Listing> {
        let all =
            self.packages.get(name)?.iter().filter(|offer| is_newer(version, &offer.version) == Some(false));
        let same: Vec<_> = all.clone().filter(|offer| offer.version == version).collect();
        let is_followed = |offer: &&Offer| {
            offer.priority >= USUAL_PRIORITY
                || offer.is_of_release
                || offer.is_security
                || same.iter().any(|running| running.archive == offer.archive)
        };
        let mut followed: Vec<_> = all.clone().filter(is_followed).collect();
        if followed.is_empty() {
            followed.extend(all.filter(|offer| offer.priority >= INSTALLED_PRIORITY));
        }
        let newest = followed.first()?;
        let is_security = followed.iter().any(|offer| offer.is_security && offer.version != version);
        Some(Listing {
            is_of_distribution: same.iter().any(|offer| offer.is_of_distribution)
                || same.is_empty() && followed.iter().all(|offer| offer.is_of_distribution),
            upgrade: (newest.version != version)
                .then(|| Upgrade { version: newest.version.clone(), is_security }),
        })
    }

    /// Whether Debian itself has built a version, as far as the archives show.
    pub(super) fn is_from_debian(&self, name: &str, version: &str) -> bool {
        self.listing(name, version).is_some_and(|listing| listing.is_of_distribution)
            && self.packages.get(name).into_iter().flatten().any(|offer| offer.origin == "Debian")
    }

    /// Whether a package may link code of other packages statically, so that a rebuild can carry their fixes.
    pub fn embeds_others(name: &str, version: &str) -> bool {
        let record =
            tool::query(Command::new("apt-cache").args(["show", "--", &format!("{name}={version}")]));
        !record.is_ok_and(|record| record.contains("Package:") && !record.contains("Built-Using:"))
    }
}

/// The part of a release that a suite is, such as `security`. `None` for a suite of another release.
fn pocket<'a>(suite: &'a str, release: &str) -> Option<&'a str> {
    let (name, pocket) = suite.split_once('-').unwrap_or((suite, ""));
    (name == release || name.trim_start_matches("old") == "stable")
        .then_some(if pocket.ends_with("-security") { "security" } else { pocket })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The update of a version, whether it is for security, and whether the package is Debian's.
    fn listing(running: &str, offers: &[(&str, i32, &str, &str)]) -> Option<(String, bool, bool)> {
        let (mut archives, mut policy) =
            (Vec::new(), vec!["p:\n  Installed: 1\n  Version table:".to_owned()]);
        for (version, priority, suite, origin) in offers {
            let archive = format!("{priority} file:/{origin} {suite}/main amd64 Packages");
            archives.push(format!(" {archive}\n     release o={origin},n={suite}"));
            policy.push(format!("     {version} {priority}\n        {archive}"));
        }
        policy.push(format!(" *** {running} 100\n        100 /var/lib/dpkg/status"));
        let found =
            Offers::parse("bookworm", &archives.join("\n"), &policy.join("\n")).listing("p", running)?;
        let (version, is_security) = found.upgrade.map_or_default(|to| (to.version, to.is_security));
        Some((version, is_security, found.is_of_distribution))
    }

    #[test]
    fn an_update_is_found_whatever_apt_prefers() {
        let (stable, backport) =
            (("1-1", 500, "bookworm", "Debian"), ("2-2~bpo", 100, "bookworm-backports", "Debian"));
        for (running, offer, wanted) in [
            ("1-1", ("1-2", -1, "bookworm-security", "Debian"), ("1-2", true, true)),
            ("1-1", ("1-1+b1", 500, "bookworm-security", "Debian"), ("1-1+b1", true, true)),
            ("1-1", ("3-1", 100, "trixie-security", "Debian"), ("", false, true)),
            ("1-1", backport, ("", false, true)),
            ("2-1~bpo", backport, ("2-2~bpo", false, false)),
            ("4", ("4", 500, "bookworm", "Vendor"), ("", false, false)),
        ] {
            assert_eq!(
                listing(running, &[offer, stable]),
                Some((wanted.0.to_owned(), wanted.1, wanted.2)),
                "{offer:?}"
            );
        }
        assert_eq!(listing("1-1local", &[stable]), None);
    }
}

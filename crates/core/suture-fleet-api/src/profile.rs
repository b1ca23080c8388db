//! All that Suture knows about a distribution: its package manager, its advisories, and the commands to advise.
//!
//! A node names the release of each service ([`release_of`]), and any machine gets the [`Profile`] from that name.

/// The package manager of a family of distributions. It decides the database and the order of versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PackageManager {
    /// apt and dpkg.
    Apt,
    /// dnf and rpm.
    Dnf,
    /// apk.
    Apk,
}

#[derive(Debug, PartialEq, Eq)]
struct Distribution {
    /// Its `ID` in os-release(5).
    id: &'static str,
    manager: PackageManager,
    /// Its ecosystem in OSV, and the text between that and the number of a release.
    osv: Option<(&'static str, &'static str)>,
    releases: Releases,
    /// Its packages have one of these words in their vendor or maintainer.
    packagers: &'static [&'static str],
    /// The options with which its package manager sees all security updates.
    options: &'static [&'static str],
}

#[derive(Debug, PartialEq, Eq)]
enum Releases {
    /// Each codename with its number.
    Named(&'static [(&'static str, &'static str)]),
    /// So many numbers of `VERSION_ID` name a release. It counts as known if advisories cover it.
    Numbered(usize),
    Only(&'static str),
    Rolling,
}

const ENTERPRISE: Distribution = Distribution {
    id: "rhel",
    manager: PackageManager::Dnf,
    osv: Some(("Red Hat", ":enterprise_linux:")),
    releases: Releases::Numbered(1),
    packagers: &["red hat"],
    options: &[],
};

const ALPINE: Distribution = Distribution {
    id: "alpine",
    manager: PackageManager::Apk,
    osv: Some(("Alpine", ":v")),
    releases: Releases::Numbered(2),
    packagers: &[],
    options: &[],
};

static DISTRIBUTIONS: [Distribution; 8] = [
    Distribution {
        id: "debian",
        manager: PackageManager::Apt,
        osv: Some(("Debian", ":")),
        releases: Releases::Named(&[
            ("buster", "10"),
            ("bullseye", "11"),
            ("bookworm", "12"),
            ("trixie", "13"),
            ("forky", "14"),
            ("duke", "15"),
        ]),
        packagers: &["debian.org", "debian.net"],
        options: &[],
    },
    Distribution {
        id: "ubuntu",
        manager: PackageManager::Apt,
        osv: Some(("Ubuntu", ":")),
        releases: Releases::Named(&[
            ("focal", "20.04"),
            ("jammy", "22.04"),
            ("noble", "24.04"),
            ("oracular", "24.10"),
            ("plucky", "25.04"),
            ("questing", "25.10"),
            ("resolute", "26.04"),
        ]),
        packagers: &["ubuntu.com", "canonical.com", "debian.org"],
        options: &[],
    },
    ENTERPRISE,
    Distribution {
        id: "almalinux",
        osv: Some(("AlmaLinux", ":")),
        packagers: &["almalinux", "cloudlinux"],
        ..ENTERPRISE
    },
    Distribution { id: "rocky", osv: Some(("Rocky Linux", ":")), packagers: &["rocky"], ..ENTERPRISE },
    Distribution {
        id: "amzn",
        osv: None,
        releases: Releases::Only("2023"),
        packagers: &["amazon"],
        // Its repositories are otherwise locked to the state at which the machine was installed.
        options: &["--releasever=latest"],
        ..ENTERPRISE
    },
    ALPINE,
    Distribution { id: "wolfi", osv: Some(("Wolfi", "")), releases: Releases::Rolling, ..ALPINE },
];

/// One release of a distribution, which may be unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Profile<'a> {
    /// Its name, as [`release_of`] gives it.
    pub release: &'a str,
    /// The distribution, and the number of the release.
    known: Option<(&'static Distribution, &'a str)>,
}

/// Names the release that an os-release(5) file describes: by its codename for Debian and Ubuntu, and else as `ID:RELEASE`.
pub fn release_of(os_release: &str) -> String {
    let value = |key: &str| {
        let mut lines = os_release.lines().rev();
        let text = lines
            .find_map(|line| line.trim().strip_prefix(key)?.strip_prefix('='))?
            .trim_matches(['"', '\'']);
        let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        (is_word && (1..=64).contains(&text.len())).then_some(text)
    };
    let (id, version, codename) =
        (value("ID").unwrap_or_default(), value("VERSION_ID"), value("VERSION_CODENAME"));
    let release = match DISTRIBUTIONS.iter().find(|known| known.id == id).map(|known| &known.releases) {
        Some(Releases::Named(all)) => {
            // Distroless images state only the number.
            let by_number = || all.iter().find(|(_, number)| Some(*number) == version).map(|(name, _)| *name);
            if let Some(codename) = codename.or_else(by_number) {
                return codename.to_owned();
            }
            version.map(str::to_owned)
        }
        // A preview such as `3.23.0_alpha1` keeps its whole name, and so stays unknown.
        Some(Releases::Numbered(count)) if version.is_some_and(is_number) => {
            version.map(|version| version.split('.').take(*count).collect::<Vec<_>>().join("."))
        }
        Some(Releases::Rolling) => None,
        Some(_) => version.map(str::to_owned),
        None => codename.or(version).map(str::to_owned),
    };
    release.map_or_else(|| id.to_owned(), |release| format!("{id}:{release}"))
}

fn is_number(text: &str) -> bool {
    text.split('.').all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
}

impl<'a> Profile<'a> {
    /// The profile of a release.
    pub fn of(release: &'a str) -> Self {
        let (id, number) = release.split_once(':').unwrap_or((release, ""));
        let known = DISTRIBUTIONS.iter().find_map(|known| {
            let number = match known.releases {
                Releases::Named(all) => all.iter().find(|(codename, _)| *codename == release)?.1,
                _ if known.id != id => return None,
                Releases::Numbered(_) if is_number(number) => number,
                Releases::Only(only) if only == number => number,
                Releases::Rolling => "",
                Releases::Numbered(_) | Releases::Only(_) => return None,
            };
            Some((known, number))
        });
        Self { release, known }
    }

    /// Its package manager. `None` if the distribution or the release is unknown.
    pub fn manager(self) -> Option<PackageManager> {
        self.known.map(|(distribution, _)| distribution.manager)
    }

    /// The name of the release in apt's sources.
    pub fn codename(self) -> &'a str {
        self.release.rsplit(':').next().unwrap_or_default()
    }

    /// The name of OSV's archive for the distribution, if it has one.
    pub fn feed(self) -> Option<&'static str> {
        Some(self.known?.0.osv?.0)
    }

    /// The ecosystem of the release in OSV, without the parts that name a repository or a subscription.
    pub fn osv_ecosystem(self) -> Option<String> {
        let (distribution, number) = self.known?;
        distribution.osv.map(|(name, separator)| format!("{name}{separator}{number}"))
    }

    /// Whether the vendor or the maintainer of a package is the distribution.
    pub fn is_packager(self, name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        self.known
            .is_some_and(|(distribution, _)| distribution.packagers.iter().any(|word| name.contains(word)))
    }

    /// The options with which its package manager sees all security updates.
    pub fn options(self) -> &'static [&'static str] {
        self.known.map_or(&[], |(distribution, _)| distribution.options)
    }
}

impl PackageManager {
    /// The program that operators run.
    pub fn program(self) -> &'static str {
        match self {
            Self::Apt => "apt-get",
            Self::Dnf => "dnf",
            Self::Apk => "apk",
        }
    }

    /// The command that installs packages.
    pub fn install(self, names: &str) -> String {
        format!("{} {} {names}", self.program(), if self == Self::Apk { "add" } else { "install" })
    }

    /// The command that installs the same version of a package again.
    pub fn reinstall(self, name: &str) -> String {
        format!("{} {} {name}", self.program(), if self == Self::Apk { "fix" } else { "reinstall" })
    }

    /// The command that upgrades packages of a release.
    pub fn upgrade(self, profile: Profile<'_>, names: &str) -> String {
        let verb = match self {
            Self::Apt => "install --only-upgrade",
            Self::Dnf => "upgrade",
            Self::Apk => "upgrade --update-cache",
        };
        [&[self.program(), verb], profile.options(), &[names]].concat().join(" ")
    }

    /// Its name for the package of a build tool, which is given by its name in Debian.
    pub fn tool_package(self, name: &'static str) -> &'static str {
        match (self, name) {
            (Self::Dnf, "golang-go") => "golang",
            (Self::Apk, "golang-go") => "go",
            (Self::Dnf, "default-jdk-headless") => "java-devel",
            (Self::Apk, "default-jdk-headless") => "cmd:javac",
            _ => name,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn os_release_selects_the_advisories() {
        for (text, release, ecosystem) in [
            ("ID=debian\nVERSION_ID=\"13\"\nVERSION_CODENAME=trixie", "trixie", Some("Debian:13")),
            ("ID=\"debian\"\nVERSION_ID=\"12\"", "bookworm", Some("Debian:12")),
            ("ID=ubuntu\nID_LIKE=debian\nVERSION_CODENAME=noble", "noble", Some("Ubuntu:24.04")),
            ("ID='rhel'\nVERSION_ID='9.6'", "rhel:9", Some("Red Hat:enterprise_linux:9")),
            ("ID=almalinux\nVERSION_ID=10.0", "almalinux:10", Some("AlmaLinux:10")),
            ("ID=rocky\nVERSION_ID=8.10", "rocky:8", Some("Rocky Linux:8")),
            ("ID=alpine\nVERSION_ID=3.20.3", "alpine:3.20", Some("Alpine:v3.20")),
            ("ID=wolfi\nVERSION_ID=20230201", "wolfi", Some("Wolfi")),
            ("ID=amzn\nVERSION_ID=2023", "amzn:2023", None),
        ] {
            assert_eq!(release_of(text), release);
            assert_eq!(Profile::of(release).osv_ecosystem().as_deref(), ecosystem);
            assert!(Profile::of(release).manager().is_some(), "{release}");
        }
    }

    #[test]
    fn a_derivative_a_preview_and_a_later_release_are_unknown() {
        for (text, release) in [
            ("ID=pop\nID_LIKE=ubuntu\nVERSION_CODENAME=jammy", "pop:jammy"),
            ("ID=ubuntu\nVERSION_ID=40.04\nVERSION_CODENAME=later", "later"),
            ("ID=debian\nVERSION_ID=99", "debian:99"),
            ("ID=alpine\nVERSION_ID=3.23.0_alpha1", "alpine:3.23.0_alpha1"),
            ("ID=amzn\nVERSION_ID=2", "amzn:2"),
            ("ID=almalinux", "almalinux"),
            ("ID=\u{1b}[2J", ""),
        ] {
            assert_eq!((&*release_of(text), Profile::of(release).manager()), (release, None));
        }
    }

    #[test]
    fn amazon_linux_is_upgraded_beyond_its_locked_repositories() {
        let command = PackageManager::Dnf.upgrade(Profile::of("amzn:2023"), "a b");
        assert_eq!(command, "dnf upgrade --releasever=latest a b");
    }
}

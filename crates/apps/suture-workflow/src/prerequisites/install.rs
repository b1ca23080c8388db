//! Says how a missing program is installed on this distribution.

use std::fs;

/// The command that installs packages, and the package that has `program`. `None` for an unknown distribution.
fn by_distribution(os_release: &str, program: &'static str) -> Option<(&'static str, &'static str)> {
    let field = |name| os_release.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let mut ids = ["ID=", "ID_LIKE="].into_iter().flat_map(|name| field(name).split([' ', '"', '\'']));
    let (command, [go, javac]) = ids.find_map(|id| match id {
        "debian" | "ubuntu" => Some(("apt-get install", ["golang-go", "default-jdk-headless"])),
        "rhel" | "fedora" | "centos" => Some(("dnf install", ["golang", "java-devel"])),
        "alpine" => Some(("apk add", ["go", "openjdk17-jdk"])),
        _ => None,
    })?;
    let package = match program {
        "go" => go,
        "javac" => javac,
        "bwrap" => "bubblewrap",
        "cc" => "gcc",
        "dpkg-source" => "dpkg-dev",
        "mvn" => "maven",
        same => same,
    };
    Some((command, package))
}

fn os_release() -> String {
    ["/etc/os-release", "/usr/lib/os-release"]
        .into_iter()
        .flat_map(fs::read_to_string)
        .next()
        .unwrap_or_default()
}

/// The package that has a program. On an unknown distribution it has the program's name.
pub(super) fn package(program: &'static str) -> &'static str {
    by_distribution(&os_release(), program).map_or(program, |(_, package)| package)
}

/// The remedy for missing programs.
pub(crate) fn advice(programs: &[&'static str]) -> String {
    advice_for(&os_release(), programs)
}

fn advice_for(os_release: &str, programs: &[&'static str]) -> String {
    let (commands, packages): (Vec<_>, Vec<_>) =
        programs.iter().filter_map(|program| by_distribution(os_release, program)).unzip();
    let advice = match commands.first() {
        Some(command) => format!("run `sudo {command} {}`", packages.join(" ")),
        None => format!("install {} with the package manager", programs.join(", ")),
    };
    if programs.contains(&"go") {
        format!("{advice}; if that Go is older than 1.21, take one from go.dev/dl")
    } else {
        advice
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_family_gets_its_own_command() {
        for (os_release, wanted) in [
            ("ID=ubuntu\nID_LIKE=debian\n", "run `sudo apt-get install bubblewrap default-jdk-headless`"),
            (
                "VERSION_ID=9\nID=\"almalinux\"\nID_LIKE=\"rhel centos\"\n",
                "run `sudo dnf install bubblewrap java-devel`",
            ),
            ("ID=alpine\n", "run `sudo apk add bubblewrap openjdk17-jdk`"),
            ("ID=nixos\n", "install bwrap, javac with the package manager"),
        ] {
            assert_eq!(advice_for(os_release, &["bwrap", "javac"]), wanted);
        }
    }
}

//! Turns a systemd unit into the shell commands that start its service (systemd.service(5), systemd.exec(5)).

use std::fs;
use std::path::Path;

const FAKEROOT: &str = "/usr/bin/fakeroot-sysv";
const DIRECTORIES: [(&str, &str); 4] = [
    ("RuntimeDirectory", "/run"),
    ("StateDirectory", "/var/lib"),
    ("LogsDirectory", "/var/log"),
    ("CacheDirectory", "/var/cache"),
];

/// The commands for the unit with this name, or else for its init script.
pub(super) fn start(name: &str) -> String {
    let name = name.trim_end_matches(".service");
    for rules in fs::read_dir("/usr/lib/tmpfiles.d")
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(|entry| fs::read_to_string(entry.path()))
    {
        for directory in rules
            .lines()
            .filter(|line| line.starts_with(['d', 'D']))
            .filter_map(|line| line.split_whitespace().nth(1))
        {
            // The service says so if it needs one that can't be made.
            let _ = fs::create_dir_all(directory);
        }
    }
    let text = ["/etc", "/usr/lib", "/lib"]
        .iter()
        .find_map(|top| fs::read_to_string(format!("{top}/systemd/system/{name}.service")).ok());
    let is_of_root =
        text.as_ref().is_none_or(|text| !text.contains("\nUser=") && !text.contains("\nDynamicUser="));
    let commands = text.map_or_else(|| format!("/etc/init.d/{name} start"), |text| script(name, &text));
    if is_of_root && Path::new(FAKEROOT).exists() { as_root(&commands) } else { commands }
}

/// The sandbox has one user, so `fakeroot` pretends that a daemon gives files away and drops its rights. It must outlast a daemon that forks.
fn as_root(commands: &str) -> String {
    format!(
        "FAKEROOTDONTTRYCHOWN=1 exec {FAKEROOT} sh -ec '{}\nexec sleep infinity'",
        commands.replace('\'', r"'\''")
    )
}

fn script(name: &str, unit: &str) -> String {
    let specifiers = [
        ("\\\n", " "),
        ("%H", "localhost"),
        ("%N", name),
        ("%p", name),
        ("%t", "/run"),
        ("%S", "/var/lib"),
        ("%E", "/etc"),
    ];
    let unit = specifiers.iter().fold(unit.to_owned(), |text, (short, long)| text.replace(short, long));
    let settings: Vec<_> = unit
        .lines()
        .filter_map(|line| line.split_once('='))
        .map(|(key, value)| (key.trim(), value.trim()))
        .collect();
    let values = |wanted: &'static str| {
        settings
            .iter()
            .filter(move |(key, value)| *key == wanted && !value.is_empty())
            .map(|(_, value)| *value)
    };
    let bare = |value: &str| value.trim_start_matches(['-', '+', '!', ':']).to_owned();
    let mut lines = vec!["set -a".to_owned()];
    lines.extend(DIRECTORIES.iter().flat_map(|(key, top)| {
        values(key).flat_map(str::split_whitespace).map(move |own| format!("mkdir -p {top}/{own}"))
    }));
    lines.extend(values("Environment").map(|pairs| format!("export {pairs}")));
    lines.extend(values("EnvironmentFile").map(|file| format!("[ ! -f {0} ] || . {0}", bare(file))));
    lines.extend(values("WorkingDirectory").map(|directory| format!("cd {} || :", bare(directory))));
    // Many of these only give files to a user whom the sandbox doesn't have.
    lines.extend(values("ExecStartPre").map(|command| format!("{} || :", bare(command))));
    lines.extend(values("ExecStart").map(bare));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_runs_with_its_environment() {
        let unit = "[Service]\nExecStart=/bin/echo $A \\\n 'b; c' %H\n#ExecStart=/bin/false\nExecStartPre=+/bin/false\n\
                    Environment=\"A=one two\" B=3\nEnvironmentFile=-/nowhere/%p\n";
        let output = std::process::Command::new("sh").args(["-ec", &script("web", unit)]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "one two b; c localhost\n");
    }
}

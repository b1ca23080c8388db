//! Tells from the log of dpkg or dnf which version a replaced file was of. No database keeps earlier digests.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::entry::is_word;
use crate::debian::control;

/// When a file was replaced, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replaced {
    /// The file tells the time.
    At {
        /// When its last link was removed.
        at: i64,
        /// When its content was written.
        modified: i64,
    },
    /// The file was still in place at this time.
    After(i64),
}

/// The operations on packages, oldest first.
#[derive(Debug, Default)]
pub(super) struct History(Vec<Operation>);

#[derive(Debug)]
struct Operation {
    /// `NAME:ARCHITECTURE`.
    package: String,
    /// The version whose files it has removed.
    removed: Option<String>,
    begin: i64,
    end: i64,
}

impl History {
    /// Takes the logs, oldest first. dpkg(1) describes their lines.
    pub(super) fn parse(logs: impl Iterator<Item = String>, zone: &TimeZone) -> Self {
        let (mut operations, mut is_open) = (Vec::<Operation>::new(), false);
        for log in logs {
            for (time, rest) in
                log.lines().filter_map(|line| line.split_at_checked("2000-01-01 00:00:00".len()))
            {
                let time = time.parse::<DateTime>().and_then(|time| zone.to_timestamp(time));
                let Ok(time) = time.map(jiff::Timestamp::as_second) else { continue };
                match rest.split_whitespace().collect::<Vec<_>>()[..] {
                    [action @ ("install" | "upgrade" | "remove"), package, old, _] => {
                        let removed =
                            (action != "install" && control::is_version(old)).then(|| old.to_owned());
                        operations.push(Operation {
                            package: package.to_owned(),
                            removed,
                            begin: time,
                            end: time,
                        });
                        is_open = true;
                    }
                    ["status", _, package, _] => {
                        if let Some(last) =
                            operations.last_mut().filter(|last| is_open && last.package == package)
                        {
                            last.end = time;
                        }
                    }
                    _ => is_open = false,
                }
            }
        }
        Self(operations)
    }

    /// Takes the files `dnf.rpm.log`, oldest first. A line is `TIME LEVEL ACTION: NAME-VERSION-RELEASE.ARCHITECTURE`.
    pub(super) fn parse_dnf(logs: impl Iterator<Item = String>) -> Self {
        let (mut operations, mut begun) = (Vec::<Operation>::new(), std::collections::BTreeMap::new());
        for log in logs {
            for line in log.lines() {
                let [time, _, action, item] = line.split(' ').collect::<Vec<_>>()[..] else { continue };
                let Some((stem, architecture)) = item.rsplit_once('.').filter(|_| is_word(item)) else {
                    continue;
                };
                let Some((at, _)) = stem.rmatch_indices('-').nth(1) else { continue };
                let Ok(time) = time.parse().map(jiff::Timestamp::as_second) else { continue };
                let (package, version) = (format!("{}:{architecture}", &stem[..at]), &stem[at + 1..]);
                match action {
                    "Installed:" | "Upgrade:" | "Downgrade:" | "Reinstall:" => {
                        begun.insert(package.clone(), operations.len());
                        operations.push(Operation { package, removed: None, begin: time, end: time });
                    }
                    // dnf names the old version after it has written the files of the new one.
                    "Upgraded:" | "Downgraded:" | "Reinstalled:" => {
                        if let Some(index) = begun.remove(&package) {
                            let version = version.strip_prefix("0:").unwrap_or(version).to_owned();
                            (operations[index].removed, operations[index].end) = (Some(version), time);
                        }
                    }
                    _ => {}
                }
            }
        }
        Self(operations)
    }

    /// `None` if the log doesn't show that the package manager has replaced one of its own files then.
    pub(super) fn version(&self, package: &str, replaced: Replaced) -> Option<&str> {
        let operations: Vec<_> = self.0.iter().filter(|operation| operation.package == package).collect();
        let (Replaced::At { at: time, .. } | Replaced::After(time)) = replaced;
        let removal = |slack| {
            let mut all = operations.iter();
            all.position(|operation| {
                let has_begun = operation.begin <= time || matches!(replaced, Replaced::After(_));
                operation.removed.is_some() && has_begun && time <= operation.end + slack
            })
        };
        // dpkg deletes its backups of the old files after the last line of an operation.
        let index = removal(0).or_else(|| removal(2))?;
        let installed = operations[..index].last().map(|operation| operation.end);
        let is_plausible = match replaced {
            Replaced::At { modified, .. } => installed.is_none_or(|installed| modified <= installed),
            // A log that begins later may lack an upgrade.
            Replaced::After(_) => self.0.first()?.begin <= time,
        };
        operations[index].removed.as_deref().filter(|_| is_plausible)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dnf_names_the_replaced_version_after_the_new_one() {
        let log = "1970-01-01T00:00:10Z SUBDEBUG Installed: a-b-1:1-1.el9.x86_64\n\
                   1970-01-01T01:00:20+0100 INFO --- logging initialized ---\n\
                   1970-01-01T01:00:20+0100 SUBDEBUG Upgrade: a-b-1:1-2.el9.x86_64\n\
                   1970-01-01T01:00:25+0100 SUBDEBUG Upgraded: a-b-1:1-1.el9.x86_64\n";
        let history = History::parse_dnf([log.to_owned()].into_iter());
        let version = |at| history.version("a-b:x86_64", Replaced::At { at, modified: 5 });
        assert_eq!([15, 22, 40].map(version), [None, Some("1:1-1.el9"), None]);
    }

    #[test]
    fn each_of_two_upgrades_has_replaced_another_version() {
        let log = "1970-01-01 01:00:10 install a:amd64 <none> 1\n\
                   1970-01-01 01:00:20 upgrade a:amd64 1 2\n\
                   1970-01-01 01:00:25 status unpacked a:amd64 2\n\
                   1970-01-01 01:00:26 configure a:amd64 2 <none>\n\
                   1970-01-01 01:00:35 status installed a:amd64 2\n\
                   a damaged line, long enough\n\
                   1970-01-01 01:00:36 upgrade a:i386 0 2\n\
                   1970-01-01 01:00:40 upgrade a:amd64 2 3\n";
        let history = History::parse([log.to_owned()].into_iter(), &TimeZone::fixed(jiff::tz::offset(1)));
        for (replaced, expected) in [
            (Replaced::At { at: 24, modified: 5 }, Some("1")),
            (Replaced::At { at: 41, modified: 5 }, Some("2")),
            (Replaced::At { at: 33, modified: 5 }, None),
            (Replaced::At { at: 40, modified: 30 }, None),
            (Replaced::After(15), Some("1")),
            (Replaced::After(30), Some("2")),
            (Replaced::After(5), None),
            (Replaced::After(50), None),
        ] {
            assert_eq!(history.version("a:amd64", replaced), expected, "{replaced:?}");
        }
    }
}

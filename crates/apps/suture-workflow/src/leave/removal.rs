//! Decides what happens to each file of the footprint, and does it. A file stays unless Suture is known to have written it.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_host::audit::record::directory_of_environment;
use suture_host::trust::amendments;
use suture_host::{Failure, files};
use suture_node::{DEFAULT_SETTINGS, DEFAULT_STATE};
use suture_os::files::UNFINISHED;
use suture_proposal::team::RULES;
use walkdir::WalkDir;

use crate::machine::footprint::{self, FIX_STATE, Part, SHARED, TRUST};
use crate::machine::units::{self, AGENT, COPY_RECORD, FIX, INSTALLED, UNIT_DIRECTORY};
use crate::machine::write;
use crate::patches::Sources;
use crate::team::join::{Author, PACKAGED_SETTINGS};

const SERVER_DATA: &str = "/var/lib/suture-server";
const BUILDER_DATA: &str = "/var/lib/suture-builder";
const CONFFILES: &str = "/var/lib/dpkg/info/suture.conffiles";
const AUDIT_LOG: &str = "an audit log";
const NOT_INSTALLED: &str = "`fix` and `join` have not installed it";

/// One file or directory.
#[derive(Debug, Serialize)]
pub struct Entry {
    /// Where it is.
    pub path: PathBuf,
    /// What happens to it.
    pub action: Action,
    /// What it is, or why it stays.
    pub why: String,
    /// Where the operator's version is saved first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub saved_as: Option<PathBuf>,
    /// What is deleted. A directory may have other entries too.
    #[serde(skip)]
    targets: Vec<PathBuf>,
}

/// What happens to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// It is removed.
    Remove,
    /// It gets the content of the Debian package again.
    Restore,
    /// It stays as it is.
    Keep,
}

/// Who has set up the agent at the default paths.
#[derive(Clone, Copy)]
pub(super) struct Ownership {
    pub(super) author: Author,
    /// Whether that agent follows a server.
    pub(super) is_node: bool,
    /// Whether `suture join` has begun to write its files.
    pub(super) has_joined: bool,
}

impl Entry {
    fn keep(path: impl Into<PathBuf>, why: impl Into<String>) -> Self {
        Self { path: path.into(), action: Action::Keep, why: why.into(), saved_as: None, targets: Vec::new() }
    }

    fn remove(path: &Path, purpose: &str, targets: Vec<PathBuf>) -> Self {
        Self { action: Action::Remove, targets, ..Self::keep(path, purpose) }
    }

    /// Renames instead of deleting, to a name that is free.
    fn saving(self) -> Self {
        let names = (1..u32::MAX)
            .map(|number| if number == 1 { "saved".to_owned() } else { format!("saved-{number}") });
        let saved_as = names.map(|ending| self.path.with_added_extension(ending)).find(|path| !exists(path));
        Self { saved_as, targets: Vec::new(), ..self }
    }

    pub(super) fn carry_out(&self) -> Result<(), Failure> {
        let failed = |path: &Path, error: &std::io::Error| {
            Failure::unexpected(format!("`{}` can't be removed", path.display()))
                .why(error)
                .help("remove the cause, and run `suture leave` again")
        };
        match (&self.saved_as, self.action) {
            (Some(copy), Action::Restore) => {
                fs::copy(&self.path, copy).map_err(|error| files::unwritable(copy, &error))?;
            }
            (Some(copy), _) => fs::rename(&self.path, copy).map_err(|error| failed(&self.path, &error))?,
            (None, _) => {}
        }
        if self.action == Action::Restore {
            return write(&self.path, 0o644, PACKAGED_SETTINGS);
        }
        for target in &self.targets {
            // Neither call follows a symbolic link.
            let is_directory = target.symlink_metadata().is_ok_and(|file| file.is_dir());
            match if is_directory { fs::remove_dir_all(target) } else { fs::remove_file(target) } {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(target, &error)),
                _ => {}
            }
        }
        Ok(())
    }
}

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn children(directory: &Path) -> Vec<PathBuf> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    Vec::from_iter(entries.map(|entry| entry.path()).collect::<BTreeSet<_>>())
}

/// Whether a write of Suture was interrupted here.
fn is_unfinished(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(UNFINISHED.as_bytes()))
}

fn link_on_the_way(path: &Path) -> Option<&Path> {
    path.ancestors().find(|ancestor| ancestor.is_symlink())
}

/// Collects the entries, and knows the places that no removal may include.
struct Planner {
    mounts: Vec<PathBuf>,
    audit_logs: BTreeSet<PathBuf>,
    /// Whether the installed program is the copy that Suture has made.
    is_copy: bool,
    entries: Vec<Entry>,
}

/// The entries in the order in which they are carried out.
pub(super) fn plan(ownership: Ownership) -> Vec<Entry> {
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mounts = mounts.lines().filter_map(|line| Some(line.split(' ').nth(4)?.into())).collect();
    let mut planner =
        Planner { mounts, audit_logs: audit_logs(), is_copy: units::is_copy(), entries: Vec::new() };
    for (part, purpose) in footprint::JOIN {
        let is_ours = match part {
            Part::Directory(..) => ownership.is_node,
            Part::Unit(_) => ownership.is_node && ownership.has_joined,
            _ => ownership.has_joined,
        };
        planner.add(*part, purpose, ownership.author, (!is_ours).then(|| NOT_INSTALLED.to_owned()));
    }
    let builder =
        exists(Path::new(BUILDER_DATA)).then(|| "the fleet's builder on this machine uses it".to_owned());
    for (parts, reason) in [(footprint::FIX, None), (footprint::CACHE, builder)] {
        for (part, purpose) in parts {
            planner.add(*part, purpose, ownership.author, reason.clone());
        }
    }
    for (part, purpose) in footprint::PROGRAM {
        planner.add(*part, purpose, ownership.author, planner.reason_to_keep_program());
    }
    planner.add_others();
    planner.entries
}

impl Planner {
    /// With a `reason`, the part stays.
    fn add(&mut self, part: Part, purpose: &str, author: Author, reason: Option<String>) {
        let path = part.path();
        if !exists(&path) {
            return;
        }
        let whole = || Entry::remove(&path, purpose, vec![path.clone()]);
        let is_our_link = matches!(part, Part::TrustLink)
            && fs::read_link(&path).is_ok_and(|target| target == Path::new(TRUST));
        let link = link_on_the_way(if is_our_link { suture_os::files::directory_of(&path) } else { &path });
        let reason = reason.or_else(|| link.map(|link| format!("{} is a symbolic link", link.display())));
        let entry = match (part, reason) {
            (_, Some(reason)) => Entry::keep(&path, reason),
            (Part::Directory(_, names), None) => return self.add_directory(&path, names, purpose),
            (Part::Unit(unit), _) if !unit.is_unedited() => Entry::keep(&path, "you have changed it"),
            (Part::Unit(_), _) => Entry { why: format!("the unit of {purpose}"), ..whole() },
            (Part::TrustLink, _) if !is_our_link => Entry::keep(&path, NOT_INSTALLED),
            (Part::Trust, _) if !is_unedited_trust(&path) => whole().saving(),
            (Part::Settings, _) if author == Author::Nobody => return,
            (Part::Settings, _) => {
                let is_packaged = fs::read_to_string(CONFFILES)
                    .is_ok_and(|list| list.lines().any(|file| file == DEFAULT_SETTINGS));
                let entry =
                    Entry { action: if is_packaged { Action::Restore } else { Action::Remove }, ..whole() };
                if author == Author::Both { entry.saving() } else { entry }
            }
            (Part::Program, _) => Entry::remove(&path, purpose, vec![path.clone(), COPY_RECORD.into()]),
            _ => whole(),
        };
        let protected = self.protected(&path).filter(|_| entry.action != Action::Keep);
        self.entries.push(protected.map_or(entry, |why| Entry::keep(&path, why)));
    }

    fn add_directory(&mut self, directory: &Path, names: &[&str], purpose: &str) {
        let mut targets = Vec::new();
        for child in children(directory) {
            let is_ours = names.iter().any(|name| child.ends_with(name)) || is_unfinished(&child);
            let link = child.is_symlink().then(|| "it is a symbolic link".to_owned());
            match self.protected(&child).or(link).or_else(|| (!is_ours).then(|| NOT_INSTALLED.to_owned())) {
                Some(why) => self.entries.push(Entry::keep(child, why)),
                None => targets.push(child),
            }
        }
        if !targets.is_empty() {
            self.entries.push(Entry::remove(directory, purpose, targets));
        }
    }

    /// Why a tree must stay, whoever has made it.
    fn protected(&self, tree: &Path) -> Option<String> {
        let mount = self.mounts.iter().find(|mount| mount.starts_with(tree));
        let log = self.audit_logs.iter().find(|log| log.starts_with(tree));
        log.map(|log| {
            if log == tree { AUDIT_LOG.to_owned() } else { format!("it has the audit log {}", log.display()) }
        })
        .or_else(|| mount.map(|mount| format!("{} is a mount point", mount.display())))
    }

    fn reason_to_keep_program(&self) -> Option<String> {
        let is_removed = |file: &PathBuf| self.entries.iter().any(|entry| entry.targets.contains(file));
        let runs_it = |file: &PathBuf| {
            file.is_file() && fs::read_to_string(file).is_ok_and(|text| text.contains(INSTALLED))
        };
        if let Some(unit) = unit_files().into_iter().find(|file| !is_removed(file) && runs_it(file)) {
            Some(format!("{} runs it", unit.display()))
        } else if !units::has_systemd()
            && [SERVER_DATA, BUILDER_DATA].iter().any(|data| exists(Path::new(data)))
        {
            Some("the fleet's server or builder on this machine runs it".to_owned())
        } else {
            (!self.is_copy).then(|| {
                "no record shows that Suture copied it; remove it yourself if you didn't install it"
                    .to_owned()
            })
        }
    }

    /// Lists what else stays, so that nothing is left in silence.
    fn add_others(&mut self) {
        let logs = [&AGENT, &FIX].map(|unit| (PathBuf::from(unit.log()), "the log of the agent"));
        let settings = [&AGENT, &FIX].map(|unit| (unit.file().with_added_extension("d"), NOT_INSTALLED));
        let data = [
            (SERVER_DATA.into(), "the fleet's server, with its audit log"),
            (BUILDER_DATA.into(), "the fleet's builder"),
        ];
        let audit_purpose = if directory_of_environment().is_some() {
            AUDIT_LOG
        } else {
            "an audit log; to record this command in it, set SUTURE_AUDIT_DIR"
        };
        let audit_logs = self.audit_logs.iter().map(|log| (log.clone(), audit_purpose));
        let shared = SHARED
            .iter()
            .map(Path::new)
            .filter(|directory| link_on_the_way(directory).is_none())
            .flat_map(children);
        let parts = [footprint::JOIN, footprint::FIX].concat();
        let shared = shared.filter(|path| {
            parts.iter().all(|(part, _)| part.path() != *path) && path != Path::new(COPY_RECORD)
        });
        let others: Vec<_> = audit_logs
            .chain(logs)
            .chain(settings)
            .chain(data)
            .chain(shared.map(|path| (path, NOT_INSTALLED)))
            .collect();
        for (path, why) in others {
            if exists(&path) && self.entries.iter().all(|entry| entry.path != path) {
                let entry = if is_unfinished(&path) {
                    Entry::remove(&path, "the rest of an interrupted write", vec![path.clone()])
                } else {
                    Entry::keep(path, why)
                };
                self.entries.push(entry);
            }
        }
        if !self.is_copy
            && exists(Path::new(COPY_RECORD))
            && link_on_the_way(Path::new(COPY_RECORD)).is_none()
        {
            self.entries.push(Entry::remove(
                Path::new(COPY_RECORD),
                "the record of the program's copy",
                vec![COPY_RECORD.into()],
            ));
        }
    }
}

/// Whether a trust directory has only what `suture join` and the agent write.
fn is_unedited_trust(trust: &Path) -> bool {
    WalkDir::new(trust).into_iter().all(|entry| {
        entry.is_ok_and(|entry| {
            let (path, name) = (entry.path(), entry.file_name());
            entry.file_type().is_dir()
                || is_unfinished(path)
                || entry.depth() == 1 && (name == "root.toml" || name == amendments::FILE)
                || RULES.iter().any(|rule| {
                    name == rule.name && fs::read_to_string(path).is_ok_and(|text| text == rule.text)
                })
        })
    })
}

/// The operator's units and their drop-in files.
fn unit_files() -> Vec<PathBuf> {
    let all = WalkDir::new(UNIT_DIRECTORY).max_depth(2).sort_by_file_name().into_iter().flatten();
    all.filter(|entry| entry.file_type().is_file()).map(walkdir::DirEntry::into_path).collect()
}

/// The audit logs that this command's environment or a unit names, and those among Suture's state.
fn audit_logs() -> BTreeSet<PathBuf> {
    let texts: Vec<_> = unit_files().into_iter().flat_map(fs::read_to_string).collect();
    let values = texts.iter().flat_map(|text| text.split("SUTURE_AUDIT_DIR=").skip(1));
    let named = values.filter_map(|value| value.split(['"', '\'', ' ', '\n']).next()).map(PathBuf::from);
    // Checkpoints and build roots lie deeper, and are copies.
    let near =
        [SHARED[1], Sources::CACHE].into_iter().flat_map(|top| WalkDir::new(top).max_depth(4)).flatten();
    let all =
        directory_of_environment().into_iter().chain(named).chain(near.map(walkdir::DirEntry::into_path));
    all.filter(|directory| directory.join("log.toml").is_file()).flat_map(fs::canonicalize).collect()
}

pub(super) fn remove_empty_directories() {
    for directory in [DEFAULT_STATE, FIX_STATE, Sources::CACHE].into_iter().chain(SHARED).map(Path::new) {
        if link_on_the_way(directory).is_none() {
            // It fails for one that has entries, or is a mount point.
            let _ = fs::remove_dir(directory);
        }
    }
}

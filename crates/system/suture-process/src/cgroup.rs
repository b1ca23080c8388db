//! Finds the cgroup directories of a process.
//!
//! Cgroup v2 has one unified hierarchy, and v1 has one per controller. Both may be mounted. In a container,
//! a mount shows only the container's own part of a hierarchy, so other groups are looked up as process 1 sees them.

use std::fs::File;
use std::path::{Component, Path, PathBuf};

use nix::sched::{CloneFlags, setns};

use crate::proc;

/// Where the files of a control group are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Group {
    /// The directory of the highest group that the mount shows.
    mount: PathBuf,
    /// Its path from there.
    path: PathBuf,
    /// Whether this is cgroup v2.
    pub(crate) is_unified: bool,
}

/// A control group that no mount shows, so its limits are unknown.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Hidden {
    /// Its path in the hierarchy.
    pub(crate) name: String,
    /// Whether Suture itself runs in it.
    pub(crate) is_ours: bool,
}

/// A line of `/proc/PID/cgroup`.
#[derive(Clone, Copy)]
pub(crate) enum Hierarchy {
    /// Cgroup v2.
    Unified,
    /// The hierarchy of cgroup v1 that has this controller.
    Controller(&'static str),
}

impl Hierarchy {
    /// The group of a process, or `None` if the kernel has no such hierarchy.
    pub(crate) fn group_of(self, pid: i32) -> Option<Result<Group, Hidden>> {
        let name = self.name_of(pid)?;
        let found = self.locate(&name, Path::new("/proc/self"), Path::new("/"));
        Some(found.or_else(|| self.locate_from_init(pid)).ok_or_else(|| {
            let is_ours = self.name_of(std::process::id().cast_signed()).is_some_and(|ours| ours == name);
            Hidden { name, is_ours }
        }))
    }

    fn name_of(self, pid: i32) -> Option<String> {
        self.name_in(&proc::read_text(proc::living_thread(pid), "cgroup").ok()?).map(str::to_owned)
    }

    fn name_in(self, groups: &str) -> Option<&str> {
        groups.lines().find_map(|line| {
            let (controllers, name) = line.split_once(':')?.1.split_once(':')?;
            let is_it = match self {
                Self::Unified => controllers.is_empty(),
                Self::Controller(controller) => controllers.split(',').any(|other| other == controller),
            };
            is_it.then_some(name)
        })
    }

    /// The kernel gives groups and the roots of mounts relative to the cgroup namespace of the thread that reads
    /// them (`cgroup_namespaces(7)`). A thread of its own enters that of process 1, and ends there.
    fn locate_from_init(self, pid: i32) -> Option<Group> {
        let locate = || {
            // Without the capability, the two paths can still be compared if their common ancestor is the mount's root.
            if let Ok(namespace) = File::open(proc::path(1, "ns/cgroup")) {
                _ = setns(namespace, CloneFlags::CLONE_NEWCGROUP);
            }
            self.locate(&self.name_of(pid)?, &proc::path(1, ""), &proc::path(1, "root"))
        };
        std::thread::scope(|scope| {
            std::thread::Builder::new().spawn_scoped(scope, locate).ok()?.join().ok()?
        })
    }

    /// Looks in the mounts of one process, whose root directory is `root`.
    fn locate(self, name: &str, process: &Path, root: &Path) -> Option<Group> {
        let mounts = std::fs::read(process.join("mountinfo")).ok()?;
        let groups = self.in_mounts(name, &String::from_utf8_lossy(&mounts), root);
        // Another mount may cover this one. The longest path shows the most ancestors.
        let visible = groups.into_iter().filter(|group| group.file("cgroup.procs").exists());
        visible.max_by_key(|group| group.path.components().count())
    }

    /// The places at which these mounts show a group (`proc_pid_mountinfo(5)`).
    fn in_mounts(self, name: &str, mounts: &str, root: &Path) -> Vec<Group> {
        let group = |line: &str| {
            let (before, behind) = line.split_once(" - ")?;
            let mut behind = behind.split(' ');
            let (kind, options) = (behind.next()?, behind.nth(1)?);
            let is_it = match self {
                Self::Unified => kind == "cgroup2",
                Self::Controller(controller) => {
                    kind == "cgroup" && options.split(',').any(|option| option == controller)
                }
            };
            let mut paths = before.split(' ').skip(3).map(unescaped);
            let (top, mount) = (paths.next().filter(|_| is_it)?, paths.next()?);
            let path = Path::new(name).strip_prefix(top).ok()?;
            path.components().all(|part| matches!(part, Component::Normal(_))).then(|| Group {
                mount: root.join(mount.trim_start_matches('/')),
                path: path.to_owned(),
                is_unified: matches!(self, Self::Unified),
            })
        };
        mounts.lines().filter_map(group).collect()
    }
}

/// The kernel writes four characters of a mount's paths in octal. systemd's names often have a backslash.
fn unescaped(field: &str) -> String {
    field.replace(r"\040", " ").replace(r"\011", "\t").replace(r"\012", "\n").replace(r"\134", r"\")
}

impl Group {
    fn file(&self, file: &str) -> PathBuf {
        self.mount.join(&self.path).join(file)
    }

    /// Reads a file of the cgroup. Empty if the file is missing, as it is where a controller is not enabled.
    pub(crate) fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.file(file)).unwrap_or_default()
    }

    /// This cgroup and the ancestors that its mount shows.
    pub(crate) fn upwards(&self) -> impl Iterator<Item = Self> {
        self.path.ancestors().map(|path| Self { path: path.to_owned(), ..self.clone() })
    }

    /// Its display name.
    pub(crate) fn name(&self) -> String {
        format!("/{}", self.path.display())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREEZER: Hierarchy = Hierarchy::Controller("freezer");

    fn directories(hierarchy: Hierarchy, name: &str, mounts: &str) -> Vec<PathBuf> {
        let groups = hierarchy.in_mounts(name, mounts, Path::new("/"));
        groups.iter().flat_map(Group::upwards).map(|group| group.mount.join(group.path)).collect()
    }

    #[test]
    fn hierarchies_are_found_by_type_and_option() {
        let groups = "5:freezer:/a/b:c\n4:memory:/c\n0::/d\n";
        assert_eq!(
            (FREEZER.name_in(groups), Hierarchy::Unified.name_in(groups)),
            (Some("/a/b:c"), Some("/d"))
        );
        let mounts = "\
            24 1 0:22 / /cg ro - tmpfs tmpfs ro,mode=755\n\
            25 24 0:23 / /cg/unified rw,relatime shared:1 - cgroup2 cgroup2 rw\n\
            26 24 0:24 / /cg/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n\
            27 24 0:25 / /cg/freezer rw - cgroup cgroup rw,freezer\n";
        assert_eq!(
            directories(FREEZER, "/a/b", mounts),
            ["/cg/freezer/a/b", "/cg/freezer/a", "/cg/freezer"].map(Path::new)
        );
        assert_eq!(directories(Hierarchy::Unified, "/", mounts), [Path::new("/cg/unified")]);
        assert_eq!(directories(Hierarchy::Controller("memory"), "/c", mounts), [] as [PathBuf; 0]);
    }

    #[test]
    fn a_mount_shows_only_the_groups_below_its_root() {
        let mount = |root: &str| format!(r"27 24 0:25 {root} /c\040g rw - cgroup cgroup rw,freezer");
        let shown = ["/c g/main", "/c g"].map(Path::new);
        assert_eq!(directories(FREEZER, r"/pod\x2d1/main", &mount(r"/pod\134x2d1")), shown);
        assert_eq!(directories(FREEZER, "/../main", &mount("/..")), shown);
        for (name, root) in
            [("/pod12/main", "/pod1"), ("/../main", "/"), ("/../main", "/../.."), ("/../../main", "/..")]
        {
            assert!(directories(FREEZER, name, &mount(root)).is_empty(), "{name} in {root}");
        }
    }
}

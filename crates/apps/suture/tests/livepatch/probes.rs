//! Probes on functions (uprobes), as perf, bpftrace and monitoring agents set them.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// Where in a function a probe is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum At {
    Entry,
    /// The instruction at this offset from the entry.
    Offset(usize),
    Return,
}

/// Probes on functions of one program, in every process that runs it.
pub(crate) struct Probes {
    events: PathBuf,
    group: String,
    names: Vec<String>,
    _mounted: TempDir,
}

impl Probes {
    pub(crate) fn set(program: &Path, functions: &[&str], at: At) -> Self {
        let mounted = tempfile::tempdir().unwrap();
        let events = mounted.path().to_owned();
        let mount = Command::new("mount").args(["-t", "tracefs", "nodev"]).arg(&events).output().unwrap();
        let group = format!("suture_{}_{}", std::process::id(), functions[0].replace('.', "_"));
        let mut probes = Self { events, group, names: Vec::new(), _mounted: mounted };
        assert!(probes.events.join("uprobe_events").exists(), "this test needs uprobes: {mount:?}");
        let bytes = std::fs::read(program).unwrap();
        let build = suture_elf::Build::parse(&bytes).unwrap();
        for function in functions {
            let symbol =
                build.symbols().iter().find(|symbol| symbol.name == *function).expect("the function");
            let code = build.read(symbol.address, 1).expect("its code");
            let offset = code.as_ptr() as usize - bytes.as_ptr() as usize;
            let (kind, offset) = match at {
                At::Entry => ('p', offset),
                At::Offset(inside) => ('p', offset + inside),
                At::Return => ('r', offset),
            };
            let name = function.replace('.', "_");
            let event = format!("{kind}:{}/{name} {}:{offset:#x}", probes.group, program.display());
            probes.say(&event).unwrap();
            probes.names.push(name);
        }
        probes.enable("1");
        probes
    }

    pub(crate) fn enable(&self, value: &str) {
        std::fs::write(self.events.join(format!("events/{}/enable", self.group)), value).unwrap();
    }

    /// How often each has been hit, in the order in which they were named.
    pub(crate) fn hits(&self) -> Vec<u64> {
        let profile = std::fs::read_to_string(self.events.join("uprobe_profile")).unwrap();
        let hits = |name: &String| {
            // Program, event, hits.
            let mut lines = profile.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
            let line = lines.find(|words| words.len() >= 3 && words[words.len() - 2] == name);
            line.and_then(|words| words[words.len() - 1].parse().ok()).unwrap_or(0)
        };
        self.names.iter().map(hits).collect()
    }

    fn say(&self, event: &str) -> std::io::Result<()> {
        let mut events = std::fs::File::options().append(true).open(self.events.join("uprobe_events"))?;
        events.write_all(format!("{event}\n").as_bytes())
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        // They may never have been set.
        let _ = std::fs::write(self.events.join(format!("events/{}/enable", self.group)), "0");
        for name in &self.names {
            let _ = self.say(&format!("-:{}/{name}", self.group));
        }
        let _ = Command::new("umount").arg(&self.events).status();
    }
}

//! Writes the target file of a site, and runs its scenarios.

use std::fs::{self, File};
use std::time::Duration;

use super::control::{self, Answer, Control};
use crate::Failure;
use crate::scenario::say;
use crate::server::{Running, last_words};
use crate::site::Site;

/// The processes of a site, as the commands of its target file see them.
pub(super) trait Stage {
    /// Is called again and again during a drill.
    fn supervise(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    fn carry_out(&mut self, words: &[&str]) -> Answer;
}

pub(super) struct Scenarios<'s> {
    site: &'s Site,
    control: Control,
    failed: Vec<String>,
}

impl<'s> Scenarios<'s> {
    /// `files` are the plans and scenarios that the target names.
    pub(super) fn new(
        site: &'s Site,
        mut target: toml::Table,
        files: &[(&str, &str)],
    ) -> Result<Self, Failure> {
        target.insert("server".into(), site.url().into());
        site.write("target.toml", &target.to_string())?;
        site.write("held.toml", include_str!("../../drill/held.toml"))?;
        for (name, text) in files {
            site.write(&format!("{name}.toml"), text)?;
        }
        std::os::unix::fs::symlink(std::env::current_exe()?, site.path(control::PROGRAM))?;
        Ok(Self { site, control: Control::listen(&site.path(""))?, failed: Vec::new() })
    }

    /// The chosen ones, or else all that this site can carry. Those that can't be taken back come last.
    pub(super) fn names(&self, chosen: &[String]) -> Result<Vec<String>, Failure> {
        if !chosen.is_empty() {
            return Ok(chosen.to_vec());
        }
        let list = self.site.json("drill list --target target.toml")?;
        let mut scenarios = list["scenarios"].as_array().ok_or("the list has no scenarios")?.clone();
        scenarios.sort_by_key(|scenario| scenario["irreversible"] == true);
        let (mut names, mut left_out) = (Vec::new(), Vec::new());
        for scenario in scenarios {
            let name = scenario["name"].as_str().ok_or("a scenario has no name")?.to_owned();
            let lacks = scenario["lacks"].as_array().is_some_and(|lacks| !lacks.is_empty());
            if lacks { &mut left_out } else { &mut names }.push(name);
        }
        if !left_out.is_empty() {
            say("left out", &format!("this site lacks the patches or faults for {}", left_out.join(", ")));
        }
        Ok(names)
    }

    /// Runs one scenario, and serves its commands. Prints one line, or all steps if it fails.
    pub(super) fn run(&mut self, name: &str, stage: &mut impl Stage) -> Result<(), Failure> {
        // The name may be that of a file.
        let log = self.site.log(&format!("drill-{}", name.replace('/', "-")));
        let report = log.with_extension("txt");
        let mut command = self.site.suture(&format!("drill run {name} --target target.toml"));
        let mut drill =
            Running::from(command.stdout(File::create(&report)?).stderr(File::create(&log)?).spawn()?);
        let ended = self.site.until("the end of the drill", Duration::MAX, || {
            stage.supervise()?;
            self.control.serve(|words| stage.carry_out(words))?;
            Ok(!drill.runs())
        });
        ended.map_err(|why| format!("in the drill {name}: {why}{}", last_words(&log)))?;
        let report = fs::read_to_string(report)?;
        let report = report.trim();
        if drill.has_succeeded() {
            say("drill", report.lines().next().unwrap_or(name));
        } else {
            say("drill", &format!("{name} has failed{}", last_words(&log)));
            println!("{report}");
            self.failed.push(name.to_owned());
        }
        Ok(())
    }

    /// Keeps the fleet's log. It is an error if a drill has failed.
    pub(super) fn finish(self) -> Result<(), Failure> {
        let log = self.site.out.join("fleet.log");
        self.site.run_with("fleet export --key cora -o", &[&log.to_string_lossy()])?;
        say("steps", &format!("of each drill: {}/logs/drill-*.txt", self.site.out.display()));
        if self.failed.is_empty() {
            Ok(())
        } else {
            Err(format!("these drills failed: {}", self.failed.join(", ")).into())
        }
    }
}

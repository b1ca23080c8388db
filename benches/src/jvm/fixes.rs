//! Which fixes go live by `suture build --to`. The fixed release says what a patched JVM must answer.

use std::path::Path;

use super::{Fix, Refused, SOURCES, Trial, list};
use crate::Failure;

const QUICK: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// Prints a row for each fix whose artifact or advisory has one of the `chosen` words, or for all. Fails if a patch went wrong.
pub(crate) fn measure(
    suture: &Path,
    directory: &Path,
    is_whole: bool,
    chosen: &[String],
) -> Result<(), Failure> {
    let mut all = list()?;
    for fix in all.iter_mut().filter(|_| is_whole) {
        fix.classes.clear();
        fix.choices.clear();
    }
    let is_named = |fix: &Fix, name: &String| fix.artifact.contains(name) || fix.advisory.contains(name);
    if let Some(unknown) = chosen.iter().find(|name| !all.iter().any(|fix| is_named(fix, name))) {
        return Err(format!("{SOURCES}/fixes.toml has no `{unknown}`").into());
    }
    println!("| jar | advisory | methods | result |\n| --- | --- | --- | --- |");
    let mut wrong = Vec::new();
    for fix in all.iter().filter(|fix| chosen.is_empty() || chosen.iter().any(|name| is_named(fix, name))) {
        let cells = run(&Trial::new(suture, directory, fix)?).unwrap_or_else(|failure| {
            wrong.push(fix.advisory.as_str());
            format!("| FAILED: {}", failure.to_string().replace('\n', " "))
        });
        println!(
            "| {} {} | {} | {cells} |",
            fix.artifact.rsplit(':').next().unwrap_or_default(),
            fix.versions[1],
            fix.advisory
        );
    }
    if wrong.is_empty() { Ok(()) } else { Err(format!("these failed: {}", wrong.join(", ")).into()) }
}

fn run(trial: &Trial<'_>) -> Result<String, Failure> {
    let report = trial.build()?;
    let result = match report["refusals"].get(0) {
        Some(first) => {
            let [symbol, message] = ["symbol", "message"].map(|key| first[key].as_str().unwrap_or_default());
            format!("refused: `{}`, {message}", &symbol[symbol.find(char::is_uppercase).unwrap_or(0)..])
        }
        None => try_live(trial)?,
    };
    Ok(format!("{} | {result}", report["changed"].as_array().map_or(0, Vec::len)))
}

/// Each changed class is loaded first, so that the JVM verifies and switches it.
fn try_live(trial: &Trial<'_>) -> Result<String, Failure> {
    let Fix { advisory, probe, choices, .. } = trial.fix;
    trial.compile(probe)?;
    let after =
        if probe.is_empty() { String::new() } else { trial.start(1, &QUICK, probe, &[])?.ask(advisory)? };
    let classes: Vec<_> = trial.hosts()?.into_iter().map(|(name, _)| name).collect();
    let mut jvm = trial.start(0, &QUICK, probe, &classes)?;
    let (before, mut state) = (jvm.ask(advisory)?, "");
    for (verb, expected) in [("apply", &after), ("revert", &before), ("apply", &after)] {
        state = match trial.operate(verb, &jvm) {
            Err(why) if verb == "apply" && why.is::<Refused>() && jvm.ask(advisory)? == before => {
                return Ok(format!("refused by the JVM: {why}"));
            }
            result => result?,
        };
        let answer = jvm.ask(advisory)?;
        if answer != *expected {
            return Err(format!("wrong in silence after {verb}: `{answer}` in place of `{expected}`").into());
        }
    }
    let option =
        choices.first().and_then(|own| own.split('=').next()).map_or_default(|own| format!(" with `{own}`"));
    let cure = if before == after { "" } else { "; the probe shows the cure" };
    Ok(format!("live{option}{cure}{state}"))
}

//! The time for loading classes while a patch waits for a class to load, beside a JVM without Suture.

use std::path::Path;

use super::costs::spread;
use super::{Fix, Running, Trial, libraries};
use crate::Failure;
use crate::program::median;

const STARTS: usize = 3;
const WARM_UP_ROUNDS: usize = 2;
const ROUNDS: usize = 9;
/// The artifact whose classes are loaded.
const LOADED: [&str; 3] = ["org.apache.kafka", "kafka-clients", "3.9.1"];

pub(crate) fn measure(suture: &Path, directory: &Path) -> Result<(), Failure> {
    let fix = Fix {
        advisory: "loading".to_owned(),
        artifact: "com.fasterxml.jackson.core:jackson-databind".to_owned(),
        versions: ["2.13.2.2", "2.13.4.2"].map(str::to_owned),
        classes: Vec::new(),
        choices: vec!["--on-load".to_owned()],
        probe: "Loading".to_owned(),
    };
    let trial = Trial::new(suture, directory, &fix)?;
    if !trial.build()?["notes"].to_string().contains("when it loads") {
        return Err("the patch has no class that is fixed on load".into());
    }
    trial.compile(&fix.probe)?;
    let jar = format!("{}/{}-{}.jar", libraries(&LOADED.join(":"))?, LOADED[1], LOADED[2]);
    let mut shares = [Vec::new(), Vec::new()];
    for _ in 0..STARTS {
        let start = || trial.start(0, &["-XX:+UseSerialGC"], &fix.probe, &[]);
        let mut jvms = [start()?, start()?, start()?];
        jvms[0].ask(&jar)?;
        trial.operate("apply", &jvms[0])?;
        let time = |jvm: &mut Running| Ok(jvm.ask(&jar)?.parse::<u64>()?);
        let round = |_| jvms.iter_mut().map(time).collect::<Result<Vec<_>, Failure>>();
        let times = (0..WARM_UP_ROUNDS + ROUNDS).map(round).collect::<Result<Vec<_>, _>>()?;
        for (index, own) in shares.iter_mut().enumerate() {
            own.push(median(times[WARM_UP_ROUNDS..].iter().map(|all| 1000 * all[index] / all[2]).collect()));
        }
    }
    let [patched, control] = shares.map(spread);
    println!(
        "| time with the patch | of a second JVM without Suture |\n| --- | --- |\n| {patched} | {control} |"
    );
    Ok(())
}

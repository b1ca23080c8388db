//! Deletes one guard of the rollout at a time, and finds the first seed that notices. It writes the table
//! into the `README.md` of this crate, and fails if a mutant survives.

use std::fmt::Write as _;
use std::process::ExitCode;

use suture_rollout::Guard;
use suture_sim::Scenario;

const SEEDS: u64 = 50_000;
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/README.md");
const HEAD: &str = "| guard | seed | broken invariant |\n| --- | --- | --- |\n";

fn main() -> ExitCode {
    let (mut table, mut survivors) = (HEAD.to_owned(), 0);
    for (guard, what) in Guard::ALL {
        let catch = |seed| {
            let scenario = Scenario::generate(seed, None);
            let invariant = guard.without(|| scenario.run()).violation()?.invariant;
            // A seed that fails with the guard too proves nothing.
            scenario.run().violation().is_none().then_some((seed, invariant.name()))
        };
        if let Some((seed, invariant)) = (0..SEEDS).find_map(catch) {
            println!("{guard:?}: seed {seed} breaks `{invariant}`");
            writeln!(table, "| {what} | {seed} | `{invariant}` |").expect("a string takes any text");
        } else {
            println!("{guard:?}: none of {SEEDS} seeds notices that it is gone");
            survivors += 1;
        }
    }
    if survivors > 0 {
        return ExitCode::FAILURE;
    }
    let page = std::fs::read_to_string(PAGE).expect("the page can be read");
    let (before, old) = page.split_once(HEAD).expect("the page has the table");
    let after: String = old.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
    std::fs::write(PAGE, format!("{before}{table}{after}")).expect("the page can be written");
    ExitCode::SUCCESS
}

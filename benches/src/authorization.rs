//! Measures the authorization of a bundle: one run of `suture policy check`.

use std::fmt::Write as _;
use std::path::Path;

use crate::Failure;
use crate::bundles::{answer, fastest_ms};
use crate::program::Pair;

/// Signers and their roles. The default policy requires the first three.
const SIGNERS: [(&str, &str); 10] = [
    ("author", "core"),
    ("rehearser", "build"),
    ("reviewer", "security"),
    ("builder", "build"),
    ("reviewer", "storage"),
    ("reviewer", "network"),
    ("approver", "ops"),
    ("approver", "sre"),
    ("commander", "response"),
    ("operator", "fleet"),
];
/// The file with the key of the commander among them.
pub(crate) const COMMANDER_KEY: &str = "key-8";
/// Predicates of the rehearser and the builder.
const REHEARSED: &str = r#"{ "result": "PASSED", "configuration": [], "passedTests": ["load"] }"#;
const BUILT: &str = r#"{ "buildDefinition": { "buildType": "urn:suture:build:v1", "externalParameters": {} },
    "runDetails": { "builder": { "id": "urn:bench" } } }"#;

/// Prints the fastest of some runs of `suture policy check` on a bundle with ten statements, beside
/// that of a `suture` that does nothing.
pub(crate) fn measure(suture: &Path) -> Result<(), Failure> {
    let pair = Pair::build(suture)?;
    sign_bundle(&pair)?;
    let run = |arguments: &[&str]| pair.run(arguments).map(drop);
    let decided = fastest_ms(|| run(&["policy", "check", "bundle", "--trust", "trust"]))?;
    let nothing = fastest_ms(|| run(&["--version"]))?;
    println!(
        "verify a bundle with {} statements and decide by the default policy: {decided:.1} ms, of which {nothing:.1} ms to start",
        SIGNERS.len()
    );
    Ok(())
}

/// Makes `bundle` with its statements, the keys, and the directory `trust` beside the builds.
pub(crate) fn sign_bundle(pair: &Pair) -> Result<(), Failure> {
    let here = pair.directory();
    pair.run(&["dossier", "new", "delta"])?;
    answer(&here.join("dossier.toml"))?;
    pair.run(&["bundle", "create", "delta", "--dossier", "dossier.toml", "-o", "bundle"])?;
    std::fs::write(here.join("rehearsed.json"), REHEARSED)?;
    std::fs::write(here.join("built.json"), BUILT)?;
    let mut root = "schema = 1\n".to_owned();
    for (number, (role, team)) in SIGNERS.iter().enumerate() {
        let key = format!("key-{number}");
        pair.run(&["key", "new", "-o", &key, "--no-passphrase", "--comment", &key])?;
        let public = std::fs::read_to_string(here.join(format!("{key}.pub")))?;
        write!(
            root,
            "[[principal]]\nname = \"{key}\"\nteam = \"{team}\"\nroles = [\"{role}\"]\n\
             [[principal.key]]\npublic = \"{}\"\nvalid_from = 2020-01-01T00:00:00Z\nvalid_until = 2099-01-01T00:00:00Z\n",
            public.trim()
        )?;
        let predicate: &[&str] = match *role {
            "rehearser" => &["--predicate", "rehearsed.json"],
            "builder" => &["--predicate", "built.json"],
            _ => &[],
        };
        pair.run(&[&["sign", "--as", role, "--key", &key, "bundle"], predicate].concat())?;
    }
    std::fs::create_dir(here.join("trust"))?;
    std::fs::write(here.join("trust/root.toml"), root)?;
    Ok(())
}

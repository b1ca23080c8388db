//! Tests of the settings file.

use super::*;

const FULL: &str = r#"
version = 1
folder = "/etc/suture/bundles"

[[patch]]
bundle = "redis-*.bundle"
state = "on"
names = ["redis-server"]
units = ["redis.service"]
probation = "2m"

[[patch.check]]
command = ["redis-cli", "ping"]
every = "500ms"
failures = 2

[[patch.check]]
memory_mib = 512

[[patch]]
bundle = "*"
state = "removed"
"#;

fn mistake(text: &str) -> String {
    Settings::parse(text).unwrap_err().to_string()
}

#[test]
fn reads_what_a_person_writes() {
    let settings = Settings::parse(FULL).unwrap();
    assert_eq!(settings.source, Source::Folder("/etc/suture/bundles".into()));
    let [redis, others] = &settings.patches[..] else { panic!("two rules") };
    assert_eq!((redis.state, others.state), (Wanted::On, Wanted::Removed));
    assert_eq!(redis.units, ["redis"]);
    assert_eq!(redis.probation, Duration::from_mins(2));
    let [ping, memory] = &redis.checks[..] else { panic!("two checks") };
    assert_eq!((ping.every, ping.failures), (Duration::from_millis(500), 2));
    assert_eq!(memory.probe, Probe::MemoryMib(512));
}

#[test]
fn errors_have_a_position() {
    let rows = [
        ("version = 2\nfolder = \"x\"\n", "line 1, column 11: version 2 is unknown here"),
        ("version = 1\n", "nothing says where bundles come from"),
        ("version = 1\nfolder = \"x\"\nflavour = 1\n", "line 3, column 1: unknown field `flavour`"),
        (
            "version = 1\nfolder = \"x\"\n[[patch]]\nbundle = \"a\"\nprobation = \"10\"\n",
            "`10` is not a time",
        ),
        (
            "version = 1\nfolder = \"x\"\n[[patch]]\nbundle = \"a\"\n[[patch.check]]\nevery = \"1s\"\n",
            "line 5, column 1: a check has one of",
        ),
        ("version = 1\nfolder = \"x\"\n[[patch]]\nbundle = \"a[\"\n", "line 4, column 10"),
    ];
    for (text, expected) in rows {
        assert!(mistake(text).contains(expected), "{expected}: {}", mistake(text));
    }
}

//! The scenarios that come with the program.

macro_rules! scenarios {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../scenarios/", $name, ".toml")))),*]
    };
}

/// The name and the file of each. The one that can't be taken back comes last.
pub const BUILT_IN: &[(&str, &str)] = scenarios! {
    "good-patch",
    "slow-patch",
    "crashing-patch",
    "leaking-patch",
    "stalling-patch",
    "forking-patch",
    "leader-change",
    "agent-lost",
    "server-lost",
    "partition",
    "stolen-server-key",
    "expired-approvals",
    "rollback-under-load",
    "restore-from-checkpoint",
    "full-update",
    "failing-update",
    "rule-activation",
};

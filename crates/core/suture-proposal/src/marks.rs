//! Chooses the marks with which the consensus class of a proposal is computed.

use crate::update::Update;

/// For a program whose nodes are in no consensus group.
pub const UNGROUPED: &str = "[critical]\nnone = \"no node that runs it is a member of a consensus group\"\n";

/// A component, the beginning of its version, and its marks.
const SHIPPED: [(&str, &str, &str); 3] = [
    ("etcd-server", "3.4.", include_str!("../../../../marks/etcd-3.4.toml")),
    ("go.etcd.io/etcd/server/v3", "v3.6.", include_str!("../../../../marks/etcd-3.6.toml")),
    ("github.com/cometbft/cometbft", "v", include_str!("../../../../marks/cometbft.toml")),
];

/// Why nothing of a program is critical, if its marks say so.
pub fn none_critical(marks: Option<&str>) -> Option<String> {
    Some(marks?.parse::<toml::Table>().ok()?.get("critical")?.get("none")?.as_str()?.to_owned())
}

/// The text of `suture.toml`. Without one, a delta counts as `replicated` until a reviewer says why it isn't.
pub fn of(update: &Update, in_group: bool) -> Option<&'static str> {
    if !in_group {
        return Some(UNGROUPED);
    }
    let fits = |name: &str, version: &str| {
        update.steps().any(|step| step.from.name == name && step.from.version.starts_with(version))
    };
    SHIPPED.into_iter().find(|(name, version, _)| fits(name, version)).map(|(.., marks)| marks)
}

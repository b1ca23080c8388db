//! The trust root and the rules of a small team.

use std::fmt::Write as _;

use jiff::{SignedDuration, Timestamp};
use suture_policy::Source;
use suture_trust::{Digest, PublicKey};
use toml::Value;

/// Each person may write, review and steer. The rules keep them from reviewing their own work.
pub const PERSON: &[&str] = &["author", "reviewer", "commander"];
/// The builder may write and rehearse, and nothing else.
pub const BUILDER: &[&str] = &["author", "rehearser"];

const KEY_LIFE: SignedDuration = SignedDuration::from_hours(5 * 365 * 24);
/// For machines whose clocks are behind.
const SKEW: SignedDuration = SignedDuration::from_hours(2);

/// What these rules give up, in the words that their first file and `suture init` use.
pub const GIVEN_UP: [&str; 3] = [
    "A reviewer may be of the author's team, so two colleagues can run any code on all nodes.",
    "One approval is enough for a patch that touches consensus. The default rules ask for two teams.",
    "The builder signs as an author, so a reviewer with root on its machine needs no second person. `suture init --help` says how to move it.",
];

/// The files of `policy/`: the default rules, without the two that people of one team can't meet.
pub const RULES: [Source<'static>; 5] = [
    Source { name: "1-signing.cedar", text: include_str!("../../../../policies/small-team/1-signing.cedar") },
    Source { name: "2-running.cedar", text: include_str!("../../../../policies/small-team/2-running.cedar") },
    Source {
        name: "3-emergency.cedar",
        text: include_str!("../../../../policies/small-team/3-emergency.cedar"),
    },
    Source { name: "4-route.cedar", text: include_str!("../../../../policies/small-team/4-route.cedar") },
    Source {
        name: "5-disclosure.cedar",
        text: include_str!("../../../../policies/small-team/5-disclosure.cedar"),
    },
];

/// The tables of `root.toml` for somebody who comes.
pub fn arrival(name: &str, roles: &[&str], key: &PublicKey, at: Timestamp) -> String {
    let bare = key.to_string().split(' ').take(2).collect::<Vec<_>>().join(" ");
    let (from, until) = (at.checked_sub(SKEW).unwrap_or(at), at.checked_add(KEY_LIFE).unwrap_or(at));
    format!(
        "\n[[principal]]\nname = {}\nteam = \"team\"\nroles = {}\n\n[[principal.key]]\npublic = \"{bare}\"\nvalid_from = {from:.0}\nvalid_until = {until:.0}\n",
        Value::from(name),
        Value::from(roles.to_vec())
    )
}

/// The table for somebody who leaves. The statements with these digests keep counting.
pub fn departure(name: &str, statements: &[Digest], at: Timestamp) -> String {
    let head = format!("\n[[left]]\nname = {}\nat = {at:.0}\nstatements = [\n", Value::from(name));
    let text = statements.iter().fold(head, |mut text, digest| {
        let _ = writeln!(text, "\"{digest}\",");
        text
    });
    text + "]\n"
}

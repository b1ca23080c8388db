//! The people of a demo's fleet, with their keys and their trust root.

use std::fmt::Write as _;
use std::fs;

use crate::Failure;
use crate::site::Site;

/// Name, team and role.
const PEOPLE: [[&str; 3]; 6] = [
    ["ann", "core", "author"],
    ["bot", "build", "rehearser"],
    ["rob", "security", "reviewer"],
    ["cora", "ops", "commander"],
    ["abe", "protocol", "approver"],
    ["ida", "storage", "approver"],
];

/// Makes everybody's key, and a trust root without rules of its own.
pub(crate) fn name(site: &Site) -> Result<(), Failure> {
    let mut root = "schema = 1\n".to_owned();
    for [name, team, role] in PEOPLE {
        site.run(&format!("key new -o {name} --no-passphrase --comment {name}"))?;
        writeln!(
            root,
            "[[principal]]\nname = '{name}'\nteam = '{team}'\nroles = ['{role}']\n[[principal.key]]\n\
             public = '{}'\nvalid_from = 2020-01-01T00:00:00Z\nvalid_until = 2099-01-01T00:00:00Z",
            site.read(&format!("{name}.pub"))?.trim()
        )?;
    }
    fs::create_dir(site.path("trust"))?;
    site.write("trust/root.toml", &root)
}

//! Makes the bundles of a drill's site, and has them signed.

use std::fs;

use sha2::{Digest as _, Sha256};

use crate::Failure;
use crate::people;
use crate::site::Site;

const DEFAULT_RULES: [&str; 2] = [
    include_str!("../../../policies/default/1-signing.cedar"),
    include_str!("../../../policies/default/2-running.cedar"),
];

/// Makes the people and the trust root. Its policy has the default rules that `is_kept` accepts.
pub(super) fn trust(site: &Site, is_kept: impl Fn(&str) -> bool) -> Result<(), Failure> {
    people::name(site)?;
    let rules = DEFAULT_RULES.concat();
    let rules: Vec<_> = rules.split("\n\n").filter(|rule| is_kept(rule)).collect();
    fs::create_dir(site.path("trust/policy"))?;
    site.write("trust/policy/drill.cedar", &rules.join("\n\n"))
}

/// A patch whose delta is `ROLE.delta` in the site.
pub(super) struct Patch<'a> {
    /// What it is in the drills.
    pub(super) role: &'a str,
    pub(super) title: &'a str,
    pub(super) program: &'a str,
    /// The script that has built it, and the source and the diff among the builds.
    pub(super) script: &'a str,
    pub(super) source: &'a str,
    pub(super) diff: &'a str,
}

impl Patch<'_> {
    /// Writes `ROLE.bundle`.
    pub(super) fn bundle(&self, site: &Site) -> Result<(), Failure> {
        let Self { role, title, program, .. } = self;
        let file = format!("{role}.dossier.toml");
        let cvss = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:N/A:H";
        site.run_with(
            &format!("case new {role} --program {program} --cvss-v3 {cvss} --by cora"),
            &["--title", title],
        )?;
        site.run(&format!("case classify {role} --delta {role}.delta --by ann"))?;
        let modified = if *role == "writing" { "the stored state" } else { "none" };
        let answers = include_str!("../../drill/answers.toml");
        site.write(&file, &answers.replace("@TITLE@", title).replace("@MODIFIED@", modified))?;
        site.run(&format!("dossier new {role}.delta --case {role} --from {file} -o {file}"))?;
        let digest = |file| {
            let path = site.builds.join(file);
            let bytes = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()));
            bytes.map(|bytes| hex::encode(Sha256::digest(bytes)))
        };
        let mut dossier: toml::Table = site.read(&file)?.parse()?;
        dossier["delta"][0]["platform"] = "the members of the drill".into();
        dossier["delta"][0]["origin"] = toml::Value::try_from(serde_json::json!({
            "source_revision": self.source,
            "builder": "https://ci.example.org",
            "source_sha256": digest(self.source)?,
            "patch_sha256": digest(self.diff)?,
            "command": self.script,
        }))?;
        site.write(&file, &dossier.to_string())?;
        site.run(&format!("bundle create {role}.delta --dossier {file} -o {role}.bundle")).map(drop)
    }

    /// Has its author, a reviewer and two approvers sign the bundle.
    pub(super) fn sign(&self, site: &Site) -> Result<(), Failure> {
        for [kind, key] in [["author", "ann"], ["reviewer", "rob"], ["approver", "abe"], ["approver", "ida"]]
        {
            site.run(&format!("sign --role {kind} --key {key} {}.bundle", self.role))?;
        }
        Ok(())
    }
}

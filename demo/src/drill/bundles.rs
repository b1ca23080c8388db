//! Makes a signed bundle of each patch in `demo/fixes` that a drill needs.

use std::fs;

use sha2::{Digest as _, Sha256};

use crate::Failure;
use crate::people;
use crate::site::Site;

/// The role in the drills, the patch, and its title.
const BUNDLES: [[&str; 3]; 9] = [
    ["good", "frame-length", "Refuse a frame that is longer than its batch"],
    ["rule", "reserved-keys", "Reserve the keys below system/"],
    ["writing", "state-checksum", "Add a checksum to the stored state"],
    ["unsigned", "pool-limit", "Limit the pool of transactions"],
    ["slow", "bad-lag", "Throttle requests for the status"],
    ["stalling", "bad-slow", "Throttle the announcements of peers"],
    ["crashing", "bad-crash", "End the validator on an empty batch"],
    ["leaking", "bad-leak", "Copy each batch to a buffer"],
    ["forking", "bad-fork", "Store keys in lower case"],
];
const DEFAULT_RULES: [&str; 2] = [
    include_str!("../../../policies/default/1-signing.cedar"),
    include_str!("../../../policies/default/2-running.cedar"),
];

pub(super) fn sign_all(site: &Site) -> Result<(), Failure> {
    people::name(site)?;
    // The default rules without the rehearsal, which would stop most bad patches before the drill.
    let rules = DEFAULT_RULES.concat();
    let rules: Vec<_> =
        rules.split("\n\n").filter(|rule| !rule.contains("@id(\"rehearsal-passed\")")).collect();
    fs::create_dir(site.path("trust/policy"))?;
    site.write("trust/policy/drill.cedar", &rules.join("\n\n"))?;
    for [role, patch, title] in BUNDLES {
        bundle(site, role, patch, title)?;
        let signers = [["author", "ann"], ["reviewer", "rob"], ["approver", "abe"], ["approver", "ida"]];
        for [kind, key] in signers.into_iter().filter(|_| role != "unsigned") {
            site.run(&format!("sign --role {kind} --key {key} {role}.bundle"))?;
        }
    }
    Ok(())
}

fn bundle(site: &Site, role: &str, patch: &str, title: &str) -> Result<(), Failure> {
    let (delta, file) = (format!("{patch}.delta"), format!("{role}.dossier.toml"));
    fs::copy(site.builds.join(&delta), site.path(&delta))?;
    let case = format!(
        "case new {patch} --program chain --cvss-v3 CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:N/A:H --by cora"
    );
    site.run_with(&case, &["--title", title])?;
    site.run(&format!("case classify {patch} --delta {delta} --by ann"))?;
    let modified = if role == "writing" { "the stored state" } else { "none" };
    site.write(
        &file,
        &include_str!("../../drill/answers.toml").replace("@TITLE@", title).replace("@MODIFIED@", modified),
    )?;
    site.run(&format!("dossier new {delta} --case {patch} --from {file} -o {file}"))?;
    let digest =
        |file: String| fs::read(site.builds.join(file)).map(|bytes| hex::encode(Sha256::digest(bytes)));
    let mut dossier: toml::Table = site.read(&file)?.parse()?;
    dossier["delta"][0]["platform"] = "the validators of the drill".into();
    dossier["delta"][0]["origin"] = toml::Value::try_from(serde_json::json!({
        "source_revision": "demo/chain",
        "builder": "https://ci.example.org",
        "source_sha256": digest("source.tar".to_owned())?,
        "patch_sha256": digest(format!("{patch}.patch"))?,
        "command": "demo/build-chain",
    }))?;
    site.write(&file, &dossier.to_string())?;
    site.run(&format!("bundle create {delta} --dossier {file} -o {role}.bundle")).map(drop)
}

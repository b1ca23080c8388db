//! The bundles of the demo, from the delta to the signatures.

use std::fs;

use sha2::{Digest as _, Sha256};

use crate::Failure;
use crate::scenario::say;
use crate::site::Site;

const SOURCE: &str = "redis_7.0.15.orig.tar.gz";
/// The demo runs the rehearsal file of this guide.
const GUIDE: &str = include_str!("../../../docs/guides/rehearse.md");
/// The load of a rehearsal. It has only one value, so it doesn't find the flaw of the bad patch.
const REQUESTS: &str = "SET greeting hello\nGET greeting\nINCR visits\nACL WHOAMI\n";
const REQUESTS_REPEATED: usize = 50;

pub(super) struct Patch {
    /// The name of its case, files and rollout.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// The public name of what it fixes.
    pub(super) id: Option<&'static str>,
    /// What is at stake without it.
    risk: &'static str,
    cvss: &'static str,
    /// The patch on top of which it goes.
    base: Option<&'static str>,
    /// The script that builds it, and the two files that this leaves.
    script: &'static str,
    build: &'static str,
    diff: &'static str,
    /// What shows its hole in a rehearsal, unless the guide's probe does.
    probe: Option<&'static str>,
}

pub(super) const FIX: Patch = Patch {
    name: "cve-2024-51741",
    title: "Refuse ACL rules that crash the server",
    id: Some("CVE-2024-51741"),
    risk: "A user who may set ACL rules can crash the server.",
    cvss: "CVSS:3.1/AV:L/AC:L/PR:H/UI:N/S:U/C:N/I:N/A:H",
    base: None,
    script: "demo/build-redis",
    build: "redis-server.new",
    diff: "redis/debian/patches/0002-Fix-Read-Write-key-pattern-selector-CVE-2024-51741-1.patch",
    probe: None,
};

/// Built without the first fix, as if by another team. They touch different functions, so both run.
pub(super) const SECOND: Patch = Patch {
    name: "cve-2025-67733",
    title: "Keep line breaks out of answers",
    id: Some("CVE-2025-67733"),
    risk: "A user can forge the answers that others get over the same connection.",
    cvss: "CVSS:3.1/AV:L/AC:L/PR:H/UI:N/S:U/C:N/I:H/A:N",
    base: None,
    script: "demo/build-redis",
    build: "redis-server.second",
    diff: "redis/debian/patches/CVE-2025-67733.patch",
    probe: Some(r#"redis-cli function list "$(printf 'probe\r\n+OK')" | grep 'probe  +OK'"#),
};

pub(super) const BAD: Patch = Patch {
    name: "check-values",
    title: "Check each value before GET returns it",
    id: None,
    risk: "Clients may get a damaged value.",
    cvss: "CVSS:3.1/AV:L/AC:L/PR:H/UI:N/S:U/C:N/I:H/A:N",
    base: Some(FIX.name),
    script: "demo/build-bad-redis",
    build: "redis-server.subtle",
    diff: "redis-server.subtle.patch",
    // The author's example of a damaged value.
    probe: Some("redis-cli set example sample-80; redis-cli get example | grep 'is damaged'"),
};

impl Patch {
    /// Writes `NAME.bundle`, signed by its author and its rehearser. It still lacks a review.
    pub(super) fn bundle(&self, site: &Site) -> Result<(), Failure> {
        let Self { name, title, cvss, build, .. } = self;
        site.write("suture.toml", "[critical]\nnone = 'the caches know nothing of each other'\n")?;
        let base = self.base.map_or_default(|base| format!(" --base {base}.delta"));
        let [old, new] = ["redis-server.old", build].map(|file| site.builds.join(file).display().to_string());
        site.run_with(&format!("diff -o {name}.delta{base}"), &["--old", &old, "--new", &new])?;
        let id = self.id.map_or_default(|id| format!(" --id {id}"));
        let case = format!(
            "case new {name} --program redis-server --cvss-v3 {cvss} --answer exposed=yes --by cora{id}"
        );
        site.run_with(&case, &["--title", title])?;
        let class = ["--class", "local:no other node sees the change"];
        site.run_with(&format!("case classify {name} --delta {name}.delta --by ann"), &class)?;
        self.dossier(site)?;
        site.run(&format!("bundle create {name}.delta --dossier {name}.toml -o {name}.bundle"))?;
        site.run(&format!("sign --role author --key ann {name}.bundle"))?;
        self.rehearse(site)
    }

    /// `suture build` would record the origin. The demo reuses its builds, and so states it itself.
    fn dossier(&self, site: &Site) -> Result<(), Failure> {
        let (name, file) = (self.name, format!("{}.toml", self.name));
        let answers = include_str!("../../fleet/answers.toml");
        site.write(&file, &answers.replace("@TITLE@", self.title).replace("@RISK@", self.risk))?;
        site.run(&format!("dossier new {name}.delta --case {name} --from {file} -o {file}"))?;
        let digest = |file| fs::read(site.builds.join(file)).map(|bytes| hex::encode(Sha256::digest(bytes)));
        let mut dossier: toml::Table = site.read(&file)?.parse()?;
        let delta = &mut dossier["delta"][0];
        delta["platform"] = "the caches of the demo".into();
        delta["origin"] = toml::Value::try_from(serde_json::json!({
            "source_revision": format!("{SOURCE} with the other patches of Debian"),
            "builder": "https://ci.example.org",
            "source_sha256": digest(SOURCE)?,
            "patch_sha256": digest(self.diff)?,
            "command": self.script,
        }))?;
        site.write(&file, &dossier.to_string())
    }

    /// Runs `suture rehearse` on copies of the redis without the fix.
    fn rehearse(&self, site: &Site) -> Result<(), Failure> {
        let example = GUIDE.split("```").find_map(|block| block.strip_prefix("toml"));
        let mut settings: toml::Table = example.ok_or("the guide has no rehearsal file")?.parse()?;
        settings.extend(self.probe.map(|probe| ("probe".to_owned(), probe.into())));
        // The fleet's load shares the CPUs, so the times of two copies can't be compared.
        settings.insert("compare".to_owned(), toml::toml! { time_ratio = 1000 }.into());
        fs::create_dir_all(site.path("rehearsal/data"))?;
        fs::copy(site.builds.join("redis-server.old"), site.path("rehearsal/redis-server"))?;
        site.write("rehearsal/requests.txt", &REQUESTS.repeat(REQUESTS_REPEATED))?;
        site.write("rehearsal/rehearsal.toml", &settings.to_string())?;
        let (name, base) = (self.name, self.base.map_or_default(|base| format!(" --base {base}.bundle")));
        let answer = site
            .json(&format!("rehearse {name}.bundle --settings rehearsal/rehearsal.toml --key bot{base}"))?;
        let checks = answer["checks"].as_array().ok_or("the rehearsal has no checks")?.len();
        say(
            "rehearsed",
            &format!(
                "{name} passes {checks} checks: its probe shows the vulnerability, and none with the patch"
            ),
        );
        Ok(())
    }
}

//! `suture ps --outdated` with the real dpkg and apt, on a database and an archive of the test's own.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::patch;
use crate::transcript::{directory, suture};

/// `server` belongs to version 1 of a package. Version 2 is a security update, and 3 a point release. The
/// changelog is in another package of the same source.
const SYSTEM: &str = r#"
umask 022; mkdir -p dpkg/info dpkg/updates apt/lists/partial apt/cache
control() { printf 'Package: %s\nVersion: %s\nArchitecture: amd64\nMaintainer: A <a@example.org>\nDescription: d\n' $1 $2; }
{ control server 1; echo 'Status: install ok installed'; } > dpkg/status
echo "$PWD/server" > dpkg/info/server.list
for name in server server-common; do
  mkdir -p $name.tree/DEBIAN $name.tree/usr/share/doc; control $name 3 > $name.tree/DEBIAN/control
done
ln -s server-common server.tree/usr/share/doc/server; mkdir server-common.tree/usr/share/doc/server-common
printf 'server (%s) stable; urgency=high\n\n  * %s\n\n' 3 CVE-2026-3333 2 'CVE-2026-1111, CVE-2026-2222' 1 CVE-2020-1000 |
  gzip > server-common.tree/usr/share/doc/server-common/changelog.Debian.gz
mkdir -p archive/dists/stable/main/binary-amd64 archive/dists/stable-security/main/binary-amd64
for name in server server-common; do
  dpkg-deb -b $name.tree archive/$name.deb; control $name 3
  printf 'Filename: %s\nSize: %s\nSHA256: %s\n\n' $name.deb $(wc -c < archive/$name.deb) $(sha256sum < archive/$name.deb | cut -c-64)
done | grep -v ^dpkg-deb > archive/dists/stable/main/binary-amd64/Packages
{ control server 2; printf 'Filename: none.deb\nSize: 1\n'; } > archive/dists/stable-security/main/binary-amd64/Packages
for suite in stable stable-security; do echo "deb [trusted=yes] copy:$PWD/archive $suite main"; done > apt/sources.list
printf '%s "%s";\n' Dir::Etc "$PWD/apt" Dir::State::lists "$PWD/apt/lists" Dir::State::status "$PWD/dpkg/status" \
  Dir::Cache "$PWD/apt/cache" APT::Sandbox::User "$(id -un)" > apt/settings
APT_CONFIG=$PWD/apt/settings apt-get -qq update
"#;

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn ps(here: &Path, pid: &str, more: &[&str]) -> String {
    let mut command = suture(here, &[&["ps", "--outdated", "--pid", pid], more].concat());
    command.env("APT_CONFIG", here.join("apt/settings")).env("DPKG_ADMINDIR", here.join("dpkg"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_patch_closes_some_of_the_cves_of_an_update() {
    let here = directory("outdated");
    patch::delta(&here, "server", "fix", "fixed %d");
    let ids = ["--id", "CVE-2026-1111", "--id", "CVE-2026-9999"];
    let vector = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N";
    let new = ["case", "new", "hole", "--title", "A hole", "--program", "server", "--cvss-v3", vector];
    patch::json(&here, 0, &[&new[..], &ids].concat());
    patch::dossier_with(&here, &["fix.delta"], &["--case", "hole"]);
    patch::bundle_of_fix(&here);
    let made = Command::new("sh").args(["-ec", SYSTEM]).current_dir(&here).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let server = Server(Command::new(here.join("server")).stdout(Stdio::null()).spawn().unwrap());
    let pid = server.0.id().to_string();
    patch::json(&here, 0, &["apply", "fix.bundle", "--pid", &pid, "--timeout", "60s"]);

    let said = ps(&here, &pid, &["--bundles", "."]);
    assert!(said.contains("server has the security update 3"), "{said}");
    assert!(said.contains("closes 1 of the update's 3 CVEs, and not CVE-2026-2222"), "{said}");
    let cves = |more: &[&str]| {
        let document: Value = serde_json::from_str(&ps(&here, &pid, &[more, &["--json"]].concat())).unwrap();
        document["processes"][0]["outdated"][0]["cves"].clone()
    };
    let update = ["CVE-2026-1111", "CVE-2026-2222", "CVE-2026-3333"];
    let known = json!({"update": update, "closed": ["CVE-2026-1111"], "unknown_patches": []});
    assert_eq!(cves(&["--bundles", "fix.bundle"]), known);
    let said = ps(&here, &pid, &["--bundles", "fix.delta"]);
    assert!(said.contains("known to close 0 of the update's 3 CVEs; unknown"), "{said}");

    std::fs::remove_file(here.join("archive/server-common.deb")).unwrap();
    assert_eq!(cves(&["--bundles", "fix.bundle"])["update"], Value::Null);
    patch::json(&here, 0, &["toggle", "fix.bundle", "disable", "--pid", &pid, "--timeout", "60s"]);
    assert_eq!(cves(&["--bundles", "fix.bundle"]), Value::Null);
}

//! Checks that the installed `go` can fetch the toolchain with which a program was built.

use std::process::{Command, Stdio};

use serde::Deserialize;

/// The first minor version that downloads other toolchains.
const FETCHING_MIN: u32 = 21;

/// The answer of `go env`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "UPPERCASE")]
pub(crate) struct Go {
    goversion: String,
    gosumdb: String,
    goproxy: String,
}

/// Why no other toolchain can be fetched.
pub(crate) struct Hindrance {
    pub(crate) cause: String,
    pub(crate) remedy: &'static str,
}

impl Go {
    /// Asks the `go` in PATH. The error is its own message.
    pub(crate) fn installed() -> Result<Self, String> {
        let mut go = Command::new("go");
        go.args(["env", "-json", "GOVERSION", "GOSUMDB", "GOPROXY"]).env("GOTOOLCHAIN", "local");
        let output = go.current_dir("/").stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
        serde_json::from_slice(&output.stdout)
            .map_err(|_| String::from_utf8_lossy(&output.stderr).trim().to_owned())
    }

    /// Its version, such as `go1.24.4`.
    pub(crate) fn version(&self) -> &str {
        self.goversion.split([' ', '-']).next().unwrap_or_default()
    }

    pub(crate) fn hindrance(&self) -> Option<Hindrance> {
        let minor = self
            .version()
            .strip_prefix("go1.")
            .and_then(|rest| rest.split(['.', 'r', 'b']).next()?.parse().ok());
        // Before 1.16, it doesn't report its version.
        if self.goversion.is_empty() || minor.is_some_and(|minor: u32| minor < FETCHING_MIN) {
            let version = if self.goversion.is_empty() { "older than 1.16" } else { self.version() };
            return Some(Hindrance {
                cause: format!("`go` is {version}, which fetches no other toolchain"),
                remedy: "put Go 1.21 or later first in PATH, such as one from go.dev/dl",
            });
        }
        // Go takes a toolchain without the checksum database only from a single local proxy.
        let is_local = self.goproxy.starts_with("file://") && !self.goproxy.contains([',', '|']);
        (self.gosumdb == "off" && !is_local).then(|| Hindrance {
            cause: "Go fetches no other toolchain while GOSUMDB is off".to_owned(),
            remedy: "set GOSUMDB=sum.golang.org, as with `sudo go env -w GOSUMDB=sum.golang.org`",
        })
    }

    /// Why a program that was built with `wanted` can't be built again. Go also finds a toolchain in PATH by that name.
    pub(super) fn obstacle(&self, wanted: &str, is_in_path: impl Fn(&str) -> bool) -> Option<String> {
        // Before 1.21, the first release of a line had two numbers. A scan has its own notation for a release candidate.
        let is_installed = wanted.trim_end_matches(".0") == self.version().trim_end_matches(".0");
        let is_release =
            wanted.trim_start_matches("go").bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.'));
        let Hindrance { cause, remedy } =
            self.hindrance().filter(|_| is_release && !is_installed && !is_in_path(wanted))?;
        Some(format!("the build needs {wanted}, and {cause}; {remedy}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_toolchain_that_must_be_fetched_meets_an_obstacle() {
        let proxy = "https://proxy.example.org,direct";
        for (settings, wanted, cause) in [
            (["go1.19.8", "sum.example.org", proxy], "go1.24.4", Some("`go` is go1.19.8")),
            (["", "", ""], "go1.24.4", Some("older than 1.16")),
            (["go1.20", "off", proxy], "go1.20.0", None),
            (["go1.23.1", "sum.example.org", proxy], "go1.24.4", None),
            (["go1.23.1", "off", proxy], "go1.24.4", Some("GOSUMDB is off")),
            (["go1.23.1", "off", proxy], "go1.22.2", None),
            (["go1.23.1", "off", "file:///proxy"], "go1.24.4", None),
            (["go1.24.4 (Red Hat 1.24.4-1.el9)", "off", proxy], "go1.24.4", None),
        ] {
            let [goversion, gosumdb, goproxy] = settings.map(str::to_owned);
            let found = Go { goversion, gosumdb, goproxy }.obstacle(wanted, |name| name == "go1.22.2");
            assert_eq!(found.is_some(), cause.is_some(), "{settings:?}: {found:?}");
            assert!(found.unwrap_or_default().contains(cause.unwrap_or_default()), "{settings:?}");
        }
    }
}

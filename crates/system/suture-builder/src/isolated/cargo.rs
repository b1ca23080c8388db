//! Gives a sandbox the toolchains of Rust, the downloaded crates, and cargo's settings without credentials.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use toml::{Table, Value};

use super::{add_file, inherit};
use crate::cargo_settings;
use crate::sandbox::{Mount, Sandbox, files};
use crate::scratch::Scratch;

const TABLES: &str = "alias build env patch profile registries resolver source target unstable";
/// Keys of `[build]` that name something outside the sandbox.
const OUTSIDE: [&str; 4] = ["target-dir", "build-dir", "rustc-wrapper", "rustc-workspace-wrapper"];

/// Downloads the crates of `tree`. It uses the settings of the user's `source`: settings that a fix brings could name a program.
pub(super) fn fetch(source: &Path, tree: &Path, run: &str) -> Option<Command> {
    let manifest = Some(tree.join("Cargo.toml")).filter(|path| path.exists())?;
    let mut cargo = cargo_settings::command(source);
    cargo.args(["fetch", "--quiet", "--manifest-path"]).arg(manifest);
    cargo.args(["--locked", "--frozen", "--offline"].into_iter().filter(|option| run.contains(option)));
    source.join("Cargo.toml").exists().then_some(cargo)
}

pub(super) fn show(sandbox: &mut Sandbox, scratch: &Scratch, source: &Path, home: &Path) -> io::Result<()> {
    let [cargo, rustup] = [("CARGO_HOME", ".cargo"), ("RUSTUP_HOME", ".rustup")].map(|(name, usual)| {
        let path = source.join(
            env::var_os(name).filter(|path| !path.is_empty()).map_or_else(|| home.join(usual), PathBuf::from),
        );
        sandbox.hide(&path);
        sandbox.set(name, &path);
        path
    });
    for part in ["toolchains", "settings.toml"] {
        sandbox.show(&rustup.join(part));
    }
    for part in ["registry/index", "registry/cache", "git/db", "git/checkouts"] {
        sandbox.show(&cargo.join(part));
    }
    // Cargo unpacks the crates again, since build scripts may write beside their sources.
    sandbox.hide(&cargo.join("registry"));
    sandbox.mount(cargo.join("registry/src"), Mount::Writable(files::writable(scratch.path("crates"))?));
    inherit(sandbox, |name| {
        let is = |start, end| name.starts_with(start) && name.ends_with(end);
        ["CARGO_BUILD_JOBS", "CARGO_BUILD_TARGET", "CARGO_INCREMENTAL"].contains(&name)
            || is("CARGO_PROFILE_", "")
            || is("CARGO_", "_RUSTFLAGS")
            || is("CARGO_TARGET_", "_LINKER")
            || is("CARGO_REGISTRIES_", "_INDEX") && env::var(name).is_ok_and(|url| !has_login(&url))
    });
    sandbox.set("CARGO_NET_OFFLINE", "true");
    let above = cargo_settings::above(source, &cargo_settings::FILES);
    for file in above.into_iter().chain(["config", "config.toml"].map(|name| cargo.join(name))) {
        let Ok(text) = fs::read_to_string(&file) else { continue };
        let settings = without_credentials(&text)
            .ok_or_else(|| io::Error::other(format!("`{}` is not valid TOML", file.display())))?;
        let sources = settings.get("source").and_then(Value::as_table).into_iter().flat_map(Table::values);
        for local in
            sources.filter_map(|source| source.get("local-registry").or(source.get("directory"))?.as_str())
        {
            sandbox.show(&suture_os::files::directory_of(&file).with_file_name(local));
        }
        add_file(sandbox, scratch, &file, &settings.to_string())?;
    }
    Ok(())
}

fn has_login(url: &str) -> bool {
    !url.starts_with("ssh:") && url.split('/').nth(2).is_some_and(|host| host.contains('@'))
}

fn without_credentials(text: &str) -> Option<Table> {
    let mut settings: Table = text.parse().ok()?;
    settings.retain(|name, _| TABLES.split(' ').any(|allowed| allowed == name));
    if let Some(Value::Table(build)) = settings.get_mut("build") {
        build.retain(|key, _| !OUTSIDE.contains(&key));
    }
    for name in ["registries", "source"] {
        let entries = settings.get_mut(name).and_then(Value::as_table_mut).into_iter().flatten();
        for entry in entries.filter_map(|(_, entry)| entry.as_table_mut()) {
            entry.retain(|key, value| {
                (name == "source" || ["index", "protocol"].contains(&key))
                    && !value.as_str().is_some_and(has_login)
            });
        }
    }
    Some(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_lose_their_credentials_and_keep_what_changes_a_program() {
        let kept = "build.rustflags = ['-g']\nregistries.a.index = 'sparse+https://example.org/'\nsource.b.replace-with = 'a'\n";
        let text = format!(
            "\u{feff}{kept}registry.token = 's'\r\nregistries.a.token = 's'\nhttp.proxy = 'u:s@p'\n\
             source.b.registry = 'https://u:s@example.org/'\nbuild.target-dir = '/t'\n"
        );
        assert_eq!(without_credentials(&text), Some(kept.parse().unwrap()));
    }
}

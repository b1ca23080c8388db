//! The values and Secrets of the Helm chart: the directories of server, builder and agents, each packed into one text.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde_json::{Value, json};
use suture_host::{Failure, files};

use crate::machine::write;

/// The command of this program that must call [`unpack`].
pub const UNPACK_COMMAND: &str = "init-pod";
/// The name of the chart's Service.
pub(super) const SERVICE: &str = "suture-server";
pub(super) const PORT: u16 = 7443;
/// The command with which people reach a server that has no public name.
pub const PORT_FORWARD: &str = "kubectl port-forward --namespace suture service/suture-server 7443";
const NAMESPACE: &str = "suture";
const SERVER_SECRET: &str = "suture-server-keys";
const BUILDER_SECRET: &str = "suture-builder-keys";

type Files = BTreeMap<PathBuf, String>;

fn read(top: &Path, inner: &Path, all: &mut Files) -> Result<(), Failure> {
    let unreadable = |error| Failure::unexpected("the new fleet can't be read").why(&error);
    for entry in top.join(inner).read_dir().map_err(unreadable)? {
        let path = inner.join(entry.map_err(unreadable)?.file_name());
        if top.join(&path).is_dir() {
            read(top, &path, all)?;
        } else {
            all.insert(path.clone(), files::read_text(&top.join(path), "a file of the new fleet")?);
        }
    }
    Ok(())
}

/// The files that `init` writes for the chart, and the values that the user has given.
pub struct Chart {
    values: PathBuf,
    /// Without this file, the keys are in the values.
    secrets: Option<PathBuf>,
    namespaces: Vec<String>,
    registry: Option<String>,
}

impl Chart {
    /// Checks the options of `init`.
    pub fn new(
        values: &Path,
        secrets: Option<&Path>,
        namespaces: &[String],
        registry: Option<&str>,
    ) -> Result<Self, Failure> {
        // The check of the server's settings changes the working directory.
        let absolute = |path: &Path| {
            std::path::absolute(path)
                .map_err(|error| Failure::usage("--kubernetes or --secrets names no file").why(&error))
        };
        let (values, secrets) = (absolute(values)?, secrets.map(absolute).transpose()?);
        if let Some(name) = namespaces.iter().find(|name| !is_namespace(name)) {
            return Err(Failure::usage(format!("`{name}` is no name of a namespace"))
                .help("give --namespace at most 63 lower-case letters, digits and hyphens"));
        }
        if namespaces.iter().any(|name| name == NAMESPACE) {
            return Err(Failure::usage(format!("the namespace `{NAMESPACE}` is for Suture itself"))
                .help("give --namespace the namespaces of your workloads"));
        }
        let registry = registry.map(|place| place.trim_end_matches('/'));
        if let Some(place) = registry.filter(|place| place.contains("//") || !is_plain(place)) {
            return Err(Failure::usage(format!("`{place}` is no place in a registry")).help(
                "give --registry a host and a path without a scheme, such as registry.example.org/tools",
            ));
        }
        Ok(Self { values, secrets, namespaces: namespaces.to_vec(), registry: registry.map(str::to_owned) })
    }

    /// The file with the private keys.
    pub fn secret_file(&self) -> &Path {
        self.secrets.as_ref().unwrap_or(&self.values)
    }

    pub(super) fn files(&self) -> Vec<PathBuf> {
        self.secrets.iter().chain([&self.values]).cloned().collect()
    }

    /// Removes the files after a failure, so that the next attempt finds their places free.
    pub(super) fn remove(&self) {
        for file in self.files() {
            let _ = std::fs::remove_file(file);
        }
    }

    /// Writes the files for the fleet with this id. JSON is YAML too.
    pub(super) fn write(&self, id: &str, directories: [&Path; 2], has_builder: bool) -> Result<(), Failure> {
        let [mut server, mut builder] = [Files::new(), Files::new()];
        read(directories[0], Path::new(""), &mut server)?;
        read(directories[1], Path::new(""), &mut builder)?;
        let settings = server.remove(Path::new("server.toml")).unwrap_or_default();
        let mut agent = server.clone();
        agent.retain(|path, _| path.starts_with("trust") || path.ends_with("ca.pem"));
        let mut values =
            json!({ "fleet": { "id": id, "agent": agent }, "builder": { "enabled": has_builder } });
        if !self.namespaces.is_empty() {
            values["namespaces"] = json!(self.namespaces);
        }
        if let Some(registry) = &self.registry {
            values["registry"] = json!(registry);
        }
        let Some(secrets) = &self.secrets else {
            let fleet = &mut values["fleet"];
            (fleet["settings"], fleet["server"], fleet["builder"]) =
                (json!(settings), json!(server), json!(builder));
            return write(&self.values, 0o600, format!("{values:#}\n"));
        };
        let mut items = [secret(SERVER_SECRET, &server), secret(BUILDER_SECRET, &builder)];
        // `init` puts the receivers last. Whoever knows the URL of one can post to it.
        let (public, receivers) = settings.split_at(settings.find("[[notify]]").unwrap_or(settings.len()));
        let mut public = public.to_owned();
        if !receivers.is_empty() {
            items[0]["stringData"]["notify.toml"] = json!(receivers);
            public.insert_str(0, "notify_file = \"/run/keys/notify.toml\"\n");
        }
        values["fleet"]["settings"] = json!(public);
        values["server"]["existingSecret"] = json!(SERVER_SECRET);
        values["builder"]["existingSecret"] = json!(BUILDER_SECRET);
        write(
            secrets,
            0o600,
            format!("{:#}\n", json!({ "apiVersion": "v1", "kind": "List", "items": items })),
        )?;
        if files::may_exist(&self.values) {
            return Err(
                Failure::usage("--kubernetes and --secrets name the same file").help("name two files")
            );
        }
        write(&self.values, 0o644, format!("{values:#}\n"))
    }

    /// The commands that install the chart. People reach the server under `names`, if there are any.
    pub(super) fn install_line(&self, names: &[String]) -> String {
        let settings: Vec<_> = [
            (self.namespaces.is_empty(), "namespaces={your-namespace}"),
            (self.registry.is_none(), "registry=your-registry.example.org"),
            (names.iter().any(|name| name != "localhost"), "server.expose=LoadBalancer"),
        ]
        .into_iter()
        .filter_map(|(is_needed, setting)| is_needed.then_some(setting))
        .collect();
        let set =
            if settings.is_empty() { String::new() } else { format!(" --set '{}'", settings.join(",")) };
        // The pods wait for their Secrets, and only Helm creates the namespace.
        let apply = |file| format!(" && kubectl create --namespace {NAMESPACE} --filename {}", quoted(file));
        format!(
            "helm install suture deploy/chart --namespace {NAMESPACE} --create-namespace --values {}{set}{}",
            quoted(&self.values),
            self.secrets.as_deref().map_or_default(apply)
        )
    }
}

fn secret(name: &str, all: &Files) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name },
        "stringData": { "files.json": json!(all).to_string() },
    })
}

fn is_namespace(name: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=63).contains(&name.len()) && name.bytes().all(is_allowed) && name.trim_matches('-') == name
}

fn is_plain(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-:".contains(&byte))
}

/// A path as one word for a shell.
fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    if is_plain(&text) { text.into_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Gives a pod's volume the files that it lacks. Those that it has stay, because the trust root may have been amended.
pub fn unpack(packed: &Path, directory: &Path) -> Result<(), Failure> {
    let unusable = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("`{}` can't be unpacked", packed.display()))
            .why(why)
            .help("give Helm the values of `suture init --kubernetes`")
    };
    let all: Files = serde_json::from_str(&files::read_text(packed, "the files of the fleet")?)
        .map_err(|error| unusable(&error))?;
    if !all.keys().flat_map(|path| path.components()).all(|part| matches!(part, Component::Normal(_))) {
        return Err(unusable(&"a path leads out of the directory"));
    }
    if std::fs::read_to_string(directory.join("ca.pem"))
        .is_ok_and(|ca| Some(&ca) != all.get(Path::new("ca.pem")))
    {
        return Err(unusable(&"the volume has another fleet")
            .help("use that fleet's values, or delete the volume's claim"));
    }
    let mut missing = all.iter().filter(|(path, _)| !files::may_exist(&directory.join(path)));
    missing.try_for_each(|(path, text)| write(&directory.join(path), 0o600, text))
}

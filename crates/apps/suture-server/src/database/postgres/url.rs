//! Reads a `postgresql://` URL as libpq does, and splits it by host.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::net::IpAddr;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};

use crate::database::error::{Error, Result};

const FORM: &str = "give the path of a file, or `postgresql://USER@HOST[,HOST]/DATABASE`";
const ESCAPES: &str = "in a name or password, write `@` as `%40` and `?` as `%3F`";
const PORT: u16 = 5432;
/// Where the packages of the common distributions have their socket.
const SOCKETS: &str = "/var/run/postgresql";
/// Parameters of libpq that tokio-postgres lacks, each with the values that ask for nothing new.
const WITHOUT_EFFECT: [(&str, &[&str]); 5] = [
    // The server writes, so it always looks for the primary.
    ("target_session_attrs", &["any", "read-write", "primary", "read-only", "prefer-standby"]),
    ("client_encoding", &["utf8", "utf-8", "auto"]),
    ("gssencmode", &["disable", "prefer"]),
    ("sslcompression", &["0"]),
    ("sslsni", &["1"]),
];

/// The address of a PostgreSQL database.
#[derive(Debug)]
pub struct Url {
    /// The name of each host for messages, and how to connect to it.
    pub(super) hosts: Vec<(String, Config)>,
    /// The file of `sslrootcert`. Without one, the system's authorities count.
    pub(super) roots: Option<String>,
    /// Whether a certificate must name the host.
    pub(super) checks_name: bool,
    /// The files of `sslcert` and `sslkey`.
    pub(super) identity: Option<(String, String)>,
}

/// The parts of a URL under libpq's names, still percent-encoded. The query overrides the other parts.
struct Parameters(BTreeMap<String, String>);

impl Url {
    /// Reads a URL as libpq does. But TLS is always verified, and is the default for other machines.
    pub fn parse(text: &str) -> Result<Self> {
        let mut parameters = Parameters::read(text)?;
        let (mode, roots) = (parameters.take("sslmode"), parameters.take("sslrootcert"));
        let identity = match (parameters.take("sslcert"), parameters.take("sslkey")) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return Err(wrong("give both `sslcert` and `sslkey`, or neither")),
        };
        let tls = match mode.as_deref() {
            Some("disable") => Some(SslMode::Disable),
            Some("require" | "verify-ca" | "verify-full") => Some(SslMode::Require),
            None => (roots.is_some() || identity.is_some()).then_some(SslMode::Require),
            Some(_) => return Err(wrong("set `sslmode` to `verify-full`, `verify-ca` or `disable`")),
        };
        let roots = roots.filter(|path| path != "system");
        // Everybody can get a certificate from one of the system's authorities.
        let checks_name = roots.is_none() || mode.as_deref() != Some("verify-ca");
        let [names, addresses, ports] = ["host", "hostaddr", "port"].map(|key| parameters.list(key));
        let count = names.len().max(addresses.len()).max(1);
        if ![0, count].contains(&names.len()) || ![0, count].contains(&addresses.len()) {
            return Err(wrong("give one `hostaddr` for each host"));
        }
        if ![0, 1, count].contains(&ports.len()) {
            return Err(wrong("give one port for all hosts, or one for each"));
        }
        let common = parameters.config()?;
        let hosts = (0..count).map(|index| {
            let [name, address, port] =
                [names.get(index), addresses.get(index), ports.get(index).or(ports.first())]
                    .map(|part| part.map(String::as_str).filter(|part| !part.is_empty()));
            host(common.clone(), name, address, port, tls)
        });
        Ok(Self { hosts: hosts.collect::<Result<_>>()?, roots, checks_name, identity })
    }
}

impl Parameters {
    fn read(text: &str) -> Result<Self> {
        let rest = text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://"));
        let rest = rest.ok_or_else(|| wrong(FORM))?;
        let (head, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (login, place) = head.split_once('@').unwrap_or(("", head));
        if place.contains('@') || (query.contains('@') && !place.contains('/') && !place.is_empty()) {
            return Err(wrong(ESCAPES));
        }
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (hosts, database) = place.split_once('/').unwrap_or((place, ""));
        let (names, ports): (Vec<&str>, Vec<&str>) =
            hosts.split(',').map(name_and_port).collect::<Result<_>>()?;
        let (names, ports) = (names.join(","), ports.join(","));
        let given = [
            ("user", user),
            ("password", password),
            ("host", &names),
            ("port", &ports),
            ("dbname", database),
        ];
        let mut all: BTreeMap<_, _> =
            given.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        for parameter in query.split_terminator('&') {
            let (key, value) =
                parameter.split_once('=').ok_or_else(|| wrong("write each parameter as NAME=VALUE"))?;
            let (key, value) = match (decoded(key).as_str(), value) {
                ("ssl", "true") => ("sslmode".to_owned(), "require"),
                ("keepalives_count", _) => ("keepalives_retries".to_owned(), value),
                (key, _) => (key.to_owned(), value),
            };
            all.insert(key, value.to_owned());
        }
        all.retain(|_, value| !value.is_empty());
        Ok(Self(all))
    }

    fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).as_deref().map(decoded)
    }

    fn list(&mut self, key: &str) -> Vec<String> {
        self.take(key).iter().flat_map(|list| list.split(',')).map(str::to_owned).collect()
    }

    /// What the remaining parameters say about all hosts. Without a user, it is that of this process.
    fn config(mut self) -> Result<Config> {
        for (key, values) in WITHOUT_EFFECT {
            if self.take(key).is_some_and(|value| !values.contains(&&*value.to_ascii_lowercase())) {
                return Err(wrong(&format!("leave `{key}` out, or set it to one of {}", values.join(", "))));
            }
        }
        let password = self.0.remove("password");
        let name = self.0.remove("fallback_application_name").unwrap_or_else(|| "suture".to_owned());
        self.0.entry("application_name".to_owned()).or_insert(name);
        let query: Vec<String> = self.0.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let mut config = format!("postgresql://?{}", query.join("&").replace('@', "%40"))
            .parse::<Config>()
            .map_err(|error| wrong(&error.source().unwrap_or(&error).to_string()))?;
        if let Some(password) = password {
            config.password(percent_decode_str(&password).collect::<Vec<u8>>());
        }
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        Ok(config)
    }
}

/// Splits `NAME[:PORT]` or `[ADDRESS][:PORT]`.
fn name_and_port(host: &str) -> Result<(&str, &str)> {
    let Some(rest) = host.strip_prefix('[') else { return Ok(host.split_once(':').unwrap_or((host, ""))) };
    let parts = rest.split_once("]:").or_else(|| Some((rest.strip_suffix(']')?, "")));
    parts.ok_or_else(|| wrong("write an IPv6 address as `[ADDRESS]` or `[ADDRESS]:PORT`"))
}

/// No error quotes a value, which in a mistyped URL may be a password.
fn host(
    mut config: Config,
    name: Option<&str>,
    address: Option<&str>,
    port: Option<&str>,
    tls: Option<SslMode>,
) -> Result<(String, Config)> {
    let port = port.map_or(Some(PORT), |port| port.parse().ok().filter(|port| *port != 0));
    let port = port.ok_or_else(|| wrong(&format!("a port is no number from 1 to 65535; {FORM}")))?;
    let name = name.or(address).unwrap_or(SOCKETS);
    let is_socket = address.is_none() && name.starts_with('/');
    let is_local = if let Some(address) = address {
        let address: IpAddr = address.parse().map_err(|_| wrong("`hostaddr` must be an IP address"))?;
        config.hostaddr(address);
        address.is_loopback()
    } else {
        is_socket || name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    // PostgreSQL has no TLS on a Unix socket, so libpq ignores `sslmode` there.
    let tls =
        tls.filter(|_| !is_socket).unwrap_or(if is_local { SslMode::Disable } else { SslMode::Require });
    config.host(name).port(port).ssl_mode(tls);
    Ok((format!("{name} port {port}"), config))
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn wrong(why: &str) -> Error {
    Error::Location(why.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_reached_without_tls_by_default() {
        let uses_tls = |rest: &str| -> Vec<bool> {
            let url = Url::parse(&format!("postgres://me@{rest}")).unwrap();
            url.hosts.iter().map(|(_, config)| config.get_ssl_mode() == SslMode::Require).collect()
        };
        assert_eq!(uses_tls("db.example,localhost,[::1]:5,%2Frun/fleet"), [true, false, false, false]);
        assert_eq!(uses_tls("/fleet?host=/run/postgresql"), [false]);
        assert_eq!(uses_tls("localhost?hostaddr=192.0.2.1"), [true]);
        assert_eq!(uses_tls("localhost?sslrootcert=ca.pem"), [true]);
        assert_eq!(uses_tls("db.example?sslmode=disable"), [false]);
    }

    #[test]
    fn parameters_override_the_other_parts() {
        for (rest, hosts, user) in [
            ("me@db/fleet?port=6432", "db port 6432", Some("me")),
            ("me@db:1/other?port=2&dbname=fleet&user=you", "db port 2", Some("you")),
            ("a,b:2,[::1]:3/fleet", "a port 5432; b port 2; ::1 port 3", None),
            ("a,b/fleet?port=7&target_session_attrs=primary", "a port 7; b port 7", None),
            ("/fleet?host=a,b&port=1,2&user=me@site", "a port 1; b port 2", Some("me@site")),
            ("ignored/fleet?host=%2Frun&sslmode=require", "/run port 5432", None),
            ("/fleet?hostaddr=192.0.2.1&gssencmode=disable&keepalives_count=3", "192.0.2.1 port 5432", None),
            ("me:a/b@db/fleet", "db port 5432", Some("me")),
            ("/fleet", "/var/run/postgresql port 5432", None),
        ] {
            let url = Url::parse(&format!("postgresql://{rest}")).unwrap();
            assert_eq!(url.hosts.iter().map(|(name, _)| &**name).collect::<Vec<_>>().join("; "), hosts);
            for (_, config) in &url.hosts {
                let found = (config.get_user(), config.get_dbname(), config.get_ports().len());
                assert_eq!(found, (user, Some("fleet"), 1), "{rest}");
            }
        }
    }

    #[test]
    fn only_authorities_of_a_file_are_trusted_without_the_name() {
        let checks_name = |query: &str| Url::parse(&format!("postgres://db?{query}")).unwrap().checks_name;
        assert!(!checks_name("sslmode=verify-ca&sslrootcert=ca.pem"));
        for query in ["sslmode=verify-ca", "sslmode=verify-ca&sslrootcert=system", "sslrootcert=ca.pem"] {
            assert!(checks_name(query), "{query}");
        }
    }

    #[test]
    fn mistakes_are_named_without_the_password() {
        for (rest, expected) in [
            ("me:secret/fleet", "a port is no number"),
            ("me:secret?x@db/fleet", "%3F"),
            ("me:secret@a,b,c?port=1,2", "one for each"),
            ("me:secret@a,b?hostaddr=::1", "one `hostaddr` for each"),
            ("me:secret@[::1/fleet", "IPv6"),
            ("db?sslcert=me.crt", "`sslkey`"),
            ("db?gssencmode=require", "`gssencmode`"),
            ("db?target_session_attrs=standby", "primary"),
            ("db?secret", "NAME=VALUE"),
        ] {
            let why = Url::parse(&format!("postgresql://{rest}")).unwrap_err().to_string();
            assert!(why.contains(expected) && !why.contains("secret"), "{rest}: {why}");
        }
    }
}

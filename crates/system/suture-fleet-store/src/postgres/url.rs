//! Splits a `postgresql://` URL by host, and reads the TLS options that tokio-postgres lacks.

use std::error::Error as _;
use std::net::IpAddr;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

use crate::error::{Error, Result};

const FORM: &str = "give the path of a file, or `postgresql://USER@HOST[,HOST]/DATABASE`";

/// The address of a PostgreSQL database.
#[derive(Debug)]
pub struct Url {
    /// The name of each host for messages, and how to connect to it.
    pub(super) hosts: Vec<(String, Config)>,
    /// The value of `sslrootcert`.
    pub(super) roots: Option<String>,
}

impl Url {
    /// Reads a URL as libpq does. But TLS is always verified, and is the default for other machines.
    pub fn parse(text: &str) -> Result<Self> {
        let rest = text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://"));
        let (login, rest) = rest.and_then(|rest| rest.split_once('@')).ok_or_else(|| wrong(FORM))?;
        if rest.contains('@') || login.contains('?') {
            return Err(wrong("in a name or password, write `@` as `%40` and `?` as `%3F`"));
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (mut mode, mut roots, mut options) = (None, None, vec!["application_name=suture"]);
        for option in query.split_terminator('&') {
            match option.split_once('=') {
                Some(("sslmode", value)) => mode = Some(ssl_mode(value)?),
                Some(("sslrootcert", path)) => {
                    roots = Some(percent_decode_str(path).decode_utf8_lossy().into());
                }
                _ => options.push(option),
            }
        }
        let mode = mode.or(roots.is_some().then_some(SslMode::Require));
        let options = options.join("&");
        let hosts = hosts
            .split(',')
            .map(|name| host(&format!("postgresql://{login}@{name}/{database}?{options}"), mode));
        Ok(Self { hosts: hosts.collect::<Result<_>>()?, roots })
    }
}

fn host(url: &str, mode: Option<SslMode>) -> Result<(String, Config)> {
    let mut config =
        url.parse::<Config>().map_err(|error| wrong(&error.source().unwrap_or(&error).to_string()))?;
    let (name, local) = match config.get_hosts() {
        [Host::Unix(path)] => (path.display().to_string(), true),
        [Host::Tcp(name)] => {
            (name.clone(), name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
        }
        _ => return Err(wrong(FORM)),
    };
    let local = local && config.get_hostaddrs().iter().all(IpAddr::is_loopback);
    config.ssl_mode(mode.unwrap_or(if local { SslMode::Disable } else { SslMode::Require }));
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    Ok((format!("{name} port {}", config.get_ports().first().unwrap_or(&5432)), config))
}

fn ssl_mode(value: &str) -> Result<SslMode> {
    match value {
        "disable" => Ok(SslMode::Disable),
        "require" | "verify-ca" | "verify-full" => Ok(SslMode::Require),
        _ => Err(wrong("set `sslmode` to `verify-full` or `disable`")),
    }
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
}

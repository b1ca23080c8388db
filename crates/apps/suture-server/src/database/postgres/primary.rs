//! Connects to the primary among the hosts of a URL.

use std::error::Error as _;
use std::time::Duration;
use std::{env, iter};

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::tls;
use super::url::Url;
use crate::database::error::{Error, Result};

/// The time to find a primary.
const SEARCH: Duration = Duration::from_secs(10);
/// Once a primary has answered, the time in which another host may show a later timeline.
const GRACE: Duration = Duration::from_secs(1);

/// An open connection.
pub(super) struct Primary {
    pub(super) client: Client,
    /// Eight hexadecimal digits.
    timeline: String,
    /// Dropping it closes the socket, also in the middle of a statement.
    _driver: JoinSet<Result<(), tokio_postgres::Error>>,
}

pub(super) struct Finder {
    url: Url,
    tls: MakeRustlsConnect,
    /// The latest timeline so far. A former primary that comes back has an earlier one.
    timeline: String,
}

impl Finder {
    pub(super) fn new(url: Url) -> Result<Self> {
        let tls = MakeRustlsConnect::new(tls::config(&url)?);
        Ok(Self { url, tls, timeline: String::new() })
    }

    /// Asks all hosts at once, so that a dead one doesn't use up the time.
    pub(super) async fn find(&mut self) -> Result<Primary> {
        let mut attempts = JoinSet::new();
        for (index, (_, config)) in self.url.hosts.iter().enumerate() {
            let attempt = connect(config.clone(), self.tls.clone());
            attempts.spawn(async move { (index, attempt.await) });
        }
        let mut reasons = vec![format!("no answer in {} s", SEARCH.as_secs()); attempts.len()];
        let (mut found, mut deadline) = (None, Instant::now() + SEARCH);
        while let Ok(Some(Ok((index, outcome)))) = timeout_at(deadline, attempts.join_next()).await {
            match outcome {
                Ok(primary) if primary.timeline >= self.timeline => {
                    self.timeline.clone_from(&primary.timeline);
                    found = Some(primary);
                    deadline = deadline.min(Instant::now() + GRACE);
                }
                Ok(_) => {
                    reasons[index] =
                        "it is on an earlier timeline (restart this server to accept that)".into();
                }
                Err(error) => reasons[index] = explained(&error),
            }
        }
        found.ok_or_else(|| {
            let hosts = iter::zip(&self.url.hosts, reasons).map(|((name, _), why)| format!("{name}: {why}"));
            Error::Unavailable(hosts.collect::<Vec<_>>().join("; "))
        })
    }
}

async fn connect(mut config: Config, tls: MakeRustlsConnect) -> Result<Primary, tokio_postgres::Error> {
    if let (None, Ok(password)) = (config.get_password(), env::var("PGPASSWORD")) {
        config.password(password);
    }
    let (client, connection) = config.connect(tls).await?;
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let row = client.query_typed_one("select left(pg_walfile_name(pg_current_wal_lsn()), 8)", &[]).await?;
    Ok(Primary { client, timeline: row.try_get(0)?, _driver: driver })
}

/// The error with its cause, in one line.
pub(super) fn explained(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(said), _) => said.message().to_owned(),
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    }
}

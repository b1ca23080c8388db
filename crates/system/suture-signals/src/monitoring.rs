//! Asks Prometheus and Alertmanager on behalf of gates.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde::Deserialize;
use suture_fleet_api::signal::{Answer, Query};

use crate::Error;
use crate::exposition::Selector;
use crate::http::{self, Resource};

const TIMEOUT: Duration = Duration::from_secs(5);
/// Prometheus takes a sample for the present one for five minutes. This is twice its default interval.
const SAMPLE_SECONDS_MAX: u32 = 120;
/// The label with which a query marks the series that are older.
const TOO_OLD: &str = "suture_too_old";
/// Alertmanager forgets its alerts in a restart. Prometheus sends each again after a minute, at the next
/// evaluation of its rule.
const RESEND: SignedDuration = SignedDuration::from_mins(2);

type Labels = BTreeMap<String, String>;

/// The monitoring system of a fleet.
pub struct Monitoring {
    prometheus: Option<Resource>,
    alertmanager: Option<Resource>,
}

#[derive(Deserialize)]
#[serde(tag = "status", rename_all = "lowercase")]
enum Reply {
    Success {
        data: Data,
        #[serde(default)]
        warnings: Option<Vec<String>>,
        /// VictoriaMetrics says it this way.
        #[serde(default, rename = "isPartial")]
        is_partial: bool,
    },
    Error {
        error: String,
    },
}

#[derive(Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum Data {
    Vector(Vec<Series>),
    Scalar(f64, String),
}

#[derive(Deserialize)]
struct Series {
    metric: Labels,
    value: (f64, String),
}

#[derive(Deserialize)]
struct Alert {
    labels: Labels,
}

impl Monitoring {
    /// The `alertname` of Suture's notifications.
    pub const OWN_ALERT: &str = "Suture";

    /// The URL or path of an Alertmanager, without the path of its API.
    pub fn alertmanager_base(url: &str) -> &str {
        let url = url.trim_end_matches('/');
        url.strip_suffix("/api/v2/alerts").or(url.strip_suffix("/api/v2")).unwrap_or(url)
    }

    /// Checks the base URLs, without connecting.
    pub fn new(prometheus: Option<&str>, alertmanager: Option<&str>) -> Result<Self, Error> {
        let open = |place: &str, base: Option<&str>, path: &str| {
            base.map(|base| Resource::new(&format!("{}/{path}", base.trim_end_matches('/')), TIMEOUT))
                .transpose()
                .map_err(|what| Error { place: place.to_owned(), what })
        };
        Ok(Self {
            prometheus: open("prometheus", prometheus, "api/v1/query")?,
            alertmanager: open("alertmanager", alertmanager.map(Self::alertmanager_base), "api/v2")?,
        })
    }

    /// Each of its requests takes at most five seconds.
    pub fn ask(&self, query: &Query) -> Answer {
        match query {
            Query::Prometheus(text) => self.series(text).map_err(|why| format!("Prometheus: {why}")),
            Query::Alerts(labels) => self.alerts(labels).map_err(|why| format!("Alertmanager: {why}")),
        }
    }

    fn series(&self, query: &str) -> Answer {
        let server = self.prometheus.as_ref().ok_or("set `prometheus` in server.toml")?;
        let (status, body) = http::send(server.form("query", &with_ages(query)))?;
        match serde_json::from_str(&body) {
            Ok(Reply::Success { is_partial: true, .. }) => Err("the answer is partial".into()),
            Ok(Reply::Success { data, warnings, .. }) => {
                // Some versions put hints on style among the warnings.
                match warnings.iter().flatten().find(|warning| !warning.starts_with("PromQL info:")) {
                    Some(warning) => Err(format!("the answer may be partial: {warning}")),
                    None => values(data),
                }
            }
            Ok(Reply::Error { error }) => Err(error),
            Err(_) if status.is_success() => {
                Err("the answer is no instant vector or scalar; check the query".into())
            }
            Err(_) => Err(format!("the answer is {status}; check the URL")),
        }
    }

    fn alerts(&self, labels: &Labels) -> Answer {
        let server = self.alertmanager.as_ref().ok_or("set `alertmanager` in server.toml")?;
        let body = http::fetch(
            server.below(Method::GET, "alerts").query(&[("silenced", false), ("inhibited", false)]),
        )?;
        let mut alerts: Vec<Alert> =
            serde_json::from_str(&body).map_err(|_| "the answer is no list of alerts; check the URL")?;
        // The syntax of the server's own filters differs between its versions.
        alerts.retain(|alert| labels.iter().all(|(key, value)| alert.labels.get(key) == Some(value)));
        // Otherwise the notification that a stage began would fail the gate of that stage.
        if !labels.contains_key("alertname") {
            alerts.retain(|Alert { labels }| {
                labels.get("alertname").is_none_or(|name| name != Self::OWN_ALERT)
                    || !labels.contains_key("message")
            });
        }
        if alerts.is_empty() {
            has_all_alerts(server)?;
        }
        Ok(alerts.into_iter().map(|alert| (name(alert.labels, "alertname"), 1.0)).collect())
    }
}

/// Has a plain selector also name its old series. In other queries, each function hides their times.
fn with_ages(query: &str) -> String {
    // A number looks like a name.
    if Selector::parse(query).is_err() || query.trim().parse::<f64>().is_ok() {
        return query.to_owned();
    }
    let old = format!("timestamp({query}) < time() - {SAMPLE_SECONDS_MAX}");
    format!(r#"{query} or label_replace({old}, "{TOO_OLD}", "1", "", "")"#)
}

fn values(data: Data) -> Answer {
    let number = |text: &str| text.parse().unwrap_or(f64::NAN);
    let value = |Series { mut metric, value }| match metric.remove(TOO_OLD) {
        Some(_) => Err(format!(
            "the last sample of a series is more than {SAMPLE_SECONDS_MAX} s old {}",
            name(metric, "__name__")
        )),
        None => Ok((name(metric, "__name__"), number(&value.1))),
    };
    match data {
        Data::Vector(all) => all.into_iter().map(value).collect(),
        Data::Scalar(_time, value) => Ok(vec![(String::new(), number(&value))]),
    }
}

/// Fails while an Alertmanager is too young to know that nothing fires.
fn has_all_alerts(server: &Resource) -> Result<(), String> {
    let status =
        http::fetch(server.below(Method::GET, "status")).map_err(|why| format!("its status: {why}"))?;
    let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
    let started = status["uptime"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    if started.is_some_and(|started| Timestamp::now().duration_since(started) < RESEND) {
        return Err("it started less than two minutes ago, and may not have all alerts yet".into());
    }
    Ok(())
}

/// As Prometheus shows it: `up{job="web"}`.
fn name(mut labels: Labels, key: &str) -> String {
    let name = labels.remove(key).unwrap_or_default();
    let pairs: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value:?}")).collect();
    if pairs.is_empty() { name } else { format!("{name}{{{}}}", pairs.join(",")) }
}

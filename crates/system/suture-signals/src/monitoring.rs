//! Asks Prometheus and Alertmanager on behalf of gates.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;
use suture_fleet_api::signal::{Answer, Query};

use crate::Error;
use crate::http::{self, Resource};

const TIMEOUT: Duration = Duration::from_secs(5);

type Labels = BTreeMap<String, String>;

/// The monitoring system of a fleet.
pub struct Monitoring {
    prometheus: Option<Resource>,
    alertmanager: Option<Resource>,
}

#[derive(Deserialize)]
#[serde(tag = "status", rename_all = "lowercase")]
enum Reply {
    Success { data: Data },
    Error { error: String },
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
    /// Checks the base URLs, without connecting.
    pub fn new(prometheus: Option<&str>, alertmanager: Option<&str>) -> Result<Self, Error> {
        let open = |place: &str, base: Option<&str>, path: &str| {
            base.map(|base| Resource::new(&format!("{}/{path}", base.trim_end_matches('/')), TIMEOUT))
                .transpose()
                .map_err(|what| Error { place: place.to_owned(), what })
        };
        Ok(Self {
            prometheus: open("prometheus", prometheus, "api/v1/query")?,
            alertmanager: open("alertmanager", alertmanager, "api/v2/alerts")?,
        })
    }

    /// Answers within five seconds.
    pub fn ask(&self, query: &Query) -> Answer {
        match query {
            Query::Prometheus(text) => self.series(text).map_err(|why| format!("Prometheus: {why}")),
            Query::Alerts(labels) => self.alerts(labels).map_err(|why| format!("Alertmanager: {why}")),
        }
    }

    fn series(&self, query: &str) -> Answer {
        let server = self.prometheus.as_ref().ok_or("set `prometheus` in server.toml")?;
        let (status, body) = http::send(server.form("query", query))?;
        let number = |text: &str| text.parse().unwrap_or(f64::NAN);
        match serde_json::from_str(&body) {
            Ok(Reply::Success { data: Data::Vector(all) }) => {
                Ok(all.into_iter().map(|one| (name(one.metric, "__name__"), number(&one.value.1))).collect())
            }
            Ok(Reply::Success { data: Data::Scalar(_time, value) }) => {
                Ok(vec![(String::new(), number(&value))])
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
        let body =
            http::fetch(server.request(Method::GET).query(&[("silenced", false), ("inhibited", false)]))?;
        let mut alerts: Vec<Alert> =
            serde_json::from_str(&body).map_err(|_| "the answer is no list of alerts; check the URL")?;
        // The syntax of the server's own filters differs between its versions.
        alerts.retain(|alert| labels.iter().all(|(key, value)| alert.labels.get(key) == Some(value)));
        Ok(alerts.into_iter().map(|alert| (name(alert.labels, "alertname"), 1.0)).collect())
    }
}

/// As Prometheus shows it: `up{job="web"}`.
fn name(mut labels: Labels, key: &str) -> String {
    let name = labels.remove(key).unwrap_or_default();
    let pairs: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value:?}")).collect();
    if pairs.is_empty() { name } else { format!("{name}{{{}}}", pairs.join(",")) }
}

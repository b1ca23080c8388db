//! Posts messages as JSON, signed as the Standard Webhooks specification says.

use std::error::Error;
use std::path::PathBuf;
use std::{fmt, iter};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::{Hmac, KeyInit as _, Mac as _};
use reqwest::blocking::{Client, ClientBuilder};
use reqwest::{Certificate, StatusCode, Url, redirect};
use serde::Deserialize;
use serde_json::json;
use sha2::Sha256;
use suture_signals::Monitoring;

use crate::notify::channel::{Channel, Message, TIMEOUT, read, read_roots};
use crate::notify::topic::Topic;

type Key = Hmac<Sha256>;

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Webhook {
    url: String,
    #[serde(default)]
    format: Format,
    secret_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
}

/// The form of the body.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Format {
    #[default]
    Standard,
    /// An incoming webhook of Slack.
    Slack,
    /// `POST /api/v2/alerts`.
    Alertmanager,
}

impl Format {
    fn body(self, message: &Message) -> serde_json::Value {
        let (Message { fleet, line }, text) = (message, message.text());
        match self {
            Self::Standard => {
                let data =
                    json!({ "fleet": fleet, "index": line.index, "rollout": line.rollout, "text": text });
                json!({ "type": line.kind, "timestamp": line.at, "data": data })
            }
            Self::Slack => {
                let text = line.rollout.iter().fold(text, |text, rollout| format!("{rollout}: {text}"));
                json!({ "text": text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"), "mrkdwn": false })
            }
            Self::Alertmanager => {
                let (severity, hours) = match Topic::of(&line.kind) {
                    Some(Topic::Alarms | Topic::Rollbacks) => ("warning", 24),
                    _ => ("info", 1),
                };
                // A message is sent once, and may be late, so its time counts from the delivery.
                let now = jiff::Timestamp::now();
                let ends = now + jiff::SignedDuration::from_hours(hours);
                let mut labels = json!({
                    "alertname": Monitoring::OWN_ALERT, "kind": line.kind, "message": message.id(), "severity": severity,
                });
                if let Some(rollout) = &line.rollout {
                    labels["rollout"] = json!(rollout);
                }
                json!([{ "labels": labels, "annotations": { "summary": text }, "startsAt": now, "endsAt": ends }])
            }
        }
    }
}

impl fmt::Debug for Webhook {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str(&self.host())
    }
}

impl Webhook {
    fn url(&self) -> Result<Url, String> {
        let url = Url::parse(&self.url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        url.ok_or_else(|| "`url` must look like `https://HOST/PATH`".into())
    }

    /// Where messages are posted. Alertmanager may be given by its base URL, as for gates.
    fn endpoint(&self) -> Result<Url, String> {
        let mut url = self.url()?;
        if self.format == Format::Alertmanager && !url.path().ends_with("/alerts") {
            url.set_path(&format!("{}/api/v2/alerts", Monitoring::alertmanager_base(url.path())));
        }
        Ok(url)
    }

    fn keys(&self) -> Result<Vec<Key>, String> {
        let Some(file) = &self.secret_file else {
            return if self.format == Format::Standard {
                Err("a webhook needs a `secret_file`".into())
            } else {
                Ok(Vec::new())
            };
        };
        read("secret_file", file, |text| {
            let keys: Option<Vec<_>> = text.split_whitespace().map(key).collect();
            keys.filter(|keys| !keys.is_empty())
                .ok_or("a secret is at least 24 bytes in base64; make one with `openssl rand -base64 32`")
        })
    }

    fn client(&self) -> Result<ClientBuilder, String> {
        let mut client =
            Client::builder().timeout(TIMEOUT).redirect(redirect::Policy::none()).user_agent("suture");
        if matches!(self.host().as_str(), "localhost" | "127.0.0.1" | "[::1]") {
            client = client.no_proxy();
        }
        Ok(match (self.url()?.scheme(), &self.ca_file) {
            ("http", Some(_)) => return Err("`ca_file` needs a `url` with `https://`".into()),
            // This also works on a machine without certificates.
            ("http", None) => client.tls_certs_only([]),
            (_, Some(path)) => client.tls_certs_only(read_roots(path, Certificate::from_pem_bundle)?),
            (_, None) => client,
        })
    }
}

impl Channel for Webhook {
    fn check(&self) -> Result<(), String> {
        self.client().and(self.keys()).map(drop)
    }

    fn host(&self) -> String {
        self.url().ok().and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
    }

    fn destination(&self) -> String {
        self.url.clone()
    }

    fn send(&self, message: &Message) -> Result<(), String> {
        let body = self.format.body(message).to_string();
        let (id, now) = (message.id(), jiff::Timestamp::now().as_second());
        let signed = format!("{id}.{now}.{body}");
        let signatures: Vec<_> = self.keys()?.into_iter().map(|key| signature(key, &signed)).collect();
        let client = self.client()?.build().map_err(cause)?;
        let post = |url: &Url| {
            let request = client
                .post(url.clone())
                .header("content-type", "application/json")
                .header("webhook-id", &id)
                .header("webhook-timestamp", now)
                .header("webhook-signature", signatures.join(" "));
            request.body(body.clone()).send().map(|answer| answer.status()).map_err(cause)
        };
        let (endpoint, given) = (self.endpoint()?, self.url()?);
        let status = match post(&endpoint)? {
            // A proxy may take alerts at a path of its own.
            StatusCode::NOT_FOUND if endpoint != given && given.path() != "/" => post(&given)?,
            status => status,
        };
        if status.is_success() { Ok(()) } else { Err(format!("it answered {status}")) }
    }
}

fn key(secret: &str) -> Option<Key> {
    let bytes = BASE64_STANDARD.decode(secret.strip_prefix("whsec_").unwrap_or(secret)).ok()?;
    Key::new_from_slice(&bytes).ok().filter(|_| bytes.len() >= 24)
}

fn signature(key: Key, content: &str) -> String {
    format!("v1,{}", BASE64_STANDARD.encode(key.chain_update(content).finalize().into_bytes()))
}

fn cause(error: reqwest::Error) -> String {
    let error: &dyn Error = &error.without_url();
    iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_matches_the_published_test_vector() {
        let key = key("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let content = r#"msg_p5jXN8AQM9LWM0D4loKWxJek.1614265330.{"test": 2432232314}"#;
        assert_eq!(signature(key, content), "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }
}

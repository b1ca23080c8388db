//! Requests to the API server, as the pod's service account. The client reads a rotated token by itself.

use std::pin::pin;
use std::time::Duration;

use futures_util::{AsyncBufReadExt as _, StreamExt as _};
use hyper::Request;
use kube::{Client, Config};
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::{cause, runtime};

const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// The server ends each watch sooner, so a silence of this length is a lost connection.
const SILENCE_MAX: Duration = Duration::from_secs(25);
const SILENT: &str = "the API server doesn't answer";

pub(crate) struct Api {
    client: Client,
    runtime: Runtime,
}

impl Api {
    pub(crate) fn connect() -> Result<Self, String> {
        let mut config =
            Config::incluster().map_err(|error| format!("this is no pod with a service account: {error}"))?;
        config.default_retry = false;
        let runtime = runtime()?;
        let client = runtime.block_on(async { Client::try_from(config) }).map_err(|error| cause(&error))?;
        Ok(Self { client, runtime })
    }

    pub(crate) fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Result<String, String> {
        self.finish(self.client.request_text(request(method, path, body)?))
    }

    /// Passes on each line of an answer, until the server ends it.
    pub(crate) fn stream(
        &self,
        path: &str,
        take: &mut dyn FnMut(&str) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut lines = pin!(self.finish(self.client.request_stream(request("GET", path, None)?))?.lines());
        while let Some(line) =
            self.runtime.block_on(async { timeout(SILENCE_MAX, lines.next()).await }).map_err(|_| SILENT)?
        {
            take(&line.map_err(|error| cause(&error))?)?;
        }
        Ok(())
    }

    fn finish<T>(&self, answer: impl Future<Output = kube::Result<T>>) -> Result<T, String> {
        let answer = self.runtime.block_on(async { timeout(ANSWER_WITHIN, answer).await });
        answer.map_err(|_| SILENT)?.map_err(|error| cause(&error))
    }
}

fn request(method: &str, path: &str, body: Option<&Value>) -> Result<Request<Vec<u8>>, String> {
    let kind = if method == "PATCH" { "application/strategic-merge-patch+json" } else { "application/json" };
    let request = Request::builder().method(method).uri(path).header("content-type", kind);
    request.body(body.map_or_default(Value::to_string).into_bytes()).map_err(|error| cause(&error))
}

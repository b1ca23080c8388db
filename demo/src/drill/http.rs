//! The HTTP client of the drills.

use std::time::Duration;

use reqwest::blocking::{Client, RequestBuilder};

/// It keeps `idle_max` connections to each server, and trusts no certificate.
pub(super) fn client(timeout: Duration, idle_max: usize) -> reqwest::Result<Client> {
    Client::builder().timeout(timeout).no_proxy().pool_max_idle_per_host(idle_max).tls_certs_only([]).build()
}

/// The body of a successful answer.
pub(super) fn text(request: RequestBuilder) -> reqwest::Result<String> {
    request.send()?.error_for_status()?.text()
}

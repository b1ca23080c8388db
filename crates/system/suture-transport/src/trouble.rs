//! Says in plain words why a request got no answer.

use std::error::Error;
use std::{io, iter};

use rustls::{AlertDescription as Alert, CertificateError as Fault};
use suture_fleet_api::{ApiError, ErrorKind};
use suture_text::page::clean;

/// The error for a failed exchange with `server`.
pub(crate) fn explain(server: &str, error: &(dyn Error + 'static)) -> ApiError {
    let cause = causes(error).last().unwrap_or(error);
    let late = causes(error).any(|cause| cause.downcast_ref().is_some_and(reqwest::Error::is_timeout));
    let (kind, why) = match cause.downcast_ref().and_then(of_tls) {
        Some((kind, why)) => (kind, why.to_owned()),
        None if late => {
            (ErrorKind::Unavailable, "it didn't answer in time; check the server and the network".to_owned())
        }
        None => (
            ErrorKind::Unavailable,
            format!("{}; check the URL, and that the server runs", clean(&cause.to_string())),
        ),
    };
    kind.because(format!("can't reach the server at {server}: {why}"))
}

/// The `source` of an `io::Error` skips the error inside it.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref().and_then(io::Error::get_ref) {
        Some(inner) => Some(inner),
        None => error.source(),
    })
}

fn of_tls(error: &rustls::Error) -> Option<(ErrorKind, &'static str)> {
    use ErrorKind::{Unauthenticated, Unavailable};
    use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
    Some(match error {
        InvalidCertificate(Fault::NotValidForName | Fault::NotValidForNameContext { .. }) => {
            (Unavailable, "its certificate is for other names; add this one to `names` in server.toml")
        }
        InvalidCertificate(Fault::ExpiredContext { .. } | Fault::NotValidYetContext { .. }) => {
            (Unavailable, "its certificate isn't valid now; check the clocks of both machines")
        }
        InvalidCertificate(_) => (
            Unavailable,
            "it has no server certificate from this CA; check the URL, and use the server's ca.pem",
        ),
        InvalidMessage(_) => (Unavailable, "it doesn't speak TLS; check the port"),
        AlertReceived(Alert::CertificateExpired) => (
            Unauthenticated,
            "this node's certificate has expired; join again with a token from `suture fleet invite`",
        ),
        AlertReceived(Alert::UnknownCA | Alert::BadCertificate | Alert::DecryptError) => (
            Unauthenticated,
            "this node's certificate is from another fleet; join again with a token from `suture fleet invite`",
        ),
        _ => return None,
    })
}

//! What all answers share: the form of errors, their line in the log, and the security headers.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderValue, Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json, Router};
use hyper::body::Incoming;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use suture_fleet_api::{ApiError, ErrorKind};

use crate::web::caller::Caller;

/// A route may set its own value for any of these.
const HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
];

pub(crate) type Result<T> = std::result::Result<T, Refusal>;

/// The error of a route. [`answer`] writes its body.
pub(crate) struct Refusal(ApiError);

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Self(error)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = match self.0.code {
            ErrorKind::BadInput => StatusCode::BAD_REQUEST,
            ErrorKind::Unauthenticated => StatusCode::UNAUTHORIZED,
            ErrorKind::Forbidden => StatusCode::FORBIDDEN,
            ErrorKind::NotFound => StatusCode::NOT_FOUND,
            ErrorKind::Conflict => StatusCode::CONFLICT,
            ErrorKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        let challenge =
            (status == StatusCode::UNAUTHORIZED).then_some([(header::WWW_AUTHENTICATE, "Bearer")]);
        (status, challenge, Extension(self.0), ()).into_response()
    }
}

pub(crate) async fn answer(router: Router, caller: Arc<Caller>, mut request: Request<Incoming>) -> Response {
    caller.pace().await;
    let asked = format!("{} {:.100}", request.method(), request.uri().path());
    request.extensions_mut().insert(caller.clone());
    let Ok(mut response) = TowerToHyperService::new(router).call(request).await;
    let status = response.status();
    if status >= StatusCode::BAD_REQUEST {
        let (mut head, body) = response.into_parts();
        let error = match head.extensions.remove() {
            Some(error) => error,
            None => rejection(status, body).await,
        };
        caller.refused(status.canonical_reason().unwrap_or_default(), format_args!("{asked}: {error}"));
        head.headers.remove(header::CONTENT_LENGTH);
        head.headers.remove(header::CONTENT_TYPE);
        response = (head, Json(error)).into_response();
    } else {
        caller.served();
    }
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// The error for a request that the router itself refused.
async fn rejection(status: StatusCode, body: Body) -> ApiError {
    let body = to_bytes(body, 1024).await.unwrap_or("the request is malformed".into());
    let (kind, why) = match status {
        StatusCode::NOT_FOUND => (ErrorKind::NotFound, "there is no such path".into()),
        StatusCode::METHOD_NOT_ALLOWED => (ErrorKind::BadInput, "this path takes another method".into()),
        _ => (ErrorKind::BadInput, String::from_utf8_lossy(&body)),
    };
    kind.because(format!("{why}; /v1/openapi.json describes the API"))
}

//! The routes for people and pipelines.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures_util::stream;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_fleet_api::act::{Act, Credentials};
use suture_fleet_api::exposure::ExposureView;
use suture_fleet_api::view::{Approvals, FleetView, Identity, Info, LogLine, RolloutView, SignedPatch};
use suture_transport::FILE_BYTES_MAX;
use utoipa::ToSchema;

use super::request::{Asked, Operator, Selection, bytes, credentials, json};
use crate::web::answer::Result;
use crate::web::backend::Backend;
use crate::web::caller::Caller;
use crate::web::connections::Owner;

const STATEMENTS_BYTES_MAX: usize = 64 << 20;
/// The signature is in the body, so anonymous clients can send this much.
const ACT_BYTES_MAX: usize = 128 << 10;

/// The id of the fleet, and the version and time of the server.
#[utoipa::path(get, path = "/v1/info", security(()), responses((status = OK, body = Info)))]
pub(super) async fn info<B: Backend>(backend: State<Arc<B>>) -> Json<Info> {
    Json(backend.info())
}

/// Who the sender is, and what they may do.
#[utoipa::path(get, path = "/v1/identity", responses((status = OK, body = Identity)))]
pub(super) async fn identity(by: Operator) -> Json<Identity> {
    Json(by.identity)
}

/// The answer to an act that was carried out.
#[derive(Serialize, ToSchema)]
pub(super) struct Done {
    /// The id of the act.
    id: String,
}

/// Carries out an act that is signed or comes with a token.
#[utoipa::path(post, path = "/v1/acts", security(("token" = []), ()),
    request_body = Act, responses((status = OK, body = Done)))]
pub(super) async fn act<B: Backend>(
    backend: State<Arc<B>>,
    caller: Extension<Arc<Caller>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Done>> {
    let token = match credentials(&headers)? {
        Some(Credentials::Token(secret)) => Some(secret),
        Some(Credentials::Login(_)) | None => None,
    };
    let act: Act = json(body, ACT_BYTES_MAX).await?;
    let id = act.id.clone();
    caller.prove(|| backend.act(token, act), |()| Owner::Unlimited).await?;
    Ok(Json(Done { id }))
}

/// Stores a bundle.
#[utoipa::path(post, path = "/v1/bundles",
    request_body(content_type = "application/octet-stream"), responses((status = OK, body = Approvals)))]
pub(super) async fn upload_bundle<B: Backend>(
    backend: State<Arc<B>>,
    by: Operator,
    body: Body,
) -> Result<Json<Approvals>> {
    Ok(Json(backend.upload_bundle(by.identity, bytes(body, FILE_BYTES_MAX).await?).await?))
}

/// Adds statements to those of a bundle.
#[utoipa::path(post, path = "/v1/bundles/{digest}/statements",
    params(("digest" = String, Path, description = "The SHA-256 of the bundle.")),
    request_body(content_type = "application/octet-stream"), responses((status = OK, body = Approvals)))]
pub(super) async fn upload_statements<B: Backend>(
    backend: State<Arc<B>>,
    by: Operator,
    Path(digest): Path<String>,
    body: Body,
) -> Result<Json<Approvals>> {
    Ok(Json(backend.upload_statements(by.identity, digest, bytes(body, STATEMENTS_BYTES_MAX).await?).await?))
}

/// All nodes and rollouts.
#[utoipa::path(get, path = "/v1/fleet", responses((status = OK, body = FleetView)))]
pub(super) async fn fleet<B: Backend>(backend: State<Arc<B>>, _by: Operator) -> Result<Json<FleetView>> {
    Ok(Json(backend.fleet().await?))
}

/// One rollout.
#[utoipa::path(get, path = "/v1/rollouts/{name}",
    params(("name" = String, Path)), responses((status = OK, body = RolloutView)))]
pub(super) async fn rollout<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Path(name): Path<String>,
) -> Result<Json<RolloutView>> {
    Ok(Json(backend.rollout(name).await?))
}

#[derive(Deserialize)]
pub(super) struct Moment {
    before: Option<Timestamp>,
}

/// The bundles about which a principal has signed something, and what each would lack without that.
#[utoipa::path(get, path = "/v1/signers/{name}",
    params(("name" = String, Path),
        ("before" = Option<String>, Query, description = "What the log had before this time is older.")),
    responses((status = OK, body = [SignedPatch])))]
pub(super) async fn signer<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Path(name): Path<String>,
    Query(moment): Query<Moment>,
) -> Result<Json<Vec<SignedPatch>>> {
    Ok(Json(backend.signer(name, moment.before).await?))
}

/// Where vulnerabilities are open.
#[utoipa::path(get, path = "/v1/exposure", params(Asked), responses((status = OK, body = ExposureView)))]
pub(super) async fn exposure<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Query(asked): Query<Asked>,
) -> Result<Json<ExposureView>> {
    Ok(Json(backend.exposure(asked.vulnerability).await?))
}

/// Up to 500 lines of the log, in words.
#[utoipa::path(get, path = "/v1/log", params(Selection), responses((status = OK, body = [LogLine])))]
pub(super) async fn log<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Query(selection): Query<Selection>,
) -> Result<Json<Vec<LogLine>>> {
    Ok(Json(backend.log(selection.rollout, selection.from).await?))
}

/// The whole log with its signed checkpoint, as `suture audit export` writes one.
#[utoipa::path(get, path = "/v1/export", responses((status = OK, content_type = "application/octet-stream")))]
pub(super) async fn export<B: Backend>(backend: State<Arc<B>>, _by: Operator) -> Result<Response> {
    let mut parts = backend.export().await?;
    let body = Body::from_stream(stream::poll_fn(move |context| parts.poll_recv(context)));
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

/// The figures of the leader, for Prometheus.
#[utoipa::path(get, path = "/metrics",
    responses((status = OK, content_type = "application/openmetrics-text")))]
pub(super) async fn metrics<B: Backend>(backend: State<Arc<B>>, _by: Operator) -> Response {
    open_metrics(backend.metrics())
}

pub(super) fn open_metrics(text: String) -> Response {
    ([(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
        .into_response()
}

//! The routes for authors and reviewers, and those for changes of the trust root.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::{Extension, Json};
use suture_fleet_api::act::Act;
use suture_fleet_api::proposal::ReviewPage;
use suture_fleet_api::scan::Scan;
use suture_fleet_api::software::SoftwareView;

use super::request::{Operator, bytes};
use crate::web::answer::Result;
use crate::web::backend::Backend;
use crate::web::caller::Caller;

const SCAN_BYTES_MAX: usize = 128 << 20;

/// Stores a scan of the whole fleet, in place of the last one.
#[utoipa::path(post, path = "/v1/scan", request_body = Scan, responses((status = OK)))]
pub(super) async fn upload_scan<B: Backend>(backend: State<Arc<B>>, by: Operator, body: Body) -> Result<()> {
    Ok(backend.upload_scan(by.identity, bytes(body, SCAN_BYTES_MAX).await?).await?)
}

/// The packages, modules, crates and jars that the nodes run.
#[utoipa::path(get, path = "/v1/software", responses((status = OK, body = SoftwareView)))]
pub(super) async fn software<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
) -> Result<Json<SoftwareView>> {
    Ok(Json(backend.software().await?))
}

/// What a reviewer reads about a proposal.
#[utoipa::path(get, path = "/v1/proposals/{name}",
    params(("name" = String, Path)), responses((status = OK, body = ReviewPage)))]
pub(super) async fn review<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Path(name): Path<String>,
) -> Result<Json<ReviewPage>> {
    Ok(Json(backend.review(name).await?))
}

/// The bundle of a proposal.
#[utoipa::path(get, path = "/v1/proposals/{name}/bundle",
    params(("name" = String, Path)), responses((status = OK, content_type = "application/octet-stream")))]
pub(super) async fn bundle<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Path(name): Path<String>,
) -> Result<Bytes> {
    let [bundle, _] = backend.proposed(name).await?;
    Ok(Bytes::from_owner(bundle))
}

/// The statements about that bundle.
#[utoipa::path(get, path = "/v1/proposals/{name}/statements",
    params(("name" = String, Path)), responses((status = OK, content_type = "application/octet-stream")))]
pub(super) async fn statements<B: Backend>(
    backend: State<Arc<B>>,
    _by: Operator,
    Path(name): Path<String>,
) -> Result<Bytes> {
    let [_, statements] = backend.proposed(name).await?;
    Ok(Bytes::from_owner(statements))
}

/// The signed acts that change the trust root.
#[utoipa::path(get, path = "/v1/amendments", responses((status = OK, body = [Act])))]
pub(super) async fn amendments<B: Backend>(backend: State<Arc<B>>, _by: Operator) -> Result<Json<Vec<Act>>> {
    Ok(Json(backend.amendments(None).await?))
}

/// The same for a node.
#[utoipa::path(get, path = "/v1/trust", security(("node" = [])), responses((status = OK, body = [Act])))]
pub(super) async fn trust<B: Backend>(
    backend: State<Arc<B>>,
    caller: Extension<Arc<Caller>>,
) -> Result<Json<Vec<Act>>> {
    let (peer, _) = caller.node()?;
    Ok(Json(backend.amendments(Some(peer)).await?))
}

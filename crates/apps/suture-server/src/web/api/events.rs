//! Sends the views as server-sent events when they change.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::sse::{Event, KeepAlive};
use axum::response::{IntoResponse, Response, Sse};
use futures_util::{StreamExt, stream};
use serde::Serialize;
use suture_fleet_api::act::Credentials;
use suture_fleet_api::exposure::ExposureView;
use suture_fleet_api::view::{FleetView, RolloutView};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::request::{Operator, Selection};
use crate::web::answer::Result;
use crate::web::backend::Backend;

const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// Charts move and nodes fall silent without an entry in the log.
const LOOK_AGAIN: Duration = Duration::from_millis(800);
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// The events `fleet`, `rollout` and `log`, at first and on each change. Without a rollout, also `exposure`.
///
/// Their data is that of `/v1/fleet`, `/v1/rollouts/{name}`, `/v1/log` and `/v1/exposure`. The stream ends
/// when the credentials stop counting or the leader changes.
#[utoipa::path(get, path = "/v1/events",
    params(Selection), responses((status = OK, content_type = "text/event-stream")))]
pub(super) async fn events<B: Backend>(
    State(backend): State<Arc<B>>,
    by: Operator,
    Query(selection): Query<Selection>,
) -> Result<Response> {
    let mut watcher = Watcher {
        log_size: backend.log_size(),
        backend,
        credentials: by.credentials,
        selection,
        fleet: None,
        rollout: None,
        exposure: Some(ExposureView::default()),
        pause: PAUSE_MIN,
    };
    let first = watcher.changes().await?;
    let events = stream::iter([first]).chain(stream::unfold(watcher, Watcher::next)).flat_map(stream::iter);
    Ok(Sse::new(events.map(Ok::<_, Infallible>))
        .keep_alive(KeepAlive::new().interval(KEEP_ALIVE))
        .into_response())
}

/// One stream, with what it has sent last.
struct Watcher<B> {
    backend: Arc<B>,
    log_size: watch::Receiver<u64>,
    credentials: Credentials,
    selection: Selection,
    fleet: Option<FleetView>,
    rollout: Option<RolloutView>,
    exposure: Option<ExposureView>,
    /// It grows with the time that the views take, so watchers yield to agents on a busy server.
    pause: Duration,
}

impl<B: Backend> Watcher<B> {
    async fn next(mut self) -> Option<(Vec<Event>, Self)> {
        sleep(self.pause).await;
        _ = timeout(LOOK_AGAIN, self.log_size.changed()).await;
        self.backend.identify(self.credentials.clone()).await.ok()?;
        Some((self.changes().await.ok()?, self))
    }

    async fn changes(&mut self) -> Result<Vec<Event>> {
        let began = Instant::now();
        let mut events = Vec::from_iter(changed("fleet", self.backend.fleet().await?, &mut self.fleet));
        if let Some(name) = &self.selection.rollout {
            events.extend(changed("rollout", self.backend.rollout(name.clone()).await?, &mut self.rollout));
        } else {
            events.extend(changed("exposure", self.backend.exposure(None).await?, &mut self.exposure));
        }
        let lines = self.backend.log(self.selection.rollout.clone(), self.selection.from).await?;
        if let Some(last) = lines.last() {
            self.selection.from = Some(last.index.saturating_add(1));
            // More lines may be waiting.
            self.log_size.mark_changed();
            events.push(event("log", &lines));
        }
        self.selection.from.get_or_insert(0);
        self.pause = (began.elapsed() * 20).clamp(PAUSE_MIN, PAUSE_MAX);
        Ok(events)
    }
}

fn changed<T: Serialize + PartialEq>(name: &str, view: T, sent: &mut Option<T>) -> Option<Event> {
    (sent.as_ref() != Some(&view)).then(|| event(name, sent.insert(view)))
}

fn event(name: &str, data: &impl Serialize) -> Event {
    Event::default().event(name).data(serde_json::to_string(data).expect("all keys are strings"))
}

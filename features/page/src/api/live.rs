//! The one stream of server-sent events that keeps a page current.
//!
//! Each second it sends an [`Update`] with the sections that have changed and the new lines of output. The first one has
//! all sections, so a browser that reconnects misses nothing. Pages with the same address and rights share their rendering.

use super::layout::{self, Refresh};
use super::viewer::Viewer;
use super::{LogSource, Pages, views};
use crate::dashboard::Snapshot;
use axum::body::{Body, Bytes};
use axum::response::IntoResponse;
use futures_util::{StreamExt, stream};
use regrow_api::wire::Refusal;
use regrow_api::{AgentError, Lines};
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The last one is for nginx.
pub(super) const STREAM_HEADERS: [(&str, &str); 3] =
    [("content-type", "text/event-stream"), ("cache-control", "no-store"), ("x-accel-buffering", "no")];

const EVERY: Duration = Duration::from_secs(1);
/// Most open pages.
const STREAMS_MAX: usize = 1_024;
/// Most lines of output in one update: the newest.
const LINES_MAX: usize = 500;
/// Longer lines are cut.
const LINE_CHARACTERS_MAX: usize = 2_000;

type Shared = tokio::sync::Mutex<Option<Arc<Rendered>>>;
type ByViewer = BTreeMap<(String, Vec<bool>), Weak<Shared>>;

/// The open pages.
#[derive(Default)]
pub(crate) struct Streams(Mutex<ByViewer>);

struct Rendered {
    at: Instant,
    snapshot: Weak<Snapshot>,
    refresh: Refresh,
    shape: String,
    log: Option<LogSource>,
    /// Each as a whole event.
    sections: Vec<Bytes>,
}

/// The data of an event.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Update<'a> {
    /// Also tells the browser that the connection works.
    Shape(&'a str),
    /// Its number in the page, and its HTML.
    Section(usize, &'a str),
    Lines(VecDeque<String>),
    /// The output is followed anew, so the lines after this replace those before it.
    #[serde(rename = "new_log")]
    NewLog {},
}

struct Follower {
    pages: Arc<Pages>,
    viewer: Viewer,
    shared: Arc<Shared>,
    sent: Option<Arc<Rendered>>,
    output: Option<Lines>,
}

pub(super) fn stream(pages: Arc<Pages>, viewer: Viewer) -> Result<impl IntoResponse, Refusal> {
    let shared = pages.streams.join(&viewer)?;
    let follower = Follower { pages, viewer, shared, sent: None, output: None };
    let events = stream::unfold(follower, async |mut follower| Some((stream::iter(follower.next().await?), follower)));
    Ok((STREAM_HEADERS, Body::from_stream(events.flatten().map(Ok::<_, Infallible>))))
}

impl Streams {
    fn join(&self, viewer: &Viewer) -> Result<Arc<Shared>, AgentError> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, shared| shared.strong_count() > 0);
        if all.values().map(Weak::strong_count).sum::<usize>() >= STREAMS_MAX {
            return Err(AgentError::Unavailable(format!("{STREAMS_MAX} pages are open already")));
        }
        let known = all.entry(viewer.key()).or_default();
        let shared = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&shared);
        Ok(shared)
    }
}

impl Follower {
    /// The events of the next second; `None`: the stream ends.
    async fn next(&mut self) -> Option<Vec<Bytes>> {
        let lines = if self.sent.is_some() { self.lines().await } else { VecDeque::new() };
        let rendered = self.render().await?;
        let before = self.sent.replace(rendered.clone());
        let mut events = vec![event(&Update::Shape(&rendered.shape))];
        if before.as_ref().is_none_or(|before| !Arc::ptr_eq(before, &rendered)) {
            let old = |number| before.as_ref()?.sections.get(number);
            let changed =
                rendered.sections.iter().enumerate().filter(|(number, section)| old(*number) != Some(*section));
            events.extend(changed.map(|(_, section)| section.clone()));
        }
        events.extend((!lines.is_empty()).then(|| event(&Update::Lines(lines))));
        // A release can add a group or a route to the source.
        if let Some(source) = &rendered.log
            && before.is_none_or(|before| before.log != rendered.log)
        {
            events.push(event(&Update::NewLog {}));
            let caller = self.viewer.context.caller().clone();
            self.output = Some(crate::output::follow(self.pages.clone(), caller, source.clone()));
        }
        Some(events)
    }

    /// Waits for a second, and returns the output of that time.
    async fn lines(&mut self) -> VecDeque<String> {
        let end = Instant::now() + EVERY;
        let mut lines = VecDeque::new();
        let mut has_skipped = false;
        while let Some(output) = self.output.as_mut().filter(|_| Instant::now() < end)
            && let Ok(Some(line)) = timeout_at(end, output.recv()).await
        {
            let cut = line.char_indices().nth(LINE_CHARACTERS_MAX).map(|(at, _)| format!("{}…", &line[..at]));
            lines.push_back(cut.unwrap_or(line));
            if lines.len() > LINES_MAX {
                lines.pop_front();
                has_skipped = true;
            }
        }
        // Their number is not known, because a search leaves out lines too.
        if has_skipped {
            lines.push_front("regrow: lines are left out here; the command line shows all".to_owned());
        }
        sleep_until(end).await;
        lines
    }

    async fn render(&self) -> Option<Arc<Rendered>> {
        let mut shared = self.shared.lock().await;
        if shared.as_ref().is_some_and(|last| last.at.elapsed() < EVERY) {
            return shared.clone();
        }
        let snapshot = self.pages.dashboard.snapshot().await.ok()?;
        let of = Arc::downgrade(&snapshot);
        if shared.as_ref().is_none_or(|last| last.refresh == Refresh::EachSecond || !last.snapshot.ptr_eq(&of)) {
            let content = views::render(&self.pages, &self.viewer, &snapshot).await;
            // Do not share a page that was rendered for a viewer whose login has just ended.
            self.viewer.context.caller().check_valid().ok()?;
            // Do not share a refusal either: it names its viewer.
            if content.refresh == Refresh::Never {
                return None;
            }
            let health = layout::health(&self.viewer, &snapshot.status);
            let sections = [&health].into_iter().chain(&content.main).chain(&content.side).enumerate();
            *shared = Some(Arc::new(Rendered {
                at: Instant::now(),
                snapshot: of,
                refresh: content.refresh,
                shape: content.shape(),
                sections: sections
                    .map(|(number, html)| event(&Update::Section(number, &html.clone().into_string())))
                    .collect(),
                log: content.log,
            }));
        }
        shared.clone()
    }
}

fn event(update: &Update<'_>) -> Bytes {
    format!("data: {}\n\n", serde_json::to_string(update).expect("texts always serialise")).into()
}

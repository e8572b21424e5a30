//! The charts of an app's requests, errors and latency, with its releases marked.
//!
//! Positions are percentages, so a chart fits any width and its text keeps its size.

use super::{AppSources, Tab, summary};
use crate::api::axis::{Axis, percent, short};
use crate::api::widgets::{card, minute, note, sentence, url};
use maud::{Html, html};
use regrow_model::app::{Commit, Verdict};
use regrow_model::{Kind, Time};
use regrow_proxy::{Counts, History, HistoryRequest, Window};

/// A span of time that the charts can show.
struct Range {
    /// In the URL.
    key: &'static str,
    label: &'static str,
    step_name: &'static str,
    step_minutes: u16,
    steps: u16,
}

/// The first is the default.
const RANGES: [Range; 3] = [
    Range { key: "1h", label: "Hour", step_name: "minute", step_minutes: 1, steps: 60 },
    Range { key: "24h", label: "Day", step_name: "15 minutes", step_minutes: 15, steps: 96 },
    Range { key: "7d", label: "Week", step_name: "2 hours", step_minutes: 120, steps: 84 },
];

/// The part of a step's width that its bar takes.
const BAR_SHARE: f64 = 0.8;

struct Charts<'a> {
    step_name: &'static str,
    window: Window,
    history: History,
    releases: Vec<&'a Commit>,
}

pub(super) async fn section(AppSources { pages, viewer, app, status, .. }: AppSources<'_>) -> Html {
    let routes = Vec::from_iter(app.names(Kind::Route).cloned());
    if routes.is_empty() || !summary::sees_traffic(viewer) {
        return html! {};
    }
    let range = RANGES.iter().find(|range| range.key == viewer.query.get("range")).unwrap_or(&RANGES[0]);
    let window = Window::until(status.at, range.step_minutes, range.steps);
    let history = match pages.proxy.history(&HistoryRequest { routes, window }).await {
        Ok(history) => history,
        Err(error) => return card("Traffic", html! {}, note(&error.to_string())),
    };
    let was_rolled_out = |commit: &&Commit| matches!(commit.verdict, Verdict::Deployed | Verdict::RolledBack);
    let releases = app.commits.iter().filter(was_rolled_out).filter(|commit| commit.at >= window.start_of(0));
    let charts = Charts { step_name: range.step_name, window, history, releases: releases.collect() };
    let choice = html! { nav aria-label="Time of the charts" {
        @for other in &RANGES {
            @let address = url(&Tab::Overview.url(app.status.shown_name()), [("range", other.key)]);
            a href=(address) aria-current=[(other.key == range.key).then_some("true")] { (other.label) }
        }
    } };
    card("Traffic", choice, charts.render())
}

impl Charts<'_> {
    fn render(&self) -> Html {
        let mut all = Counts::default();
        self.history.steps.iter().for_each(|counts| all += counts);
        let step = self.step_name;
        let percentiles = [50, 95, 99].map(|percent| format!("p{percent} {}", all.latencies.percentile(percent)));
        let slow_ms = |counts: &Counts| counts.latencies.percentile_ms(95).map_or(0.0, f64::from);
        html! {
            @for (node, why) in &self.history.missing {
                p.notice.warning { "The traffic of node " (node) " is missing: " (sentence(why)) }
            }
            div.traffic {
                (self.chart("changing", &format!("Requests per {step}"), format!("{} in total", all.requests), |counts| counts.requests as f64))
                (self.chart("bad", &format!("Errors per {step}"), format!("{} in total", all.errors), |counts| counts.errors as f64))
                (self.chart("good", "p95 in ms", percentiles.join(", "), slow_ms))
            }
            p.legend {
                span { "┊ marks a release." }
                span { "An error is a status of 500 or above, or no response." }
                span { "p95 is the time within which 95 % of the responses began." }
            }
        }
    }

    fn chart(&self, tone: &str, title: &str, total: String, figure: fn(&Counts) -> f64) -> Html {
        let figures = Vec::from_iter(self.history.steps.iter().map(figure));
        // A smaller scale would have fractions of requests.
        let axis = Axis::over(figures.iter().copied().chain([4.0]));
        let steps = figures.len();
        html! { figure class={ "plot " (tone) } {
            figcaption { (title) b { (total) } }
            div.lines {
                svg role="img" aria-label={ (title) ": " (total) } {
                    @for tick in axis.ticks() {
                        @let y = percent(1.0 - axis.share(tick));
                        line.grid x2="100%" y1=(y) y2=(y) {}
                        text x="-8" y=(y) dy="4" text-anchor="end" { (short(tick)) }
                    }
                    @for (step, figure) in figures.iter().enumerate().filter(|(_, figure)| **figure > 0.0) {
                        // One error among thousands must be seen.
                        @let height = axis.share(*figure).max(0.02);
                        rect x=(percent(step as f64 / steps as f64)) width=(percent(BAR_SHARE / steps as f64)) y=(percent(1.0 - height)) height=(percent(height)) {
                            title { (figure.round()) " from " (self.window.start_of(step).utc()) }
                        }
                    }
                    @for release in &self.releases {
                        @let x = percent(self.share(release.at));
                        line.release x1=(x) x2=(x) y2="100%" { title { "release " (release.info.id) ": " (release.info.subject) } }
                    }
                }
                p.soft { @for step in [0, steps / 2, steps] { (minute(self.window.start_of(step))) } }
            }
        } }
    }

    /// From 0 at the start of the window to 1 at its end.
    fn share(&self, at: Time) -> f64 {
        let start = self.window.start_of(0);
        let end = self.window.start_of(self.window.steps.into());
        at.since(start).div_duration_f64(end.since(start))
    }
}

//! Small charts, as SVG. Their axes begin at 0.

use maud::{Html, html};
use std::fmt::Write;

const WIDTH: f64 = 240.0;
const HEIGHT: f64 = 40.0;

/// Values at equal distances, the oldest first, as steps.
pub(super) fn line(values: &[f64], least_top: f64) -> Html {
    let top = values.iter().copied().fold(least_top, f64::max);
    let mut path = String::new();
    for (number, value) in values.iter().enumerate() {
        let x = (number + 1) as f64 * WIDTH / values.len() as f64;
        let _ = write!(path, "{}{:.1}H{x:.1}", if number == 0 { "M0," } else { "V" }, y(*value, top));
    }
    frame(
        values,
        html! { @if !values.is_empty() { path.area d={ (path) "V" (HEIGHT) "H0Z" } {} path.line d=(path) {} } },
    )
}

/// The same as bars.
pub(super) fn bars(values: &[f64], least_top: f64) -> Html {
    let (top, width) = (values.iter().copied().fold(least_top, f64::max), WIDTH / values.len() as f64);
    frame(
        values,
        html! {
            @for (number, value) in values.iter().enumerate().filter(|(_, value)| **value > 0.0) {
                rect x=(number as f64 * width) y=(y(*value, top).round()) width=(width * 0.75) height=(HEIGHT) {}
            }
        },
    )
}

/// How much of something is used, as a number and a bar.
pub(super) fn share(used: u64, all: u64) -> Html {
    let percent = percent(used, all);
    html! { (percent) " %" progress.warning[percent >= 90] max="100" value=(percent) {} }
}

pub(super) fn percent(used: u64, all: u64) -> u64 {
    used.saturating_mul(100) / all.max(1)
}

fn y(value: f64, top: f64) -> f64 {
    HEIGHT - 1.0 - value / top * (HEIGHT - 4.0)
}

fn frame(values: &[f64], drawing: Html) -> Html {
    let (least, most) = (values.iter().copied().reduce(f64::min), values.iter().copied().reduce(f64::max));
    html! {
        svg.chart viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" role="img" {
            title { "between " (least.unwrap_or(0.0)) " and " (most.unwrap_or(0.0)) }
            (drawing)
        }
    }
}

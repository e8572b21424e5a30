//! Prometheus' text format.
//!
//! Source: "Exposition formats" in Prometheus' documentation, text format 0.0.4.

use std::fmt::Write;

/// The content type of a [`Page`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What a metric's value does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// It rises and falls.
    Gauge,
    /// It rises, and falls only when the process restarts.
    Counter,
    /// Counts of values by size: see [`Metric::histogram`].
    Histogram,
}

/// Metrics as text.
#[derive(Clone, Debug, Default)]
pub struct Page(String);

impl Page {
    /// Begins a metric. `help`: what it counts, in one sentence. A metric that gets no value is left out.
    pub fn metric(&mut self, name: &'static str, kind: MetricKind, help: &'static str) -> Metric<'_> {
        Metric { page: &mut self.0, name, kind, help, has_head: false }
    }

    /// Adds the metrics of another page.
    pub fn append(&mut self, other: Page) {
        self.0.push_str(&other.0);
    }

    /// A metric with one value and no labels.
    pub fn single(&mut self, name: &'static str, kind: MetricKind, help: &'static str, value: f64) {
        self.metric(name, kind, help).add(&[], value);
    }

    /// The text.
    pub fn into_text(self) -> String {
        self.0
    }
}

/// A metric that is being written.
#[derive(Debug)]
pub struct Metric<'a> {
    page: &'a mut String,
    name: &'static str,
    kind: MetricKind,
    help: &'static str,
    has_head: bool,
}

impl Metric<'_> {
    /// Adds a value. No two have the same labels.
    pub fn add(&mut self, labels: &[(&str, &str)], value: f64) {
        self.line("", labels, value);
    }

    /// Adds a histogram. `buckets`: upper bounds in rising order, each with the number of values up to it that no earlier
    /// bucket has. `count` and `sum` are of all values.
    pub fn histogram(&mut self, labels: &[(&str, &str)], buckets: &[(f64, u64)], count: u64, sum: f64) {
        let mut below = 0;
        for (bound, values) in buckets {
            below += values;
            self.line("_bucket", &[labels, &[("le", &bound.to_string())]].concat(), below as f64);
        }
        self.line("_bucket", &[labels, &[("le", "+Inf")]].concat(), count as f64);
        self.line("_sum", labels, sum);
        self.line("_count", labels, count as f64);
    }

    fn line(&mut self, suffix: &str, labels: &[(&str, &str)], value: f64) {
        if !std::mem::replace(&mut self.has_head, true) {
            let kind = match self.kind {
                MetricKind::Gauge => "gauge",
                MetricKind::Counter => "counter",
                MetricKind::Histogram => "histogram",
            };
            let help = self.help.replace('\\', "\\\\").replace('\n', "\\n");
            // Writing to a String never fails.
            let _ = writeln!(self.page, "# HELP {0} {help}\n# TYPE {0} {kind}", self.name);
        }
        self.page.push_str(self.name);
        self.page.push_str(suffix);
        for (number, (label, text)) in labels.iter().enumerate() {
            self.page.push(if number == 0 { '{' } else { ',' });
            self.page.push_str(label);
            self.page.push_str("=\"");
            for character in text.chars() {
                match character {
                    '\\' => self.page.push_str("\\\\"),
                    '"' => self.page.push_str("\\\""),
                    '\n' => self.page.push_str("\\n"),
                    other => self.page.push(other),
                }
            }
            self.page.push('"');
        }
        if !labels.is_empty() {
            self.page.push('}');
        }
        let _ = writeln!(self.page, " {value}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Labels are escaped, each metric has one head, and one without values leaves nothing.
    #[test]
    fn text() {
        let mut page = Page::default();
        let mut metric = page.metric("a_total", MetricKind::Counter, "Back\\slash\nand line.");
        metric.add(&[("x", "quote\" slash\\ line\n"), ("y", "ü{}")], 3.0);
        metric.add(&[], 1_766_473_000.25);
        page.metric("b", MetricKind::Gauge, "Nothing.");
        page.single("c", MetricKind::Gauge, "One.", 0.0);
        page.metric("d_seconds", MetricKind::Histogram, "Times.").histogram(
            &[("x", "y")],
            &[(0.005, 2), (1.0, 1)],
            4,
            9.5,
        );
        let expect = r#"# HELP a_total Back\\slash\nand line.
# TYPE a_total counter
a_total{x="quote\" slash\\ line\n",y="ü{}"} 3
a_total 1766473000.25
# HELP c One.
# TYPE c gauge
c 0
# HELP d_seconds Times.
# TYPE d_seconds histogram
d_seconds_bucket{x="y",le="0.005"} 2
d_seconds_bucket{x="y",le="1"} 3
d_seconds_bucket{x="y",le="+Inf"} 4
d_seconds_sum{x="y"} 9.5
d_seconds_count{x="y"} 4
"#;
        assert_eq!(page.into_text(), expect);
    }
}

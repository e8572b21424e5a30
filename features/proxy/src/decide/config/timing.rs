//! Counts each response by its server and its time. `decide::latency` reads the result.

use super::{Files, LATENCY_TABLE};
use crate::decide::latency;

/// An entry is a step of one server. The agent reads all entries long before they expire.
pub(super) fn table(out: &mut Files) {
    put!(out, "backend {LATENCY_TABLE}");
    put!(out, "  stick-table type string len 256 size 200k expire 1h store conn_cnt\n");
}

pub(super) fn render(out: &mut Files) {
    let steps = out.list("milliseconds", latency::rounding());
    put!(out, "  http-response set-var-fmt(txn.regrow_ms) %Tr");
    put!(out, "  http-response set-var-fmt(txn.regrow_timed) %b/%s/%[var(txn.regrow_ms),map_int({steps})]");
    put!(out, "  http-response track-sc2 var(txn.regrow_timed) table {LATENCY_TABLE}");
}

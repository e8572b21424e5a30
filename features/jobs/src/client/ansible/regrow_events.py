# Tells Regrow what happens in a playbook: one line of JSON behind a mark, among the rest of the output.
DOCUMENTATION = """
    name: regrow_events
    type: aggregate
    short_description: tells Regrow what happens in a playbook
    description:
      - Writes plays, tasks, outcomes of hosts and the recap as lines of JSON to standard output.
"""

import json
import os
import sys
from typing import Any

from ansible.plugins.callback import CallbackBase

MARK = os.environ.get("REGROW_EVENTS", "")
# Regrow cuts once more when it has masked secrets: one that is cut here would not be known.
NAME_MAX, MESSAGE_MAX, DIFF_MAX, LINE_MAX = 500, 8000, 34000, 200000


def cut(text: Any, most: int) -> str:
    text = text if isinstance(text, str) else str(text)
    text = text if len(text) <= most else text[:most] + " [...]"
    # Bytes that are not UTF-8 come as halves of characters, which JSON does not have.
    return "".join("\ufffd" if "\ud800" <= c <= "\udfff" else c for c in text)


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "regrow_events"
    CALLBACK_NEEDS_ENABLED = False
    CALLBACK_NEEDS_WHITELIST = False

    def tell(self, **event: Any) -> None:
        if MARK:
            line = json.dumps(event)
            if len(line) > LINE_MAX and event.get("diff"):
                line = json.dumps(dict(event, diff="not shown: too long"))
            sys.stdout.write(MARK + line + "\n")
            sys.stdout.flush()

    def host(self, result: Any, outcome: str) -> None:
        value = result._result
        diff = value.get("diff") or ""
        self.tell(
            what="host",
            host=cut(result._host.get_name(), NAME_MAX),
            task=cut(result._task.get_name().strip(), NAME_MAX),
            outcome=outcome,
            message=cut(self.message(value, outcome), MESSAGE_MAX),
            diff=cut(self._get_diff(diff), DIFF_MAX) if diff else "",
        )

    @staticmethod
    def message(value: Any, outcome: str) -> Any:
        if value.get("_ansible_no_log") or value.get("censored"):
            return "not shown: no_log"
        if outcome in ("failed", "ignored", "unreachable"):
            parts = [value.get(key) for key in ("msg", "stderr", "stdout") if value.get(key)]
            return "\n".join(part if isinstance(part, str) else json.dumps(part, default=str) for part in parts[:2])
        if outcome == "skipped":
            return value.get("skip_reason") or ""
        said = value.get("stdout") or value.get("msg") or ""
        return said if isinstance(said, str) else json.dumps(said, default=str)

    def v2_playbook_on_play_start(self, play: Any) -> None:
        self.tell(what="play", play=cut(play.get_name().strip(), NAME_MAX))

    def task(self, task: Any) -> None:
        self.tell(what="task", task=cut(task.get_name().strip(), NAME_MAX))

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:
        self.task(task)

    def v2_playbook_on_cleanup_task_start(self, task: Any) -> None:
        self.task(task)

    def v2_playbook_on_handler_task_start(self, task: Any) -> None:
        self.task(task)

    def v2_runner_on_ok(self, result: Any) -> None:
        self.host(result, "changed" if result._result.get("changed") else "ok")

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        self.host(result, "ignored" if ignore_errors else "failed")

    def v2_runner_on_unreachable(self, result: Any) -> None:
        self.host(result, "unreachable")

    def v2_runner_on_skipped(self, result: Any) -> None:
        self.host(result, "skipped")

    def v2_playbook_on_stats(self, stats: Any) -> None:
        hosts = {}
        for host in sorted(stats.processed):
            counts = stats.summarize(host)
            hosts[host] = {
                key: counts[key] for key in ("ok", "changed", "unreachable", "failures", "skipped")
            }
        self.tell(what="recap", hosts=hosts)

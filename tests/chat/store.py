"""The fixed workspace and everything that the server records."""

import time
from typing import Any

Json = dict[str, Any]

TEAM, APP, BOT, BOT_USER = "T0TEST", "A0TEST", "B0BOT", "U0BOT"
USERS = {"U0ALICE": "alice", "U0BOB": "bob", "U0CAROL": "carol", BOT_USER: "regrow"}
NOT_JOINED = "C0RANDOM"
CHANNELS = {"C0OPS": "ops", "C0ALERTS": "alerts", NOT_JOINED: "random"}
DIRECT = {"D" + user[1:]: user for user in USERS if user != BOT_USER}


class Refusal(Exception):
    """An error code of a service. Slack sends most of them with status 200."""

    def __init__(self, code: str, status: int = 200, detail: str = "") -> None:
        super().__init__(code, status, detail)
        self.code, self.status, self.detail = code, status, detail


def require(condition: object, code: str, status: int = 200, detail: str = "") -> None:
    if not condition:
        raise Refusal(code, status, detail)


class Store:
    def __init__(self) -> None:
        self.address = ""
        self.settings: Json = {"burst": 3, "page_size": 100, "ack_timeout": 3, "ping_interval": 5, "pending_post_ttl": 30}
        self.messages: dict[str, Json] = {}
        self.posts: dict[str, Json] = {}
        self.log: dict[str, list[Json]] = {name: [] for name in ("calls", "envelopes", "acks", "connections", "teams", "webhooks")}
        self.microseconds = 0

    def next_ts(self) -> str:
        self.microseconds = max(self.microseconds + 1, time.time_ns() // 1000)
        return "{}.{:06}".format(*divmod(self.microseconds, 1_000_000))

    def add(self, channel: str, content: Json, thread_ts: object = None, user: str = BOT_USER) -> Json:
        message = {"type": "message", "channel": channel, "ts": self.next_ts(), "user": user, "text": "", "edits": 0, **content}
        if user == BOT_USER:
            message.update(bot_id=BOT, app_id=APP)
        for parent in self.visible(channel):
            if parent["ts"] == thread_ts:
                message["thread_ts"] = parent.get("thread_ts", thread_ts)
        self.messages[message["ts"]] = message
        return message

    def visible(self, channel: str) -> list[Json]:
        return [m for m in self.messages.values() if m["channel"] == channel and "recipient" not in m]

    def replies(self, parent: Json) -> list[Json]:
        return [m for m in self.visible(parent["channel"]) if m.get("thread_ts") == parent["ts"]]

    def snapshot(self) -> Json:
        messages = self.messages.values()
        return {
            **self.log,
            "messages": [{**m, "replies": self.replies(m)} for m in messages if "recipient" not in m and "thread_ts" not in m],
            "ephemeral": [m for m in messages if "recipient" in m],
            "early_calls": sum(call["early"] for call in self.log["calls"]),
            "mattermost": list(self.posts.values()),
        }


store = Store()

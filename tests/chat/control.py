"""The control API under /test/. The fields of a request are the arguments of the function."""

import inspect
import re
import time
from collections.abc import Callable
from typing import Any
from uuid import uuid4

import faults
from aiohttp import web
from other_services import delete_post
from slack_api import new_response_url, render
from slack_blocks import buttons, escape
from slack_delivery import deliver, disconnect, publish
from store import APP, BOT_USER, CHANNELS, DIRECT, NOT_JOINED, TEAM, USERS, Json, Refusal, require, store


def channel_name(channel: str) -> str:
    return "directmessage" if channel in DIRECT else CHANNELS[channel]


async def say(text: str, user: str = "U0ALICE", channel: str = "C0OPS", thread_ts: str = "", **options: Any) -> Json:
    require(user in USERS and channel in CHANNELS | DIRECT and channel != NOT_JOINED, "unknown user, or the bot is not in the channel")
    require(channel in DIRECT or f"<@{BOT_USER}>" in text, f"text in a channel must contain <@{BOT_USER}>")
    linked = re.sub(r"(?<!\S)\w+\.example(?!\S)", r"<http://\g<0>|\g<0>>", escape(text))
    message = store.add(channel, {"text": linked}, thread_ts, user)
    event = {**render(message), "channel": channel, "team": TEAM, "event_ts": message["ts"], "client_msg_id": str(uuid4())}
    event.update({"channel_type": "im"} if channel in DIRECT else {"type": "app_mention"})
    payload = {
        "type": "event_callback", "team_id": TEAM, "api_app_id": APP,
        "event": event, "event_id": "Ev" + uuid4().hex[:10].upper(), "event_time": int(time.time()),
        "authorizations": [{"team_id": TEAM, "user_id": BOT_USER, "is_bot": True, "is_enterprise_install": False}],
    }
    return {"ts": message["ts"], **await publish("events_api", payload, options)}


async def command(text: str = "", command: str = "/regrow", user: str = "U0ALICE", channel: str = "C0OPS", **options: Any) -> Json:
    payload = {
        "command": command, "text": escape(text), "team_id": TEAM, "team_domain": "acme", "api_app_id": APP,
        "user_id": user, "user_name": USERS[user], "channel_id": channel, "channel_name": channel_name(channel),
        "trigger_id": uuid4().hex, "response_url": new_response_url(channel, user),
    }
    return await publish("slash_commands", payload, options)


async def click(ts: str, action_id: str, user: str = "U0ALICE", **options: Any) -> Json:
    message = store.messages[ts]
    channel, ephemeral = message["channel"], "recipient" in message
    require(message.get("recipient", user) == user, "the user cannot see this ephemeral message")
    actions = [
        {"action_id": "generated", **button, "block_id": block.get("block_id", "generated"), "action_ts": store.next_ts()}
        for block in message.get("blocks", [])
        for button in buttons(block)
        if action_id in (button.get("action_id"), button["text"]["text"])
    ]
    require(actions, f"the message has no button {action_id}")
    payload = {
        "type": "block_actions", "actions": actions[:1], "team": {"id": TEAM, "domain": "acme"}, "api_app_id": APP,
        "user": {"id": user, "username": USERS[user], "name": USERS[user], "team_id": TEAM},
        "channel": {"id": channel, "name": channel_name(channel)},
        "container": {"type": "message", "message_ts": ts, "channel_id": channel, "is_ephemeral": ephemeral},
        "trigger_id": uuid4().hex, "response_url": new_response_url(channel, user, ts),
        **({} if ephemeral else {"message": render(message)}),
    }
    return await publish("interactive", payload, options)


async def verify(url: str, **options: Any) -> Json:
    return await publish("events_api", {"type": "url_verification", "challenge": "test-challenge"}, {"url": url, **options})


def fault(method: str, status: int = 500, count: int = 1, retry_after: int = 1) -> None:
    require(method in faults.methods, f"unknown method {method}")
    faults.failures[method] = faults.failures[method] + [(status, retry_after)] * count if count else []


def withhold(method: str = "chat.postMessage") -> None:
    require(method in faults.methods, f"unknown method {method}")
    faults.withheld.add(method)


def delete(id: str) -> None:
    if id in store.posts:
        delete_post(id)
    else:
        for reply in store.replies(store.messages.pop(id)):
            del store.messages[reply["ts"]]


def settings(**values: float) -> None:
    require(values.keys() <= store.settings.keys(), f"the settings are {list(store.settings)}")
    store.settings.update(values)


ACTIONS: dict[str, Callable[..., Any]] = {
    "say": say, "command": command, "click": click, "verify": verify, "redeliver": deliver, "disconnect": disconnect,
    "fault": fault, "withhold": withhold, "delete": delete, "settings": settings, "state": store.snapshot,
}


async def handle(request: web.Request) -> web.Response:
    try:
        result = ACTIONS[request.match_info["name"]](**await faults.json_body(request))
        return web.json_response(await result if inspect.isawaitable(result) else result or {})
    except Refusal as error:
        return web.json_response({"error": error.code}, status=400)
    except (LookupError, TypeError, ValueError) as error:
        return web.json_response({"error": repr(error)}, status=400)


routes = [web.route("*", "/test/{name}", handle)]

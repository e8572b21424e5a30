"""Slack's Web API and response URLs."""

import html
import re
import time
from collections.abc import Callable
from decimal import Decimal
from uuid import uuid4

from aiohttp import web
from faults import json_body, limit_posts, route
from slack_blocks import content, escape
from store import BOT, BOT_USER, CHANNELS, DIRECT, NOT_JOINED, TEAM, USERS, Json, Refusal, require, store

tickets: set[str] = set()
response_urls: dict[str, Json] = {}


def required(args: Json, name: str) -> str:
    require(args.get(name) and isinstance(args[name], str), "invalid_arguments", detail=f"missing required field: {name}")
    return str(args[name])


def flag(args: Json, name: str) -> bool:
    return args.get(name) in (True, "true", "1")


def joined_channel(args: Json, by_name: bool = False) -> str:
    channel = required(args, "channel")
    if by_name:
        channel = {name: key for key, name in (CHANNELS | DIRECT).items()}.get(channel.removeprefix("#"), channel)
    require(channel in CHANNELS | DIRECT, "channel_not_found")
    require(channel != NOT_JOINED, "not_in_channel")
    return channel


def find_message(args: Json, error: str) -> Json:
    visible, ts = store.visible(joined_channel(args)), required(args, "ts")
    require(store.messages.get(ts) in visible, error)
    return store.messages[ts]


def render(message: Json, all_metadata: bool = True) -> Json:
    result = {key: value for key, value in message.items() if key not in ("channel", "edits")}
    if result.get("metadata") and not all_metadata:
        result["metadata"] = {"event_type": result["metadata"]["event_type"]}
    if thread := store.replies(message):
        result.update(thread_ts=message["ts"], reply_count=len(thread), latest_reply=thread[-1]["ts"])
    return result


def edit(message: Json, new: Json) -> None:
    if "text" in new:
        message.pop("blocks", None)
    message.update(new, edits=message["edits"] + 1)


def post_message(args: Json) -> Json:
    channel, new = joined_channel(args, by_name=True), content(args)
    limit_posts(channel)
    message = store.add(channel, new, args.get("thread_ts"))
    return {"channel": channel, "ts": message["ts"], "message": render(message)}


def post_ephemeral(args: Json) -> Json:
    channel = joined_channel(args, by_name=True)
    require(required(args, "user") in USERS, "user_not_in_channel")
    return {"message_ts": store.add(channel, {**content(args), "recipient": args["user"]}, args.get("thread_ts"))["ts"]}


def update(args: Json) -> Json:
    message, new = find_message(args, "message_not_found"), content(args)
    require(message["user"] == BOT_USER, "cant_update_message")
    require(len(escape(html.unescape(new.get("text", ""))).encode()) <= 4000, "msg_too_long")
    edit(message, new)
    return {"channel": message["channel"], "ts": message["ts"], "text": message["text"], "message": render(message)}


def page(args: Json, name: str, items: list[Json], key: str) -> Json:
    # The `=` makes a client encode the cursor, as Slack's Base64 does.
    cursors = [f"next:{item[key]}=" for item in items]
    cursor, limit = args.get("cursor"), args.get("limit", "100")
    require(not cursor or cursor in cursors, "invalid_cursor")
    require(limit.isdecimal(), "invalid_arguments")
    start = cursors.index(cursor) if cursor else 0
    end = start + min(int(limit) or 100, store.settings["page_size"])
    more = end < len(items)
    return {name: items[start:end], "has_more": more, "response_metadata": {"next_cursor": cursors[end] if more else ""}}


def in_range(args: Json, messages: list[Json]) -> list[Json]:
    for name in ("oldest", "latest"):
        require(re.fullmatch(r"\d+(\.\d+)?", args.get(name) or "0"), f"invalid_ts_{name}")
    oldest, latest = Decimal(args.get("oldest") or 0), Decimal(args.get("latest") or "inf")
    ends = (oldest, latest) if flag(args, "inclusive") else ()
    return [render(m, flag(args, "include_all_metadata")) for m in messages if oldest < Decimal(m["ts"]) < latest or Decimal(m["ts"]) in ends]


def history(args: Json) -> Json:
    messages = in_range(args, [m for m in store.visible(joined_channel(args)) if "thread_ts" not in m])
    forward = float(args.get("oldest") or 0) and not args.get("latest")
    result = page(args, "messages", messages if forward else messages[::-1], "ts")
    result["messages"].sort(key=lambda m: m["ts"], reverse=True)
    return result


def replies(args: Json) -> Json:
    parent = find_message(args, "thread_not_found")
    result = page(args, "messages", in_range(args, store.replies(parent)), "ts")
    result["messages"].insert(0, render(parent, flag(args, "include_all_metadata")))
    return result


def channel_info(channel: str) -> Json:
    if channel in DIRECT:
        return {"id": channel, "is_im": True, "user": DIRECT[channel]}
    require(channel in CHANNELS, "channel_not_found")
    return {"id": channel, "name": CHANNELS[channel], "is_channel": True, "is_im": False, "is_member": channel != NOT_JOINED}


def user_info(args: Json) -> Json:
    require(args.get("user") in USERS, "user_not_found")
    user, name = args["user"], USERS[args["user"]]
    profile = {"display_name": name, "email": f"{name}@example.com"}
    return {"user": {"id": user, "team_id": TEAM, "name": name, "deleted": False, "is_bot": user == BOT_USER, "profile": profile}}


def open_connection(_: Json) -> Json:
    tickets.add(ticket := uuid4().hex)
    return {"url": f"ws://{store.address}/link/?ticket={ticket}"}


METHODS: dict[str, Callable[[Json], Json]] = {
    "auth.test": lambda _: {"url": f"http://{store.address}/", "team": "acme", "team_id": TEAM, "user": "regrow", "user_id": BOT_USER, "bot_id": BOT},
    "apps.connections.open": open_connection,
    "chat.postMessage": post_message,
    "chat.postEphemeral": post_ephemeral,
    "chat.update": update,
    "conversations.history": history,
    "conversations.replies": replies,
    "conversations.list": lambda args: page(args, "channels", [channel_info(channel) for channel in CHANNELS], "id"),
    "users.conversations": lambda args: page(args, "channels", [channel_info(channel) for channel in CHANNELS], "id"),
    "conversations.info": lambda args: {"channel": channel_info(required(args, "channel"))},
    "users.info": user_info,
}


async def call(request: web.Request, args: Json) -> web.Response:
    method = request.path.removeprefix("/api/")
    require(method in METHODS, "unknown_method")
    form = await request.post() if request.content_type == "application/x-www-form-urlencoded" else None
    args.update({**request.query, **(form or {})})
    if request.content_type == "application/json" and method.startswith("chat."):
        args.update(await json_body(request, 200))
    scheme, _, bearer = request.headers.get("Authorization", "").partition(" ")
    token = bearer if scheme == "Bearer" else form and form.get("token")
    require(token, "not_authed")
    require(token in ("xoxb-test", "xapp-test"), "invalid_auth")
    require((token == "xapp-test") == (method == "apps.connections.open"), "not_allowed_token_type")
    return web.json_response({"ok": True, **METHODS[method](args)})


def new_response_url(channel: str, user: str, ts: str = "") -> str:
    key = uuid4().hex
    response_urls[key] = {"channel": channel, "user": user, "ts": ts, "uses": 0, "expires": time.monotonic() + 1800}
    return f"http://{store.address}/response/{key}"


def add_response(channel: str, user: str, args: Json) -> None:
    audience = {} if args.get("response_type") == "in_channel" else {"recipient": user}
    store.add(channel, content(args) | audience, args.get("thread_ts"))


async def respond(request: web.Request, args: Json) -> web.Response:
    args.update(await json_body(request))
    target = response_urls.get(request.match_info["key"], {})
    require(target and time.monotonic() < target["expires"], "expired_url", 404)
    require(target["uses"] < 5, "used_url", 404)
    target["uses"] += 1
    original = store.messages.get(target["ts"])
    try:
        if flag(args, "delete_original"):
            store.messages.pop(target["ts"], None)
        elif original and flag({"replace_original": True, **args}, "replace_original"):
            edit(original, content(args))
        else:
            add_response(target["channel"], target["user"], args)
    except Refusal as error:
        raise Refusal(error.code, 400, error.detail) from None
    return web.json_response({"ok": True})


routes = [
    *(route("*", f"/api/{method}", method, call) for method in METHODS),
    route("*", "/api/{method}", "unknown", call),
    route("POST", "/response/{key}", "response_url", respond),
]

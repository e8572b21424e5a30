"""Mattermost's REST API v4, a Teams Workflows URL, PagerDuty's Events API v2, ntfy and a plain webhook receiver."""

import re
import time
from typing import Any
from uuid import uuid4

from aiohttp import web
from faults import json_body, route
from store import Json, require, store

CHANNELS = {name: name.ljust(26, "0") for name in ("ops", "alerts")}
FORBIDDEN = "api.context.permissions.app_error"


def now_ms() -> int:
    return time.time_ns() // 1_000_000


async def read_request(request: web.Request, args: Json) -> Json:
    """Authenticates a Mattermost call and returns the editable fields of a post that it contains."""
    args.update({**request.query, **await json_body(request)})
    require(request.headers.get("Authorization") == "Bearer mattermost-test", "api.context.session_expired.app_error", 401)
    fields = {key: args[key] for key in ("message", "props") if args.get(key) is not None}
    message = fields.get("message", "")
    require(isinstance(message, str) and isinstance(fields.get("props", {}), dict), "api.context.invalid_body_param.app_error", 400)
    require(len(message) <= 16_383, "model.post.is_valid.message_length.app_error", 400)
    return fields


def render(post: Json) -> Json:
    # Mattermost does not store `pending_post_id`, so a client cannot find a post by it later.
    return {key: value for key, value in post.items() if key != "edits"} | {"pending_post_id": ""}


async def create_post(request: web.Request, args: Json) -> web.Response:
    fields = await read_request(request, args)
    channel, root_id, pending = (args.get(key) or "" for key in ("channel_id", "root_id", "pending_post_id"))
    require(channel in CHANNELS.values(), FORBIDDEN, 403)
    now = now_ms()
    for post in store.posts.values():
        if pending and post["pending_post_id"] == pending and now - post["create_at"] < 1000 * store.settings["pending_post_ttl"]:
            return web.json_response(render(post), status=201)
    if root_id:
        root = store.posts.get(root_id)
        valid = root and root["channel_id"] == channel and not root["root_id"] and not root["delete_at"]
        require(valid, "api.post.create_post.root_id.app_error", 400)
    post = {
        "id": uuid4().hex[:26], "channel_id": channel, "root_id": root_id, "user_id": "regrow".ljust(26, "0"), "pending_post_id": pending,
        "create_at": now, "update_at": now, "edit_at": 0, "delete_at": 0, "edits": 0, "message": "", "props": {}, **fields,
    }
    store.posts[post["id"]] = post
    return web.json_response(render(post) | {"pending_post_id": pending}, status=201)


async def patch_post(request: web.Request, args: Json) -> web.Response:
    fields = await read_request(request, args)
    post = store.posts.get(request.match_info["id"], {})
    require(post and not post["delete_at"], FORBIDDEN, 403)
    post.update(fields, update_at=now_ms(), edit_at=now_ms(), edits=post["edits"] + 1)
    return web.json_response(render(post))


def delete_post(post_id: str) -> None:
    for post in store.posts.values():
        if post_id in (post["id"], post["root_id"]):
            post.update(delete_at=now_ms(), update_at=now_ms())


async def list_posts(request: web.Request, args: Json) -> web.Response:
    await read_request(request, args)
    require(request.match_info["id"] in CHANNELS.values(), FORBIDDEN, 403)
    require(args.get("since", "0").isdecimal(), "api.context.invalid_url_param.app_error", 400)
    since = int(args.get("since", 0))
    posts = [p for p in reversed(store.posts.values()) if p["channel_id"] == request.match_info["id"]]
    posts = [p for p in posts if p["update_at"] > since] if since else [p for p in posts if not p["delete_at"]][:60]
    return web.json_response({"order": [p["id"] for p in posts], "posts": {p["id"]: render(p) for p in posts}})


async def find_channel(request: web.Request, args: Json) -> web.Response:
    await read_request(request, args)
    name = request.match_info["name"]
    require(request.match_info["team"] == "acme", "app.team.get_by_name.missing.app_error", 404)
    require(name in CHANNELS, "app.channel.get_by_name.missing.app_error", 404)
    return web.json_response({"id": CHANNELS[name], "name": name, "team_id": "acme".ljust(26, "0"), "type": "O"})


def objects(value: Any, name: str) -> list[Json]:
    require(value and isinstance(value, list) and all(isinstance(item, dict) for item in value), f"{name} is missing or malformed", 400)
    return list(value)


async def teams(request: web.Request, args: Json) -> web.Response:
    args.update(await json_body(request))
    require(len(await request.read()) <= 28 * 1024, "the message is larger than 28 KB", 413)
    require(request.content_type == "application/json" and args.get("type") == "message", "expected JSON of type message", 400)
    for attachment in objects(args.get("attachments"), "attachments"):
        require(attachment.get("contentType") == "application/vnd.microsoft.card.adaptive", "wrong contentType", 400)
        [card] = objects([attachment.get("content")], "content")
        require(card.get("type") == "AdaptiveCard" and isinstance(card.get("version"), str), "expected an AdaptiveCard with a version", 400)
        for element in objects(card.get("body"), "body"):
            require("type" in element and (element["type"] != "TextBlock" or isinstance(element.get("text"), str)), "invalid element", 400)
    store.log["teams"].append(args)
    return web.Response(status=202)


async def webhook(request: web.Request, _: Json) -> web.Response:
    headers = {name.lower(): value for name, value in request.headers.items()}
    store.log["webhooks"].append({"path": request.path_qs, "headers": headers, "body": await request.text()})
    return web.Response()


async def pagerduty(request: web.Request, args: Json) -> web.Response:
    args.update(await json_body(request))
    require(len(args["routing_key"]) == 32, "Length of 'routing_key' is incorrect (should be 32 characters)", 400)
    require(args["event_action"] in ("trigger", "acknowledge", "resolve") and len(args["dedup_key"]) <= 255, "invalid event", 400)
    payload = args["payload"]
    require(0 < len(payload["summary"]) <= 1024 and payload["source"], "invalid event", 400)
    require(payload["severity"] in ("critical", "error", "warning", "info"), "invalid event", 400)
    await webhook(request, args)
    return web.json_response({"status": "success", "dedup_key": args["dedup_key"]}, status=202)


async def ntfy(request: web.Request, args: Json) -> web.Response:
    args.update(await json_body(request))
    require(len(await request.read()) <= 8192, "JSON body too large", 413)
    require(re.fullmatch(r"[-_A-Za-z0-9]{1,64}", args["topic"]), "topic invalid", 400)
    require(len(args["message"].encode()) < 4096 and args["priority"] in range(1, 6), "invalid request", 400)
    return await webhook(request, args)


routes = [
    route("POST", "/", "ntfy", ntfy),
    route("POST", "/v2/enqueue", "pagerduty", pagerduty),
    route("GET", "/ping", "ping", webhook),
    route("POST", "/api/v4/posts", "mattermost.post", create_post),
    route("PUT", "/api/v4/posts/{id}/patch", "mattermost.patch", patch_post),
    route("GET", "/api/v4/channels/{id}/posts", "mattermost.posts", list_posts),
    route("GET", "/api/v4/teams/name/{team}/channels/name/{name}", "mattermost.channel", find_channel),
    route("POST", "/teams{rest:.*}", "teams", teams),
    route("POST", "/webhook{rest:.*}", "webhook", webhook),
]

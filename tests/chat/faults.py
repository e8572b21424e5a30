"""Records the calls of every service, and applies rate limits and injected faults."""

import asyncio
import json
import math
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable

from aiohttp import web
from store import Json, Refusal, require, store

# Takes the request and its recorded arguments, which it fills in.
Endpoint = Callable[[web.Request, Json], Awaitable[web.Response]]

methods: set[str] = set()
failures: dict[str, list[tuple[int, int]]] = defaultdict(list)  # status and Retry-After
withheld: set[str] = set()
blocked_until: dict[str, float] = defaultdict(float)  # by method or channel
drained_at: dict[str, float] = defaultdict(float)  # a leaky bucket for each channel


class RateLimited(Exception):
    def __init__(self, seconds: int, early: bool) -> None:
        super().__init__(seconds, early)
        self.seconds, self.early = seconds, early


def block(key: str, seconds: int) -> None:
    blocked_until[key] = time.monotonic() + seconds
    raise RateLimited(seconds, early=False)


def refuse_early(key: str) -> None:
    if (remaining := blocked_until[key] - time.monotonic()) > 0:
        raise RateLimited(math.ceil(remaining), early=True)


def limit_posts(channel: str) -> None:
    refuse_early(channel)
    now = time.monotonic()
    level = max(drained_at[channel] - now, 0) + 1
    if level > store.settings["burst"]:
        block(channel, 1)
    drained_at[channel] = now + level


def inject(method: str) -> None:
    refuse_early(method)
    if failures[method]:
        status, retry_after = failures[method].pop(0)
        if status == 429:
            block(method, retry_after)
        raise Refusal("internal_error", status)


async def json_body(request: web.Request, status: int = 400) -> Json:
    try:
        body: Json = json.loads(await request.read() or "{}")
    except ValueError:
        raise Refusal("invalid_json", status) from None
    require(isinstance(body, dict), "json_not_object", status)
    return body


def error_response(call: Json, error: Refusal) -> web.Response:
    call["error"] = error.code
    body: Json = {"ok": False, "error": error.code}
    if call["method"].startswith("mattermost."):
        body = {"id": error.code, "message": error.detail or error.code, "status_code": error.status}
    elif error.detail:
        body["response_metadata"] = {"messages": [f"[ERROR] {error.detail}"]}
    return web.json_response(body, status=error.status)


def route(verb: str, path: str, method: str, endpoint: Endpoint) -> web.RouteDef:
    async def handle(request: web.Request) -> web.Response:
        await request.read()
        call: Json = {"method": method, "time": time.time(), "args": {}, "status": None, "error": None, "early": False, "withheld": False}
        store.log["calls"].append(call)
        try:
            inject(method)
            response = await endpoint(request, call["args"])
        except Refusal as error:
            response = error_response(call, error)
        except RateLimited as limit:
            response = error_response(call, Refusal("ratelimited", 429))
            response.headers["Retry-After"] = str(limit.seconds)
            call["early"] = limit.early
        call["status"] = response.status
        if method in withheld and not call["error"]:
            withheld.remove(method)
            call["withheld"] = True
            while request.transport:
                await asyncio.sleep(0.1)
        return response

    methods.add(method)
    return web.route(verb, path, handle)

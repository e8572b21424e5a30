"""Delivers events, commands and clicks by Socket Mode or by signed HTTP requests."""

import asyncio
import hmac
import json
import time
from collections.abc import Coroutine
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode
from uuid import uuid4

import aiohttp
from aiohttp import web
from slack_api import add_response, tickets
from store import APP, Json, Refusal, require, store
from yarl import URL


@dataclass
class Event:
    number: int
    kind: str
    payload: Json
    attempts: int = 0

    def next_attempt(self) -> int:
        self.attempts += 1
        return self.attempts - 1

    def acknowledge(self, answer: object) -> None:
        if self.kind == "slash_commands" and isinstance(answer, dict):
            with suppress(Refusal):
                add_response(self.payload["channel_id"], self.payload["user_id"], answer)


events: list[Event] = []
sockets: dict[int, tuple[web.WebSocketResponse, web.Request]] = {}
tasks: set[asyncio.Task[None]] = set()


def spawn(work: Coroutine[Any, Any, None]) -> None:
    tasks.add(task := asyncio.create_task(work))
    task.add_done_callback(tasks.discard)


def receive_ack(ack: Json) -> None:
    store.log["acks"].append(ack)
    for record in store.log["envelopes"]:
        if record["envelope_id"] == ack.get("envelope_id") and not record["acked"]:
            record["acked"] = True
            events[record["event"]].acknowledge(ack.get("payload"))


async def link(request: web.Request) -> web.WebSocketResponse:
    if request.query.get("ticket") not in tickets:
        raise web.HTTPUnauthorized(text="the ticket is unknown or was already used")
    tickets.remove(request.query["ticket"])
    socket = web.WebSocketResponse(heartbeat=store.settings["ping_interval"])
    await socket.prepare(request)
    await socket.send_json({"type": "hello", "num_connections": len(sockets) + 1, "connection_info": {"app_id": APP}})
    record = {"id": len(store.log["connections"]), "open": True}
    store.log["connections"].append(record)
    sockets[record["id"]] = socket, request
    try:
        async for frame in socket:
            if frame.type == aiohttp.WSMsgType.TEXT:
                receive_ack(frame.json())
    finally:
        sockets.pop(record["id"], None)
        record["open"] = False
    return socket


async def close_with_notice(socket: web.WebSocketResponse, reason: str) -> None:
    with suppress(ConnectionError):
        await socket.send_json({"type": "disconnect", "reason": reason, "debug_info": {"host": "local"}})
        await asyncio.sleep(2)
        await socket.close()


def disconnect(abrupt: bool = False, reason: str = "refresh_requested") -> None:
    while sockets:
        _, (socket, request) = sockets.popitem()
        if not abrupt:
            spawn(close_with_notice(socket, reason))
        elif request.transport:
            request.transport.abort()


async def send_envelope(event: Event) -> None:
    retried = event.kind == "events_api"
    for _ in range(4 if retried else 1):
        while not sockets:
            await asyncio.sleep(0.02)
        connection = list(sockets)[len(store.log["envelopes"]) % len(sockets)]
        attempt = event.next_attempt()
        envelope: Json = {"envelope_id": str(uuid4()), "type": event.kind}
        record = {**envelope, "event": event.number, "retry_attempt": attempt, "connection": connection, "acked": False}
        store.log["envelopes"].append(record)
        envelope.update(payload=event.payload, accepts_response_payload=event.kind == "slash_commands")
        if retried:
            envelope.update(retry_attempt=attempt, retry_reason="timeout" if attempt else "")
        with suppress(ConnectionError):
            await sockets[connection][0].send_json(envelope)
        await asyncio.sleep(store.settings["ack_timeout"])
        if record["acked"]:
            return


async def send_request(event: Event, url: str, wrong_signature: bool, age: int) -> Json:
    body, content_type = json.dumps(event.payload), "application/json"
    if event.kind != "events_api":
        body = urlencode(event.payload if event.kind == "slash_commands" else {"payload": body})
        content_type = "application/x-www-form-urlencoded"
    timestamp = str(int(time.time() - age))
    digest = hmac.digest(b"wrong" if wrong_signature else b"signing-secret", f"v0:{timestamp}:{body}".encode(), "sha256")
    headers = {"Content-Type": content_type, "X-Slack-Request-Timestamp": timestamp, "X-Slack-Signature": f"v0={digest.hex()}"}
    if attempt := event.next_attempt():
        headers.update({"X-Slack-Retry-Num": str(attempt), "X-Slack-Retry-Reason": "http_timeout"})
    timeout = aiohttp.ClientTimeout(total=store.settings["ack_timeout"])
    try:
        async with aiohttp.request("POST", url, data=body, headers=headers, timeout=timeout, allow_redirects=False) as response:
            text = await response.text()
    except (aiohttp.ClientError, asyncio.TimeoutError) as error:
        return {"status": 0, "body": repr(error)}
    if response.status == 200 and text:
        event.acknowledge(json.loads(text) if response.content_type == "application/json" else {"text": text})
    return {"status": response.status, "body": text}


async def deliver(event: int, url: str = "", duplicates: int = 0, wrong_signature: bool = False, age: int = 0) -> Json:
    require(not url or URL(url).host in ("127.0.0.1", "::1", "localhost"), "url must be a loopback URL")
    require(url or not (wrong_signature or age), "wrong_signature and age need a url")
    responses = []
    for _ in range(1 + duplicates):
        if url:
            responses.append(await send_request(events[event], url, wrong_signature, age))
        else:
            spawn(send_envelope(events[event]))
    return {"event": event, "responses": responses}


async def publish(kind: str, payload: Json, options: Json) -> Json:
    events.append(Event(len(events), kind, {"token": "deprecated", **payload}))
    return await deliver(events[-1].number, **options)


routes = [web.get("/link/", link)]

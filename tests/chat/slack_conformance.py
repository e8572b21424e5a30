"""Checks that Slack's official libraries work with `slack_server.py`. Exits with 0, or with the traceback of the failed check.

Run `python slack_conformance.py` with `aiohttp==3.14.5 slack_sdk==3.53.0 slack_bolt==1.31.2`.
"""

import asyncio
import os
import subprocess
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import aiohttp
from aiohttp.test_utils import TestServer
from slack_bolt.adapter.socket_mode.aiohttp import AsyncSocketModeHandler
from slack_bolt.async_app import AsyncApp
from slack_sdk import WebClient
from slack_sdk.errors import SlackApiError
from slack_sdk.http_retry.builtin_handlers import RateLimitErrorRetryHandler
from slack_sdk.models.blocks import ActionsBlock, ButtonElement
from slack_sdk.web.async_client import AsyncWebClient
from store import Json


def equal(actual: object, expected: object) -> None:
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def refused(code: str, method: Callable[..., object], **args: Any) -> None:
    try:
        method(**args)
    except SlackApiError as error:
        return equal(error.response["error"], code)
    raise AssertionError(f"expected {code}, but the call succeeded")


async def control(base: str, name: str, **args: Any) -> Json:
    async with aiohttp.request("POST", f"{base}/test/{name}", json=args) as response:
        assert response.ok, await response.text()
        return dict(await response.json())


async def until(base: str, condition: Callable[[Json], object]) -> Json:
    for _ in range(160):
        if condition(state := await control(base, "state")):
            return state
        await asyncio.sleep(0.05)
    raise AssertionError(f"the condition was not met in 8 s: {state}")


def web_methods(base: str) -> None:
    client: Any = WebClient("xoxb-test", base_url=f"{base}/api/")
    metadata = {"event_type": "incident", "event_payload": {"id": "1"}}
    ts = client.chat_postMessage(channel="#ops", text="failed", metadata=metadata)["ts"]
    client.chat_postMessage(channel="C0OPS", text="detail", thread_ts=ts)
    client.chat_postMessage(channel="C0OPS", text="second")
    client.chat_update(channel="C0OPS", ts=ts, text="healed")
    client.chat_postEphemeral(channel="C0OPS", user="U0BOB", text="private")
    pages = client.conversations_history(channel="C0OPS", limit=1, include_all_metadata=True)
    equal([(m["text"], m.get("metadata")) for page in pages for m in page["messages"]], [("second", None), ("healed", metadata)])
    equal([m["text"] for m in client.conversations_history(channel="C0OPS", oldest=ts)["messages"]], ["second"])
    equal([m["text"] for m in client.conversations_replies(channel="C0OPS", ts=ts)["messages"]], ["healed", "detail"])
    equal([c["name"] for page in client.conversations_list(limit=2) for c in page["channels"]], ["ops", "alerts", "random"])
    equal(client.conversations_info(channel="C0OPS")["channel"]["name"], "ops")
    equal(client.users_info(user="U0BOB")["user"]["name"], "bob")
    refused("invalid_auth", client.auth_test, token="xoxb-wrong")
    refused("not_allowed_token_type", client.apps_connections_open, app_token="xoxb-test")
    refused("not_in_channel", client.chat_postMessage, channel="#random", text="x")
    refused("invalid_blocks", client.chat_postMessage, channel="#ops", text="x", blocks=[{"type": "section"}])
    refused("channel_not_found", client.chat_update, channel="#ops", ts=ts, text="x")
    refused("message_not_found", client.chat_update, channel="C0OPS", ts="1.000000", text="x")
    refused("msg_too_long", client.chat_update, channel="C0OPS", ts=ts, text="x" * 4001)
    refused("invalid_arguments", client.api_call, api_method="conversations.history", json={"channel": "C0OPS"})


async def web_api(base: str) -> None:
    await asyncio.to_thread(web_methods, base)
    client = WebClient("xoxb-test", base_url=f"{base}/api/", retry_handlers=[RateLimitErrorRetryHandler()])
    for _ in range(20):
        await asyncio.to_thread(client.chat_postMessage, channel="#alerts", text="x")
        state = await control(base, "state")
        if state["calls"][-2]["status"] == 429:
            break
    equal(([call["status"] for call in state["calls"][-2:]], state["early_calls"]), ([429, 200], 0))
    client.retry_handlers.clear()
    await control(base, "fault", method="auth.test", status=429, retry_after=30)
    for early_calls in (0, 1):
        refused("ratelimited", client.auth_test)
        equal((await control(base, "state"))["early_calls"], early_calls)


def bolt_app(base: str) -> AsyncApp:
    app = AsyncApp(client=AsyncWebClient("xoxb-test", base_url=f"{base}/api/"), signing_secret="signing-secret")

    async def mention(event: Json, say: Any) -> None:
        await say("plan", thread_ts=event["ts"], blocks=[ActionsBlock(elements=[ButtonElement(text="Yes", action_id="approve", value="7")])])

    async def direct(request: Any, say: Any) -> None:
        await say("attempt " + request.headers.get("x-slack-retry-num", ["0"])[0])

    async def slash(ack: Any, command: Json) -> None:
        await ack("ran " + command["text"])

    async def button(ack: Any, body: Json, action: Json, respond: Any) -> None:
        await ack()
        await respond(f"{body['user']['id']} approved {action['value']}", replace_original=True)

    app.event("app_mention")(mention)
    app.event("message")(direct)
    app.command("/regrow")(slash)
    app.action("approve")(button)
    return app


async def conversation(base: str, **options: Any) -> None:
    await control(base, "say", text="<@U0BOT> scale", **options)
    state = await until(base, lambda s: s["messages"][0]["replies"])
    await control(base, "click", ts=state["messages"][0]["replies"][0]["ts"], action_id="approve", user="U0BOB", **options)
    await until(base, lambda s: s["messages"][0]["replies"][0]["text"] == "U0BOB approved 7")
    await control(base, "command", text="status", **options)
    await until(base, lambda s: [m["text"] for m in s["ephemeral"]] == ["ran status"])
    said = await control(base, "say", text="hello", channel="D0ALICE", duplicates=1, **options)
    await control(base, "redeliver", event=said["event"], **options)
    await until(base, lambda s: {m["text"] for m in s["messages"]} >= {"attempt 0", "attempt 1", "attempt 2"})


async def socket_mode(base: str) -> None:
    handler: Any = AsyncSocketModeHandler(bolt_app(base), "xapp-test", ping_interval=1)
    try:
        # The first connection never acknowledges, so Bolt must receive the event as a retry.
        url = await handler.client.issue_new_wss_url()
        async with aiohttp.ClientSession() as http, http.ws_connect(url) as socket:
            equal((await socket.receive_json())["type"], "hello")
            equal((await http.get(url)).status, 401)
            said = await control(base, "say", text="lost", channel="D0BOB", user="U0BOB")
            equal((await socket.receive_json())["retry_attempt"], 0)
        await control(base, "delete", id=said["ts"])
        await handler.connect_async()
        await conversation(base)
        for abrupt in (False, True):
            before = len((await control(base, "state"))["connections"])
            await control(base, "disconnect", abrupt=abrupt)
            await control(base, "command", text=f"abrupt={abrupt}")
            await until(base, lambda s: len(s["connections"]) > before and s["ephemeral"][-1]["text"] == f"ran abrupt={abrupt}")
        await until(base, lambda s: any(e["event"] == said["event"] and e["retry_attempt"] and e["acked"] for e in s["envelopes"]))
    finally:
        await handler.close_async()


async def events_api(base: str) -> None:
    async with TestServer(bolt_app(base).web_app(), host="127.0.0.1") as server:
        url = str(server.make_url("/slack/events"))
        assert "test-challenge" in (await control(base, "verify", url=url))["responses"][0]["body"]
        equal((await control(base, "command", url=url, wrong_signature=True))["responses"][0]["status"], 401)
        equal((await control(base, "command", url=url, age=400))["responses"][0]["status"], 401)
        await conversation(base, url=url)


async def run(check: Callable[[str], Awaitable[None]]) -> None:
    command = [sys.executable, "-B", str(Path(__file__).with_name("slack_server.py"))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout
        base = (await asyncio.to_thread(server.stdout.readline)).strip()
        assert base.startswith("http://127.0.0.1:"), "the server did not start"
        await asyncio.wait_for(check(base), 30)
    equal(server.returncode, 0)
    print(f"ok: {check.__name__}")


async def main() -> None:
    # The libraries read proxies and credentials from the environment.
    for name in list(os.environ):
        if name.upper().endswith("_PROXY") or name.startswith("SLACK_"):
            del os.environ[name]
    await asyncio.gather(run(web_api), run(socket_mode), run(events_api))


if __name__ == "__main__":
    asyncio.run(main())

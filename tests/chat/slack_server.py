"""A local stand-in for Slack, Mattermost, Teams Workflows and a webhook receiver.

Run `python slack_server.py` with `aiohttp==3.14.5`, one server for each test. It prints BASE (`http://127.0.0.1:PORT`) as its first
line and exits when stdin closes, so give it a pipe. `slack_conformance.py` has examples.

Slack
    Credentials  bot token `xoxb-test`, app token `xapp-test`, signing secret `signing-secret`; team T0TEST, app A0TEST, bot B0BOT
    Users        U0ALICE, U0BOB, U0CAROL (name `alice`, alice@example.com, direct channel D0ALICE, and so on); the bot is U0BOT
    Channels     C0OPS `#ops`, C0ALERTS `#alerts`, C0RANDOM `#random` (the bot is not a member of this one)
    BASE/api/    auth.test, apps.connections.open, chat.{postMessage,update,postEphemeral},
                 conversations.{history,replies,list,info}, users.info
    - A refusal is a 200 with {ok: false, error}. conversations.* and users.info ignore a JSON body.
    - Only chat.postMessage and chat.postEphemeral take a channel name. An unknown `thread_ts` posts to the channel.
    - chat.postMessage cuts `text` at 40,000 characters. chat.update refuses more than 4,000 bytes, counted after escaping.
    - chat.update with `text` and no `blocks` removes the blocks. It keeps metadata. `slack_blocks.py` has the limits of blocks.
    - History has no replies, and no `event_payload` without `include_all_metadata`. `oldest` alone pages from the oldest end.
      Every page of conversations.replies starts with the parent.
    - A channel takes `burst` posts at once, then one a second; more get 429. Other methods get 429 only from /test/fault.
    - A `response_url` takes JSON five times in 30 minutes: text, blocks, response_type, thread_ts, replace_original, delete_original.
      After a click it replaces the clicked message unless `replace_original` is false. A new message is ephemeral by default.
    - A Socket Mode URL (ws://) works once. Envelopes go to the open connections in turn, and wait if there is none.
    - An event without an ack is sent up to 3 more times, with the same `event_id` and a new `envelope_id`. Commands and clicks are not.
    - Unlike Slack: HTTP deliveries are repeated only on request, and only `NAME.example` in a message becomes a link.

Other services (the name for /test/fault and `calls` comes first)
    mattermost.post     POST /api/v4/posts; 201; the same `pending_post_id` within 30 s returns the first post
    mattermost.patch    PUT /api/v4/posts/ID/patch; 403 for an unknown or deleted post
    mattermost.posts    GET /api/v4/channels/ID/posts?since=MILLISECONDS; includes deleted posts; has `props` but no `pending_post_id`
    mattermost.channel  GET /api/v4/teams/name/acme/channels/name/NAME; `ops` or `alerts`; the id is the name padded with 0 to 26
                        All four need the bearer token `mattermost-test`.
    teams               POST /teams/ANYTHING; 202, or 400 unless it is a message with Adaptive Cards, or 413 above 28 KB
    webhook             POST /webhook/ANYTHING; 200

Control API: POST a JSON object to BASE/test/NAME. A mistake gets 400 with the reason. Users and channels are ids.
    say         {text, user: U0ALICE, channel: C0OPS, thread_ts}; message.im in a direct channel, otherwise app_mention, for which
                the text must contain `<@U0BOT>`. Other &, < and > are escaped. The answer also has the message's `ts`.
    command     {text, command: /regrow, user, channel}
    click       {ts, action_id, user}; the message must have that button now; `action_id` may be the button's label
    verify      {url}; url_verification with the challenge `test-challenge`
    redeliver   {event}; sends an earlier payload again, as a retry; give `url` again for HTTP
        These five take {duplicates: 0} (extra copies) and answer {event: NUMBER, responses: [{status, body}]}.
        Without `url` they use Socket Mode and answer at once, with no responses: poll the state.
        With {url: "http://127.0.0.1:PORT/PATH", wrong_signature: false, age: 0 (seconds)} they send signed POSTs and wait.
        Status 0 means no response within `ack_timeout`. Text or blocks in the ack of a command become a message.
    disconnect  {abrupt: false, reason: refresh_requested}; sends `disconnect` and closes 2 s later, or drops TCP at once
    fault       {method, status: 500, count: 1, retry_after: 1}; the next calls fail and have no effect. `method` is a Slack
                method, `response_url` or a name above. Faults queue up; count 0 clears those of the method.
    withhold    {method: chat.postMessage}; the next successful call takes effect and is never answered. Wait for `withheld` in `calls`.
    delete      {id}; a Slack `ts` or the id of a Mattermost post; deletes its replies too
    settings    any of {burst: 3, page_size: 100, ack_timeout: 3, ping_interval: 5, pending_post_ttl: 30}; times in seconds.
                `ping_interval` applies to new connections. A connection is closed if a pong takes longer than half of it.

GET BASE/test/state (lists are oldest first)
    messages     [{channel, ts, user, text, blocks?, metadata?, edits, replies: [message]}]; includes what users said
    ephemeral    [{channel, ts, recipient, text, blocks?, edits}]
    calls        [{method, time, args, status, error, early, withheld}]; `args` is empty if a fault refused the call
    early_calls  the number of calls before Retry-After had passed (by method; by channel for the limit on posts); they get 429 again
    envelopes    [{envelope_id, event, type, retry_attempt, connection, acked}]
    acks         [{envelope_id, payload?}]
    connections  [{id, open}]
    mattermost   [{id, channel_id, root_id, message, props, delete_at, edits, ...}]; replies and deleted posts included
    teams        [the JSON body]
    webhooks     [{path, headers (names in lower case), body (the raw text)}]
"""

import asyncio
import os
import sys

import control
import other_services
import slack_api
import slack_delivery
from aiohttp import web
from store import store


async def main() -> None:
    app = web.Application()
    app.add_routes([*slack_api.routes, *slack_delivery.routes, *other_services.routes, *control.routes])
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    store.address = f"127.0.0.1:{runner.addresses[0][1]}"
    print(f"http://{store.address}", flush=True)
    await asyncio.to_thread(sys.stdin.buffer.read)
    # A graceful shutdown would wait for withheld answers.
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main())

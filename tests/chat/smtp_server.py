"""An SMTP server that requires the login `regrow` with the password `hunter2`.

Run it in a folder with `smtp.pem` and `smtp.key`. It prints three ports: with STARTTLS, with implicit TLS, and without TLS. It
appends each message to `mail.jsonl`, and exits when stdin closes. It refuses subjects that contain the text of the file `refuse`.
"""

import asyncio
import email
import email.policy
import itertools
import json
import os
import ssl
import sys
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session

GREY_ATTEMPTS = itertools.count()


class Mailbox:
    async def handle_RCPT(self, server: SMTP, session: Session, envelope: Envelope, address: str, options: list[str]) -> str:
        if "." not in (name := session.host_name or "") or name.startswith("["):
            return "504 5.5.2 Helo command rejected: need fully-qualified hostname"
        if address.startswith("gone@"):
            return "550 5.1.1 User unknown"
        if address.startswith("full@"):
            return "452 4.2.2 Mailbox full"
        if address.startswith("grey@") and (attempt := next(GREY_ATTEMPTS)) < 2:
            return f"450 4.2.0 Greylisted, attempt {attempt}"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server: SMTP, session: Session, envelope: Envelope) -> str:
        message = email.message_from_bytes(envelope.original_content or b"", policy=email.policy.default)
        if os.path.exists("refuse") and (word := open("refuse").read()) in str(message["subject"]):
            return f"554 5.7.1 Refused: {word}"
        fields = {name.lower(): str(value).strip() for name, value in message.items()}
        with open("mail.jsonl", "a") as file:
            print(json.dumps({**fields, "recipients": envelope.rcpt_tos, "body": message.get_content()}), file=file)
        return "250 OK"


def authenticate(server: SMTP, session: Session, envelope: Envelope, mechanism: str, given: LoginPassword) -> AuthResult:
    return AuthResult(success=(given.login, given.password) == (b"regrow", b"hunter2"), handled=False)


async def listen(implicit_tls: ssl.SSLContext | None, **options: Any) -> Any:
    def protocol() -> SMTP:
        return SMTP(Mailbox(), hostname="localhost", authenticator=authenticate, auth_required=True, **options)

    server = await asyncio.get_running_loop().create_server(protocol, "127.0.0.1", 0, ssl=implicit_tls)
    return server.sockets[0].getsockname()[1]


async def main() -> None:
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain("smtp.pem", "smtp.key")
    starttls = await listen(None, tls_context=tls, require_starttls=True)
    print(starttls, await listen(tls, auth_require_tls=False), await listen(None, auth_require_tls=False), flush=True)
    await asyncio.to_thread(sys.stdin.buffer.read)


asyncio.run(main())

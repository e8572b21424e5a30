"""Keeps one TLS connection until a file exists, and fails if it is lost. Usage: client.py websocket|idle DOMAIN FILE."""

import http.client
import os
import ssl
import sys
import time

kind, domain, end = sys.argv[1:]
connection = http.client.HTTPSConnection(domain, timeout=40, context=ssl.create_default_context(cafile="roots.pem"))
connection.connect()
connection.auto_open = False


def request(method, status, **arguments):
    connection.request(method, "/", **arguments)
    response = connection.getresponse()
    assert response.status == status, response.status
    print("answered", response.read().decode(), flush=True)


def echo():
    connection.sock.sendall(b"\x81\x81\0\0\0\0x")
    assert connection.sock.recv(3) == b"\x81\x01x", "the websocket was closed"


if kind == "websocket":
    key = {"sec-websocket-key": "MDEyMzQ1Njc4OWFiY2RlZg==", "sec-websocket-version": "13"}
    request("GET", 101, headers={"connection": "upgrade", "upgrade": "websocket", **key})
    while not os.path.exists(end):
        time.sleep(0.5)
        echo()
else:
    request("GET", 200)
    while not os.path.exists(end):
        time.sleep(0.2)
    request("POST", 200, body="after a pause")

"""Calls a URL ten times a second, each time on a new connection, and notes each result in a file or on standard output."""

import signal
import sys
import time
import urllib.request

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with open(sys.argv[2] if len(sys.argv) > 2 else "/dev/stdout", "a", buffering=1) as out:
    while True:
        try:
            with urllib.request.urlopen(sys.argv[1], timeout=40) as answer:
                print("ok", answer.readline().decode().strip(), file=out)
        except OSError as error:
            print("failed", time.strftime("%T"), error, file=out)
        time.sleep(0.1)

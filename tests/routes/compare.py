"""Sends the same requests to compare_app.py directly and through proxies, and fails if a route changes a result.

Usage: compare.py DIRECT_URL CADDY_URL ROUTE_URL…
"""

import hashlib
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import NamedTemporaryFile

Path("small").write_bytes(os.urandom(3000))
Path("medium").write_bytes(os.urandom(100_000))
Path("large").write_bytes(os.urandom(5_000_000))
COMPARED = (b"location", b"set-cookie", b"x-test", b"content-range", b"content-encoding", b"content-disposition", b"etag")
CHUNKED = ["-H", "Transfer-Encoding: chunked"]
EXPECT = ["-H", "Expect: 100-continue"]
TIMED_OUT = 28


def upload(file):
    return ["--data-binary", f"@{file}"]


# The status and the exit code of a direct request, its path, and curl's flags.
REQUESTS = [
    *((200, 0, "/", "-X", method) for method in ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND", "PURGE", "M-SEARCH")),
    *((200, 0, path, "--head") for path in ("/", "/large")),
    *((200, 0, path) for path in ("//a//b/", "/a/../b", "/%2f%2E%00%ff", "/a;b=c,d", "/?", "/?a[]=1&b={c}|d", "/?" + "q" * 15000)),
    (200, 0, "/", "-H", "X-Test;", "-H", "X-Test-Tab: a\tb", "-H", "X-Test-Text: grüße", "-H", "X_Under: score"),
    (200, 0, "/", "-H", "X-Test: one", "-H", "X-Test: two"),
    (200, 0, "/", "-H", "Cookie: " + "; ".join(f"c{number}={'x' * 4000}" for number in range(7))),
    (200, 0, "/", "-H", "Authorization: Bearer " + "t" * 12000, *upload("small")),
    (200, 0, "/", "-H", "Authorization: Bearer " + "t" * 28000, *upload("medium")),
    (200, 0, "/", *(word for number in range(300) for word in ("-H", f"X-Test-{number}: a"))),
    (200, 0, "/", "-d", ""),
    *((200, 0, "/", *upload(file), *flags) for file in ("small", "medium", "large") for flags in ([], CHUNKED, EXPECT)),
    *((200, 0, "/", *upload(file), "-X", method) for file in ("small", "medium") for method in ("GET", "DELETE")),
    (200, 0, "/", *upload("medium"), "--limit-rate", "50k"),
    *((413, 0, "/refuse-and-read", *upload("large"), *flags) for flags in ([], EXPECT)),
    *((int(path[1:]), 0, path, *flags) for path in ("/204", "/304", "/206", "/599", "/303", "/307") for flags in ([], upload("medium"))),
    *(
        (200, 0, path, *flags)
        for path in ("/hints", "/many-headers", "/large-header", "/latin-1", "/gzip", "/large", "/chunks", "/trailers", "/until-close")
        for flags in ([], upload("small"), upload("medium"))
    ),
    *((200, TIMED_OUT, "/events", "-m", "5", *flags) for flags in ([], upload("medium"))),
]


def send(url, version, path, *flags):
    with NamedTemporaryFile() as head:
        command = ["curl", "-skg", "--path-as-is", "-m", "60", version, "-H", "Accept-Encoding: gzip", "-D", head.name, url + path, *flags]
        if EXPECT[1] not in flags:
            command += ["-H", "Expect:"]
        done = subprocess.run(command, capture_output=True, check=False)
        lines = head.read().splitlines()
    statuses = [int(line.split()[1]) for line in lines if line.startswith(b"HTTP/")]
    fields = (line.partition(b": ") for line in lines)
    headers = sorted((name.lower(), value) for name, _, value in fields if name.lower() in COMPARED)
    body = b"" if "--head" in flags else done.stdout
    return statuses[-1:], done.returncode, hashlib.sha256(repr(headers).encode()).hexdigest()[:8], body[:80], hashlib.sha256(body).hexdigest()[:8]


def differences(request):
    """The URL of each proxy that has another result, with a description."""
    status, exit_code, *arguments = request
    direct = send(direct_url, "--http1.1", *arguments)
    assert direct[:2] == ([status], exit_code), (arguments, direct)
    results = {(url, version): send(url, version, *arguments) for url in proxy_urls for version in ("--http1.1", "--http2")}
    name = " ".join(arguments)[:100]
    return [(way[0], f"{name}\n  direct: {direct}\n  {way}: {result}") for way, result in results.items() if result != direct]


direct_url, *proxy_urls = sys.argv[1:]
with ThreadPoolExecutor(4) as pool:
    found = [difference for of_request in pool.map(differences, REQUESTS) for difference in of_request]
print(*(description for _, description in found), sep="\n")
of_caddy, *of_routes = counts = [sum(url == proxy for url, _ in found) for proxy in proxy_urls]
print(len(REQUESTS), "requests; differences:", dict(zip(proxy_urls, counts, strict=True)))
assert of_caddy < len(REQUESTS) / 10, "these requests are not what a proxy is expected to pass"
assert not any(of_routes)

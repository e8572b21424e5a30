"""A gRPC server that echoes a stream; with a domain as its argument, a client of it."""

import os
import queue
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc


def fail(request, context):
    if request == b"crash":
        with open("calls", "a") as calls:
            calls.write("crash")
        os._exit(1)
    context.abort(grpc.StatusCode.NOT_FOUND, "no")


if sys.argv[1:]:
    credentials = grpc.ssl_channel_credentials(Path("roots.pem").read_bytes())
    channel = grpc.secure_channel("10.77.0.1:443", credentials, [("grpc.default_authority", sys.argv[1])])
    requests = queue.Queue()
    answers = channel.stream_stream("/test.Echo/Echo")(iter(requests.get, None), timeout=30)
    words = [requests.put(word) or next(answers).decode() for word in (b"one", b"two")]
    requests.put(None)
    assert list(answers) == []
    for word in (b"refuse", b"crash"):
        words.append(channel.unary_unary("/test.Echo/Fail").future(word, timeout=30).code().name)
    print(*words)
else:
    methods = {
        "Echo": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests),
        "Fail": grpc.unary_unary_rpc_method_handler(fail),
    }
    server = grpc.server(ThreadPoolExecutor(), [grpc.method_handlers_generic_handler("test.Echo", methods)])
    server.add_insecure_port(f"{os.environ['ADDRESS']}:{os.environ['PORT']}")
    server.start()
    server.wait_for_termination()

"""A gRPC server with every kind of call. With ADDRESS [DOMAIN ROOTS], a client that prints how each call ends."""

import os
import queue
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

LARGE = b"x" * 3_000_000


def unary(request, context):
    context.set_trailing_metadata([item for item in context.invocation_metadata() if item.key.startswith("x-test")])
    if request == b"refuse":
        context.abort(grpc.StatusCode.NOT_FOUND, "grüße 100%")
    if request == b"sleep":
        time.sleep(3)
    return request


def download(request, context):
    yield from [b"a"] * int(request)
    context.abort(grpc.StatusCode.ABORTED, "after the messages")


def refuse_upload(requests, context):
    next(requests)
    context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "while the client sends")


def serve():
    methods = {
        "Unary": grpc.unary_unary_rpc_method_handler(unary),
        "Download": grpc.unary_stream_rpc_method_handler(download),
        "Upload": grpc.stream_unary_rpc_method_handler(lambda requests, _: b"%d" % sum(map(len, requests))),
        "RefuseUpload": grpc.stream_unary_rpc_method_handler(refuse_upload),
        "Echo": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests),
    }
    server = grpc.server(ThreadPoolExecutor(16), [grpc.method_handlers_generic_handler("test.Calls", methods)])
    server.add_insecure_port(f"0.0.0.0:{os.environ['PORT']}")
    server.start()
    server.wait_for_termination()


def report(name, call, messages=lambda call: [call.result()]):
    sizes = []
    try:
        for message in messages(call):
            sizes.append(len(message))
    except grpc.RpcError:
        pass
    metadata = [tuple(item) for item in call.trailing_metadata() if item[0].startswith("x-test")]
    print(name, call.code().name, repr(call.details() or ""), len(sizes), sum(sizes), metadata)


def endless(message, pause):
    while True:
        yield message
        time.sleep(pause)


def converse(channel):
    requests = queue.Queue()
    call = channel.stream_stream("/test.Calls/Echo")(iter(requests.get, None), timeout=30)

    def responses(_):
        for request in (b"a", LARGE, b"", LARGE):
            requests.put(request)
            yield next(call)
        requests.put(None)
        yield from call

    report("conversation", call, responses)


def call_all(channel):
    metadata = [("x-test", "text"), ("x-test-bin", b"\0\xff")]
    for request in (b"", b"a", LARGE, b"refuse"):
        report("unary", channel.unary_unary("/test.Calls/Unary").future(request, timeout=30, metadata=metadata))
    print("deadline", channel.unary_unary("/test.Calls/Unary").future(b"sleep", timeout=0.5).code().name)
    report("unknown", channel.unary_unary("/test.Calls/Unknown").future(b"", timeout=30))
    for count in (b"0", b"1000"):
        report("download", channel.unary_stream("/test.Calls/Download")(count, timeout=30), iter)
    for messages in ([], [LARGE] * 3):
        report("upload", channel.stream_unary("/test.Calls/Upload").future(iter(messages), timeout=30))
    report("refused upload", channel.stream_unary("/test.Calls/RefuseUpload").future(endless(b"a", 0.5), timeout=30))
    converse(channel)


if len(sys.argv) == 1:
    serve()
elif len(sys.argv) == 2:
    call_all(grpc.insecure_channel(sys.argv[1]))
else:
    address, domain, roots = sys.argv[1:]
    credentials = grpc.ssl_channel_credentials(Path(roots).read_bytes())
    call_all(grpc.secure_channel(address, credentials, [("grpc.default_authority", domain)]))

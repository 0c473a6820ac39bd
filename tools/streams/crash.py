"""As crash.mjs, with the official Python client: python3 crash.py STREAMS SECONDS URL..."""

import os
import sys
import threading
import time
import traceback

import httpx
from durable_streams import DurableStream, DurableStreamError, FetchError, SeqConflictError, stream

streams, servers = int(sys.argv[1]), sys.argv[3:]
messages = int(2 * float(sys.argv[2]))
written, seen = {}, {}
tls = httpx.create_ssl_context()  # or each client would make its own, which takes long


def patiently(call):
    """Repeats a call for as long as the server is away."""
    while True:
        try:
            return call()
        except (httpx.TransportError, FetchError, DurableStreamError) as error:
            if 400 <= (getattr(error, "status", None) or 0) < 500:
                raise
            time.sleep(0.2)


def write(i, handle):
    """This client has no idempotent producer. A refused sequence number says that the first try was stored."""
    n, last = 0, False
    while not last:
        last = n + 1 >= messages
        try:
            patiently(lambda: handle.append({"n": n, "last": last}, seq=f"{n:09}"))
        except SeqConflictError:
            pass
        n += 1
        time.sleep(0.5)
    written[i] = n


def read(i, url, live):
    offset, count = "-1", 0

    def follow():
        nonlocal offset, count
        with httpx.Client(verify=tls, timeout=60) as client, stream(url, offset=offset, live=live, client=client) as answer:
            for event in answer.iter_events(mode="json_batches"):
                for message in event.data or []:
                    assert message["n"] == count, f"{url}: message {count} is {message}"
                    count += 1
                    if message["last"]:
                        return True
                offset = event.next_offset

    while not patiently(follow):
        pass
    seen[i] = count


def fail(args):
    traceback.print_exception(args.exc_value)
    os._exit(1)


threading.excepthook = fail
threads = []
for i in range(streams):
    urls = [f"{servers[(i + k) % len(servers)]}/v1/stream/py/{i}" for k in range(2)]
    client = httpx.Client(verify=tls, timeout=60)
    handle = patiently(lambda: DurableStream.create(urls[0], content_type="application/json", client=client, batching=False))
    threads.append(threading.Thread(target=write, args=(i, handle)))
    threads.append(threading.Thread(target=read, args=(i, urls[1], ["long-poll", "sse"][i % 2])))
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert written == seen, (written, seen)
print(f"{streams} streams, {sum(written.values())} messages")

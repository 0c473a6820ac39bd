"""Measures what a pattern costs the server, on Linux: python3 bench/patterns/patterns.py bin/ayder 10 10000."""

import http.client
import json
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

MESSAGES, RATE, IDLE_SECONDS, NEW_TOPICS = 2000, 200, 10, 5
READERS = {"group": ["--group=g", "--join"], "stream": ["--follow", "--offset=latest"]}


def post(connection: http.client.HTTPConnection, path: str, **fields: object) -> None:
    connection.request("POST", "/broker/" + path, json.dumps(fields).encode(), {"Authorization": "Bearer dev"})
    response = connection.getresponse()
    if (body := response.read()) and response.status >= 300:
        raise RuntimeError(body)


def cpu_ms(pid: int, work: Callable[[], object]) -> float:
    def used() -> int:
        return sum(int(f.read_text().split()[0]) for f in Path(f"/proc/{pid}/task").glob("*/schedstat"))

    before = used()
    work()
    return (used() - before) / 1e6


def heap_mb(connection: http.client.HTTPConnection) -> float:
    for _ in range(2):  # Pools outlast one collection.
        connection.request("GET", "/debug/pprof/heap?gc=1&debug=1", headers={"Authorization": "Bearer dev"})
        text = connection.getresponse().read()
    return int(text.partition(b"# HeapAlloc = ")[2].split()[0]) / 1e6


def measure(binary: str, address: str, pid: int, topics: int, kind: str) -> None:
    c = http.client.HTTPConnection(address)
    heap = heap_mb(c)
    command = [binary, "consume", "--server", address, "--token=dev", "--pattern", "t.*", *READERS[kind]]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as reader:

        def deliver(topic: str) -> None:
            post(c, f"topics/{topic}/produce")
            if not (reader.stdout and reader.stdout.readline()):
                raise RuntimeError("the reader has ended")

        def flow() -> None:
            began = time.monotonic()
            for n in range(MESSAGES):
                time.sleep(max(0, began + n / RATE - time.monotonic()))
                deliver(f"t.{n * 7919 % topics}")

        def add_topics() -> None:
            for n in range(NEW_TOPICS):
                began = time.monotonic()
                post(c, "topics", name=f"t.{kind}{n}", partitions=1)
                deliver(f"t.{kind}{n}")
                delays.append(time.monotonic() - began)

        try:
            delays: list[float] = []
            time.sleep(3)
            deliver("t.0")  # The reader has begun.
            heap = heap_mb(c) - heap
            idle = cpu_ms(pid, lambda: time.sleep(IDLE_SECONDS)) / IDLE_SECONDS / 10
            message, topic = cpu_ms(pid, flow) * 1000 / MESSAGES, cpu_ms(pid, add_topics) / NEW_TOPICS
        finally:
            reader.terminate()
    print(f"  {kind:6}  heap {heap:.1f} MB, idle {idle:.2f}% of a core, a message {message:.0f} us of CPU, ", end="")
    print(f"a new topic {topic:.1f} ms of CPU and at most {max(delays) * 1000:.0f} ms", flush=True)


def run(binary: str, topics: int, directory: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"

    def create(first: int) -> None:
        c = http.client.HTTPConnection(address)
        for n in range(first, topics, 8):
            post(c, "topics", name=f"t.{n}", partitions=1)

    with subprocess.Popen([binary, "--listen", address, "--data-dir", directory], stderr=subprocess.DEVNULL) as server:
        try:
            subprocess.run([binary, "cluster", "wait-ready", "--server", address], check=True, capture_output=True)
            list(ThreadPoolExecutor(8).map(create, range(8)))
            c, began = http.client.HTTPConnection(address), time.monotonic()
            cpu = cpu_ms(server.pid, lambda: post(c, "groups/j/join", member="m", pattern="t.*"))
            print(f"{topics} topics: a join takes {(time.monotonic() - began) * 1000:.0f} ms, {cpu:.0f} ms of CPU")
            post(c, "groups/j/leave", member="m")
            for kind in READERS:
                measure(binary, address, server.pid, topics, kind)
                time.sleep(4)  # until the server has freed the member's series
        finally:
            server.terminate()


for count in sys.argv[2:]:
    with tempfile.TemporaryDirectory() as temporary:
        run(sys.argv[1], int(count), temporary)

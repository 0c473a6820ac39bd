"""Measures what new topics cost a member, in each library: python3 bench/patterns/new_topics.py bin/ayder.

It takes two minutes, and needs clients/install.sh. It fails if they more than double the median delay, or cost 2 KB.
"""

import argparse
import http.client
import itertools
import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

RATE, ROUNDS, NEW_TOPICS = 200, 3, 8
HERE = Path(__file__).resolve().parent
new_names = (f"t.new{n}" for n in itertools.count())


def call(c: http.client.HTTPConnection, method: str, path: str, body: str = "") -> bytes:
    c.request(method, path, body, {"Authorization": "Bearer dev"})
    response = c.getresponse()
    if (text := response.read()) and response.status >= 300:
        raise RuntimeError(text)
    return text


class Run:
    """One member. Each message has the time at which it was sent, and the member prints it."""

    def __init__(self, address: str, topics: int) -> None:
        self.address, self.topics = address, topics
        self.connection = http.client.HTTPConnection(address)
        self.delays: dict[str, float] = {}

    def read(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.delays[line.strip()] = time.monotonic() - float(line)

    def send(self, topic: str) -> str:
        call(self.connection, "POST", f"/broker/topics/{topic}/produce", stamp := repr(time.monotonic()))
        return stamp

    def wait_for(self, stamps: list[str], seconds: float = 60) -> bool:
        end = time.monotonic() + seconds
        while not (arrived := all(stamp in self.delays for stamp in stamps)) and time.monotonic() < end:
            time.sleep(0.01)
        return arrived

    def add_topics(self, count: int) -> None:
        with closing(http.client.HTTPConnection(self.address)) as c:
            for name in itertools.islice(new_names, count):
                call(c, "POST", f"/broker/topics/{name}/produce", repr(time.monotonic()))
                time.sleep(1)

    def flow(self, seconds: int, adds: bool) -> list[float]:
        """Returns the delays of the messages in old topics."""
        with ThreadPoolExecutor(1) as pool:
            adding, began, stamps = pool.submit(self.add_topics, seconds if adds else 0), time.monotonic(), []
            for n in range(seconds * RATE):
                time.sleep(max(0, began + n / RATE - time.monotonic()))
                stamps.append(self.send(f"t.{n * 7919 % self.topics}"))
            adding.result()
        if not self.wait_for(stamps):
            raise RuntimeError("messages are missing")
        return [self.delays[stamp] for stamp in stamps]

    def bytes_per_topic(self) -> float:
        """Counts all that the server sends, also to the producer."""

        def sent() -> tuple[float, int]:
            text = call(self.connection, "GET", "/metrics?totals=1")
            return float(re.findall(rb"(?m)^ayder_http_sent_bytes_total (\S+)", text)[0]), len(text)

        time.sleep(1)  # until the last commit is answered
        before = sum(sent())
        for name in itertools.islice(new_names, NEW_TOPICS):
            if not self.wait_for([self.send(name)]):
                raise RuntimeError("a new topic is not read")
        return (sent()[0] - before) / NEW_TOPICS


def measure(library: str, command: list[str], run: Run, seconds: int) -> bool:
    env = {**os.environ, "PYTHONPATH": str(HERE.parent.parent / "clients/python")}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as member:
        try:
            threading.Thread(target=run.read, args=[member.stdout], daemon=True).start()
            if not any(run.wait_for([run.send("t.0")], 1) for _ in range(60)):
                raise RuntimeError("the member reads nothing")
            run.flow(1, adds=False)
            delays: dict[bool, list[float]] = {False: [], True: []}
            for adds in [False, True] * ROUNDS:  # They take turns, so that a busy machine slows both.
                delays[adds] += run.flow(seconds, adds)
            size = run.bytes_per_topic()
        finally:
            member.terminate()
    without, beside = (statistics.median(delays[adds]) * 1000 for adds in (False, True))
    tails = " and ".join(f"{statistics.quantiles(d, n=100)[-1] * 1000:.1f}" for d in delays.values())
    print(f"{library:10}  median {without:.2f} ms, and {beside:.2f} ms with a new topic a second", end="")
    print(f" ({beside / without:.2f} times); p99 {tails} ms; a new topic takes {size:.0f} bytes", flush=True)
    return beside <= 2 * without and size < 2000


def main(binary: str, topics: int, seconds: int, directory: str) -> bool:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"

    def create(first: int) -> None:
        c = http.client.HTTPConnection(address)
        for n in range(first, topics, 8):
            call(c, "POST", "/broker/topics", f'{{"name":"t.{n}"}}')

    consume = [binary, "consume", "--server", address, "--token=dev", "--pattern", "t.*", "--join"]
    members = {
        "Go": [*consume, "--group=go"],  # It is first, so it has no backlog.
        "Python": [sys.executable, str(HERE / "printing.py"), address],
        "TypeScript": ["node", str(HERE / "printing.mjs"), address],
    }
    serve = [binary, "--listen", address, "--data-dir", directory, "--partitions", "1"]
    with subprocess.Popen(serve, stderr=subprocess.DEVNULL) as server:
        try:
            subprocess.run([binary, "cluster", "wait-ready", "--server", address], check=True, capture_output=True)
            list(ThreadPoolExecutor(8).map(create, range(8)))
            passed = [measure(name, command, Run(address, topics), seconds) for name, command in members.items()]
        finally:
            server.terminate()
    return all(passed)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("binary")
parser.add_argument("--topics", type=int, default=3000)
parser.add_argument("--seconds", type=int, default=5, help="of each round")
options = parser.parse_args()
with tempfile.TemporaryDirectory() as temporary:
    sys.exit(not main(options.binary, options.topics, options.seconds, temporary))

"""Readers that catch up on a topic whose partitions are spread over the whole log."""

import http.client
import json
import os
import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event

PARTITIONS, READERS = 64, 8
BATCH_BYTES = 20_000  # that 100 messages take in the log
TAIL_BYTES = 256 << 20  # of the log, which the server keeps in memory


@dataclass
class Result:
    rate: float = 0
    early: bool = False

    def __str__(self) -> str:
        return f"{self.rate:.0f} messages a second" + " (they ran out of old messages)" * self.early


class Replay:
    def __init__(self, address: str, folder: Path, mb: int) -> None:
        """Fills the log with batches of 100 keyed messages of 160 bytes."""
        self.address, self.folder = address, folder
        batches = mb * 1_000_000 // BATCH_BYTES
        self.in_files = (batches - TAIL_BYTES // BATCH_BYTES) * 100 // PARTITIONS
        topic = json.dumps({"name": "wide", "partitions": PARTITIONS}).encode()
        call(http.client.HTTPConnection(address), "POST", "/broker/topics", topic)
        with ThreadPoolExecutor(READERS) as pool:
            list(pool.map(self.fill, [batches // READERS] * READERS))

    def fill(self, batches: int) -> None:
        connection, bodies = http.client.HTTPConnection(self.address), [batch() for _ in range(100)]
        for _ in range(batches):
            call(connection, "POST", "/broker/topics/wide/produce-ndjson?envelope=1&route=key", random.choice(bodies))

    @contextmanager
    def running(self, apart: int) -> Iterator[Result]:
        """Empties the system's cache first. It keeps the indexes that an earlier run has made the server map."""
        time.sleep(1)  # for what was still being read ahead
        for path in self.folder.iterdir():
            if path.suffix in (".aof", ".idx"):
                with path.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        result, stop = Result(), Event()
        with ThreadPoolExecutor(READERS) as pool:
            began = time.monotonic()
            readers = [pool.submit(self.read, k * PARTITIONS // READERS, k * apart, stop) for k in range(READERS)]
            try:
                yield result
            finally:
                result.early = any(reader.done() for reader in readers)
                stop.set()
        counts, ends = zip(*(reader.result() for reader in readers), strict=True)
        result.rate = sum(counts) / (max(ends) - began)

    def read(self, partition: int, first: int, stop: Event) -> tuple[int, float]:
        """Returns how many messages it has read, and when it ended. It decodes none, to leave the cores free."""
        connection, offset = http.client.HTTPConnection(self.address), first
        while not stop.is_set() and offset < self.in_files:
            page = call(connection, "GET", f"/broker/consume/wide/readers/{partition}?offset={offset}&limit=1000")
            offset = json.loads(b"{" + page[page.rindex(b'"next_offset"') :])["next_offset"]
        return offset - first, time.monotonic()


def batch() -> bytes:
    lines = ({"key": f"k{random.randrange(10**6)}", "value": random.randbytes(80).hex()} for _ in range(100))
    return "\n".join(map(json.dumps, lines)).encode()


def call(connection: http.client.HTTPConnection, method: str, path: str, body: bytes | None = None) -> bytes:
    connection.request(method, path, body, {"Authorization": "Bearer dev"})
    response = connection.getresponse()
    text = response.read()
    if response.status >= 300:
        raise OSError(f"{method} {path}: {response.status} {text!r}")
    return text

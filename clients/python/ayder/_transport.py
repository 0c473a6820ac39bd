"""Requests and event streams that go on through failures."""

import asyncio
import json
import logging
import random
import ssl
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field, replace
from time import monotonic, time
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from ._errors import ServerError, UnavailableError, UncertainError, refusal
from ._http import Server
from ._routes import Destination, Routes

PAUSE_MIN_SECONDS, PAUSE_MAX_SECONDS = 0.02, 1.0
POLL_SECONDS = 5  # A long poll waits this long, and cannot tell meanwhile that its server has gone silent.
HEARTBEAT_SECONDS = 15  # The server sends something this often on an idle stream.
CLEANUP_SECONDS = 5  # A consumer or worker that is stopping tries this long to tell the server.
KEY_SECONDS = 30 * 60  # This is half of the time for which a server remembers an idempotency key by default.
UPLOAD_BYTES_PER_SECOND_MIN = 64 << 10
RETRIED = (307, 429, 502, 503, 504)
WITHOUT_EFFECT = (
    "no_leader",
    "overloaded",
    "starting",
    "node_removed",
    "not_upgraded",
    "leader_without_tls",
    "cluster_unreachable",
    "routes_differ",
)
# After offset_gone a stream reconnects, to learn the earliest cursor.
STREAM_ENDINGS = {"unauthorized": 401, "forbidden": 403, "unknown_topic": 404, "storage_damaged": 500}

log = logging.getLogger("ayder")


@dataclass
class Call:
    method: str
    path: str
    query: Mapping[str, object] = field(default_factory=dict)  # None is left out.
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    wait: float = 0  # The server is expected to be silent for this long.
    idempotent: bool = True  # It may be sent again after an unknown outcome.
    write: bool = False  # The caller must hear of an unknown outcome.
    name: str = ""  # A topic or namespace in the body tells the cluster.


class Event(NamedTuple):
    name: Any
    data: Any
    cursor: str | None


def path_of(*segments: str | bytes) -> str:
    if not all(segments):
        raise ValueError("a name or key must not be empty")
    return "".join("/" + quote(segment, safe="") for segment in segments)


class Attempts:
    """Decides where a call is sent, and whether and when it is tried again."""

    def __init__(self, routes: Routes, call: Call, retry_for: float) -> None:
        self.cluster = routes.given  # The current attempt goes there.
        self.sent = False  # The current attempt may have reached the server.
        self.retry_after = 0.0
        self._routes, self._call, self._retry_for = routes, call, retry_for
        self._uncertain = False
        self._certain_at = time()  # The wall clock also runs while this machine sleeps.
        self._failures: dict[Server, str] = {}
        self.progressed()

    def progressed(self) -> None:
        self._deadline: float | None = None
        self._pause = PAUSE_MIN_SECONDS

    async def choose(self) -> Server:
        to = self._destination()
        self.cluster = to.way() if to else self._routes.given
        return await self.cluster.choose()

    def _destination(self) -> Destination | None:
        return self._routes.find(self._call.path, self._call.headers, self._call.name)

    async def failed(self, server: Server, error: OSError | ServerError) -> None:
        """Waits until the next attempt is due, or raises the call's error."""
        self._failures[server] = f"{server.url.geturl()}: {str(error) or 'no response in time'}"
        if isinstance(error, ServerError):
            again = error.status in RETRIED
            self._uncertain |= error.status >= 500 and error.status != 507 and error.code not in WITHOUT_EFFECT
            self._uncertain |= bool(error.details.get("uncertain"))  # A batch can be refused halfway with any code.
        else:
            again = len(self.cluster.servers) > 1 or not isinstance(error, ssl.SSLCertVerificationError)
            self._uncertain |= self.sent
        if again and not self.retry_after:
            self.cluster.failed(server)
            if to := self._destination():
                await to.failed(self._routes)
        self._deadline = self._deadline or monotonic() + self._retry_for
        pause = self.retry_after + self._pause * random.uniform(0.5, 1)
        if again and (self._call.idempotent or not self._uncertain) and monotonic() + pause < self._deadline:
            log.info("trying again: %s", self._failures[server])
            self.sent, self.retry_after, self._pause = False, 0, min(2 * self._pause, PAUSE_MAX_SECONDS)
            await asyncio.sleep(pause)
            if not (self._uncertain and self._call.write):
                self._certain_at = time()
            if time() - self._certain_at < KEY_SECONDS:
                return
        failures = "; ".join(self._failures.values())
        if self._uncertain and self._call.write:
            raise UncertainError(f"the write may or may not have taken effect: {failures}") from error
        if isinstance(error, ServerError) and not again:
            raise error
        raise UnavailableError(f"no server is available: {failures}") from error


class Transport:
    def __init__(self, routes: Routes, token: str, timeout: float, retry_for: float) -> None:
        self.routes = routes
        # Under --compat=c some refusals would have the status 200.
        self._headers = {"Ayder-Compat": "off"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._timeout, self._retry_for = timeout, retry_for

    async def do(self, call: Call) -> Any:
        """Returns the JSON of a successful response, or None if it is empty."""
        attempts = Attempts(self.routes, call, self._retry_for)
        while True:
            server = await attempts.choose()
            try:
                body = b"".join([piece async for piece in self._attempt(server, call, attempts)])
                return _decode(body, call)
            except (OSError, ServerError) as error:
                await attempts.failed(server, error)

    async def events(self, path: str, query: Mapping[str, object], cursor: str | None) -> AsyncGenerator[Event, None]:
        """Yields server-sent events without end, resuming after the last whole one."""
        # A follower that is cut off would keep the stream open and empty.
        call = Call("GET", path, {**query, "consistency": "leader"}, wait=HEARTBEAT_SECONDS)
        attempts = Attempts(self.routes, call, self._retry_for)
        first, resetting = cursor, False  # A reset that is interrupted has to start over.
        while True:
            server = await attempts.choose()
            cursor = first if resetting else cursor
            headers = {"Accept": "text/event-stream"} | ({"Last-Event-ID": cursor} if cursor else {})
            try:
                async with aclosing(_parse(self._attempt(server, replace(call, headers=headers), attempts))) as events:
                    async for fields in events:
                        data = json.loads(fields.get("data", "null"))
                        if fields.get("event") == "error":
                            raise ServerError(STREAM_ENDINGS.get(data["error"], 503), data)
                        if "retry" not in fields:  # A node without a leader sends that much too.
                            attempts.progressed()
                        cursor = fields.get("id", cursor)
                        if fields.get("event") in ("reset", "synced"):
                            resetting = fields["event"] == "reset"
                        if data is not None:
                            yield Event(fields.get("event"), data, cursor)
                raise ConnectionError("the stream has ended")
            except (OSError, ServerError) as error:
                await attempts.failed(server, error)

    async def _attempt(self, server: Server, call: Call, attempts: Attempts) -> AsyncGenerator[bytes, None]:
        """Sends a call once, and yields the body of a successful response."""
        query = urlencode({name: value for name, value in call.query.items() if value is not None}, quote_via=quote)
        target = f"{call.path}?{query}" if query else call.path
        wait, timeout = attempts.cluster.wait, self._timeout + len(call.body) / UPLOAD_BYTES_PER_SECOND_MIN
        with await wait(server, server.connect(), 0, self._timeout) as conn:
            attempts.sent = True
            sending = conn.send(call.method, target, {**self._headers, **call.headers}, call.body)
            head, problem = await wait(server, sending, call.wait, timeout), b""
            if b"ayder-cluster" in dict(head.headers):
                self.routes.learn_from(server, self._headers)
            while piece := await wait(server, conn.read(), call.wait, self._timeout):
                if head.status_code < 300:
                    yield piece
                else:
                    problem += piece
        # The Retry-After of a 503 is about one node, and is longer than an election.
        if head.status_code == 429 and (after := dict(head.headers).get(b"retry-after", b"")).isdigit():
            attempts.retry_after = int(after)
        if head.status_code >= 300:
            raise refusal(head.status_code, problem)


def _decode(body: bytes, call: Call) -> Any:
    try:
        return json.loads(body) if body else None
    except ValueError as error:
        if call.write:
            raise UncertainError("the write may or may not have taken effect: the response is not JSON") from error
        raise


async def _parse(pieces: AsyncGenerator[bytes, None]) -> AsyncGenerator[dict[str, str], None]:
    """Yields the fields of each event, as Ayder writes them: every field once, and no carriage returns."""
    rest = b""
    async with aclosing(pieces):
        async for piece in pieces:
            *events, rest = (rest + piece).split(b"\n\n")
            for event in events:
                lines = (line.partition(":") for line in event.decode().split("\n"))
                yield {name: value.strip() for name, _, value in lines}

"""Event streams that go on through failures."""

import json
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ._errors import ClosedError, ServerError
from ._http import Connection
from ._transport import Attempts, Budget, Call, Transport

HEARTBEAT_SECONDS = 15  # The server sends something this often on an idle stream.
# After offset_gone a stream reconnects, to learn the earliest cursor.
ENDINGS = {"unauthorized": 401, "forbidden": 403, "unknown_topic": 404, "storage_damaged": 500}


class Event(NamedTuple):
    name: Any
    data: Any
    cursor: str | None


class Stream[T]:
    """Server-sent events without end. After a failure it resumes behind the last whole one.

    An event that `convert` turns into None is left out.
    """

    def __init__(
        self,
        transport: Transport,
        path: str,
        query: Mapping[str, object],
        cursor: str | None,
        convert: Callable[[Event], Awaitable[T | None]],
    ) -> None:
        # A follower that is cut off would keep the stream open and empty.
        self._call = Call("GET", path, {**query, "consistency": "leader"}, wait=HEARTBEAT_SECONDS, budget=Budget())
        self._transport, self._attempts, self._convert = transport, Attempts(transport, self._call), convert
        self._first = self._cursor = cursor
        self._resetting = False  # A reset without an id has to start over if it is interrupted.
        self._conn: Connection | None = None
        self._whole: deque[bytes] = deque()
        self._rest = b""

    async def next(self) -> T | None:
        """Returns None once the client is closed."""
        self._transport.check_process()
        with suppress(ClosedError):
            while not self._transport.closing.is_set:
                try:
                    event = self._interpret(await self._receive())
                except (OSError, ServerError) as error:
                    await self.close()
                    await self._attempts.failed(error)
                else:
                    if event and (item := await self._convert(event)) is not None:
                        return item
        return None

    async def close(self) -> None:
        self._conn, self._whole, self._rest = None, deque(), b""
        self._attempts.disconnect()

    async def _receive(self) -> dict[str, str]:
        """Returns the fields of an event, as Ayder writes them: every field once, and no carriage returns."""
        if not self._conn:
            self._cursor = self._first if self._resetting else self._cursor
            resume = {"Last-Event-ID": self._cursor} if self._cursor else {}
            self._call.headers = {"Accept": "text/event-stream", **resume}
            self._conn = await self._attempts.send()
        while not self._whole:
            if not (piece := await self._conn.read()):
                raise ConnectionError("the stream has ended")
            *whole, self._rest = (self._rest + piece).split(b"\n\n")
            self._whole.extend(whole)
        lines = (line.partition(":") for line in self._whole.popleft().decode().split("\n"))
        return {name: value.strip() for name, _, value in lines}

    def _interpret(self, fields: dict[str, str]) -> Event | None:
        name, data = fields.get("event"), json.loads(fields.get("data", "null"))
        if name == "error":
            raise ServerError(ENDINGS.get(data["error"], 503), data)
        if "retry" not in fields:  # A node without a leader sends that much too.
            self._attempts.progressed()
        self._cursor = fields.get("id", self._cursor)
        if name in ("reset", "synced"):
            self._resetting = name == "reset" and "id" not in fields
        return None if data is None else Event(name, data, self._cursor)

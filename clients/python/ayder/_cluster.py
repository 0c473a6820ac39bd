"""Which server to ask, and when to stop waiting for it."""

import asyncio
from collections.abc import Awaitable
from time import monotonic
from typing import TypeVar

from ._errors import AyderError
from ._http import Server

OVERDUE_SECONDS = 0.3  # A server whose response is this late is asked whether it is alive.
PROBE_SECONDS = 1.0  # It has this long to say so.
SEARCH_EVERY_SECONDS = 10.0  # A client in use looks for the leader this often, since a follower forwards unnoticed.

T = TypeVar("T")


class Cluster:
    def __init__(self, servers: list[Server]) -> None:
        self.servers = servers
        self._current = servers[0]
        self._trusted = False
        self._closed = False
        self._searched_at = 0.0
        self._search: asyncio.Task[Server | None] | None = None
        self._checks: dict[Server, asyncio.Task[None]] = {}
        self._waits: dict[asyncio.Timeout, Server] = {}

    async def choose(self) -> Server:
        """Returns the leader, or else the servers in turn."""
        if self._closed:
            raise AyderError("the client is closed")
        if len(self.servers) > 1:
            if not self._trusted:
                await asyncio.wait([self._shared_search()])
            elif monotonic() - self._searched_at > SEARCH_EVERY_SECONDS:
                self._shared_search()
        return self._current

    def failed(self, server: Server) -> None:
        if server is self._current:
            self._current = self.servers[(self.servers.index(server) + 1) % len(self.servers)]
            self._trusted = False

    async def wait(self, server: Server, step: Awaitable[T], expected: float, timeout: float) -> T:
        """Awaits a step of a request, for at most `timeout` beyond the `expected` time.

        A slow server gets all that time. One that is silent and has been replaced does not.
        """
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle

        def overdue() -> None:
            nonlocal timer
            timer = loop.call_later(OVERDUE_SECONDS, overdue)
            if len(self.servers) > 1 and (server not in self._checks or self._checks[server].done()):
                self._checks[server] = loop.create_task(self._check(server))

        timer = loop.call_later(expected + OVERDUE_SECONDS, overdue)
        async with asyncio.timeout(expected + timeout) as limit:
            self._waits[limit] = server
            try:
                return await step
            except asyncio.CancelledError:  # Calls that end before they are overdue must leave a dead server too.
                self._searched_at = -SEARCH_EVERY_SECONDS
                raise
            finally:
                timer.cancel()
                del self._waits[limit]

    async def close(self) -> None:
        self._closed = True
        await cancel(*self._checks.values(), *([self._search] if self._search else []))
        for server in self.servers:
            server.disconnect()

    async def _check(self, server: Server) -> None:
        if await _probe(server) is None and await asyncio.shield(self._shared_search()) not in (None, server):
            server.disconnect()
            for limit, awaited in self._waits.items():
                if awaited is server and not limit.expired():
                    limit.reschedule(0)

    def _shared_search(self) -> asyncio.Task[Server | None]:
        if self._search is None or self._search.done():
            self._search = asyncio.create_task(self._find_leader())
        return self._search

    async def _find_leader(self) -> Server | None:
        probes = {server: asyncio.create_task(_probe(server)) for server in self.servers}
        try:
            for finished in asyncio.as_completed(probes.values()):
                if await finished:
                    self._current = next(s for s, probe in probes.items() if probe.done() and probe.result())
                    return self._current
            if probes[self._current].result() is None:  # Any node that answers holds requests during an election.
                self._current = next((s for s, probe in probes.items() if probe.result() is not None), self._current)
            return None
        finally:
            self._trusted, self._searched_at = True, monotonic()
            await cancel(*probes.values())


async def _probe(server: Server) -> bool | None:
    """Tells whether a server leads, or None if it does not answer."""
    try:
        status, _ = await server.get("/leader", {}, PROBE_SECONDS)
    except OSError:
        return None
    return status == 200


async def cancel(*tasks: asyncio.Task[object]) -> None:
    """Cancels tasks and waits for their end."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)

"""Which server to ask, and when to stop waiting for it."""

import math
from collections.abc import Awaitable, Callable
from functools import partial
from time import monotonic

from ._http import OVERDUE_SECONDS, Server
from ._io import IO, BackgroundTask, Signal

PROBE_SECONDS = 1.0  # A server has this long to say that it is alive.
ASK_SECONDS_MAX = 2 * PROBE_SECONDS  # Nobody waits longer for probes, which a name's resolution can hold up.
SEARCH_EVERY_SECONDS = 10.0  # A client in use looks for the leader this often, since a follower forwards unnoticed.


class Cluster:
    """Threads share it without a lock: the worst that a race does is to send a call to a follower, or probe twice."""

    def __init__(self, io: IO, servers: list[Server]) -> None:
        self.servers = servers
        self._io = io
        self._current = servers[0]
        self._leader: Server | None = None  # The last search has found it.
        self._trusted = False
        self._searched_at = -math.inf
        self._search = BackgroundTask(io)
        self._checks = {server: BackgroundTask(io) for server in servers}

    async def choose(self, stop: Signal, deadline: float) -> Server:
        """Returns the leader, or else the servers in turn."""
        if len(self.servers) > 1:
            if not self._trusted:
                await self._search_now(stop, deadline)
            elif monotonic() - self._searched_at > SEARCH_EVERY_SECONDS:
                self._search.start(0, self._find_leader)
        return self._current

    def failed(self, server: Server) -> None:
        if server is self._current:
            self._current = self.servers[(self.servers.index(server) + 1) % len(self.servers)]
            self._trusted = False

    def abandoned(self) -> None:
        """Calls that are cancelled before they are overdue must leave a dead server too."""
        self._searched_at = -math.inf

    def overdue(self, server: Server) -> None:
        """A slow server gets all the time of its calls. One that is silent and has been replaced does not."""
        if len(self.servers) > 1:
            self._checks[server].start(OVERDUE_SECONDS / 2, partial(self._check, server))

    def close_idle(self) -> None:
        for server in self.servers:
            server.close_idle()

    async def _check(self, server: Server) -> None:
        if await _probe(server) is None:
            await self._search_now(self._io.closed)
            if self._leader not in (None, server):
                server.disconnect()

    async def _search_now(self, stop: Signal, deadline: float = math.inf) -> None:
        self._search.start(0, self._find_leader)
        await self._search.wait(stop, min(ASK_SECONDS_MAX, deadline - monotonic()))

    async def _find_leader(self) -> None:
        self._leader = None
        leads = await ask_all(self._io, self.servers, _probe, enough=bool)
        self._leader = next((server for server in leads if leads[server]), None)
        if self._leader:
            self._current = self._leader
        elif leads.get(self._current) is None:  # Any node that answers holds requests during an election.
            self._current = next((server for server in leads if leads[server] is not None), self._current)
        self._trusted, self._searched_at = True, monotonic()


async def _probe(server: Server) -> bool | None:
    """Tells whether a server leads, or None if it does not answer."""
    try:
        status, _ = await server.get("/leader", {}, PROBE_SECONDS)
    except OSError:
        return None
    return status == 200


async def ask_all[T](
    io: IO, servers: list[Server], ask: Callable[[Server], Awaitable[T]], enough: Callable[[T], bool]
) -> dict[Server, T]:
    """Asks servers side by side, and returns the answers so far once one is enough or all have come."""

    async def ask_one(server: Server) -> None:
        answers[server] = await ask(server)
        if enough(answers[server]) or len(answers) == len(servers):
            done.set()

    answers: dict[Server, T] = {}
    done = Signal()
    for server in servers:
        BackgroundTask(io).start(0, partial(ask_one, server))
    await io.wait(done, io.closed, seconds=ASK_SECONDS_MAX)
    return answers.copy()

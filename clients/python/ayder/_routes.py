"""Which cluster has which names. Knowing that only saves a hop, since any server passes a call on."""

import asyncio
import json
import random
import re
import ssl
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from time import monotonic
from typing import Any
from urllib.parse import unquote

from ._cluster import PROBE_SECONDS, Cluster, cancel
from ._http import Server

ROUTES_EVERY_SECONDS = 5.0  # Routes are fetched, and a cluster in use is checked, at most this often.
RECHECK_SECONDS = 0.1  # Calls that fail have it checked this often.
STRANGERS_ERRORS = ("unauthorized", "not_found")
NAMED_PATH = re.compile(r"/(?:kv|broker/(?:topics|consume|queues))/([^/?]+)|/v1/stream/([^?]+)")


class Chore:
    """Work in the background that many calls may ask for."""

    def __init__(self) -> None:
        self._task: asyncio.Task[None] | None = None
        self._started_at = 0.0

    def start(self, every: float, work: Callable[[], Coroutine[None, None, None]]) -> asyncio.Task[None]:
        if self._task is None or (self._task.done() and monotonic() - self._started_at >= every):
            self._task, self._started_at = asyncio.create_task(work()), monotonic()
        return self._task

    async def close(self) -> None:
        if self._task:
            await cancel(self._task)


class Destination:
    """A cluster, with its own choice among the given servers, so that its failures move no other cluster's calls."""

    def __init__(self, name: str, own: list[Server], given: list[Server], headers: Mapping[str, str]) -> None:
        self._name, self._headers = name, headers
        self._own, self._relayed = Cluster(own), Cluster(given)
        self._reachable = False
        self._checking = Chore()
        self._checking.start(0, self._check)  # The given servers may be gone by the time of its first call.

    def way(self) -> Cluster:
        self._checking.start(ROUTES_EVERY_SECONDS, self._check)
        return self._own if self._reachable else self._relayed

    async def failed(self, routes: "Routes") -> None:
        """Reconsiders the way. A relayed call does not wait for URLs that may never answer."""
        check = self._checking.start(RECHECK_SECONDS, self._check)
        if self._reachable:
            routes.learn_from(random.choice(routes.given.servers), self._headers)  # Its nodes may have been replaced.
            await asyncio.wait([check])

    async def close(self) -> None:
        await asyncio.gather(self._checking.close(), self._own.close(), self._relayed.close())

    async def _check(self) -> None:
        """Behind NAT, a URL leads nowhere, or to another server. So every one is heard before any is used."""
        probes = [asyncio.create_task(_ask(server, self._headers, PROBE_SECONDS)) for server in self._own.servers]
        found = stranger = False
        try:
            for finished in asyncio.as_completed(probes):
                says = await finished
                found |= says.get("cluster") == self._name or (self._reachable and says.get("error") == "rate_limited")
                stranger |= says.get("cluster", self._name) != self._name or says.get("error") in STRANGERS_ERRORS
                if found and self._reachable:
                    break
            self._reachable = found and not stranger
        finally:
            await cancel(*probes)


class Routes:
    def __init__(self, given: list[Server], tls: ssl.SSLContext | None, learns: bool) -> None:
        self.given = Cluster(given)
        self._tls, self._learns = tls, learns
        self._prefixes: list[tuple[str, str]] = []  # Each comes before its own prefixes.
        self._by_name: dict[str, Destination] = {}
        self._all: dict[tuple[str, ...], Destination] = {}  # Calls may still use a cluster's former URLs.
        self._learning = Chore()

    def find(self, path: str, headers: Mapping[str, str], name: str) -> Destination | None:
        if not self._by_name:
            return None
        named, headers = NAMED_PATH.match(path), {header.lower(): value for header, value in headers.items()}
        name = unquote(named[1] or named[2]) if named else headers.get("ayder-topic", name)
        owner = next((cluster for prefix, cluster in self._prefixes if name and name.startswith(prefix)), "")
        return self._by_name.get(headers.get("ayder-cluster", owner))

    def learn_from(self, server: Server, headers: Mapping[str, str]) -> None:
        if self._learns:
            self._learning.start(ROUTES_EVERY_SECONDS, lambda: self._learn(server, headers))

    async def close(self) -> None:
        self._learns, self._by_name = False, {}
        await asyncio.gather(self._learning.close(), self.given.close(), *(to.close() for to in self._all.values()))

    async def _learn(self, server: Server, headers: Mapping[str, str]) -> None:
        says, given = await _ask(server, headers, ROUTES_EVERY_SECONDS), self.given.servers
        if "routes" not in says or not self._learns:
            return
        secure = any(s.url.scheme == "https" for s in given)
        self._prefixes, self._by_name = sorted(((r["prefix"], r["cluster"]) for r in says["routes"]), reverse=True), {}
        for listed in says["clusters"]:
            if urls := [url for url in listed["urls"] if url.startswith("https:") or not secure]:
                if (key := (listed["name"], *urls)) not in self._all:
                    self._all[key] = Destination(listed["name"], [Server(u, self._tls) for u in urls], given, headers)
                self._by_name[listed["name"]] = self._all[key]


async def _ask(server: Server, headers: Mapping[str, str], timeout: float) -> dict[str, Any]:
    """Returns a server's routes, its refusal, or nothing."""
    with suppress(OSError, ValueError, TypeError):
        return dict(json.loads((await server.get("/broker/routes", headers, timeout))[1]))
    return {}

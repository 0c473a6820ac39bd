"""Which cluster has which names. Knowing that only saves a hop, since any server passes a call on."""

import json
import random
import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from time import monotonic
from typing import Any
from urllib.parse import unquote

from ._cluster import ASK_SECONDS_MAX, PROBE_SECONDS, Cluster, ask_all
from ._http import Server
from ._io import IO, BackgroundTask, Signal

ROUTES_EVERY_SECONDS = 5.0  # Routes are fetched, and a cluster in use is checked, at most this often.
RECHECK_SECONDS = 0.1  # Calls that fail have it checked this often.
FOREIGN_ERRORS = ("unauthorized", "not_found")
NAMED_PATH = re.compile(r"/(?:kv|broker/(?:topics|consume|queues))/([^/?]+)|/v1/stream/([^?]+)")


class Destination:
    """A cluster, with its own choice among the given servers, so that its failures move no other cluster's calls."""

    def __init__(self, io: IO, name: str, own: list[Server], given: list[Server], headers: Mapping[str, str]) -> None:
        self._io, self._name, self._headers = io, name, headers
        self._listed, self._relayed = own, Cluster(io, given)
        self._known: set[Server] = set()  # These have answered with the cluster's name. No other gets a call.
        self._own = Cluster(io, own)
        self._reachable = False
        self._checking = BackgroundTask(io)
        self._checking.start(0, self._check)  # The given servers may be gone by the time of its first call.

    def way(self) -> Cluster:
        self._checking.start(ROUTES_EVERY_SECONDS, self._check)
        return self._own if self._reachable else self._relayed

    async def failed(self, routes: Routes, stop: Signal, deadline: float) -> None:
        """Reconsiders the way. A relayed call does not wait for URLs that may never answer."""
        self._checking.start(RECHECK_SECONDS, self._check)
        if self._reachable:
            routes.learn_from(random.choice(routes.given.servers), self._headers)  # Its nodes may have been replaced.
            await self._checking.wait(stop, min(ASK_SECONDS_MAX, deadline - monotonic()))

    def close_idle(self) -> None:
        for server in self._listed:
            server.close_idle()

    async def _check(self) -> None:
        """Behind NAT, a URL leads nowhere, or to another server. So every one is answers before any is used."""
        answers = await ask_all(
            self._io, self._listed, self._probe, lambda says: self._reachable and self._is_own(says)
        )
        if (known := [server for server in self._listed if server in self._known]) and known != self._own.servers:
            self._own = Cluster(self._io, known)
        self._reachable = any(map(self._is_own, answers.values())) and not any(map(self._is_foreign, answers.values()))

    async def _probe(self, server: Server) -> dict[str, Any]:
        says = await _ask(server, self._headers, PROBE_SECONDS)
        if self._is_foreign(says):
            self._known.discard(server)
        elif says.get("cluster") == self._name:
            self._known.add(server)
        return says

    def _is_own(self, says: dict[str, Any]) -> bool:
        return says.get("cluster") == self._name or (self._reachable and says.get("error") == "rate_limited")

    def _is_foreign(self, says: dict[str, Any]) -> bool:
        return says.get("cluster", self._name) != self._name or says.get("error") in FOREIGN_ERRORS


class Routes:
    def __init__(self, io: IO, given: list[Server], tls: ssl.SSLContext | None, learns: bool) -> None:
        self.given = Cluster(io, given)
        self._io, self._tls, self._learns = io, tls, learns
        self._prefixes: list[tuple[str, str]] = []  # Each comes before its own prefixes.
        self._by_name: dict[str, Destination] = {}
        self._all: dict[tuple[str, ...], Destination] = {}  # Calls may still use a cluster's former URLs.
        self._learning = BackgroundTask(io)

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

    def close_idle(self) -> None:
        self.given.close_idle()
        for destination in self._all.copy().values():
            destination.close_idle()

    async def _learn(self, server: Server, headers: Mapping[str, str]) -> None:
        says, given = await _ask(server, headers, ROUTES_EVERY_SECONDS), self.given.servers
        if "routes" not in says:
            return
        secure, by_name = any(s.url.scheme == "https" for s in given), {}
        for listed in says["clusters"]:
            if urls := [url for url in listed["urls"] if url.startswith("https:") or not secure]:
                if (key := (listed["name"], *urls)) not in self._all:
                    own = [Server(self._io, url, self._tls) for url in urls]
                    self._all[key] = Destination(self._io, listed["name"], own, given, headers)
                by_name[listed["name"]] = self._all[key]
        self._prefixes = sorted(((route["prefix"], route["cluster"]) for route in says["routes"]), reverse=True)
        self._by_name = by_name


async def _ask(server: Server, headers: Mapping[str, str], timeout: float) -> dict[str, Any]:
    """Returns a server's routes, its refusal, or nothing."""
    with suppress(OSError, ValueError, TypeError):
        return dict(json.loads((await server.get("/broker/routes", headers, timeout))[1]))
    return {}

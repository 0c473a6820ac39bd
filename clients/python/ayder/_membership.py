"""Joins a group, keeps the session alive, and leaves."""

import json
import logging
import math
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from fnmatch import fnmatchcase
from time import monotonic
from typing import Any, Literal, NamedTuple
from urllib.parse import quote

from ._errors import AyderError, ServerError, log
from ._io import Changes, Signal
from ._pages import Place, place_of
from ._resets import OnReset
from ._transport import Budget, Call, Transport, path_of
from ._values import to_ms

Start = Literal["earliest", "latest"] | datetime


@dataclass(frozen=True)
class Pattern:
    """Stands for all topics that match and that the token may read, as in `consume(Pattern("orders.*"), group)`.

    A star is any run of characters. A new topic is read from its first message, even if it was created between two
    runs: `start` counts only while the group has no offset in any of them. Topics that end in ".dead" never match.
    """

    glob: str


def names_in(topics: str | Sequence[str] | Pattern) -> list[str]:
    if isinstance(topics, Pattern):
        return []
    return [topics] if isinstance(topics, str) else list(topics)


@dataclass(frozen=True, kw_only=True)
class Group:
    """What a program has asked for."""

    name: str
    topics: Sequence[str]
    session: float
    member: str | None
    start: Start
    until_end: bool
    auto_commit: bool
    on_reset: OnReset | None
    auto_done: bool
    max_unfinished: int
    hand_over: float
    pattern: str | None = None
    commit_each_page: bool = False
    batches: bool = False
    size: int = 1
    wait: float = 0
    idle_timeout: float | None = None

    def __post_init__(self) -> None:
        path_of(self.name)
        if not isinstance(self.start, datetime) and self.start not in ("earliest", "latest"):
            raise ValueError(f'start must be "earliest", "latest" or a datetime, not {self.start!r}')
        if not isinstance(self.size, int) or self.size < 1 or self.wait < 0:
            raise ValueError("size must be a whole number of at least 1, and wait must not be negative")
        if self.idle_timeout is not None and not self.idle_timeout > 0:
            raise ValueError("idle_timeout must be above 0")
        if not (self.max_unfinished >= 1 and self.hand_over >= 0):
            raise ValueError("max_unfinished must be at least 1, and hand_over must not be negative")
        if self.commit_each_page and not self.auto_done:
            raise ValueError("without auto_done, max_unfinished and not commit_each_page limits what a crash repeats")

    def reads(self, topic: str) -> bool:
        if self.pattern is None:
            return topic in self.topics
        included, *excluded = self.pattern.split(",-")
        return fnmatchcase(topic, included) and not any(fnmatchcase(topic, glob) for glob in [*excluded, "*.dead"])


class GroupPartition(NamedTuple):
    """A row of a group's description."""

    place: Place
    end: int
    committed: int  # Deleted messages count as committed.
    handled: int  # Here they do not.


def _partition_of(row: Any) -> GroupPartition:
    committed = row["next_offset"] - row["lag"]
    handled = committed if committed > row.get("earliest_offset", 0) else row.get("committed_offset") or 0
    return GroupPartition(place_of(row), row["next_offset"], committed, handled)


class Membership:
    """The loop and the heartbeats both write `_renewed_at` and `_generation`, each with one assignment.

    So an old heartbeat may overwrite what a newer one has found out. That costs only another, or a page that ends late.
    """

    def __init__(self, transport: Transport, group: Group, stop: Signal, changes: Changes) -> None:
        self.id = group.member or os.urandom(16).hex()  # An id of its own makes a join safe to repeat.
        self.joined = False  # It has joined at least once, and has not left.
        self.budget = Budget()
        self._transport, self._group, self._stop, self._changes = transport, group, stop, changes
        self._path = path_of("broker", "groups", group.name)
        # The group lives in its topics' cluster.
        home = group.topics[0] if group.topics else group.pattern
        self._headers = {"Ayder-Topic": quote(home)} if home else {}
        if group.pattern is not None:
            self._headers["Ayder-Assignment"] = "changes"  # A topic that comes or goes then ends no series.
        self._renewed_at = -math.inf  # The server has answered a request that was sent then, and counts from later.
        self._generation: float = 0  # A heartbeat has shown it since the feed has begun.

    def call(self, verb: str, fields: Mapping[str, object] | None = None) -> Call:
        """Returns a call of the group, which is a POST if it has fields."""
        method, body = ("GET", b"") if fields is None else ("POST", json.dumps(fields).encode())
        return Call(method, self._path + verb, body=body, headers=self._headers, stop=self._stop, budget=self.budget)

    async def join(self) -> int:
        """Returns the generation."""
        group = self._group
        fields: dict[str, object] = {"topics": group.topics, "session_ms": to_ms(group.session)}
        if group.pattern is not None:
            fields["pattern"] = group.pattern
        # A topic that has appeared since the first join has only new messages.
        if (start := group.start) != "earliest" and not self.joined:
            fields["start"] = start if isinstance(start, str) else {"ts_ms": max(0, round(start.timestamp() * 1000))}
        generation = await self._renew("/join", fields)
        self.joined = True
        return generation

    async def leave(self, left: Signal, deadline: float) -> None:
        """If this fails, the end of the session does the same."""
        self.joined = False
        with suppress(AyderError):
            await self._transport.do(replace(self.call("/leave", {"member": self.id}), stop=left, deadline=deadline))

    async def keep_alive(self, left: Signal) -> None:
        session = self._group.session
        while not await self._transport.io.wait(left, seconds=session / 4):
            try:
                if self.joined:
                    # Its failures do not use the budget, since the caller may be busy until the outage is over.
                    await self._heartbeat(stop=left, deadline=monotonic() + session / 2, budget=None)
                    self.budget.failing_since = None
            except AyderError, ValueError, TypeError, KeyError:  # A proxy's page may be anything, or empty.
                self._renewed_at = -math.inf  # So `confirm` finds out what is wrong.

    async def confirm(self) -> None:
        """The heartbeats are late if the caller computes without letting them run, or if they fail."""
        if monotonic() - self._renewed_at > self._group.session / 3:
            await self._heartbeat()

    def changed_since(self, generation: int) -> bool:
        """Tells whether a heartbeat has shown a later rebalance, or the end of the session."""
        return self._generation > generation

    def forget_changes(self) -> None:
        """Is for a member that is about to poll, and learns of them that way."""
        self._generation = 0

    async def describe(self, **how: Any) -> list[GroupPartition]:
        """Returns the group's partitions in the member's topics."""
        call = replace(self.call(""), query={"whole_topics": 1, "consistency": "leader"}, **how)
        group = await self._transport.do(call)
        if group["truncated"]:
            raise AyderError(f"the group {self._group.name} has too many partitions for until_end")
        return [_partition_of(p) for p in group["partitions"] if self._group.reads(p["topic"])]

    async def _heartbeat(self, **how: Any) -> None:
        """It names no generation, so it gives up no partition that the program may be handling."""
        try:
            self._generation = await self._renew("/heartbeat", {}, **how)
        except ServerError as error:
            if error.code == "unknown_member":
                self._generation = math.inf
            raise
        finally:
            self._changes.notify()

    async def _renew(self, verb: str, fields: Mapping[str, object], **how: Any) -> int:
        """Returns the generation. Of a heartbeat, that is the last in which partitions may have moved, if it tells."""
        sent_at = monotonic()
        state = await self._transport.do(replace(self.call(verb, {"member": self.id, **fields}), **how))
        generation, self._renewed_at = int(state["rebalanced" if "rebalanced" in state else "generation"]), sent_at
        if state.get("warning") and not self.joined:
            log(logging.WARNING, "group %s: %s", self._group.name, state["warning"])
        return generation

"""Tells a reader when it does not go on where it was."""

import logging
import math
import threading
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from inspect import isawaitable
from typing import Any

from ._errors import ServerError, log, old_server
from ._pages import NO_OFFSET, Offset, Page, Place
from ._progress import Progress
from ._transport import Call, Transport, path_of
from ._values import Reset

OnReset = Callable[[Reset], object]

SKIPS = ("deleted", "repaired")  # After these, the offsets that the reader has had keep their meaning.


def resets_in(fields: Mapping[str, Any]) -> list[Reset]:
    """Reads those of a page, an event or a refusal."""
    return [Reset(r["topic"], r["partition"], r["reason"], r["from"], r["to"]) for r in fields.get("resets") or ()]


async def tell_reset(reset: Reset, on_reset: OnReset | None, reader: str) -> None:
    log(logging.WARNING, "%s: %s", reader, reset)
    if on_reset and isawaitable(result := on_reset(reset)):
        await result


async def check_offset(transport: Transport, topic: str, partition: int, at: Offset, **how: Any) -> Reset | None:
    if not at.history:
        return None
    query = {"offset": at.offset, "history": at.history, "limit": 1, "consistency": "leader"}
    try:
        await transport.do(
            Call("GET", path_of("broker", "consume", topic, "ayder-client", str(partition)), query, **how)
        )
    except ServerError as error:
        if error.code == "diverged":
            return resets_in(error.details)[0]
        if error.code == "unknown_parameter":
            raise old_server(error) from error
        if error.code != "offset_gone":
            raise
    return None


@dataclass
class PartitionState:
    committed: Offset = NO_OFFSET  # This is the group's highest offset that the member knows of.
    read: Offset = NO_OFFSET  # The last page has ended here.
    rejoined: bool = False  # The member has joined since that page.
    skipped_to: int = 0  # Losses up to here are reported.
    went_back: bool = False  # That is reported, and no page has come since.


class Resets:
    """Reports each reset of a member's partitions once, also across joins. Any thread may use it."""

    def __init__(self, transport: Transport, progress: Progress, group: str, on_reset: OnReset | None) -> None:
        self._transport, self._progress, self._group, self._on_reset = transport, progress, group, on_reset
        self._lock = threading.RLock()  # This is for the states, and is never held during a wait.
        self._partitions = defaultdict[Place, PartitionState](PartitionState)

    def knows(self, place: Place) -> bool:
        """Tells whether a page has had a partition of that name."""
        return place in self._partitions

    def note_join(self) -> None:
        with self._lock:
            for state in self._partitions.values():
                state.rejoined = True

    def note_commit(self, place: Place, at: Offset) -> None:
        with self._lock:
            if at.offset > self._partitions[place].committed.offset:
                self._partitions[place].committed = at

    async def report_in(self, refusal: ServerError) -> None:
        """Reports the resets of a refusal. If that is of a commit, the loop may have gone on since it was sent."""
        for reset in resets_in(refusal.details):
            yielded = 0 if reset.reason in SKIPS else self._progress.yielded_in((reset.topic, reset.partition))
            await self._report(replace(reset, from_offset=max(reset.from_offset, yielded)))

    async def report_page(self, page: Page, **how: Any) -> None:
        """Reports the resets that a page names or shows. Progress beyond the page's beginning is forgotten."""
        if not page.continues or page.added:  # A series only goes forward.
            firsts = {part.place: part.first for part in page.parts if not page.continues or part.place in page.added}
            for place, first in firsts.items():
                await self._check_beginning(place, first, **how)
            self._progress.forget(lambda at: firsts.get(at.place, math.inf) < max(at.committed, at.read.offset))
        with self._lock:
            for part in page.parts:
                state = self._partitions[part.place]
                state.read = part.end
                state.rejoined = state.went_back = False
                self.note_commit(part.place, Offset(part.committed, part.end.history))
        for reset in resets_in(page.fields):
            await self._report(reset)

    async def _report(self, reset: Reset) -> None:
        """The server repeats a loss until the group has committed beyond it."""
        place, from_offset = (reset.topic, reset.partition), reset.from_offset
        with self._lock:
            state = self._partitions[place]
            if reset.reason in SKIPS and reset.to_offset > state.skipped_to:
                from_offset, state.skipped_to = max(from_offset, state.skipped_to), reset.to_offset
            elif reset.reason not in SKIPS and not state.went_back:
                self._partitions[place] = PartitionState(went_back=True)
            else:
                return
        await tell_reset(replace(reset, from_offset=from_offset), self._on_reset, f"group {self._group}")

    async def _check_beginning(self, place: Place, first: int, **how: Any) -> None:
        """Reports a page that begins below the group's offset, or below a lost offset of an earlier membership.

        The server cannot: it hears of no position if all is committed, and judges none of an unknown member.
        """
        with self._lock:
            state = self._partitions[place]
            committed = state.committed
            was = state.read if state.rejoined and state.read.offset > committed.offset else committed
        if first >= was.offset:
            return
        try:
            reset = await check_offset(self._transport, *place, was, **how)
        except ServerError:
            reset = None
        if reset or first < committed.offset:
            await self._report(reset or Reset(*place, "rewound", committed.offset, first))

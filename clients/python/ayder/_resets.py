"""Tells a reader when it does not go on where it was."""

import logging
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from inspect import isawaitable
from typing import Any

from ._errors import ServerError, log
from ._pages import NO_OFFSET, Offset, Page, Place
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
        if error.code not in ("offset_gone", "unknown_parameter"):  # An older server knows no histories.
            raise
    return None


@dataclass
class PartitionState:
    committed: Offset = NO_OFFSET  # This is the group's highest offset that the member knows of.
    read: Offset = NO_OFFSET  # The last page has ended here.
    rejoined: bool = False  # The member has joined since that page.
    skipped_to: int = 0  # Losses up to here are reported.
    went_back: bool = False  # That is reported, and no page has come since.


class GroupResets:
    """Reports each reset of a member's partitions once, also across joins."""

    def __init__(self, transport: Transport, group: str, on_reset: OnReset | None) -> None:
        self._transport, self._group, self._on_reset = transport, group, on_reset
        self._partitions = defaultdict[Place, PartitionState](PartitionState)

    def note_commit(self, place: Place, at: Offset) -> None:
        if at.offset > self._partitions[place].committed.offset:
            self._partitions[place].committed = at

    async def report(self, resets: list[Reset]) -> None:
        """The server repeats a loss until the group has committed beyond it."""
        for reset in resets:
            state = self._partitions[reset.topic, reset.partition]
            from_offset = reset.from_offset
            if reset.reason in SKIPS and reset.to_offset > state.skipped_to:
                from_offset, state.skipped_to = max(from_offset, state.skipped_to), reset.to_offset
            elif reset.reason not in SKIPS and not state.went_back:
                self._partitions[reset.topic, reset.partition] = PartitionState(went_back=True)
            else:
                continue
            await tell_reset(replace(reset, from_offset=from_offset), self._on_reset, f"group {self._group}")

    def note_join(self) -> None:
        for state in self._partitions.values():
            state.rejoined = True

    async def note_page(self, page: Page, **how: Any) -> None:
        """Reports the resets that a page names or shows."""
        for part in page.parts:
            await self._check_beginning(part.place, part.first, **how)
            state = self._partitions[part.place]
            state.read = part.end
            state.rejoined = state.went_back = False
            self.note_commit(part.place, Offset(part.committed, part.end.history))
        await self.report(resets_in(page.fields))

    async def _check_beginning(self, place: Place, first: int, **how: Any) -> None:
        """Reports a page that begins below the group's offset, or below a lost offset of an earlier membership.

        The server cannot: it hears of no position if all is committed, and judges none of an unknown member.
        """
        state = self._partitions[place]
        was = state.read if state.rejoined and state.read.offset > state.committed.offset else state.committed
        if first >= was.offset:
            return
        try:
            reset = await check_offset(self._transport, *place, was, **how)
        except ServerError:
            reset = None
        if reset or first < state.committed.offset:
            await self.report([reset or Reset(*place, "rewound", state.committed.offset, first)])

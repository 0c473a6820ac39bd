"""A member of a consumer group."""

import json
import logging
import math
import os
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from time import monotonic
from typing import Any, Generic, Literal, TypeVar
from urllib.parse import quote

from ._errors import AyderError, ClosedError, ServerError, log
from ._io import Signal, Task
from ._resets import GroupResets, Offset, OnReset, resets_in
from ._transport import CLEANUP_SECONDS, POLL_SECONDS, Budget, Call, Transport, path_of
from ._values import Record, record_fields, to_ms

PARTITIONS_LOST = (
    "fenced",
    "diverged",
    "unknown_member",
    "unknown_group",
    "unknown_topic",
    "unknown_partition",
    "unknown_field",  # A server that was downgraded refuses histories.
)
PAGE_MESSAGES, PAGE_MESSAGES_MAX = 100, 1000
PAGE_BYTES_MIN, PAGE_BYTES_FIRST, PAGE_BYTES_MAX = 8 << 10, 32 << 10, 1 << 20
END_POLL_SECONDS = 0.2  # A member that waits for others to reach the end asks this often.

Start = Literal["earliest", "latest"] | datetime
Offsets = dict[tuple[str, int], Offset]  # Its keys are a topic and a partition.
T = TypeVar("T")


@dataclass(frozen=True)
class Subscription:
    """What a program has asked for."""

    topics: str | Sequence[str]
    group: str
    session: float
    member: str | None
    start: Start
    until_end: bool
    auto_commit: bool
    on_reset: OnReset | None
    size: int = 1
    wait: float = 0
    page_size: int | None = PAGE_MESSAGES  # With None, a page is what a batch still lacks.


@dataclass
class Page:
    messages: deque[Any] = field(default_factory=deque)  # These have not been yielded yet.
    ends: Offsets = field(default_factory=dict)  # Each of the member's partitions is read up to here.
    revoked: list[tuple[str, int]] = field(default_factory=list)  # The next poll hands these over.
    truncated: bool = True
    polled: bool = False  # A page that was cut short, or dropped, says nothing about the partitions.


class Member(Generic[T]):
    """One caller at a time asks for `next`. Any other may commit or close meanwhile."""

    def __init__(self, transport: Transport, subscription: Subscription, convert: Callable[[list[Record]], T]) -> None:
        if not isinstance(subscription.size, int) or subscription.size < 1 or subscription.wait < 0:
            raise ValueError("size must be a whole number of at least 1, and wait must not be negative")
        self._transport, self._subscription, self._convert, self._budget = transport, subscription, convert, Budget()
        self._topics = [subscription.topics] if isinstance(subscription.topics, str) else list(subscription.topics)
        self._path = path_of("broker", "groups", subscription.group)
        # The group lives in its topics' cluster.
        self._headers = {"Ayder-Topic": quote(self._topics[0])} if self._topics else {}
        self._id = subscription.member or os.urandom(16).hex()  # An id of its own makes a join safe to repeat.
        self._start = _start_field(subscription.start)
        self._topics_without_offset = set[str]()  # The group may have no offset in these topics.

        self._joined = False
        self._generation = self._newest_generation = 0  # It acts on the first, and has heard of the second.
        self._renewed_at = -math.inf  # The server has answered a request that was sent then, and counts from later.
        self._heartbeats: Task | None = None
        self._page, self._page_bytes = Page(), PAGE_BYTES_FIRST
        self._current: Offsets = {}  # This is what was yielded last, unless it is committed.
        self._handled: Offsets = {}  # This is what was yielded before that, unless it is committed.
        self._committed_ends: dict[tuple[str, int], int] = {}
        self._resets = GroupResets(transport, subscription.group, subscription.on_reset)
        self._refusal: ServerError | None = None  # The next commit() owes the program this.
        self._end_offsets: dict[tuple[str, int], int] | None = None  # until_end reads up to here.

        self._stop, self._left = Signal(), Signal()
        self._leaving = threading.Lock()  # Whoever gets it first leaves, and it is never released.

    async def next(self) -> T | None:
        """Takes what it has yielded as handled, and returns more, or None at the end."""
        self._transport.check_process()
        if not self._stop.is_set:
            self._handled.update(self._current)
            self._current = {}
        while not self._stop.is_set:
            try:
                records = await self._collect()
            except ClosedError:
                break
            except ServerError as error:
                if error.code not in PARTITIONS_LOST:
                    raise
                self._forget(list(self._handled), error)
                log(logging.INFO, "joining the group %s again: %s", self._subscription.group, error)
                self._joined = False
            else:
                return self._convert(records) if records else None
        return None

    async def commit(self) -> None:
        self._transport.check_process()
        refusal, self._refusal = self._refusal, None
        try:
            await self._commit(self._handled | self._current, stop=self._transport.closing)
        except ServerError as error:
            if error.code in PARTITIONS_LOST:
                self._handled, self._current, self._joined = {}, {}, False
            raise
        if refusal:
            raise refusal

    async def close(self) -> None:
        self._stop.set()
        if not self._heartbeats or self._transport.pid != os.getpid():
            return
        if not self._leaving.acquire(blocking=False):
            await self._transport.io.wait(self._left, seconds=CLEANUP_SECONDS)
            return
        try:
            await self._leave()
        finally:
            self._transport.closing.forget(self._stop.set)
            self._transport.loops.discard(self)
            self._left.set()

    async def _collect(self) -> list[Record]:
        """Returns the next batch, or nothing at the end."""
        if not self._joined:
            await self._join()
        elif self._page.messages and (self._page.revoked or self._newest_generation > self._generation):
            self._page = Page(revoked=self._page.revoked)  # Other members wait for this one's next poll.
        records: list[Record] = []
        reached: Offsets = {}
        due = math.inf
        while True:
            while self._page.messages and len(records) < self._subscription.size:
                fields = self._page.messages.popleft()
                place = fields["topic"], fields["partition"]
                history = self._page.ends[place].history
                records.append(Record(history=history, **record_fields(fields["topic"], fields)))
                reached[place] = Offset(fields["offset"] + 1, history)
            if records:
                due = min(due, monotonic() + self._subscription.wait)
                if (
                    len(records) == self._subscription.size
                    or monotonic() >= due
                    or self._page.revoked
                    or self._has_read_own()
                ):
                    break
            else:
                await self._commit_page()
                if await self._is_at_end():
                    return []
            if not await self._poll(reached, self._subscription.size - len(records), due):
                break
        # The heartbeats are late if the caller computes without letting them run, or if they fail.
        if monotonic() - self._renewed_at > self._subscription.session / 3:
            await self._heartbeat()
        self._current = reached
        return records

    async def _join(self) -> None:
        if not self._heartbeats:
            self._heartbeats = self._transport.io.start(self._keep_alive)
            self._transport.loops.add(self)
            self._transport.closing.listen(self._stop.set)
        self._page, self._committed_ends = Page(), {}
        self._mark_topics_without_offset(self._handled)
        fields = {"topics": self._topics, "session_ms": to_ms(self._subscription.session), **self._start}
        sent_at = monotonic()
        try:
            joined = await self._transport.do(self._call("join", fields))
        except ServerError as error:
            if error.code == "unknown_field" and self._start:
                raise AyderError("start needs a server of version 0.4.0 or newer") from error
            raise
        self._generation = self._newest_generation = joined["generation"]
        self._start, self._renewed_at = {}, sent_at
        self._joined = True
        self._resets.note_join()
        if self._subscription.until_end and self._end_offsets is None:
            partitions = await self._describe()
            await self._heartbeat()  # They are whole only if it was a member then.
            self._end_offsets = {_topic_partition(p): p["next_offset"] for p in partitions if p["lag"]}

    async def _poll(self, reached: Offsets, lacking: int, due: float) -> bool:
        """Fetches a page that goes on behind all that is not committed. Returns False if the server cannot."""
        message = "the partition has gone to another member"
        self._forget(self._page.revoked, ServerError(409, {"error": "fenced", "message": message}))
        sent_at, longest = monotonic(), END_POLL_SECONDS if self._subscription.until_end else POLL_SECONDS
        wait = max(0, min(longest, self._subscription.session / 3, due - sent_at))
        query = {
            "member": self._id,
            "generation": self._generation,
            "wait_ms": to_ms(wait),
            "limit": self._subscription.page_size or min(lacking, PAGE_MESSAGES_MAX),
            "max_bytes": self._page_bytes,
        }
        held = self._handled | reached
        method, body = ("POST", json.dumps({"offsets": _offset_list(held)}).encode()) if held else ("GET", b"")
        call = replace(self._call("poll"), method=method, query=query, body=body, wait=wait, fetches=True)
        try:
            page = await self._transport.do(call)
        except ServerError as error:
            await self._resets.report(resets_in(error.details))
            if error.status != 405 or not held:
                raise
            if reached:
                return False
            raise AyderError("reading on without a commit needs a server of version 0.4.0 or newer") from error
        self._fit_pages(call.received_bytes, call.received_seconds)
        if page["generation"] != self._generation:
            self._mark_topics_without_offset(held)
        self._generation, self._renewed_at = page["generation"], max(self._renewed_at, sent_at)
        ends = {_topic_partition(p): Offset(p["next_offset"], p.get("history")) for p in page["partitions"]}
        revoked = list(map(_topic_partition, page["revoked"]))
        self._page = Page(revoked=revoked)  # If the commit fails, the messages are fetched again.
        await self._resets.note_page(page, stop=self._stop, budget=self._budget)
        await self._commit_first_offsets(page["messages"], ends)
        self._page = Page(deque(page["messages"]), ends, revoked, page["truncated"], polled=True)
        return True

    def _mark_topics_without_offset(self, held: Offsets) -> None:
        """A topic may have been made anew, unless it has read on there. A commit there would cover what it holds."""
        if self._subscription.start != "earliest":
            self._topics_without_offset |= set(self._topics) - {topic for topic, _ in held}

    async def _commit_first_offsets(self, messages: list[Any], ends: Offsets) -> None:
        """In a topic that has appeared since the join, the next run's start would skip a first message that fails."""
        for fields in messages:
            if fields["topic"] in self._topics_without_offset:
                place = _topic_partition(fields)
                await self._commit({place: Offset(fields["offset"], ends[place].history)})
                self._topics_without_offset.remove(fields["topic"])

    def _fit_pages(self, size: int, seconds: float) -> None:
        """Heartbeats share the line with the pages, so one page may only take a part of the session."""
        if size >= self._page_bytes / 2:
            fitting = size / max(seconds, 1e-6) * min(self._subscription.session / 4, 1)
            self._page_bytes = int(max(PAGE_BYTES_MIN, min(fitting, 4 * self._page_bytes, PAGE_BYTES_MAX)))

    def _has_read_own(self) -> bool:
        """Tells whether the page, once it is yielded, reaches the end offsets in all of this member's partitions."""
        page, goal = self._page, self._end_offsets
        if goal is None or not page.polled or page.revoked:
            return False
        return not page.truncated or all(end.offset >= goal.get(place, 0) for place, end in page.ends.items())

    async def _is_at_end(self) -> bool:
        if not self._end_offsets:
            return self._end_offsets is not None
        if not self._has_read_own():
            return False
        others = {place: end for place, end in self._end_offsets.items() if place not in self._page.ends}
        # Members that commit only after their loops would wait for each other.
        if not others or self._handled:
            return True
        partitions = await self._describe()
        committed = {_topic_partition(p): p["next_offset"] - p["lag"] for p in partitions}
        lagging = [_topic_partition(p) for p in partitions if p["lag"]]  # A restore may have moved an end back.
        if all(committed[place] >= others.get(place, 0) for place in lagging):
            return True
        # All its messages are committed, so only deleted ones are left. No manual commit covers those, and others wait.
        ends = self._page.ends
        await self._commit({place: end for place, end in ends.items() if end.offset > committed.get(place, 0)})
        return False

    async def _describe(self) -> list[Any]:
        query = {"whole_topics": 1, "consistency": "leader"}
        group = await self._transport.do(replace(self._call(""), method="GET", path=self._path, query=query, body=b""))
        if group["truncated"]:
            raise AyderError(f"the group {self._subscription.group} has too many partitions for until_end")
        return [p for p in group["partitions"] if p["topic"] in self._topics]

    async def _keep_alive(self) -> None:
        session = self._subscription.session
        pause = session / 4
        while not await self._transport.io.wait(self._left, seconds=pause):
            try:
                if self._joined:
                    # Its failures do not use the budget, since the caller may be busy until the outage is over.
                    beat = await self._heartbeat(stop=self._left, deadline=monotonic() + session / 2, budget=None)
                    pause, self._budget.failing_since = min(beat, session / 4), None
            except (AyderError, ValueError, TypeError, KeyError):  # A proxy's page may be anything, or empty.
                self._renewed_at = -math.inf  # So the caller finds out what is wrong, before it gets another message.

    async def _heartbeat(self, **how: Any) -> float:
        """Returns the time until the next. It names no generation, so it hands over no partition that is in use."""
        sent_at = monotonic()
        state = await self._transport.do(replace(self._call("heartbeat"), **how))
        self._renewed_at, self._newest_generation = max(self._renewed_at, sent_at), state["generation"]
        return float(state["heartbeat_ms"]) / 1000

    async def _commit_page(self) -> None:
        """A page can end beyond its last message, as in a compacted topic."""
        if self._subscription.auto_commit:
            ends = self._page.ends
            moved = {place: end for place, end in ends.items() if end.offset != self._committed_ends.get(place, 0)}
            await self._commit(self._handled | moved)
            self._committed_ends = {place: end.offset for place, end in ends.items()} or self._committed_ends

    async def _commit(self, offsets: Offsets, **how: Any) -> None:
        if not offsets:
            return
        call = self._call("commit", {"generation": self._generation, "offsets": _offset_list(offsets)})
        if self._left.is_set:  # The loop has ended. No commit moves a group back, so this harms no other member.
            call.body = json.dumps({"offsets": _offset_list(offsets)}).encode()
        try:
            await self._transport.do(replace(call, **how))
        except ServerError as error:
            await self._resets.report(resets_in(error.details))
            raise
        for place, committed in offsets.items():
            self._resets.note_commit(place, committed)
            for held in (self._handled, self._current):
                if held.get(place, committed).offset <= committed.offset:
                    held.pop(place, None)

    def _forget(self, places: list[tuple[str, int]], why: ServerError) -> None:
        if lost := [f"{topic}/{number}" for topic, number in places if self._handled.pop((topic, number), None)]:
            message = "group %s: handled messages of %s were not committed, and will come again: %s"
            log(logging.WARNING, message, self._subscription.group, ", ".join(lost), why)
            self._refusal = None if self._subscription.auto_commit else why

    async def _leave(self) -> None:
        """If this fails, the session runs out and the uncommitted messages come again."""
        deadline = monotonic() + CLEANUP_SECONDS
        try:
            if self._subscription.auto_commit:
                await self._commit(self._handled.copy(), stop=self._left, deadline=deadline)
        except AyderError as error:
            message = "group %s: the last commit was not confirmed, so handled messages may come again: %s"
            log(logging.WARNING, message, self._subscription.group, error)
        with suppress(AyderError):
            await self._transport.do(replace(self._call("leave"), stop=self._left, deadline=deadline))

    def _call(self, verb: str, fields: Mapping[str, object] | None = None) -> Call:
        body = json.dumps({"member": self._id, **(fields or {})}).encode()
        path = f"{self._path}/{verb}"
        return Call("POST", path, body=body, headers=self._headers, stop=self._stop, budget=self._budget)


def _start_field(start: Start) -> dict[str, object]:
    if isinstance(start, datetime):
        return {"start": {"ts_ms": max(0, round(start.timestamp() * 1000))}}
    if start not in ("earliest", "latest"):
        raise ValueError(f'start must be "earliest", "latest" or a datetime, not {start!r}')
    return {"start": start} if start == "latest" else {}


def _topic_partition(fields: Any) -> tuple[str, int]:
    return fields["topic"], fields["partition"]


def _offset_list(offsets: Offsets) -> list[dict[str, object]]:
    return [
        {"topic": topic, "partition": number, "offset": offset, **({"history": history} if history else {})}
        for (topic, number), (offset, history) in offsets.items()
    ]

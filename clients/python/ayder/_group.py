"""A member of a consumer group."""

import json
import logging
import math
import os
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from time import monotonic
from typing import Any, Generic, Literal, TypeVar
from urllib.parse import quote

from ._errors import AyderError, ClosedError, ServerError, log
from ._io import Signal, Task
from ._pages import NO_OFFSET, Deadline, Offset, Offsets, Page, Place, empty_page, offset_list, place_of
from ._polls import Poll, Poller
from ._progress import Progress
from ._resets import GroupResets, OnReset, resets_in
from ._transport import CLEANUP_SECONDS, POLL_SECONDS, Budget, Call, Request, Transport, path_of
from ._values import to_ms

PARTITIONS_LOST = (
    "fenced",
    "diverged",
    "unknown_member",
    "unknown_group",
    "unknown_topic",
    "unknown_partition",
    "unknown_field",  # A server that was downgraded refuses histories.
)
END_POLL_SECONDS = 0.2  # A member that waits for others to reach the end asks this often.

Start = Literal["earliest", "latest"] | datetime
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


class Member(ABC, Generic[T]):
    """One caller at a time asks for `next`. Any other may commit or close meanwhile."""

    def __init__(self, transport: Transport, subscription: Subscription) -> None:
        self.deadline = Deadline(-math.inf)  # A loop that takes records from a page by itself then asks for `next`.
        self._transport, self._subscription, self._budget = transport, subscription, Budget()
        self._topics = [subscription.topics] if isinstance(subscription.topics, str) else list(subscription.topics)
        self._path = path_of("broker", "groups", subscription.group)
        # The group lives in its topics' cluster.
        self._headers = {"Ayder-Topic": quote(self._topics[0])} if self._topics else {}
        self._id = subscription.member or os.urandom(16).hex()  # An id of its own makes a join safe to repeat.
        self._start = _start_field(subscription.start)
        self._topics_without_offset = set[str]()  # The group may have no offset in these topics.

        self._stop, self._left = Signal(), Signal()
        self._interrupt = Signal()  # This ends a poll, at the stop or when the loop has to repeat a commit.
        self._leaving = threading.Lock()  # Whoever gets it first leaves, and it is never released.

        self._joined = False
        self._generation = self._newest_generation = 0  # It acts on the first, and has heard of the second.
        self._renewed_at = -math.inf  # The server has answered a request that was sent then, and counts from later.
        self._heartbeats: Task | None = None
        self._poller = Poller(transport, self._call("poll"), self._id, subscription.session, self._budget)
        self._page = empty_page()
        self._skips: Offsets = {}  # The page ends here, beyond its messages.
        self._revoked: list[Place] = []  # The next poll hands these over.
        self._read: Offsets = {}  # Each of the member's partitions is read up to here, unless a page was dropped.
        self._progress = Progress()  # It is replaced when the partitions are lost, so a late commit confirms nothing.
        self._resets = GroupResets(transport, subscription.group, subscription.on_reset)
        self._refusal: ServerError | None = None  # The next commit() owes the program this.
        self._end_offsets: dict[Place, int] | None = None  # until_end reads up to here.
        self._unfinished: set[Place] | None = None  # Its own partitions that are not read so far, if it knows them.

    async def next(self) -> T | None:
        """Takes what it has yielded as handled, and returns more, or None at the end."""
        self._transport.check_process()
        if not self._stop.is_set:
            self._progress.finish()
        while not self._stop.is_set:
            try:
                await self._prepare()
                return await self._collect()
            except ClosedError:
                if not self._interrupt.is_set:
                    break
            except ServerError as error:
                if error.code not in PARTITIONS_LOST:
                    raise
                self._forget(list(self._progress.handled()), error)
                log(logging.INFO, "joining the group %s again: %s", self._subscription.group, error)
                self._lose_partitions()
        return None

    async def commit(self) -> None:
        self._transport.check_process()
        refusal, self._refusal = self._refusal, None
        try:
            await self._commit(self._progress.yielded(), self._transport.closing)
        except ServerError as error:
            if error.code in PARTITIONS_LOST:
                self._lose_partitions()
            raise
        if refusal:
            raise refusal

    async def close(self) -> None:
        self._end_loop()
        if not self._heartbeats or self._transport.pid != os.getpid():
            return
        self._poller.drop_ahead()
        if not self._leaving.acquire(blocking=False):
            await self._transport.io.wait(self._left, seconds=CLEANUP_SECONDS)
            return
        try:
            await self._leave()
        finally:
            self._transport.closing.forget(self._end_loop)
            self._transport.loops.discard(self)
            self._left.set()

    @abstractmethod
    async def _collect(self) -> T | None:
        """Returns what the loop gets next, or None at the end."""

    def _end_loop(self) -> None:
        self._stop.set()
        self._interrupt_loop()

    def _interrupt_loop(self) -> None:
        self._interrupt.set()
        self.deadline.at = -math.inf

    def _lose_partitions(self) -> None:
        self._joined, self._progress = False, Progress()
        self.deadline.at = -math.inf

    def _allow_until(self, time: float) -> None:
        """Other threads change the state first and `deadline` second, so this does the reverse."""
        self.deadline.at = time
        if self._interrupt.is_set or not self._joined or self._is_rebalancing():
            self.deadline.at = -math.inf

    def _is_rebalancing(self) -> bool:
        return bool(self._revoked) or self._newest_generation > self._generation

    async def _prepare(self) -> None:
        """Acts on what has happened since the last step."""
        if self._interrupt.is_set:
            self._interrupt = Signal()
            if self._stop.is_set:
                raise ClosedError("the consumer is closed")
            self._poller.drop_ahead()
            await self._commit_handled()
        if not self._joined:
            await self._join()
        elif self._is_rebalancing():  # Other members wait for this one's next poll.
            self._progress.add(self._take_skips())
            self._drop_page()

    def _drop_page(self) -> None:
        self._page, self._skips = empty_page(), {}
        self._read, self._unfinished = {}, None
        self._poller.restart()

    def _start_tasks(self) -> None:
        self._heartbeats = self._transport.io.start(self._keep_alive)
        self._transport.loops.add(self)
        self._transport.closing.listen(self._end_loop)

    async def _join(self) -> None:
        if not self._heartbeats:
            self._start_tasks()
        self._drop_page()
        self._revoked = []
        self._mark_topics_without_offset({})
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
            self._end_offsets = {place_of(p): p["next_offset"] for p in partitions if p["lag"]}

    async def _poll(self, reached: Offsets, limit: int, due: float) -> None:
        """Fetches the page behind what is handled and `reached`. After a refusal that is no error, there is none."""
        if self._revoked:
            await self._commit_handled()
            await self._learn_commits(set(self._revoked))
            message = "the partition has gone to another member"
            self._forget(self._revoked, ServerError(409, {"error": "fenced", "message": message}))
            self._revoked = []
            self._poller.restart()
        if not self._poller.reading_on.works and self._progress.has_handled():
            raise AyderError("reading on without a commit needs a server of version 0.4.0 or newer")
        wait = max(0, min(self._longest_wait(), due - monotonic()))
        poll = Poll(self._generation, lambda: self._progress.handled() | reached, limit, wait, self._interrupt)
        try:
            answer = await self._poller.fetch(poll)
        except ServerError as error:
            await self._resets.report(resets_in(error.details))
            raise
        if answer:
            self._renewed_at = max(self._renewed_at, answer.sent_at)
            await self._accept(answer.page, answer.whole, reached)
            if answer.page.fields["truncated"]:
                await self._poll_ahead(reached, limit, 0)

    async def _learn_commits(self, places: set[Place]) -> None:
        """The program may have committed with `op.commit`. If the request fails, the records count as not committed."""
        if not places.isdisjoint(self._progress.handled()):
            with suppress(AyderError):
                asked = [p for p in await self._describe() if place_of(p) in places]
                self._progress.confirm({place_of(p): Offset(p["next_offset"] - p["lag"], None) for p in asked})

    async def _poll_ahead(self, reached: Offsets, limit: int, wait: float) -> None:
        """It never names a generation that revokes something, since the loop may still use those partitions."""

        def held() -> Offsets:
            return self._progress.handled() | reached | self._page.between(0, self._page.size) | self._skips

        if not self._is_rebalancing() and not self._has_read_own():
            await self._poller.send_ahead(Poll(self._generation, held, limit, wait, self._interrupt))

    def _longest_wait(self) -> float:
        return min(END_POLL_SECONDS if self._subscription.until_end else POLL_SECONDS, self._subscription.session / 3)

    async def _accept(self, page: Page, whole: bool, reached: Offsets) -> None:
        """Makes a page the one to yield from. Unless it is whole, this costs nothing for partitions without news."""
        if page.fields["generation"] != self._generation:
            self._mark_topics_without_offset(self._progress.handled() | reached)
        self._generation = page.fields["generation"]
        self._revoked = list(map(place_of, page.fields.get("revoked", ())))
        try:
            await self._resets.note_page(page, stop=self._stop, budget=self._budget)
            await self._commit_first_offsets(page)
        except BaseException:
            self._drop_page()  # So its messages are fetched again.
            raise
        self._page = page
        self._skips = {
            part.place: part.end
            for part in page.parts
            if part.skips and part.end.offset > max(part.committed, self._read.get(part.place, NO_OFFSET).offset)
        }
        ends = {part.place: part.end for part in page.parts}
        if whole:
            self._read = {}
        self._read.update(ends)
        if (goal := self._end_offsets) is not None:
            unfinished = set[Place]() if whole or not page.fields["truncated"] else self._unfinished or set()
            unfinished.difference_update(ends)
            if page.fields["truncated"]:
                unfinished.update(place for place, end in ends.items() if end.offset < goal.get(place, 0))
            self._unfinished = unfinished

    def _take_skips(self) -> Offsets:
        """Returns the page's ends beyond its messages, once all of those are taken. No manual commit covers them."""
        if self._page.taken < self._page.size:
            return {}
        skips, self._skips = self._skips, {}
        return skips if self._subscription.auto_commit else {}

    def _mark_topics_without_offset(self, held: Offsets) -> None:
        """A topic may have been made anew, unless it has read on there. A commit there would cover what it holds."""
        if self._subscription.start != "earliest":
            self._topics_without_offset |= set(self._topics) - {topic for topic, _ in held}

    async def _commit_first_offsets(self, page: Page) -> None:
        """In a topic that has appeared since the join, the next run's start would skip a first message that fails."""
        for part in page.parts if self._topics_without_offset else ():
            if part.messages and (topic := part.place[0]) in self._topics_without_offset:
                await self._commit({part.place: Offset(part.first, part.end.history)}, self._stop)
                self._topics_without_offset.remove(topic)

    def _has_read_own(self) -> bool:
        """Tells whether the page, once it is yielded, reaches the end offsets in all of this member's partitions."""
        return self._unfinished is not None and not self._unfinished and not self._revoked

    async def _is_at_end(self) -> bool:
        if not self._end_offsets:
            return self._end_offsets is not None
        if not self._has_read_own():
            return False
        await self._commit_handled()
        others = {place: end for place, end in self._end_offsets.items() if place not in self._read}
        # Members that commit only after their loops would wait for each other.
        if not others or self._progress.has_handled():
            return True
        partitions = await self._describe()
        committed = {place_of(p): p["next_offset"] - p["lag"] for p in partitions}
        lagging = [place_of(p) for p in partitions if p["lag"]]  # A restore may have moved an end back.
        if all(committed[place] >= others.get(place, 0) for place in lagging):
            return True
        # All its messages are committed, so only deleted ones are left. No manual commit covers those, and others wait.
        beyond = {place: end for place, end in self._read.items() if end.offset > committed.get(place, 0)}
        await self._commit(beyond, self._stop)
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
        if self._is_rebalancing():
            self.deadline.at = -math.inf
        return float(state["heartbeat_ms"]) / 1000

    async def _renew_session(self) -> None:
        """The heartbeats are late if the caller computes without letting them run, or if they fail."""
        if monotonic() - self._renewed_at > self._subscription.session / 3:
            await self._heartbeat()

    async def _commit_handled(self) -> None:
        if self._subscription.auto_commit:
            await self._commit(self._progress.handled(), self._stop)

    async def _commit(
        self, offsets: Offsets, stop: Signal, deadline: float = math.inf, meanwhile: Callable[[], None] | None = None
    ) -> None:
        """`meanwhile` runs while the server writes, if there is something to commit."""
        if not offsets:
            return
        progress, request = self._progress, self._commit_request(offsets, stop, deadline)
        try:
            if meanwhile:
                await request.send()
                meanwhile()
            await request.decoded()
        except ServerError as error:
            await self._resets.report(resets_in(error.details))
            raise
        finally:
            request.abandon()
        self._confirm(progress, offsets)

    def _commit_request(
        self, offsets: Offsets, stop: Signal, deadline: float = math.inf, linger_ms: int | None = None
    ) -> Request:
        call = self._call("commit", {"generation": self._generation, "offsets": offset_list(offsets)})
        call.stop, call.deadline = stop, deadline
        if linger_ms:
            call.query, call.wait = {"linger_ms": linger_ms}, linger_ms / 1000
        elif self._left.is_set:  # The loop has ended. No commit moves a group back, so this harms no other member.
            call.body = json.dumps({"offsets": offset_list(offsets)}).encode()
        return Request(self._transport, call)

    def _confirm(self, progress: Progress, offsets: Offsets) -> None:
        if progress is self._progress:
            for place, committed in offsets.items():
                self._resets.note_commit(place, committed)
            progress.confirm(offsets)

    def _forget(self, places: list[Place], why: ServerError) -> None:
        if lost := [f"{topic}/{number}" for topic, number in self._progress.forget(places)]:
            message = "group %s: handled messages of %s were not committed, and will come again: %s"
            log(logging.WARNING, message, self._subscription.group, ", ".join(lost), why)
            self._refusal = None if self._subscription.auto_commit else why

    async def _leave(self) -> None:
        """If this fails, the session runs out and the uncommitted messages come again."""
        deadline = monotonic() + CLEANUP_SECONDS
        try:
            if self._subscription.auto_commit:
                await self._commit(self._progress.handled(), self._left, deadline)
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

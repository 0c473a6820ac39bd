"""A member of a consumer group, with the states and events of docs/decisions/0042-one-member.md."""

import asyncio
import logging
import math
import os
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from itertools import islice
from time import monotonic
from typing import Any
from weakref import WeakSet

from ._classify import is_outage
from ._committer import Committer
from ._ends import Ends
from ._errors import AyderError, ClosedError, ServerError, log
from ._feed import Feed
from ._io import Changes, Signal
from ._loops import Loop
from ._membership import Group, Membership
from ._pace import BINARY_PAGE_MESSAGES, Pace
from ._pages import Deadline, Offset, Offsets, Page, Place, offset_list
from ._progress import Progress
from ._resets import Resets
from ._transport import CLEANUP_SECONDS, POLL_SECONDS, WARN_SECONDS, Call, Transport
from ._values import Record, to_ms

PARTITIONS_LOST = ("fenced", "diverged", "unknown_member", "unknown_group", "unknown_topic", "unknown_partition")
STEP_SECONDS = 0.01  # A loop yields records for this long without asking its member.
COMMITTED_PAGE_MESSAGES = 100  # A page that is committed as a whole is short, because a crash repeats it.

Items = Iterable[Any]  # They are records or batches, of which the loop's body gets one after another.


class Member:
    """One membership, from the first join to the leave. It serves one loop at a time.

    Only `next` changes its state. Other threads, tasks and signal handlers leave it a notice, and then interrupt it.
    They may also commit and leave, which needs only the parts that are for any thread.
    """

    def __init__(self, transport: Transport, group: Group, loop: Loop) -> None:
        self._transport, self._io, self._group = transport, transport.io, group

        # These parts are for any thread.
        self._stop, self._left = Signal(), Signal()
        self._unwanted = Signal()  # The program has dropped the consumer.
        self._failed = Signal()  # It has called `fail`.
        self._changes = Changes(transport.io)
        self._membership = Membership(transport, group, self._stop, self._changes)
        self._progress = Progress(manual=not group.auto_done)
        self._resets = Resets(transport, self._progress, group.name, group.on_reset)
        self._committer = Committer(transport, self._progress, self._resets, self._commit_call)
        self._leaving = threading.Lock()  # Whoever gets it first leaves, and it is never released.

        self._lock = threading.RLock()  # This is for changing the notices, and is never held during a wait.
        self._failure: BaseException | None = None  # It comes from `fail`.
        self._failure_told = False  # The loop has raised one or is over, so any other is only a warning.
        self._lost: ServerError | None = None  # The program's commit has shown that it has to join again.
        self._refusal: ServerError | None = None  # The program's next commit owes it this.

        self._turn = threading.Lock()  # Its holder owns the rest, and nobody waits for it.
        self.loop = loop  # It has asked last.
        self._interrupt = Signal()  # This ends any wait of the loop. Others set it after their notice.
        most = COMMITTED_PAGE_MESSAGES if group.commit_each_page else BINARY_PAGE_MESSAGES
        self._feed = Feed(transport, Pace(group.session, group.size, most))
        self._ends = Ends(self._membership)
        self._started = self._joined = False
        self._generation = 0  # A poll with it hands over what it has revoked. Commits read it too.
        self._has_offset = set[str]()  # The group is known to have an offset in these topics, or this pattern.
        self._page: Page | None = None  # Its records are being taken.
        self._open: list[Record] = []  # This batch is filling.
        self._due_at = self._paused_at = 0.0
        self._idle_at = math.inf  # An empty batch is due then. The first wait for a page after each yield sets it.
        self._in_body = False  # The program has got a record or batch, which is accepted when it asks again.
        self.has_yielded = False  # It has, since it began or last went back.
        self._goes_back = False  # It reads from the group's offsets next.
        self._revoked = set[Place]()  # The next poll hands these over.
        self._settles_since = math.inf  # The wait for unfinished records outlasts the requests that timeouts cancel.
        self._at_own_ends = False  # It is, once the page is yielded.
        self._at_end = False

    # The loop

    async def next(self, loop: Loop) -> Items | None:
        """Accepts what the program has had, and returns more. It leaves at the end, or after an error."""
        try:
            items = await self._next(loop)
        except asyncio.CancelledError:
            self._interrupt_loop()  # The feed may be in the middle of a response.
            raise
        except BaseException:
            await self.close()
            raise
        if not items and self._at_end:
            await self.fetch_commits()
        if not items and (self.is_ending() or self.is_finished()):
            await self.close()
        return items

    async def _next(self, loop: Loop) -> Items | None:
        if not self._turn.acquire(blocking=False):  # `close` has it.
            self._raise_failure()
            return None
        try:
            if loop is not self.loop:
                self.loop.at, self.loop = -math.inf, loop
                self._committer.soon()
            self._accept()
            if monotonic() - self._paused_at > STEP_SECONDS:
                await self._io.pause()
                self._paused_at = monotonic()
            items = await self._run(loop)
            self._in_body, self._idle_at = True, math.inf
            self.has_yielded = True
            return items
        finally:
            self._turn.release()

    def _raise_failure(self) -> None:
        if self._failure is not None:
            self._failure_told = True
            raise self._failure

    async def _run(self, loop: Loop) -> Items | None:
        while True:
            if self._interrupt.is_set:
                self._interrupt = Signal()
                self._drop()
            self._raise_failure()
            if self._stop.is_set or self._at_end:
                return None
            try:
                if items := await self._step(loop):
                    return items
            except ClosedError:
                if not self._interrupt.is_set:
                    raise
            except ServerError as refusal:
                await self._resets.report_in(refusal)
                if refusal.code not in PARTITIONS_LOST:
                    raise
                self._lose_partitions(refusal)

    async def _step(self, loop: Loop) -> Items | None:
        """Acts on the most urgent event."""
        if self._lost:
            raise self._lost
        if is_outage(failure := self._committer.failure):
            await self._flush()  # If the outage was while the program worked, the server may be back.
        elif failure:
            raise failure
        if not self._joined:
            await self._join()
        if self._goes_back:
            await self._repeat_unfinished()
            return None
        if self._group.batches and self._group.auto_done:
            await self._flush(fills=True)
        if len(self._open) == self._group.size:
            return await self._yield_open()
        if self._page:
            return await self._yield_page(self._page, loop)
        settles = self._revoked or self._at_own_ends
        if self._open and (settles or (self._feed.idle and monotonic() >= self._due_at)):
            return await self._yield_open()
        if self._revoked:
            await self._hand_over()
        elif self._at_own_ends:
            await self._stop_with_others()
        elif not await self._take_page() and monotonic() >= self._batch_due_at():
            return await self._yield_open() if self._open else [[]]
        return None

    def _batch_due_at(self) -> float:
        return self._due_at if self._open else self._idle_at

    def _accept(self) -> None:
        """Drops what is not read if another member or another partition may be waiting."""
        if not self._in_body or self.is_ending():
            return
        self._progress.accept()
        self._in_body = False
        self._committer.soon()
        if self._group_changed() or (self._page and self._feed.is_stale(self._page)):
            self._drop()

    def _drop(self) -> None:
        """The feed then begins after what is read."""
        if self._page:
            self._feed.handled(self._page)
            self._page, self._at_own_ends = None, False
        self._feed.drop()

    def _group_changed(self) -> bool:
        return self._membership.changed_since(self._generation)

    def _warn(self, message: str, *args: object) -> None:
        log(logging.WARNING, "group %s: " + message, self._group.name, *args)

    # Joining

    async def _join(self) -> None:
        if not self._started:
            self._start_tasks()
        self._generation = await self._membership.join()
        self._joined, self._has_offset = True, set()
        self._resets.note_join()

    def _start_tasks(self) -> None:
        group, self._started = self._group, True
        _members.add(self)
        self._transport.loops.add(self)
        self._transport.closing.listen(self._end)
        self._io.start(partial(self._membership.keep_alive, self._left))
        self._io.start(self._leave_without_loop)
        if group.auto_commit and not (group.auto_done and (group.batches or group.commit_each_page)):
            self._io.start(partial(self._committer.run, self._left, self._interrupt_loop, self._is_between_loops))

    def _is_between_loops(self) -> bool:
        """A loop was left with a record, so the program may be working on what an islice has collected."""
        return self._group.auto_done and self._in_body and self.loop.ended.is_set and not self.loop.of_next

    def _lose_partitions(self, cause: ServerError) -> None:
        log(logging.INFO, "joining the group %s again: %s", self._group.name, cause)
        repeats, self._joined = self._forget(), False
        with self._lock:
            told, self._lost = self._lost is not None, None
        self._report_repeats(repeats, cause, told)

    def _forget(self) -> Iterable[Place]:
        """Drops all that the member holds, so that it reads from the group's offsets. Returns where that repeats."""
        self._drop()
        repeats = self._progress.forget(lambda _: True)
        self._committer.note_join()
        self._open, self._revoked, self._settles_since = [], set(), math.inf
        self._at_own_ends = self._goes_back = False
        return repeats

    def _report_repeats(self, places: Iterable[Place], cause: ServerError, told: bool = False) -> None:
        """Unless a commit has told the program already, its next one does."""
        if names := ", ".join(f"{topic}/{number}" for topic, number in places):
            self._warn("handled messages of %s were not committed, and will come again: %s", names, cause)
            with self._lock:
                self._refusal = None if told or self._group.auto_commit else _copy(cause)

    # Reading

    async def _take_page(self) -> bool:
        """Tells whether one has come before the open batch was due."""
        if self._group.commit_each_page:
            await self._flush()
        if self._feed.idle:
            if self._group.until_end:
                await self._ends.find()
            await self._begin_feed()
        # A connection times each wait separately, so short waits alone would never notice a silent server.
        if self._group.idle_timeout and not self._feed.is_overdue():
            self._idle_at = min(self._idle_at, monotonic() + self._group.idle_timeout)
        try:
            page = await self._feed.take(self._batch_due_at())
        except ServerError as refusal:
            self._feed.drop()
            if refusal.code != "page_unknown":
                raise
            return False
        if page:
            await self._handle_page(page)
        return bool(page)

    async def _begin_feed(self) -> None:
        """Reads on after all that the member has. The feed goes on by itself, unless a poll would hand over."""

        def following(page: Page) -> Call | None:
            in_series = page.token and (page.generation == generation or self._group.pattern) and not page.revoked
            return self._poll(page.token, page.generation, ahead) if in_series and (page.truncated or ahead) else None

        generation, wait = self._generation, min(POLL_SECONDS, self._group.session / 3)
        ahead = 0 if self._group.commit_each_page else wait  # A stream would make a page of each message.
        if self._group.until_end:
            wait, ahead = self._ends.wait, 0
        if self._feed.token:
            first = self._poll(self._feed.token, generation, wait)
        else:
            first = self._poll("start", generation, wait, self._progress.beyond_commit("read"))
        self._membership.forget_changes()
        await self._feed.begin(first, following)

    def _poll(self, after: str | None, generation: int, wait: float, read: Offsets | None = None) -> Call:
        call = self._membership.call("/poll", {"offsets": offset_list(read)} if read else None)
        call.query = {"member": self._membership.id, "generation": generation, "wait_ms": to_ms(wait), "after": after}
        call.wait, call.stop, call.fetches = wait, self._interrupt, True
        return call

    async def _handle_page(self, page: Page) -> None:
        if page.added:
            self._forget_recreated(page)
        await self._resets.report_page(page, stop=self._stop, budget=self._membership.budget)
        if page.generation != self._generation:
            await self._enter_generation(page)
        if page.revoked:  # Its messages are read again, and the new owner need not wait for them.
            self._revoked = page.revoked
            self._feed.drop()
            return
        if self._group.start != "earliest":
            await self._commit_first_offsets(page)
        self._page, self._at_own_ends = page, self._group.until_end and self._ends.reached(page)

    def _forget_recreated(self, page: Page) -> None:
        """Drops the progress in deleted topics whose names the page adds again, and a commit that may have some."""
        if again := set(filter(self._resets.knows, page.added)):
            self._progress.forget(lambda at: at.place in again)
            self._committer.note_join()
            self._committer.soon()

    async def _enter_generation(self, page: Page) -> None:
        """Forgets the partitions that are all committed, because each may now be another of the same name."""
        if not page.continues:  # Within a series, topics have only come or gone, and that needs no commit.
            await self._flush()
            self._has_offset = set()
        self._generation = page.generation
        self._progress.forget(lambda at: at.read.offset <= at.committed)
        held = self._progress.beyond_commit("read")  # A commit would cover those.
        self._has_offset |= {self._group.pattern or topic for topic, _ in held}

    async def _commit_first_offsets(self, page: Page) -> None:
        """In a topic that has appeared since the join, the next run's start would skip a first message that fails."""
        for part in page.parts:
            if part.messages and (topic := self._group.pattern or part.place[0]) not in self._has_offset:
                await self._committer.commit({part.place: Offset(part.first, part.end.history)}, self._stop)
                self._has_offset.add(topic)

    # Yielding

    async def _yield_page(self, page: Page, loop: Loop) -> Items | None:
        """Yields records of the page, moves them into the open batch, or ends the page."""
        if not page.left:
            self._note_page_ends(page)
            self._feed.handled(page)
            self._page = None
        elif self._group.auto_done and not self._group.batches:
            await self._membership.confirm()
            loop.at = -math.inf
            if page.taken:  # A page's first record does not wait for the committer to be woken.
                loop.at = monotonic() + STEP_SECONDS
                self._committer.soon(busy_until=loop.at)
            if self._interrupt.is_set:  # Others set this first and the deadline second, so this does the reverse.
                return None
            self._progress.follow(page)
            return page.take(loop)
        elif self._open or await self._await_room():
            self._fill_batch()
        else:
            self._drop()
        return None

    async def _await_room(self) -> bool:
        """Waits until another record or batch may be unfinished. It gives up if the group changes, or at a notice."""

        def has_room() -> bool:
            return self._progress.has_room(self._group.size, self._group.max_unfinished)

        def is_over() -> bool:
            return has_room() or self._group_changed() or self._interrupt.is_set

        while not await self._changes.wait(is_over, monotonic() + WARN_SECONDS):
            self._warn("the loop waits, because max_unfinished records follow one that has had neither done nor fail")
        return has_room() and not self._interrupt.is_set

    def _fill_batch(self) -> None:
        if (page := self._page) and page.left:
            if not self._open:
                self._due_at = monotonic() + self._group.wait
            start, count = page.taken, min(self._group.size - len(self._open), page.left)
            records = list(islice(page.take(Deadline(math.inf)), count))
            self._progress.read(page.between(start, page.taken), records)
            self._open += records
            if not page.left:  # So the batch's commit covers them.
                self._note_page_ends(page)

    def _note_page_ends(self, page: Page) -> None:
        """Counts deleted messages after a page's last as read, or the group would seem to lag for ever."""
        for part in page.parts:
            if self._progress.note_end(part.place, part.end if self._group.auto_commit else None, part.committed):
                self._committer.soon()

    async def _yield_open(self) -> Items | None:
        await self._membership.confirm()
        if self._interrupt.is_set:
            return None
        records, self._open = self._open, []
        self._progress.note_yield()
        return [records] if self._group.batches else records

    # Handing over

    async def _hand_over(self) -> None:
        """Finishes with the partitions that the next poll gives up."""
        if not await self._settle(self._revoked):
            return
        repeats = self._progress.forget(lambda at: at.place in self._revoked)
        self._revoked = set()
        if repeats:  # The program may have used `op.commit`, which a series shows only with the next message.
            with suppress(AyderError):  # Those messages then count as not committed.
                for place, _, committed, _ in await self._membership.describe():
                    if committed >= repeats.get(place, math.inf):
                        del repeats[place]
        moved = {"error": "fenced", "message": "the partition has gone to another member"}
        self._report_repeats(repeats, ServerError(409, moved))

    async def _settle(self, places: set[Place] | None) -> bool:
        """Waits for the records of some partitions or of all, and commits. It gives up at a notice."""
        self._settles_since = min(self._settles_since, monotonic())
        await self._await_records(places, self._settles_since, self._group.hand_over, lambda: self._interrupt.is_set)
        if self._interrupt.is_set:
            return False
        self._settles_since = math.inf
        await self._flush()
        return True

    async def _await_records(
        self, places: set[Place] | None, since: float, seconds: float, gives_up: Callable[[], bool]
    ) -> None:
        await self._changes.wait(lambda: gives_up() or not self._progress.awaited(places), since + seconds)
        if not gives_up() and (awaited := self._progress.awaited(places)):
            message = "a record of %s/%d is not done after %g s, so it and those after it may be repeated"
            self._warn(message, *awaited[0], seconds)
            self._progress.abandon(awaited)

    async def _flush(self, fills: bool = False) -> None:
        """Is the automatic commit that the loop waits for. With `fills`, the next batch fills meanwhile."""
        if self._group.auto_commit:
            done = self._progress.beyond_commit("done")
            await self._committer.commit(done, self._stop, meanwhile=self._fill_batch if fills else None)

    def _commit_call(self, offsets: Offsets) -> Call:
        fields: dict[str, object] = {"offsets": offset_list(offsets)}
        # After the loop only histories are checked. No commit moves back another's.
        if self._membership.joined and not self._at_end:
            fields |= {"member": self._membership.id, "generation": self._generation}
        return self._membership.call("/commit", fields)

    async def _stop_with_others(self) -> None:
        """Stops once the others are at their ends too. One that has yet to commit does not wait, or two might."""
        if not await self._settle(None):
            return
        self._at_own_ends = False
        if not self._progress.beyond_commit("yielded"):
            gaps = await self._ends.check_others()
            if self._ends.others_left:
                await self._committer.commit(gaps, self._stop)
                return
        self._at_end = True

    # From one loop to the next

    def unfinished(self) -> dict[Place, int]:
        """Without automatic commits, the program may have undone all since its last, as in a transaction."""
        return self._progress.unfinished(done_counts=self._group.auto_commit or not self._group.auto_done)

    async def fetch_commits(self) -> None:
        """Asks whether the program has committed what is unfinished, as it can with an atomic write of any client."""
        if self._stop.is_set or not self.unfinished():
            return
        try:
            for partition in await self._membership.describe(deadline=monotonic() + CLEANUP_SECONDS, budget=None):
                self._progress.note_commit(partition.place, partition.handled)
        except AyderError:  # The page has older offsets, which still show whether the program gets on.
            for part in self._page.parts if self._page else ():
                self._progress.note_commit(part.place, part.committed)

    def go_back(self) -> None:
        """Has the next request commit what is done, and repeat the rest."""
        self.loop.at = -math.inf
        self._progress.follow(None)
        self._goes_back = True
        self._in_body = self._at_end = self.has_yielded = False

    async def _repeat_unfinished(self) -> None:
        """If all becomes done during the wait, it reads on, because the program may have yet to commit that."""
        if not await self._settle(None):
            return
        if self._group.auto_done or self.unfinished():
            self._forget()
        elif not self._open:
            self._progress.accept()
        self._goes_back = False

    def is_ending(self) -> bool:
        return self._stop.is_set or self._failure is not None

    def is_finished(self) -> bool:
        """At its end, it keeps its partitions while the program may be working on what is not committed."""
        return self._at_end and not self._progress.beyond_commit("yielded")

    async def _leave_without_loop(self) -> None:
        """Leaves if the consumer is dropped, or has failed and no loop runs. The program may never call again."""
        with suppress(asyncio.CancelledError):  # The event loop ends, and that is its last chance to leave.
            await self._io.wait(self._failed, self._left, self._unwanted)
            if not self.loop.of_next:
                await self._io.wait(self.loop.ended, self._left, self._unwanted)
        await self.close()

    # What any thread may ask for

    def mark_done(self, records: Iterable[Record]) -> None:
        self._progress.mark_done(records)
        self._committer.soon()
        self._changes.notify()

    def fail(self, error: BaseException) -> None:
        """A loop has only one error, so a further one is a warning."""
        with self._lock:
            if first := self._failure is None and not self._failure_told:
                self._failure = error
        self._failed.set()
        self._interrupt_loop()
        if not first:
            self._warn("a record has failed, and will be repeated: %r", error)

    async def commit(self) -> None:
        with self._lock:
            lost, refusal, self._refusal = self._lost, self._refusal, None
        if lost:
            raise _copy(lost)
        await self._commit(self._progress.beyond_commit("yielded" if self._group.auto_done else "done"))
        if self.is_finished():
            await self.close()
        if refusal:
            raise refusal

    async def _commit(self, offsets: Offsets) -> None:
        as_member = self._membership.joined
        try:
            await self._committer.commit(offsets, self._transport.closing)
        except ServerError as error:
            if error.code in PARTITIONS_LOST and as_member and not self._membership.joined:  # It has left meanwhile.
                await self._commit(offsets)
            else:
                if error.code in PARTITIONS_LOST:
                    with self._lock:
                        self._lost = _copy(error)
                    self._interrupt_loop()
                await self._resets.report_in(error)
                raise

    def abandon(self) -> None:
        """Has it leave in the background, for a caller that cannot wait."""
        self._unwanted.set()

    async def close(self, waits: bool = True) -> None:
        """Commits what is done, and leaves. With `waits`, unfinished records get their time."""
        self._end()
        if not self._started or self._transport.pid != os.getpid():
            return
        if self._turn.acquire(blocking=False):  # Otherwise the loop calls this too.
            self._feed.drop()
            self._turn.release()
        if self._left.is_set:
            return
        waits = waits and not (self._group.auto_done or self._unwanted.is_set or self._io.is_cancelling())
        seconds = self._group.hand_over if waits else 0
        if not self._leaving.acquire(blocking=False):
            await self._io.wait(self._left, seconds=seconds + CLEANUP_SECONDS)
            return
        try:
            await self._finish(seconds)
        finally:
            self._transport.closing.forget(self._end)
            self._transport.loops.discard(self)
            self._committer.overtake()
            self._left.set()

    async def _finish(self, seconds: float) -> None:
        await self._await_records(
            None, monotonic(), seconds, lambda: bool(self._failure or self._lost or self._committer.failure)
        )
        deadline, refusal = monotonic() + CLEANUP_SECONDS, None
        try:
            if self._group.auto_commit and not self._lost:
                await self._committer.commit(self._progress.beyond_commit("done"), self._left, deadline)
        except AyderError as error:
            self._warn("the last commit was not confirmed, so handled messages may come again: %s", error)
            refusal = error
        await self._membership.leave(self._left, deadline)
        with self._lock:
            untold, self._failure_told = None if self._failure_told else self._failure, True
        if untold is not None:
            self.fail(untold)
        if isinstance(refusal, ServerError):
            await self._resets.report_in(refusal)

    def _end(self) -> None:
        self._stop.set()
        self._interrupt_loop()

    def _interrupt_loop(self) -> None:
        self._interrupt.set()
        self.loop.at = -math.inf
        self._changes.notify()


def _copy(error: ServerError) -> ServerError:
    """A member's threads keep it alive, so it must keep no traceback: that would keep a dropped consumer."""
    return ServerError(error.status, error.details)


_members = WeakSet[Member]()


def _after_fork() -> None:
    """A child's copy of a loop has to ask its consumer, which refuses."""
    for member in _members:
        member.loop.at = -math.inf


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)

"""What a program calls to consume: its loops, done, fail and commit.

Python tells an iterator only that it is asked for more, or dropped. A failure, a `break` and a used-up islice all look
alike, so the rules here are safe for the failure (docs/decisions/0042-one-member.md).
"""

import logging
import math
import sys
import threading
from collections.abc import Callable, Iterable
from weakref import ref

from ._errors import AyderError, log
from ._io import Threads, run
from ._loops import Loop
from ._member import Items, Member
from ._membership import Group
from ._pages import Place
from ._transport import Transport
from ._values import Record

DROPS_AT_ONCE = sys.implementation.name == "cpython"  # Elsewhere the iterator of a failed loop stays alive for a while.
UNWIND_PAUSES = 16  # Each async generator around a dropped loop takes half a pause to close.
ATTEMPTS_MAX = 10  # No more loops in a row than these leave the same record unfinished.

REPEATS = (
    "group %s repeats what the last loop has not finished, because it may have failed. If nothing failed, call "
    "commit() before the next loop. Take chunks with batches(): automatic commits pass the records that islice collects"
)
NESTED = (
    "group %s: a loop goes on after the uncommitted record of another that is still open. If that one has failed, drop "
    "or close its iterator before you retry, or a commit skips the record. Take chunks with batches()"
)
STUCK = (
    "group %s makes no progress: %d loops in a row have left %s/%d/%d unfinished. Take chunks with one loop over "
    "batches(), and single records with next(). To retry more often, do it in the loop's body"
)
OVERLAP = (
    "two loops over one consumer are open, so a commit could pass a record that has failed. Take chunks with one loop "
    "over batches(). Before you retry, drop or close the iterator of the loop that has failed"
)


class Consuming:
    """The state behind a Consumer or an AsyncConsumer."""

    def __init__(self, transport: Transport, group: Group) -> None:
        self._transport, self._group = transport, group
        self._member: Member | None = None  # Another takes its place only after an error.
        self._closed = False  # Any thread sets it.
        # A loop may run inside another only if the program itself says what is finished. Batches never need that.
        self._may_nest = DROPS_AT_ONCE and not (group.auto_done and (group.auto_commit or group.batches))

        self._asking = threading.Lock()  # Its holder changes the rest, and nobody waits for it.
        self._loops: list[Loop] = []  # These may have an unfinished record, the outermost first. next() has none.
        self._attempts: dict[Place, tuple[int, int]] = {}  # So many loops in a row have left this offset unfinished.
        self._warned = set[str]()

    async def next(self, loop: Loop) -> Items | None:
        """Returns what a loop's body gets next, or None at the end."""
        self._transport.check_process()
        if loop.ended.is_set:
            raise AyderError(OVERLAP)
        if not self._asking.acquire(blocking=False):
            raise AyderError("another loop is waiting for this consumer: give each thread or task its own")
        try:
            if loop in self._loops and not self._group.auto_done:  # `done` tells what its inner loops have finished.
                del self._loops[self._loops.index(loop) + 1 :]
            if not (member := await self._member_for(loop)):
                return None
            if self._loops not in ([], [loop]) and not member.is_ending():
                await self._follow_others(member, loop)
            if not (loop.of_next or loop in self._loops):
                self._loops.append(loop)
            items = await member.next(loop)
            if self._loops not in ([], [loop]):  # It has to ask for each record, because the outer loop may fail.
                loop.at = -math.inf
            return items
        finally:
            self._asking.release()

    async def _member_for(self, loop: Loop) -> Member | None:
        if last := self._member:
            # A loop that was open at a call of `fail` has to raise its error.
            is_new = loop is not last.loop and not any(each.is_open for each in self._loops)
            if not (last.loop.broken or (is_new and last.is_ending())):
                return last
            await last.close()
        if self._closed or self._transport.closing.is_set or (last and last.is_finished()):
            return None
        if last and last.has_yielded:
            self._count_attempt(last.unfinished())
        self._member, self._loops = Member(self._transport, self._group, loop), []
        return None if self._closed else self._member  # Another thread may have closed the last one just now.

    async def _follow_others(self, member: Member, loop: Loop) -> None:
        """Lets a loop go on inside the others, or else has it repeat what they have left unfinished."""
        others = [other for other in self._loops if other is not loop]
        if loop is not member.loop:
            await self._unwind(others)
        still_open = [other for other in others if other.is_open]
        if self._may_nest and still_open == others:
            if not member.unfinished():
                self._loops = []
            elif self._group.auto_done:
                self._warn_once(NESTED)
            return
        await member.fetch_commits()
        for other in () if self._may_nest else still_open:
            other.end()
        if unfinished := member.unfinished():
            if still_open and DROPS_AT_ONCE and not self._may_nest:
                raise AyderError(OVERLAP)
            if member.has_yielded:
                self._count_attempt(unfinished)
            self._warn_once(REPEATS)
            member.go_back()
        self._loops = []

    async def _unwind(self, loops: list[Loop]) -> None:
        """A dropped async generator keeps its source until the event loop turns."""
        for _ in range(UNWIND_PAUSES):
            if any(loop.is_open for loop in loops):
                await self._transport.io.pause()

    def _count_attempt(self, unfinished: dict[Place, int]) -> None:
        """The count begins again after its error, so that a program which retries every error outlasts an outage."""
        for place, offset in unfinished.items():
            last, attempts = self._attempts.get(place, (offset, 0))
            attempts = attempts + 1 if offset == last else 1
            self._attempts[place] = offset, attempts
            if attempts == ATTEMPTS_MAX:
                self._attempts = {each: (at, -1) for each, at in unfinished.items()}  # This loop gets no record.
                raise AyderError(STUCK % (self._group.name, attempts, *place, offset))

    def _warn_once(self, message: str) -> None:
        if message not in self._warned:
            self._warned.add(message)
            log(logging.WARNING, message, self._group.name)

    def done(self, records: Record | Iterable[Record]) -> None:
        self._transport.check_process()
        if self._group.auto_done:
            mistake = ValueError("done() needs auto_done=False; otherwise a record is done when the loop goes on")
            self.fail(mistake)  # A pool may swallow what its tasks raise.
            raise mistake
        if self._member:
            self._member.mark_done([records] if isinstance(records, Record) else list(records))

    def fail(self, error: BaseException) -> None:
        self._transport.check_process()
        if not isinstance(error, BaseException):
            error = AyderError(f"a record has failed: {error}")
        if self._member:
            self._member.fail(error)

    async def commit(self) -> None:
        self._transport.check_process()
        await self._unwind(self._loops[1:])
        # The outer one may be a loop that has failed, and whose iterator the program has kept.
        if self._group.auto_done and any(inner.is_open for inner in self._loops[1:]):
            self._loops[0].end()  # So the next request repeats its record.
            raise AyderError(OVERLAP)
        try:
            if self._member:
                await self._member.commit()
        except AyderError as error:
            # The frames below refer to the error. That cycle would keep the consumer in its group after it is dropped.
            raise error.with_traceback(None) from error.__cause__

    async def close(self) -> None:
        self._closed = True
        if self._member:
            await self._member.close()

    def drop(self) -> None:
        """No loop can follow, and no record can become done."""
        if self._member and isinstance(self._transport.io, Threads):
            run(self._member.close(waits=False))
        elif self._member:
            self._member.abandon()


class Handle:
    """Only a consumer and its iterators refer to it, so the member leaves as soon as the program has dropped those.

    Consuming would not do, because the traceback of a cancelled task has it.
    """

    def __init__(self, consuming: Consuming) -> None:
        self.consuming = consuming

    def __del__(self) -> None:
        self.consuming.drop()


class Iterators[G]:  # G is a generator, plain or asynchronous.
    """Makes a consumer's iterators, and keeps only that of next() alive."""

    def __init__(self, consuming: Consuming, run_loop: Callable[[Handle, Loop], G]) -> None:
        self._handle, self._run_loop = Handle(consuming), run_loop
        self._begin_own()

    def new(self) -> G:
        """Is for __iter__ or __aiter__."""
        loop = Loop()
        items = self._run_loop(self._handle, loop)
        loop.iterator = ref(items)
        return items

    def for_next(self) -> G:
        """All calls of next() are one loop together."""
        if self._own_loop.ended.is_set:
            self._begin_own()
        return self.own

    def _begin_own(self) -> None:
        self._own_loop = Loop(of_next=True)
        self.own = self._run_loop(self._handle, self._own_loop)


class BaseConsumer:
    """What Consumer and AsyncConsumer have in common."""

    def __init__(self, consuming: Consuming) -> None:
        self._consuming = consuming

    def done(self, records: Record | Iterable[Record]) -> None:
        """Finishes a record or several, in any order and from any thread. It needs `auto_done=False`.

        A record whose partition has gone to another member, or whose offset now has another message, is ignored. What
        is done after the member has left is committed only by commit().
        """
        self._consuming.done(records)

    def fail(self, error: BaseException) -> None:
        """Has the loop raise an error, for a record that will never be done. Any thread may call it.

        The member commits what is done, and waits for no other record. If the loop has ended, the error is logged.
        """
        self._consuming.fail(error)

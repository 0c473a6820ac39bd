"""What a program calls to consume: its loops, done, fail and commit."""

import logging
import math
import sys
from asyncio import CancelledError
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Generic, TypeVar, cast
from weakref import ref

from ._errors import AyderError, ServerError, log
from ._io import Threads, run
from ._loops import Loop
from ._member import Items, Member
from ._membership import Group
from ._pages import Place
from ._transport import Transport
from ._values import Record

G = TypeVar("G")  # It is a generator, plain or asynchronous.

STUCK_LOOPS = 3  # It warns when so many loops in a row have ended at the same record.

REPEATS = (
    "group %s repeats the record or batch at which the last loop ended, because it may have failed. If nothing "
    "failed, call commit() before the next loop, or read with batches(), next() or anext()"
)
SKIPS = (
    "group %s continues after an islice that is not committed, or it might never make progress. If the work on such "
    "a chunk fails, the chunk is skipped. Read with batches(), which repeats a failed batch"
)
OUTER_LEFT = (
    "group %s: the last outer loop ended after an inner one, so this inner loop begins with the outer record, or the "
    "program might never make progress. If the work on such a chunk fails, only its last record comes again. Read with "
    "batches(), which repeats a failed batch"
)
LEFT = (
    "group %s: the member left between two loops, so another member may have repeated what was not yet committed. "
    "Read with batches(), which keeps the member in its group"
)
CANCELLED = (
    "group %s: a wait for records was cancelled, as by asyncio.wait_for, so the member left its group and dropped what "
    "it had read. To wait with a timeout, use batches(idle_timeout=...)"
)


class Consuming:
    """The state behind a Consumer or an AsyncConsumer. Only they and their iterators refer to it.

    Of the iterators that it has handed out, the last to begin is the one that runs, and only that changes this.
    """

    def __init__(self, transport: Transport, group: Group) -> None:
        self._transport, self._group = transport, group
        self._member: Member | None = None  # It is that of the latest loop.
        self.loop: Loop | None = None  # The member serves it.
        self._closed = False  # Any thread sets it.
        self._borrowed = False  # The request that follows is not the loop's own, but comes from its body.
        self._hold_dropped = False  # The program leaves its outer loop on purpose, without asking again.
        self._stuck_at: tuple[Place, int] | None = None
        self._stuck_loops = 0
        self._was_cancelled = False  # That is a normal way to stop, unless another loop follows.
        self._warned = set[str]()

    def __del__(self) -> None:
        """No loop can follow, and no record can become done."""
        if self._member and isinstance(self._transport.io, Threads):
            run(self._member.close(waits=False))
        elif self._member:
            self._member.abandon()

    async def next(self, loop: Loop) -> Items | None:
        """Returns what a loop's body gets next, or None at the end."""
        self._transport.check_process()
        if loop.ended.is_set:
            raise AyderError("a later loop has taken this consumer over: share one iterator, from iter() or aiter()")
        borrowed, self._borrowed = self._borrowed, False
        if loop.begun and self._member and not borrowed:
            await self._member.release()
        if loop.inner and (again := await self._left_by_inner(loop, None)):
            return again
        loop.advanced = loop.begun
        if not (member := self._member if loop.begun else await self._begin(loop)):
            return None
        items = None
        try:
            items = await member.next(loop)
            if not items and borrowed and not member.is_ending():
                items = [None]  # That ends only the inner loop, so the outer one can still ask again.
        except CancelledError:
            self._was_cancelled = True
            raise
        finally:
            if not items:
                await member.close()
        return items

    def loop_around(self, loop: Loop) -> Loop | None:
        """Returns the running loop that a new one is nested in. The new one then only advances that."""
        return self.loop if self.loop and loop.is_nested_in(self.loop) else None

    async def begin_inner(self, outer: Loop, loop: Loop) -> list[Any]:
        """Returns what an inner loop repeats. If it goes on instead, nobody may have handled the current record."""
        again = await self._left_by_inner(outer, None if loop.of_next else loop)
        if again or loop.of_next or outer.ended.is_set or not self._member:
            return again
        if self._hold_dropped:  # Another hold would end in the same way, so the program would never make progress.
            self._hold_dropped = False
            self._warn_once(OUTER_LEFT)
            return await self._repeat(self._member)
        self._member.hold()
        return []

    def borrow(self, outer: Loop) -> Any:
        """Returns the iterator of an outer loop, for one request from its body."""
        self._borrowed, outer.at = not outer.ended.is_set, -math.inf
        return outer.iterator()

    def is_holding(self) -> bool:
        return bool(self._member and self._member.is_holding())

    async def _left_by_inner(self, outer: Loop, new: Loop | None) -> list[Any]:
        """Returns the unfinished record or batch at which a loop in the body has ended, if that may have failed."""
        inner, outer.inner = outer.inner, None
        if not (inner and (member := self._member)) or member.is_ending():
            return []
        is_retry = new and (new.retries_inner or not inner.iterator())
        if not (is_retry or (self._group.auto_done and inner.may_have_been_caught())):
            return []
        return await self._repeat(member)

    async def _repeat(self, member: Member) -> list[Any]:
        await member.fetch_commits()
        if not (records := member.unfinished()):
            return []
        self._warn_once(REPEATS)
        return [records] if self._group.batches else records

    async def _begin(self, loop: Loop) -> Member | None:
        loop.begun = True
        if self._was_cancelled:
            self._warn_once(CANCELLED)
        if (last := self._member) and (before := self.loop):
            if before.used_up:  # It was stuck. As with next(), asking again finishes it.
                self._warn_once(SKIPS)
                with suppress(ServerError):
                    await last.commit()
            elif not (self._closed or before.of_next):
                await last.fetch_commits()
            if self.loop is not before:  # Another loop has begun meanwhile.
                return await self._begin(loop)
            taken_over = self._take_over(last, before, loop)
            self._hold_dropped = last.has_deferred_commit() or (last.is_holding() and self._stuck_loops > 1)
            if self._group.auto_commit and self._group.auto_done and (self._stuck_loops > 1 or before.used_up):
                loop.watched_slice = self._find_slice(loop)
            if taken_over:
                self.loop = loop
                return last
            await last.close()
            if self._member is not last:
                return await self._begin(loop)
        if self._closed or self._transport.closing.is_set or (last and last.at_end and not self._hold_dropped):
            return None
        member = Member(self._transport, self._group, loop, last.ends() if last and self._is_next_chunk(loop) else {})
        self._member, self.loop = member, loop
        return None if self._closed else member  # Another thread may have closed the last one just now.

    def _take_over(self, member: Member, before: Loop, loop: Loop) -> bool:
        """Work on a used-up slice may have failed, so it is finished only if it is committed."""
        unfinished, is_manual = member.unfinished(), not self._group.auto_commit
        after_next = before.of_next and self._group.auto_done and not before.ended.is_set
        taken_over = member.take_over(loop, finished=after_next or (before.used_up and not unfinished))
        if is_manual and member.left_unfinished and not unfinished:
            self._warn_once(LEFT)
        self._note_end(member.unfinished(), has_failed=before.broken)
        return taken_over

    def _is_next_chunk(self, loop: Loop) -> bool:
        """Slow chunks keep their ends, or they would never reach those of a busy topic. Other loops find their own."""
        return bool(self._group.until_end and self.loop and not self.loop.is_for and self._find_slice(loop))

    def _find_slice(self, loop: Loop) -> int | None:
        return loop.find_slice() if isinstance(self._transport.io, Threads) else None

    def _warn_once(self, message: str) -> None:
        if not (self._closed or message in self._warned):
            self._warned.add(message)
            log(logging.WARNING, message, self._group.name)

    def _note_end(self, unfinished: list[Record], has_failed: bool) -> None:
        """A loop that fails at a record looks the same as one that wants no more, so the program is told of repeats."""
        at = ((unfinished[0].topic, unfinished[0].partition), unfinished[0].offset) if unfinished else None
        if at and not has_failed:
            self._warn_once(REPEATS)
        self._stuck_at, self._stuck_loops = at, self._stuck_loops + 1 if at and at == self._stuck_at else 1
        if at and self._stuck_loops == STUCK_LOOPS and not self._closed:
            message = (
                "group %s makes no progress: %d loops have ended at %s/%d/%d, which comes again until the same loop "
                "asks for more. To take one at a time, use next() or anext() instead of break"
            )
            log(logging.WARNING, message, self._group.name, STUCK_LOOPS, *at[0], at[1])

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
        if self._member:
            await self._member.commit()

    async def close(self) -> None:
        self._closed = True
        if self._member:
            await self._member.close()


class Iterators(Generic[G]):
    """Makes a consumer's iterators, and keeps only that of next() alive."""

    def __init__(self, consuming: Consuming, run_loop: Callable[[Consuming, Loop, Loop | None], G]) -> None:
        self._consuming, self._run_loop = consuming, run_loop
        self._begin_own()

    def new(self) -> G:
        """Is for __iter__ or __aiter__."""
        loop = Loop(sys._getframe(1).f_back, self._consuming.loop)
        items = self._run_loop(self._consuming, loop, self._consuming.loop_around(loop))
        loop.iterator = ref(items)
        return items

    def for_next(self) -> G:
        """Returns that of the `for` whose body calls. All other calls of next() are one loop together."""
        if (loop := self._consuming.loop) and loop.calling_frame():
            if self._consuming.is_holding():  # Only the `for` itself may end that.
                return self._run_loop(self._consuming, Loop(), loop)
            return cast(G, loop.iterator())
        if self._own_loop.ended.is_set:
            self._begin_own()
        return self.own

    def _begin_own(self) -> None:
        self._own_loop = Loop()
        self.own = self._run_loop(self._consuming, self._own_loop, None)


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

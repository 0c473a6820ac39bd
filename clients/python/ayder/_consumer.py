"""What a program calls to consume: its loops, done, fail and commit."""

import logging
import sys
from collections.abc import Callable, Iterable
from typing import Generic, TypeVar, cast
from weakref import ref

from ._errors import AyderError, log
from ._io import Threads, run
from ._loops import Loop
from ._member import Items, Member
from ._membership import Group
from ._pages import Place
from ._transport import Transport
from ._values import Record

G = TypeVar("G")  # It is a generator, plain or asynchronous.

STUCK_LOOPS = 3  # It warns when so many loops in a row have ended at the same record.


class Consuming:
    """The state behind a Consumer or an AsyncConsumer. Only they and their iterators refer to it.

    Of the iterators that it has handed out, the last to begin is the one that runs, and only that changes this.
    """

    def __init__(self, transport: Transport, group: Group) -> None:
        self._transport, self._group = transport, group
        self._member: Member | None = None  # It is that of the latest loop.
        self.loop: Loop | None = None  # The member serves it.
        self._closed = False  # Any thread sets it.
        self._stuck_at: tuple[Place, int] | None = None
        self._stuck_loops = 0
        self._warned_of_repeat = False
        self._commits_slices: bool | None = None  # Whether the program commits each islice itself, once that is known.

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
        loop.advanced = loop.begun
        if not (member := self._member if loop.begun else await self._begin(loop)):
            return None
        items = None
        try:
            items = await member.next(loop)
        finally:
            if not items:
                await member.close()
        return items

    def loop_around(self, loop: Loop) -> Loop | None:
        """Returns the running loop that a new one is nested in. The new one then only advances that."""
        return self.loop if self.loop and loop.is_nested_in(self.loop) else None

    async def _begin(self, loop: Loop) -> Member | None:
        loop.begun = True
        if (last := self._member) and (before := self.loop):
            if not (self._closed or before.of_next or (before.used_up_at and self._commits_slices is False)):
                await last.fetch_commits()
                if self.loop is not before:  # Another loop has begun meanwhile.
                    return await self._begin(loop)
            taken_over = last.take_over(loop, self._has_finished(before, last.unfinished()))
            self._note_end(last.unfinished(), has_failed=before.broken)
            if taken_over:
                self.loop = loop
                return last
            await last.close()
            if self._member is not last:
                return await self._begin(loop)
        if self._closed or self._transport.closing.is_set or (last and last.at_end):
            return None
        member = Member(self._transport, self._group, loop, last.ends() if last else {})
        self._member, self.loop = member, loop
        return None if self._closed else member  # Another thread may have closed the last one just now.

    def _has_finished(self, loop: Loop, unfinished: list[Record]) -> bool:
        """Tells whether beginning another loop finishes this one's last record or batch.

        Work on a used-up slice may still have failed. Two kinds of program get all of it again, and may rely on that:
        one that commits each slice, and one that takes slices of one. The latter goes on once it is stuck.
        """
        if loop.ended.is_set or not self._group.auto_done:
            return False
        if not loop.used_up_at:
            return loop.of_next
        if self._commits_slices is None and (loop.advanced or not unfinished):
            self._commits_slices = not unfinished
        if self._group.auto_commit and self._stuck_loops > 1 and unfinished and self._stuck_at == _start(unfinished):
            self._commits_slices = False
        return not unfinished or self._commits_slices is False

    def _note_end(self, unfinished: list[Record], has_failed: bool) -> None:
        """A loop that fails at a record looks the same as one that wants no more, so the program is told of repeats."""
        at = _start(unfinished) if unfinished else None
        if at and not (has_failed or self._warned_of_repeat or self._closed):
            self._warned_of_repeat = True
            message = (
                "group %s repeats the record or batch at which the last loop ended, because it may have failed. If "
                "nothing failed, call commit() before the next loop, or read with batches(), next() or anext()"
            )
            log(logging.WARNING, message, self._group.name)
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


def _start(records: list[Record]) -> tuple[Place, int]:
    return (records[0].topic, records[0].partition), records[0].offset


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
        if (loop := self._consuming.loop) and loop.is_around_caller():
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

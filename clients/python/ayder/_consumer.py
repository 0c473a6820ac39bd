"""What a program calls to consume: its loops, done, fail and commit."""

import logging
from collections.abc import Iterable
from contextlib import suppress

from ._errors import AyderError, ServerError, log
from ._io import Threads, run
from ._loops import Loop
from ._member import Items, Member
from ._membership import Group
from ._pages import Place
from ._transport import Transport
from ._values import Record

STUCK_LOOPS = 3  # It warns when so many loops in a row have ended at the same record.


class Consuming:
    """The state behind a Consumer or an AsyncConsumer. Only they and their iterators refer to it.

    Of the iterators that it has handed out, the last to begin is the one that runs, and only that changes this.
    """

    def __init__(self, transport: Transport, group: Group) -> None:
        self._transport, self._group = transport, group
        self._member: Member | None = None  # It is that of the latest loop.
        self._loop: Loop | None = None  # It is the latest.
        self._closed = False  # Any thread sets it.
        self._stuck_at: tuple[Place, int] | None = None
        self._stuck_loops = 0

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
        if not (member := self._member if loop.begun else await self._begin(loop)):
            return None
        items = None
        try:
            items = await member.next(loop)
        finally:
            if not items:
                await member.close()
        return items

    async def _begin(self, loop: Loop) -> Member | None:
        loop.begun = True
        sliced = self._loop is not None and self._loop.used_up and self._group.auto_commit and self._group.auto_done
        self._loop = loop
        if last := self._member:
            if sliced:  # As with next(), asking again finishes its record.
                with suppress(ServerError):
                    await last.commit()
            taken_over = last.take_over(loop)
            self._note_end(last.unfinished())
            if sliced or self._stuck_loops > 1:
                loop.watch_slice()
            if taken_over:
                return last
            await last.close()
            if self._member is not last:  # Another loop has begun meanwhile.
                return await self._begin(loop)
        if self._closed or self._transport.closing.is_set or (last and last.at_end):
            return None
        self._member = member = Member(self._transport, self._group, loop)
        return None if self._closed else member  # Another thread may have closed the last one just now.

    def _note_end(self, unfinished: list[Record]) -> None:
        """A loop that fails at its first record looks the same as one that wants only one, so neither gets on."""
        at = ((unfinished[0].topic, unfinished[0].partition), unfinished[0].offset) if unfinished else None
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

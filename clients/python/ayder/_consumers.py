"""The two kinds of member: one yields single records, and the other batches."""

import logging
import math
import os
from itertools import islice
from time import monotonic
from weakref import WeakSet

from ._errors import ServerError, log
from ._group import Member, Subscription
from ._io import Signal
from ._pages import Deadline, Offsets, Page
from ._polls import PAGE_MESSAGES_MAX, Feature
from ._progress import Progress
from ._transport import Transport
from ._values import Record

COMMIT_SECONDS = 0.1  # A commit in the background begins at most this long after a record was handled.
LINGER_MS = 100  # It then waits this long for another write to share.
STEP_SECONDS = 0.01  # A loop yields records for this long without asking its member.
COMMITTED_PAGE_MESSAGES = 100  # A page that is committed as a whole is short, because a crash repeats it.


class RecordMember(Member[Page]):
    """Its loop takes records from the page that `next` returns, and asks again at its end or after `deadline`."""

    def __init__(self, transport: Transport, subscription: Subscription, commit_each_page: bool) -> None:
        super().__init__(transport, subscription)
        self._commit_each_page = commit_each_page
        self._work = Signal()  # This wakes the committer.
        self._busy_until = -math.inf  # Until then, records may be handled without another signal.
        self._linger = Feature()
        self._failed: tuple[Progress, int] | None = None  # The committer rests until a join or the next confirmation.
        _members.add(self)

    async def _prepare(self) -> None:
        if self._page.taken < self._page.size:
            await self._transport.io.pause()
        await super()._prepare()

    async def _collect(self) -> Page | None:
        self._progress.add(self._take_skips())
        while self._page.taken == self._page.size:
            if self._commits_each_page():
                await self._commit_handled()
            self._wake_committer()
            if await self._is_at_end():
                return None
            await self._poll({}, COMMITTED_PAGE_MESSAGES if self._commits_each_page() else PAGE_MESSAGES_MAX, math.inf)
            self._progress.add(self._take_skips())
        await self._renew_session()
        # A page's first record does not wait for the committer to be woken. So the loop asks again after that one.
        if self._page.taken:
            self._wake_committer(busy=True)
        self._progress.follow(self._page)
        self._allow_until(self._busy_until)
        return self._page

    def _commits_each_page(self) -> bool:
        return self._commit_each_page or not self._poller.reading_on.works

    def _wake_committer(self, busy: bool = False) -> None:
        if busy or self._progress.has_handled():
            self._busy_until = monotonic() + STEP_SECONDS
            if self._subscription.auto_commit and not self._commits_each_page() and not self._work.is_set:
                self._work.set()

    def _start_tasks(self) -> None:
        super()._start_tasks()
        if self._subscription.auto_commit and not self._commit_each_page:
            self._transport.io.start(self._commit_in_background)

    async def _commit_in_background(self) -> None:
        io = self._transport.io
        while await io.wait(self._work, self._stop) and not self._stop.is_set:
            began, more = monotonic(), True
            while more and not await io.wait(self._stop, seconds=began + COMMIT_SECONDS - monotonic()):
                self._work, began = Signal(), monotonic()
                more = await self._commit_once() or began <= self._busy_until

    async def _commit_once(self) -> bool:
        """Tells whether there may be more to commit.

        After a failure the loop repeats the commit, so errors and resets reach the program on the loop's thread.
        """
        progress = self._progress
        confirmations, offsets = progress.confirmations, progress.handled()
        if not offsets or self._failed == (progress, confirmations):
            return False
        linger_ms = LINGER_MS if self._linger.works else None
        request = self._commit_request(offsets, self._left, linger_ms=linger_ms)
        if progress is not self._progress:
            return True  # The request may have the generation of a later join.
        try:
            await request.decoded()
        except Exception as error:
            if linger_ms and isinstance(error, ServerError) and error.code == "unknown_parameter":
                self._linger.refused()
                return await self._commit_once()
            if progress is not self._progress or progress.confirmations != confirmations:
                return True  # A join or another commit has overtaken it.
            self._failed = progress, confirmations
            if not self._stop.is_set:
                log(logging.INFO, "committing again in the group %s: %s", self._subscription.group, error)
                self._interrupt_loop()
            return False
        self._confirm(progress, offsets)
        return True


class BatchMember(Member[list[Record]]):
    def __init__(self, transport: Transport, subscription: Subscription, size: int, wait: float) -> None:
        if not isinstance(size, int) or size < 1 or wait < 0:
            raise ValueError("size must be a whole number of at least 1, and wait must not be negative")
        super().__init__(transport, subscription)
        self._size, self._wait = size, wait

    async def _collect(self) -> list[Record] | None:
        if self._page.taken == self._page.size and self._subscription.auto_commit and self._progress.has_handled():
            await self._poll_ahead({}, self._limit(0), self._longest_wait())
        records: list[Record] = []
        reached: Offsets = {}
        if self._subscription.auto_commit:
            await self._commit(self._progress.handled(), self._stop, meanwhile=lambda: self._take(records, reached))
        due = math.inf
        while True:
            self._take(records, reached)
            if records:
                reached.update(self._take_skips())
                due = min(due, monotonic() + self._wait)
                if len(records) == self._size or monotonic() >= due or self._revoked or self._has_read_own():
                    break
                if not self._poller.reading_on.works:
                    break
            else:
                self._progress.add(self._take_skips())
                await self._commit_handled()
                if await self._is_at_end():
                    return None
            await self._poll(reached, self._limit(len(records)), due)
        await self._renew_session()
        self._progress.hold(reached)
        return records

    def _take(self, records: list[Record], reached: Offsets) -> None:
        """Fills the batch from the page, and notes how far that has come."""
        page, start = self._page, self._page.taken
        records.extend(islice(page.take(Deadline(math.inf)), min(self._size - len(records), page.size)))
        reached.update(page.between(start, page.taken))

    def _limit(self, has: int) -> int:
        """Where a batch cannot span pages, the rest of a page would make a short one."""
        return PAGE_MESSAGES_MAX if self._poller.reading_on.works else self._size - has


_members = WeakSet[RecordMember]()


def _after_fork() -> None:
    """A child's copy of a loop has to ask its member, which refuses."""
    for member in _members:
        member.deadline.at = -math.inf


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)

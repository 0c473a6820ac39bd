"""How far a member has come in each partition."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import Literal

from ._pages import NO_OFFSET, Offset, Offsets, Page, Place
from ._values import Record

Stage = Literal["read", "yielded", "done"]


class PartitionProgress:
    """The offsets of the next message at each stage."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.read = self.yielded = self.done = NO_OFFSET
        self.committed = 0
        # Only manual progress has these two.
        self.unfinished = OrderedDict[Offset, bool]()  # From the oldest record that is not done, whether each is.
        self.awaited = 0  # The program has accepted the records below, so a hand-over waits for them.

    def is_awaited(self) -> bool:
        return bool(self.unfinished) and next(iter(self.unfinished)).offset < self.awaited


class Progress:
    """Any thread may use it. All its state is under its lock, which is never held during a wait."""

    def __init__(self, manual: bool) -> None:
        self._manual = manual  # Only `mark_done` finishes a record.
        self._lock = threading.RLock()  # A signal handler may close the member while its thread is in here.
        self._partitions: dict[Place, PartitionProgress] = {}
        self._open: dict[Place, PartitionProgress] = {}  # The loop's body has not returned with all that is read.
        self._pending: dict[Place, PartitionProgress] = {}  # These may be read beyond their commit.
        self._unfinished = 0
        self._page: Page | None = None  # The loop yields its records one by one, and only counts them.
        self._seen = 0  # The offsets cover this many of them.

    def read(self, reached: Offsets, records: Iterable[Record]) -> None:
        """Notes records that are about to be yielded together, and where they end."""
        with self._lock:
            self._read(reached)
            for record in records if self._manual else ():
                self._partitions[record.topic, record.partition].unfinished[_position(record)] = False
                self._unfinished += 1

    def note_yield(self) -> None:
        """Notes that the program gets all that is read."""
        with self._lock:
            for at in self._open.values():
                at.yielded = at.read

    def follow(self, page: Page | None) -> None:
        """From here on, a record that is taken from the page is read and yielded, and the one before it is accepted."""
        with self._lock:
            self._count()
            self._page, self._seen = None, page.taken if page else 0
            self._page = page

    def accept(self) -> None:
        """Notes that the loop's body has returned, and asks for more."""
        with self._lock:
            self.follow(None)
            self._accept()

    def note_end(self, place: Place, end: Offset | None, committed: int) -> bool:
        """Counts deleted messages up to a page's end as done with the record before them. Tells if there are any."""
        with self._lock:
            at = self._in(place)
            at.committed = max(at.committed, committed)
            if not end or end.offset == at.read.offset:
                return False
            at.read, self._pending[place] = end, at
            if place not in self._open:
                at.yielded = end
                _catch_up(at)
            return True

    def mark_done(self, records: Iterable[Record]) -> None:
        """Ignores a record that is not unfinished, such as one from before a restore."""
        with self._lock:
            for record in records:
                at, position = self._partitions.get((record.topic, record.partition)), _position(record)
                if at and position in at.unfinished:
                    at.unfinished[position] = True
                    while next(iter(at.unfinished.values()), False):
                        (offset, history), _ = at.unfinished.popitem(last=False)
                        at.done = Offset(offset + 1, history)
                        self._unfinished -= 1
                    _catch_up(at)

    def note_commit(self, place: Place, offset: int) -> None:
        with self._lock:
            if at := self._partitions.get(place):
                at.committed = max(at.committed, offset)

    def has_room(self, records: int, bound: int) -> bool:
        """Tells whether so many more records stay within a bound. With none unfinished, any number does."""
        with self._lock:
            return not self._unfinished or self._unfinished + records <= bound

    def unfinished(self, done_counts: bool) -> dict[Place, int]:
        """Returns, for each partition that has one, the first offset that was yielded and is not committed or done."""
        with self._lock:
            self._count()
            firsts = ((at, max(at.committed, at.done.offset if done_counts else 0)) for at in self._pending.values())
            return {at.place: first for at, first in firsts if at.yielded.offset > first}

    def awaited(self, among: set[Place] | None = None) -> list[Place]:
        """Lists the partitions that have a record to wait for."""
        with self._lock:
            pending = list(self._pending.values()) if self._unfinished else []
            return [at.place for at in pending if at.is_awaited() and (among is None or at.place in among)]

    def abandon(self, places: Iterable[Place]) -> None:
        """Ends the wait for the records that some partitions have now."""
        with self._lock:
            for place in places:
                self._in(place).awaited = 0

    def yielded_in(self, place: Place) -> int:
        with self._lock:
            self._count()
            return self._in(place).yielded.offset

    def beyond_commit(self, stage: Stage) -> Offsets:
        with self._lock:
            self._count()
            beyond: Offsets = {}
            for at in list(self._pending.values()):
                reached = getattr(at, stage)
                if reached.offset > at.committed:
                    beyond[at.place] = reached
                elif at.read.offset <= at.committed and not at.unfinished:
                    self._pending.pop(at.place, None)
            return beyond

    def forget(self, matches: Callable[[PartitionProgress], bool]) -> dict[Place, int]:
        """Drops the partitions that match, and returns those in which more was yielded than committed."""
        with self._lock:
            dropped = list(filter(matches, self._partitions.values()))
            for at in dropped:
                self._unfinished -= len(at.unfinished)
                for partitions in (self._partitions, self._open, self._pending):
                    partitions.pop(at.place, None)
            return {at.place: at.yielded.offset for at in dropped if at.yielded.offset > at.committed}

    def _in(self, place: Place) -> PartitionProgress:
        return self._partitions.get(place) or self._partitions.setdefault(place, PartitionProgress(place))

    def _read(self, reached: Offsets) -> None:
        for place, end in reached.items():
            at = self._open[place] = self._pending[place] = self._in(place)
            at.read = end

    def _accept(self) -> None:
        accepted, self._open = self._open, {}
        for at in accepted.values():
            at.yielded, at.awaited = at.read, at.read.offset
            _catch_up(at)

    def _count(self) -> None:
        if (page := self._page) and (taken := page.taken) > self._seen:
            seen, self._seen = self._seen, taken
            self._read(page.between(seen, taken - 1))
            self._accept()
            self._read(page.between(taken - 1, taken))
            self.note_yield()


def _catch_up(at: PartitionProgress) -> None:
    if not at.unfinished:
        at.done = at.read


def _position(record: Record) -> Offset:
    return Offset(record.offset, record.history)

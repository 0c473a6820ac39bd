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
        self._held: Offsets = {}  # No commit goes beyond these, whatever is done after them.
        self._deferred: Offsets = {}  # The program has asked to commit these, which are beyond them.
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

    def hold(self) -> None:
        """Holds commits back in the partitions of what was yielded last, unless that is committed."""
        with self._lock:
            self._count()
            for at in self._open.values():
                if at.yielded.offset > at.committed:
                    self._held.setdefault(at.place, at.done)

    def held(self) -> list[Place]:
        with self._lock:
            return list(self._held)

    def defer_held(self, offsets: Offsets) -> Offsets:
        """Returns the part of a commit that need not wait for `release`."""
        with self._lock:
            self._deferred = {place: offset for place, offset in offsets.items() if place in self._held}
            allowed = {place: self._held.get(place, offset) for place, offset in offsets.items()}
            return {place: offset for place, offset in allowed.items() if offset.offset > self._in(place).committed}

    def has_deferred(self) -> bool:
        with self._lock:
            return bool(self._deferred)

    def release(self) -> Offsets:
        """Ends the hold, and returns the commit that was deferred."""
        with self._lock:
            deferred, self._deferred, self._held = self._deferred, {}, {}
            return deferred

    def note_commit(self, place: Place, offset: int) -> None:
        with self._lock:
            if at := self._partitions.get(place):
                at.committed = max(at.committed, offset)

    def has_room(self, records: int, bound: int) -> bool:
        """Tells whether so many more records stay within a bound. With none unfinished, any number does."""
        with self._lock:
            return not self._unfinished or self._unfinished + records <= bound

    def owes_current(self) -> bool:
        """Tells whether some of what was yielded last is neither done nor committed."""
        with self._lock:
            self._count()
            return any(at.yielded.offset > max(at.done.offset, at.committed) for at in self._open.values())

    def uncommitted(self, records: Iterable[Record]) -> list[Record]:
        """A commit that is only deferred counts too."""
        with self._lock:
            return [r for r in records if r.offset >= self._covered((r.topic, r.partition))]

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
                reached = self._held.get(at.place, at.done) if stage == "done" else getattr(at, stage)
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
                for partitions in (self._partitions, self._open, self._pending, self._held, self._deferred):
                    partitions.pop(at.place, None)
            return {at.place: at.yielded.offset for at in dropped if at.yielded.offset > at.committed}

    def _in(self, place: Place) -> PartitionProgress:
        return self._partitions.get(place) or self._partitions.setdefault(place, PartitionProgress(place))

    def _covered(self, place: Place) -> int:
        return max(self._in(place).committed, self._deferred.get(place, NO_OFFSET).offset)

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

"""Commits what is done, one request at a time."""

import math
import threading
from collections.abc import Callable
from time import monotonic

from ._io import Signal
from ._pages import Offsets
from ._progress import Progress
from ._resets import Resets
from ._transport import Call, Request, Transport

COMMIT_SECONDS = 0.1  # A commit in the background begins at most this long after a record was done.
LINGER_MS = 100  # It then waits this long for another write to share.


class Committer:
    """Any thread may use it. A commit that somebody waits for ends the one in the background."""

    def __init__(
        self, transport: Transport, progress: Progress, resets: Resets, call_for: Callable[[Offsets], Call]
    ) -> None:
        self._transport, self._progress, self._resets, self._call_for = transport, progress, resets, call_for
        self._due, self._due_at = Signal(), 0.0  # Only `run` replaces the signal, before it looks at the progress.
        self._busy_until = -math.inf  # The loop sets it. Until then, records may become done without a signal.

        self._lock = threading.RLock()  # This is for the rest.
        self.failure: Exception | None = None  # A commit in the background has failed, and none follows there.
        self._overtaken = Signal()  # This ends the one that is under way there.
        self._waited_for = 0  # None begins there while so many others are under way.
        self._joins = 0

    def soon(self, busy_until: float | None = None) -> None:
        """Has what is done committed in the background, and also what becomes done until that time."""
        if busy_until:
            self._busy_until = busy_until
        if not self._due.is_set:
            self._due_at = monotonic() + COMMIT_SECONDS
            self._due.set()

    async def run(self, left: Signal, on_failure: Callable[[], None], is_paused: Callable[[], bool]) -> None:
        """After a pause, `soon` must be called again."""
        io = self._transport.io
        while await io.wait(self._due, left) and not await io.wait(left, seconds=self._due_at - monotonic()):
            self._due = Signal()
            with self._lock:
                overtaken, busy = self._overtaken, self._waited_for or monotonic() <= self._busy_until
                waits = self.failure or self._waited_for or is_paused()
                offsets = {} if waits else self._progress.beyond_commit("done")
            if offsets or busy:
                self.soon()  # So there is also another commit if this one is overtaken.
            try:
                await self._commit_lingering(offsets, overtaken)
            except Exception as error:
                with self._lock:
                    if overtaken.is_set:
                        continue
                    self.failure = error
                on_failure()

    async def commit(
        self, offsets: Offsets, stop: Signal, deadline: float = math.inf, meanwhile: Callable[[], None] | None = None
    ) -> None:
        """`meanwhile` runs while the server writes, if there is something to commit."""
        with self._lock:
            self.overtake()
            self._waited_for += 1
        try:
            if offsets:
                call = self._call_for(offsets)
                call.stop, call.deadline = stop, deadline
                await self._request(call, offsets, meanwhile)
        finally:
            with self._lock:
                self._waited_for -= 1

    def overtake(self) -> None:
        """Gives up the commit in the background, and forgets a failure."""
        with self._lock:
            overtaken, self._overtaken, self.failure = self._overtaken, Signal(), None
            overtaken.set()

    def note_join(self) -> None:
        """Is called when the progress is forgotten. No earlier commit counts for the new one."""
        with self._lock:
            self._joins += 1
            self.overtake()

    async def _commit_lingering(self, offsets: Offsets, overtaken: Signal) -> None:
        """Nobody waits for it, so the server may let it share another's write."""
        if not offsets:
            return
        call = self._call_for(offsets)
        call.stop, call.query, call.wait = overtaken, {"linger_ms": LINGER_MS}, LINGER_MS / 1000
        await self._request(call, offsets)

    async def _request(self, call: Call, offsets: Offsets, meanwhile: Callable[[], None] | None = None) -> None:
        joins, request = self._joins, Request(self._transport, call)
        try:
            if meanwhile:
                await request.attempts.send_ahead()
                meanwhile()
            await request.decoded()
        finally:
            request.attempts.disconnect()
        with self._lock:
            for place, committed in offsets.items() if joins == self._joins else ():
                self._progress.note_commit(place, committed.offset)
                self._resets.note_commit(place, committed)

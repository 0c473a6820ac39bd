"""A producer that batches in the background.

Only senders take its lock. So a signal handler that has interrupted a send can still wait for the batches.
"""

import logging
import math
import os
import sys
import threading
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from time import monotonic
from typing import Any, NamedTuple, TypeVar
from zlib import crc32

from ._errors import ClosedError, UnavailableError, UncertainError, log
from ._io import Signal, Task, Threads, run
from ._transport import CLEANUP_SECONDS, Transport, time_of
from ._values import Message, envelope, to_bytes

BATCH_BYTES_DEFAULT = 512 << 10
BATCH_MESSAGES_MAX = 100_000  # This is the server's limit for a batch that is routed by key.

T = TypeVar("T")

_busy: dict[object, "Batcher"] = {}  # It has an entry for each task that sends batches.
_exiting = Signal()
_finalizers: dict[int, Any] = {}  # With these, multiprocessing calls flush_at_exit in the process of that id.


class Settings(NamedTuple):
    topic: str
    in_flight: int
    batch_bytes: int
    store: Callable[[Transport, bytes], Awaitable[object]]


class Lane:
    """It has at most one batch under way, and a key always takes the same lane.

    Two in a row would not keep their order: a server can refuse the first for now, and store the second.
    """

    def __init__(self) -> None:
        self.waiting = deque[str]()  # These lines are the next batch.
        self.blocked = OrderedDict[Signal, str]()  # The lines of tasks that wait for room, while `waiting` has some.
        self.accepted = 0  # These three count bytes. Among threads, only senders change this one.
        self.taken = 0
        self.stored = 0
        self.sending = threading.Lock()  # Nobody waits for it. Its holder looks at `waiting` after releasing it.
        self.under_way = False  # A batch may be on its way to the server, and its outcome is not noted yet.
        self.starting = False  # A task is about to look at `waiting`.
        self.task: Task | None = None

    def add(self, line: str, batch_bytes: int) -> bool:
        """Tells whether the line has fitted."""
        size = len(line) + 1
        full = len(self.waiting) >= BATCH_MESSAGES_MAX or self.accepted + size - self.taken > batch_bytes
        if full and self.waiting:
            return False
        self.accepted += size  # A signal handler may have sent a message since the check.
        self.waiting.append(line)
        return True

    def offer(self, line: str, batch_bytes: int) -> bool:
        """Is add for a line that must not overtake those that are blocked."""
        return not self.blocked and self.add(line, batch_bytes)

    def admit(self, batch_bytes: int) -> None:
        while self.blocked and self.add(next(iter(self.blocked.values())), batch_bytes):
            admitted, _ = self.blocked.popitem(last=False)
            admitted.set()

    def take(self) -> bytes:
        body = "\n".join([self.waiting.popleft() for _ in range(len(self.waiting))]).encode()
        self.taken += len(body) + 1
        return body

    def has_stored(self, accepted: int) -> bool:
        """An interrupted send may have counted a line that it has not added."""
        return self.stored >= accepted or not (self.waiting or self.sending.locked())


class Batcher:
    """A producer's messages in one process. It has a thread or a task only while it has messages."""

    def __init__(self, transport: Transport, settings: Settings) -> None:
        self.transport, self._settings = transport, settings
        self.closed = False
        self.errors: list[Exception] = []  # The first has stopped it.
        self._told = False  # The program has heard of that one.
        self._logged = Signal()
        self._in_doubt = False  # A batch that was under way at the first failure is stored, or may be.
        self._lanes = [Lane() for _ in range(settings.in_flight)]
        self._turn = 0  # This lane takes the messages without a key.
        self._adding = threading.RLock()
        self._waiters: set[Signal] = set()

    async def send(self, message: Message, until: float) -> None:
        line = envelope(message)
        lane = self._add(line, message.key) or await self._wait_for_room(line, message.key, until)
        if not lane:
            raise UnavailableError("the message is not sent: earlier batches are too slow for the deadline")
        if not (lane.starting or lane.sending.locked()):
            await self._start(lane)
        if _exiting.is_set or self.closed or self.transport.closing.is_set:  # The last flush may be over.
            await self.flush(until)

    async def flush(self, until: float) -> None:
        done = await self._wait_for_stored(until)
        if self.errors:
            raise self._tell()
        if not done:
            raise UncertainError("the messages may or may not be stored: their batches are too slow for the deadline")

    async def close(self, until: float) -> None:
        self.closed = True
        self._notify()
        await self.flush(until)

    async def finish(self) -> None:
        """Is a flush that leaves a failure to the log."""
        await self._wait_for_stored(math.inf)
        if self.errors:
            await self.transport.io.wait(self._logged, seconds=CLEANUP_SECONDS)

    def inherit(self, parent: "Batcher") -> None:
        self.closed, self.errors = parent.closed, parent.errors[:1]

    def raise_untold(self) -> None:
        if not self._told:
            raise self._tell()

    def abandon(self) -> None:
        """Stops it if it has messages, because its event loop has ended."""
        why = "the event loop has ended before the producer was flushed"
        if any(lane.under_way for lane in self._lanes):
            self._fail(UncertainError(f"a batch may or may not be stored: {why}"))
        elif any(lane.waiting for lane in self._lanes):
            self._fail(ClosedError(why))

    def _check_open(self) -> None:
        if self.errors:
            self._told = True
            raise self.errors[0].with_traceback(None)
        if self.closed or self.transport.closing.is_set:
            raise ClosedError("the producer is closed" if self.closed else "the client is closed")

    def _lane_of(self, key: bytes | str | None) -> Lane:
        lanes = self._lanes
        return lanes[self._turn if key is None or len(lanes) == 1 else crc32(to_bytes(key)) % len(lanes)]

    def _add(self, line: str, key: bytes | str | None) -> Lane | None:
        """Returns the lane that has taken the line, or None if there is no room."""
        self._check_open()
        with self._adding:
            for _ in self._lanes:
                if (lane := self._lane_of(key)).offer(line, self._settings.batch_bytes):
                    return lane
                if key is not None:
                    break
                self._turn = (self._turn + 1) % len(self._lanes)
        return None

    async def _wait_for_room(self, line: str, key: bytes | str | None, until: float) -> Lane | None:
        """The calls of tasks have an order to keep, as in asyncio.gather. Those of threads have none."""

        def is_admitted() -> bool:
            if not admitted.is_set:
                self._check_open()
            return admitted.is_set

        if isinstance(self.transport.io, Threads):
            return await self._wait(partial(self._add, line, key), until)
        lane, admitted = self._lane_of(key), Signal()
        lane.blocked[admitted] = line
        try:
            return lane if await self._wait(is_admitted, until) else None
        finally:
            lane.blocked.pop(admitted, None)

    async def _wait_for_stored(self, until: float) -> bool:
        sent = [(lane, lane.accepted) for lane in self._lanes]
        return await self._wait(lambda: bool(self.errors) or all(lane.has_stored(n) for lane, n in sent), until)

    async def _wait(self, attempt: Callable[[], T], until: float) -> T:
        """Repeats an attempt after each change, until its result is true or the deadline has come."""
        while True:
            await self._resume()
            self._waiters.add(changed := Signal())
            try:
                if (result := attempt()) or monotonic() >= until:
                    return result
                await self.transport.io.wait(changed, seconds=until - monotonic())
            finally:
                self._waiters.discard(changed)

    def _notify(self) -> None:
        for waiter in self._waiters.copy():
            waiter.set()

    async def _resume(self) -> None:
        """Makes sure that a wait can end, also after an interrupted send or on another event loop."""
        for lane in self._lanes:
            if self.errors:
                return
            if lane.task and lane.task.suspended:
                self.abandon()
            elif lane.waiting and not ((lane.starting and lane.task) or lane.sending.locked()):
                await self._start(lane)

    async def _start(self, lane: Lane) -> None:
        """Two tasks for one lane do no harm, since only one gets to send."""

        async def work() -> None:
            begun.set()
            lane.starting = False
            await self._drain(lane)

        def end() -> None:
            """The task keeps this. With a reference to `self`, a dropped client's sockets would stay open."""
            if (batcher := _busy.pop(begun, None)) and not begun.is_set:
                batcher._fail(ClosedError("the producer's task was cancelled before it had begun"))

        begun = Signal()
        try:
            _watch_exit_of_child()
            _busy[begun], lane.task = self, None
            lane.starting = True
            lane.task = task = self.transport.io.start(work)
            task.ended.listen(end)
        except RuntimeError:  # There is no thread for it, as while Python 3.12 exits.
            try:
                await work()
            finally:
                end()
        except BaseException:
            lane.starting = False
            raise

    async def _drain(self, lane: Lane) -> None:
        while lane.waiting and not self.errors and lane.sending.acquire(blocking=False):
            error: Exception | None = None
            try:
                lane.under_way = True
                if lane.waiting and not self.errors:
                    await self._store(lane)
            except Exception as failure:
                error = failure
            except BaseException as interruption:
                why = f"it was interrupted by {type(interruption).__name__} before the producer was flushed"
                error = UncertainError(f"a batch may or may not be stored: {why}")
                raise
            finally:
                if isinstance(error, UncertainError):
                    self._in_doubt = True
                lane.under_way = False
                if error:
                    self.errors.append(error)
                lane.sending.release()
                self._report(error)

    async def _store(self, lane: Lane) -> None:
        body = lane.take()
        if not (self.closed or self.transport.closing.is_set):
            lane.admit(self._settings.batch_bytes)
        self._notify()
        await self._settings.store(self.transport, body)
        if self.errors:
            self._in_doubt = True
        lane.stored = lane.taken

    def _fail(self, error: Exception) -> None:
        self.errors.append(error)
        self._report(error)

    def _report(self, error: Exception | None) -> None:
        """The program may never call again, so a failure is logged too. A log handler may be among the waiters."""
        first = error is not None and error is self.errors[0]
        if first:
            self.transport.failed_producers.append(self.raise_untold)
        self._notify()
        if first:
            message = "the producer for %s has stopped, and messages since its last flush may be lost: %s"
            log(logging.ERROR, message, self._settings.topic, error)
            self._logged.set()

    def _tell(self) -> Exception:
        """Returns the error of a flush, which is about all lanes."""
        self._told, error = True, self.errors[0]
        unsure = any(lane.under_way for lane in self._lanes) or self._in_doubt
        if isinstance(error, UncertainError) or not unsure:
            return error.with_traceback(None)
        doubt = UncertainError(f"other batches may or may not be stored, after one has failed: {error}")
        doubt.__cause__ = error
        return doubt


class Sender:
    """AsyncProducer has these methods, and Producer runs them to their end."""

    def __init__(self, transport: Callable[[], Transport], settings: Settings) -> None:
        if settings.in_flight < 1 or settings.batch_bytes < 1:
            raise ValueError("in_flight and batch_bytes must be at least 1")
        self._transport, self._settings = transport, settings
        self._by_process: dict[int, Batcher] = {}
        self._new_batcher()

    def _new_batcher(self) -> Batcher:
        """Threads of a forked process may get here at once, and must agree on one."""
        batcher = Batcher(self._transport(), self._settings)
        if self._by_process:
            batcher.inherit(next(reversed(self._by_process.copy().values())))
        return self._by_process.setdefault(os.getpid(), batcher)

    @property
    def _batcher(self) -> Batcher:
        """What was sent before a fork is the parent's to store."""
        return self._by_process.get(os.getpid()) or self._new_batcher()

    async def send(
        self,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str] | None = None,
        delay: float | None = None,
        deadline: float | None = None,
    ) -> None:
        """Copies a message into a batch, and waits only if that is full. The arguments are as in Message.

        It raises the error of an earlier batch, or UnavailableError at the `deadline`. This message is then not sent.
        """
        await self._batcher.send(Message(value, key=key, headers=headers, delay=delay), time_of(deadline))

    async def flush(self, *, deadline: float | None = None) -> None:
        """Waits until all messages sent so far are durable. At the `deadline` it raises UncertainError."""
        await self._batcher.flush(time_of(deadline))

    async def close(self, *, deadline: float | None = None) -> None:
        """Refuses further messages, and flushes."""
        await self._batcher.close(time_of(deadline))

    async def _leave(self, failing: bool) -> None:
        """A block's own exception goes on. The producer's is in the log."""
        try:
            await self.close()
        except Exception:
            if not failing:
                raise


def busy_producers(transport: Transport | None = None) -> list[Batcher]:
    """Returns those of a client, or all of this process."""
    own = [batcher for batcher in _busy.copy().values() if batcher.transport.pid == os.getpid()]
    return [batcher for batcher in own if transport in (None, batcher.transport)]


def flush_at_exit() -> None:
    """From here on, each send waits until its message is stored."""
    _exiting.set()
    for batcher in busy_producers():
        if isinstance(batcher.transport.io, Threads):
            run(batcher.finish())
        else:
            batcher.abandon()


def _watch_exit_of_child() -> None:
    """A forked child of multiprocessing ends without running atexit."""
    finalize = getattr(sys.modules.get("multiprocessing.util"), "Finalize", None)
    if finalize and not ((known := _finalizers.get(os.getpid())) and known.still_active()):
        _finalizers[os.getpid()] = finalize(None, flush_at_exit, exitpriority=0)

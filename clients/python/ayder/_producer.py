"""What a program calls to produce in the background: send, submit, flush and close."""

import logging
import math
import os
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from time import monotonic
from typing import Any

from ._batch import Result, Submitted
from ._errors import AyderError, ClosedError, Failure, StoppedError, UnavailableError, UncertainError, log, stopped
from ._io import Signal, Task, Threads, run
from ._rows import Encoded, encode
from ._transport import CLEANUP_SECONDS, Transport, path_of, time_of
from ._values import Position
from ._window import Settings, Window

_busy: dict[object, Producing] = {}  # It has an entry for each task of a producer.
_exit_began = math.inf
_finalizers: dict[int, Any] = {}  # With these, multiprocessing calls flush_at_exit in the process of that id.
_handler_of: ContextVar[Window | None] = ContextVar("the window whose on_failure runs here", default=None)


class Runner:
    """Lets one task at a time do some work, and only while there is any."""

    def __init__(self) -> None:
        self.running = threading.Lock()  # Nobody waits for it. Its holder looks for more work after releasing it.
        self.starting = False  # A task is about to look.
        self.task: Task | None = None

    @property
    def active(self) -> bool:
        return (self.starting and self.task is not None) or self.running.locked()


class Producing:
    """A producer in one process. One task runs its window, and another calls on_failure. An idle one has neither."""

    def __init__(self, transport: Transport, settings: Settings) -> None:
        self.transport, self._settings = transport, settings
        self.window = Window(transport, settings)
        self._sender, self._reporter = Runner(), Runner()
        self._reported = 0  # The handler has had so many messages of the first failed batch. The reporter owns it.
        self._logging = threading.Lock()  # Whoever gets it first logs the stop, and it is never released.
        self._logged = Signal()
        self._told = False  # The program has heard of the stop.

    def send(self, message: Encoded, until: float) -> Coroutine[Any, Any, None] | None:
        """Returns what is left to do, if anything. A coroutine for each message would be a third of its cost."""
        window, sender = self.window, self._sender
        added = self._is_open() and not window.blocked and window.add(message)
        if added and (sender.starting or sender.running.locked()) and self._is_open() and _exit_began == math.inf:
            return None
        return self._finish_send(None if added else message, until)

    async def _finish_send(self, waiting: Encoded | None, until: float) -> None:
        if waiting:
            await self._wait_for_room(waiting, until)
        await self._resume()
        # The last flush may be over.
        if _exit_began < math.inf or self.window.closed or self.transport.closing.is_set:
            await self.flush(min(until, _exit_began + self.transport.shutdown_timeout))

    async def flush(self, until: float) -> None:
        if (why := await self._wait_for_all(until)) and not self.window.causes:
            raise _in_doubt(why)
        await self._raise_if_stopped()

    async def close(self, until: float) -> None:
        self.window.closed = True
        self.window.changes.notify()
        if why := await self._wait_for_all(until):
            self.window.stop(_in_doubt(why) if isinstance(why, str) else why)
        await self._raise_if_stopped()

    async def finish(self, began: float) -> None:
        """Is the last flush, which leaves a failure to the log. All producers count from when the shutdown `began`."""
        if why := await self._wait_for_all(began + self.transport.shutdown_timeout, began):
            self.window.stop(_in_doubt(why) if isinstance(why, str) else why)
        if self.window.causes:
            await self._hand_back()
            self._log_stop()
            await self.transport.io.wait(self._logged, seconds=CLEANUP_SECONDS)

    async def wait_for(self, result: Result, until: float) -> Position:
        if result.outcome is None:
            if self.transport.pid != os.getpid():
                raise AyderError("only the process that has submitted a message learns its outcome")
            await self._resume()
            await self.window.changes.wait(lambda: result.outcome is not None, until)
        if isinstance(result.outcome, Failure):
            raise result.outcome.with_traceback(None)
        if result.outcome is None:
            raise UncertainError("the message may or may not be stored: its batch is too slow for the deadline")
        return result.outcome

    def inherit(self, parent: Producing) -> None:
        self.window.closed = parent.window.closed
        if parent.window.causes:
            self.window.stop(parent.window.causes[0])

    def abandon(self, why: str = "the event loop has ended before the producer was flushed") -> None:
        """Stops it if it has messages, because its tasks cannot go on."""
        window = self.window
        if window.batches:
            window.abort(UncertainError(f"a batch may or may not be stored: {why}"))
        elif window.queued or window.failed:
            window.abort(ClosedError(why))
        self._log_stop()

    # Waiting

    def _is_open(self) -> bool:
        return not (self.window.causes or self.window.closed or self.transport.closing.is_set)

    async def _wait_for_room(self, message: Encoded, until: float) -> None:
        """The calls of tasks have an order to keep, as in asyncio.gather. Those of threads have none."""

        def is_over() -> bool:
            if not (in_turn or added.is_set) and self._is_open() and window.add(message, for_handler):
                added.set()
            return added.is_set or not self._is_open()

        window, added = self.window, Signal()
        for_handler = _handler_of.get() is window
        if in_turn := not (for_handler or isinstance(self.transport.io, Threads)):
            window.blocked[added] = message
        try:
            why = await self._wait(is_over, until)
        finally:
            window.blocked.pop(added, None)
        if added.is_set:
            return
        await self._raise_if_stopped()
        if not why:
            raise ClosedError("the producer is closed" if window.closed else "the client is closed")
        raise UnavailableError(f"the message is not sent: {why}") from (None if isinstance(why, str) else why)

    async def _wait_for_all(self, until: float, shutdown: float = math.inf) -> str | AyderError | None:
        window = self.window
        settled = partial(window.has_settled, window.accepted, _handler_of.get() is window)
        return await self._wait(settled, until, shutdown)

    async def _wait(
        self, ready: Callable[[], bool], until: float, shutdown: float = math.inf
    ) -> str | AyderError | None:
        """Returns why it gives up, if it does: the deadline, or the error of an outage that has used up its time.

        Without a handler such an outage stops the producer, because programs count on no later message being stored.
        In a `shutdown`, that time counts from its beginning, so all producers share one wait.
        """

        def is_over() -> bool:
            if ready():
                return True
            if (now := window.outage) and now.last_at - max(now.first_at, began) >= self.transport.retry_for:
                outages.append(now.error)
            return bool(outages)

        window, began, outages = self.window, min(monotonic(), shutdown), list[AyderError]()
        await self._resume()
        if not await window.changes.wait(is_over, until):
            return "the producer's batches are too slow for the deadline"
        if outages and not self._settings.on_failure:
            window.stop(outages[0])
        return outages[0] if outages else None

    async def _hand_back(self) -> None:
        """Waits until a producer that has stopped has given up all its messages, which needs no server."""
        window = self.window
        await self._resume()
        await window.changes.wait(partial(window.has_settled, window.accepted, _handler_of.get() is window))

    async def _raise_if_stopped(self) -> None:
        if self.window.causes:
            self._told = True
            await self._hand_back()
            raise self._stopped()

    def _raise_untold(self) -> None:
        if not self._told:
            self._told = True
            raise self._stopped()

    def _stopped(self) -> StoppedError:
        window = self.window
        failures = [failure for batch in window.failed.copy() for failure in batch.failures]
        return stopped(window.causes[0], window.uncertain, window.stored, [] if self._settings.on_failure else failures)

    # The tasks

    async def _resume(self) -> None:
        """Makes sure that a wait can end, also after an interrupted send or on another event loop."""
        if self._sender.task and self._sender.task.suspended:
            self._sender = Runner()
            self.abandon()
        if self._reporter.task and self._reporter.task.suspended:
            self._reporter = Runner()
        # There may be no thread, as when the process has reached its limit.
        if self.window.queued and not self._start(self._sender, self._send_all):
            await self._send_all(self._sender)
        if not self._start_reporter():
            await self._report_all(self._reporter)

    def _start_reporter(self) -> bool:
        return not (self.window.failed and self._settings.on_failure) or self._start(self._reporter, self._report_all)

    def _start(self, runner: Runner, work: Callable[[Runner], Awaitable[None]]) -> bool:
        """Returns False if there is no thread for it. Two tasks do no harm, since only one gets to work."""

        async def begin() -> None:
            begun.set()
            runner.starting = False
            await work(runner)

        def end() -> None:
            """The task keeps this. With a reference to `self`, a dropped client's sockets would stay open."""
            if (producing := _busy.pop(begun, None)) and not begun.is_set:
                runner.starting = False
                producing.abandon("the producer's task was cancelled before it had begun")

        if runner.active:
            return True
        begun = Signal()
        try:
            _watch_exit_of_child()
            _busy[begun], runner.task = self, None
            runner.starting = True
            runner.task = task = self.transport.io.start(begin)
            task.ended.listen(end)
        except RuntimeError:
            runner.starting = False
            del _busy[begun]
            return False
        except BaseException:
            runner.starting = False
            raise
        return True

    async def _send_all(self, runner: Runner) -> None:
        while self.window.queued and runner.running.acquire(blocking=False):
            try:
                await self.window.run(self._start_reporter)
            except BaseException as interruption:
                why = f"it was interrupted by {type(interruption).__name__} before the producer was flushed"
                self.window.abort(UncertainError(f"a batch may or may not be stored: {why}"))
                raise
            finally:
                runner.running.release()
                self._log_stop()
            if not self._start_reporter():  # A flush may be waiting for the handler already.
                await self._report_all(self._reporter)

    async def _report_all(self, runner: Runner) -> None:
        window, handler = self.window, self._settings.on_failure
        while handler and window.failed and runner.running.acquire(blocking=False):
            outside = _handler_of.set(window)
            try:
                if window.failed:  # Another task may have reported them since the check.
                    for failure in window.failed[0].failures[self._reported :]:
                        await self._report(handler, failure)
                        self._reported += 1
                    del window.failed[0]
                    self._reported = 0
            except BaseException:
                log(logging.ERROR, "the producer for %s was interrupted in on_failure", self._settings.topic)
                raise
            finally:
                runner.running.release()
                with suppress(ValueError):  # A task that was never resumed is closed in another context.
                    _handler_of.reset(outside)
            window.note_room()
            if window.queued:  # They may be of tasks that were admitted just now, and are cancelled before they go on.
                self._start(self._sender, self._send_all)

    async def _report(self, handler: Callable[[Failure], object], failure: Failure) -> None:
        try:
            await self.transport.io.call(handler, failure, Signal())
        except Exception:
            message = "the producer for %s has lost a message, because on_failure has failed at: %s"
            log(logging.ERROR, message, self._settings.topic, failure, exc_info=True)

    def _log_stop(self) -> None:
        """The program may never call again. A log handler may use this producer, so nothing waits for it."""
        if self.window.causes and self._logging.acquire(blocking=False):
            self.transport.failed_producers.append(self._raise_untold)
            message = "the producer for %s has stopped, and messages since its last flush may be lost: %s"
            log(logging.ERROR, message, self._settings.topic, self.window.causes[0])
            self._logged.set()


def _in_doubt(why: str | AyderError) -> UncertainError:
    error = UncertainError(f"the messages may or may not be stored: {why}")
    error.__cause__ = None if isinstance(why, str) else why
    return error


class AsyncSubmission:
    """A message that `submit` has accepted, and later its outcome. Outcomes come in the order of the messages."""

    def __init__(self, producing: Producing, result: Result) -> None:
        self._producing, self._result = producing, result

    def done(self) -> bool:
        """Tells whether the outcome is known."""
        return self._result.outcome is not None

    async def result(self, *, deadline: float | None = None) -> Position:
        """Returns the message's position once it is durable, or raises a Failure with the message.

        It waits through an outage. At the `deadline` it raises UncertainError, and the producer keeps the message.
        """
        return await self._producing.wait_for(self._result, time_of(deadline))


class Sender:
    """AsyncProducer has these methods, and Producer runs them to their end."""

    def __init__(self, transport: Callable[[], Transport], settings: Settings) -> None:
        path_of(settings.topic)  # A wrong name fails here, and not in the background.
        if settings.in_flight < 1 or settings.batch_bytes < 1:
            raise ValueError("in_flight and batch_bytes must be at least 1")
        if not (settings.on_failure is None or callable(settings.on_failure)):
            raise TypeError(f"on_failure must be a function, not {type(settings.on_failure).__name__}")
        self._transport, self._settings = transport, settings
        self._by_process: dict[int, Producing] = {}
        self._begin_in_process()

    def _begin_in_process(self) -> Producing:
        """Threads of a forked process may get here at once, and must agree on one."""
        producing = Producing(self._transport(), self._settings)
        if self._by_process:
            producing.inherit(next(reversed(self._by_process.copy().values())))
        return self._by_process.setdefault(os.getpid(), producing)

    @property
    def _producing(self) -> Producing:
        """What was sent before a fork is the parent's to store."""
        return self._by_process.get(os.getpid()) or self._begin_in_process()

    async def send(
        self,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str] | None = None,
        delay: float | None = None,
        ts_ms: int | None = None,
        deadline: float | None = None,
    ) -> None:
        """Copies a message into a batch, and waits only while the producer is full. The arguments are as in Message.

        It raises StoppedError, or UnavailableError if it finds no room in time. This message is then not sent.
        """
        if rest := self._producing.send(encode(value, key, headers, delay, ts_ms), time_of(deadline)):
            await rest

    async def submit(
        self,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str] | None = None,
        delay: float | None = None,
        ts_ms: int | None = None,
        deadline: float | None = None,
    ) -> AsyncSubmission:
        """Is like send, and lets the caller wait for the message's outcome."""
        producing, message = self._producing, Submitted(encode(value, key, headers, delay, ts_ms))
        message.result, producing.window.has_results = Result(), True
        if rest := producing.send(message, time_of(deadline)):
            await rest
        return AsyncSubmission(producing, message.result)

    async def flush(self, *, deadline: float | None = None) -> None:
        """Waits until each message so far is durable, or has been given to on_failure.

        If it gives up while the producer goes on, at the `deadline` or in an outage, it raises UncertainError.
        """
        await self._producing.flush(time_of(deadline))

    async def close(self, *, deadline: float | None = None) -> None:
        """Refuses further messages, and flushes. If that fails, it stops the producer and hands back what is left."""
        await self._producing.close(time_of(deadline))

    async def _leave(self, failing: bool) -> None:
        """A block's own exception goes on. The producer's is in the log."""
        try:
            await self.close()
        except Exception:
            if not failing:
                raise


def busy_producers(transport: Transport | None = None) -> list[Producing]:
    """Returns those of a client, or all of this process."""
    own = [producing for producing in _busy.copy().values() if producing.transport.pid == os.getpid()]
    return [producing for producing in own if transport in (None, producing.transport)]


def flush_at_exit() -> None:
    """From here on, each send waits until its message is stored."""
    global _exit_began  # noqa: PLW0603 - the exit is that of the whole process
    _exit_began = min(_exit_began, monotonic())
    for producing in sorted(busy_producers(), key=lambda each: each.transport.shutdown_timeout):
        if isinstance(producing.transport.io, Threads):
            run(producing.finish(_exit_began))
        else:
            producing.abandon()


def _watch_exit_of_child() -> None:
    """A forked child of multiprocessing ends without running atexit."""
    finalize = getattr(sys.modules.get("multiprocessing.util"), "Finalize", None)
    if finalize and not ((known := _finalizers.get(os.getpid())) and known.still_active()):
        _finalizers[os.getpid()] = finalize(None, flush_at_exit, exitpriority=0)

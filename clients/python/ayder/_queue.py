"""A worker of a queue group."""

import logging
import math
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from threading import Lock
from time import monotonic
from typing import Any

from ._errors import AyderError, ClosedError, Reject, ServerError, log, old_server
from ._io import BackgroundTask, CancelledHandlerError, Signal, Task, WrongHandlerError
from ._transport import CLEANUP_SECONDS, POLL_SECONDS, WARN_SECONDS, Budget, Call, Transport, path_of
from ._values import Job, record_fields, to_ms

REASON_LENGTH_MAX = 256
TAKE_GRACE_SECONDS = 0.25  # A worker that is stopping waits this long for jobs that are on their way.
ACK_LINGER_SECONDS = 0.1  # An acknowledgement waits this long for another write of the server, or for the next job.
CHOSEN_LIMITS = ("paused", "max_in_flight")  # A group may be throttled by one all day, so it is told only once.

_handler_of: ContextVar[Transport | None] = ContextVar("the client whose job runs here", default=None)


@dataclass(eq=False)
class Lease:
    job: Job
    renewal: BackgroundTask
    until: float  # It may have run out after this.
    over: Signal = field(default_factory=Signal)  # It is lost, or its verdict has been told.
    handled: bool = False  # Only its verdict is left, which a rate limit can delay for longer than the lease.
    next_jobs: list[Any] = field(default_factory=list)  # Its acknowledgement has brought these.

    def acknowledged(self) -> None:
        """An atomic write has finished the job, so a stale receipt is no loss. As a duplicate it may not have."""
        self.until = math.inf


class Worker:
    """Each slot takes and runs one job at a time. A supervisor renews their leases, and winds them down."""

    def __init__(
        self, transport: Transport, topic: str, group: str, handler: Callable[[Job], object], lease: float
    ) -> None:
        if not callable(handler):
            raise TypeError(f"a handler must be a function, not {type(handler).__name__}")
        if lease <= 0:
            raise ValueError("lease must be above 0")
        self._transport, self._io, self._budget = transport, transport.io, Budget()
        self._topic, self._group, self._handler, self._lease = topic, group, handler, lease
        self._path = path_of("broker", "queues", topic, group)
        self._stopping = Signal()  # These three are set in this order.
        self._takes_over = Signal()
        self._verdicts_over = Signal()
        self._takes: set[int] = set()  # These are the ids of the calls.
        self._running: set[Lease] = set()
        self._supervisor: Task | None = None
        self._supervisor_known = Signal()  # A Ctrl-C before this would wait for no job, so none is taken.
        self._errors: list[Exception] = []
        self._silent_until: dict[str, float] = {}  # These are the limits that it has warned of.
        self._warning = Lock()

    async def run(self, concurrency: int) -> None:
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        self._transport.loops.add(self)
        self._transport.closing.listen(self._stopping.set)
        try:
            self._supervisor = self._io.start(partial(self._supervise, concurrency))
            self._supervisor_known.set()
            await self._io.wait(self._stopping)
        finally:
            try:
                await self._finish()
            finally:  # After a second Ctrl-C, nothing waits for the jobs again.
                self._transport.closing.forget(self._stopping.set)
                self._transport.loops.discard(self)
        if self._errors:
            raise self._errors[0]

    async def close(self) -> None:
        """Waits for the running jobs, unless the caller is a job of this client: two would wait for each other."""
        self._stopping.set()
        if _handler_of.get() is not self._transport:
            await self._finish()

    async def _finish(self) -> None:
        self._stopping.set()
        if self._supervisor and self._supervisor.running:
            await self._io.wait(self._supervisor.ended)

    async def _supervise(self, concurrency: int) -> None:
        slots: list[Task] = []
        try:
            await self._io.wait(self._supervisor_known, self._stopping)
            while len(slots) < concurrency:
                slots.append(self._io.start(self._take_jobs))
            while not self._stopping.is_set:
                await self._renew_and_wait(self._stopping)
        except Exception as error:
            self._errors.append(error)
        finally:
            self._stopping.set()
            await self._shut_down(slots)

    async def _shut_down(self, slots: list[Task]) -> None:
        if self._takes:  # A job in a response that is lost would use up its lease and an attempt.
            await self._io.wait(self._takes_over, seconds=TAKE_GRACE_SECONDS)
        self._takes_over.set()
        busy_at = monotonic()
        for slot in slots:
            while slot.running:
                if any(not lease.handled for lease in self._running.copy()):
                    busy_at = monotonic() + self._check_interval()
                elif monotonic() - busy_at > CLEANUP_SECONDS:
                    self._verdicts_over.set()
                await self._renew_and_wait(slot.ended)

    def _check_interval(self) -> float:
        return min(self._lease / 10, 1)

    async def _renew_and_wait(self, signal: Signal) -> None:
        for lease in self._running.copy():
            if not (lease.over.is_set or lease.renewal.start(self._lease / 3, partial(self._renew, lease))):
                # There is no thread for it, as when the process has reached its limit.
                await self._renew(lease)
        await self._io.wait(signal, seconds=self._check_interval())

    async def _renew(self, lease: Lease) -> None:
        sent_at = monotonic()
        deadline = sent_at + self._transport.timeout  # The supervisor may be waiting, and will start the next.
        with suppress(AyderError):  # A late renewal still counts, unless the job has been handed out again.
            if await self._tell("extend", lease.over, deadline, receipt=lease.job.receipt, lease_ms=to_ms(self._lease)):
                lease.until = max(lease.until, sent_at + self._lease)
            elif not (lease.handled or lease.over.is_set):
                lease.over.set()
                if lease.until < math.inf:
                    log(logging.WARNING, "job %s has lost its lease while it runs", _name(lease.job))

    async def _take_jobs(self) -> None:
        _handler_of.set(self._transport)
        try:
            while not self._stopping.is_set:
                taken = await self._take(POLL_SECONDS, self._takes_over)
                while taken:
                    fields = taken.pop(0)
                    if "id" not in fields:  # A worker that is stopping gives the job back, with its attempt.
                        self._errors.append(old_server("a job has no id"))
                        self._stopping.set()
                    record = record_fields(self._topic, fields)
                    job = Job(attempt=fields["attempt"], group=self._group, receipt=fields["receipt"], **record)
                    object.__setattr__(job, "_id", fields.get("id"))
                    lease = Lease(job, BackgroundTask(self._io, monotonic()), monotonic() + self._lease)
                    await self._handle(lease)
                    taken += lease.next_jobs
        except Exception as error:
            if not (self._stopping.is_set and isinstance(error, AyderError)):
                self._errors.append(error)
        finally:
            self._stopping.set()

    async def _take(self, wait: float, stop: Signal, **ack: object) -> Any:
        query = {"wait_ms": to_ms(wait), "lease_ms": to_ms(self._lease), **ack}
        call = Call("POST", self._path + "/take", query, wait=wait, stop=stop, budget=self._budget, fetches=not ack)
        self._takes.add(id(call))
        try:
            taken = await self._transport.do(call)
        finally:
            self._takes.discard(id(call))
            if self._stopping.is_set and not self._takes:
                self._takes_over.set()
        if "limited" in taken and not (taken["messages"] or ack):  # If a limit lasts, the next plain take meets it.
            self._warn_of_limit(taken["limited"])
        return taken["messages"]

    def _warn_of_limit(self, limit: str) -> None:
        with self._warning:  # The takes of all slots end at about the same time.
            if monotonic() < self._silent_until.get(limit, -math.inf):
                return
            self._silent_until[limit] = math.inf if limit in CHOSEN_LIMITS else monotonic() + WARN_SECONDS
        state = "is paused" if limit == "paused" else f"has reached its limit {limit}"
        log(logging.WARNING, "the queue group %s of %s %s, so jobs may be held back", self._group, self._topic, state)

    async def _handle(self, lease: Lease) -> None:
        """Only what the handler has raised counts against the job."""
        verdict, reason = "release", ""
        self._running.add(lease)
        self._transport.on_ack[self._topic, self._group, lease.job.receipt] = lease.acknowledged
        try:
            if not self._stopping.is_set:
                await self._io.call(self._handler, lease.job, self._stopping)
                verdict = "ack"
        except Reject as error:
            verdict, reason = "reject", str(error)
        except WrongHandlerError:
            raise
        except Exception as error:
            if not (self._stopping.is_set or self._transport.closing.is_set):
                verdict, reason = "nack", repr(error)
                message = "job %s has failed in attempt %d"
                log(logging.ERROR, message, _name(lease.job), lease.job.attempt, exc_info=True)
            elif not isinstance(error, ClosedError | CancelledHandlerError):
                log(logging.WARNING, "job %s has failed during a stop, and goes back: %r", _name(lease.job), error)
        finally:
            lease.handled = True
            self._transport.on_ack.pop((self._topic, self._group, lease.job.receipt), None)
            try:
                await self._send_verdict(lease, verdict, reason)
            finally:
                self._running.discard(lease)
                lease.over.set()

    async def _send_verdict(self, lease: Lease, verdict: str, reason: str) -> None:
        if verdict == "release":  # A take that is still waiting could get the job again.
            self._stopping.set()
            await self._io.wait(self._takes_over)
        why = reason[:REASON_LENGTH_MAX].encode(errors="replace") or None
        try:
            if verdict == "ack":
                told = await self._ack_and_take(lease)
            else:
                told = await self._tell(verdict, self._verdicts_over, receipt=lease.job.receipt, reason=why)
        except AyderError as error:
            log(logging.WARNING, "job %s may run again: its %s has failed: %s", _name(lease.job), verdict, error)
            raise
        # Within its lease, a job is gone only if it was cancelled, or finished by a repeat or an atomic write.
        if not told and monotonic() > lease.until:
            log(logging.WARNING, "job %s may run again: its lease ended before its %s", _name(lease.job), verdict)

    async def _ack_and_take(self, lease: Lease) -> bool:
        """Acknowledges a job with a take, which saves the server a sync. Returns False for a stale receipt."""
        receipt, linger = lease.job.receipt, ACK_LINGER_SECONDS
        if self._stopping.is_set:
            return await self._tell("ack", self._verdicts_over, receipt=receipt)
        try:
            lease.next_jobs = await self._take(linger, self._verdicts_over, ack=receipt, linger_ms=to_ms(linger))
        except ServerError as error:
            if error.code != "stale_receipt":
                raise
            return False
        return True

    async def _tell(self, verb: str, stop: Signal, deadline: float = math.inf, **query: object) -> bool:
        """Returns False for a stale receipt."""
        call = Call("POST", f"{self._path}/{verb}", query, stop=stop, deadline=deadline, budget=self._budget)
        try:
            await self._transport.do(call)
        except ServerError as error:
            if error.code != "stale_receipt":
                raise
            return False
        return True


def _name(job: Job) -> str:
    return f"{job.topic}/{job.partition}/{job.offset}"

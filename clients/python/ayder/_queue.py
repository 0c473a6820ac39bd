"""A worker of a queue group."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from ._cluster import cancel
from ._errors import AyderError, Reject, ServerError
from ._transport import CLEANUP_SECONDS, POLL_SECONDS, Call, Transport, log, path_of
from ._values import Job, record_fields, to_ms

REASON_LENGTH_MAX = 256
TAKE_GRACE_SECONDS = 0.25  # A worker that is stopping waits this long for jobs that are on their way.


@dataclass
class Worker:
    transport: Transport
    topic: str
    group: str
    handler: Callable[[Job], Awaitable[object]]
    lease: float
    stopping: bool = False
    takes: set[asyncio.Task[Any]] = field(default_factory=set)

    async def run(self, concurrency: int) -> None:
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        slots = [asyncio.create_task(self._take_jobs()) for _ in range(concurrency)]
        try:
            failed, _ = await asyncio.wait(slots, return_when=asyncio.FIRST_COMPLETED)
            failed.pop().result()
        finally:
            self.stopping = True
            await cancel(*slots)

    async def _take_jobs(self) -> None:
        while not self.stopping:  # A handler may outlast the cancellation.
            for fields in await self._take():
                record = record_fields(self.topic, fields)
                job = Job(attempt=fields["attempt"], group=self.group, receipt=fields["receipt"], **record)
                await self._handle(job, job.receipt)

    async def _take(self) -> Any:
        """Does not hang up as soon as it is cancelled: a job in a lost response uses up its lease and an attempt."""
        query = {"wait_ms": to_ms(POLL_SECONDS), "lease_ms": to_ms(self.lease)}
        take = asyncio.create_task(self.transport.do(Call("POST", self._path("take"), query, wait=POLL_SECONDS)))
        self.takes.add(take)
        take.add_done_callback(self.takes.discard)
        try:
            await asyncio.wait([take])
        except asyncio.CancelledError:
            self.stopping = True
            await asyncio.wait_for(take, TAKE_GRACE_SECONDS)
        return take.result()["messages"]

    async def _handle(self, job: Job, receipt: str) -> None:
        renewal = asyncio.create_task(self._renew(receipt))
        verdict, reason = "release", ""
        try:
            if not self.stopping:
                await self.handler(job)
                verdict = "ack"
        except Reject as error:
            verdict, reason = "reject", str(error)
        except (Exception, asyncio.CancelledError) as error:  # The handler may have awaited a cancelled task.
            if self.stopping or (isinstance(error, asyncio.CancelledError) and _cancelling()):
                raise
            log.exception("job %s/%d/%d has failed in attempt %d", job.topic, job.partition, job.offset, job.attempt)
            verdict, reason = "nack", repr(error)
        finally:
            renewal.cancel()
            why = reason[:REASON_LENGTH_MAX].encode(errors="replace") or None
            telling = asyncio.create_task(self._tell(verdict, receipt=receipt, reason=why))
            try:
                if not self.stopping:
                    await asyncio.shield(telling)
            finally:
                await asyncio.wait([telling], timeout=CLEANUP_SECONDS)
                await cancel(telling, renewal)

    async def _renew(self, receipt: str) -> None:
        while True:
            await asyncio.sleep(self.lease / 3)
            with suppress(AyderError):  # A late renewal still counts, unless the job has been handed out again.
                if not await self._tell("extend", receipt=receipt, lease_ms=to_ms(self.lease)):
                    log.warning("a running job of %s has lost its lease", self.topic)
                    return

    async def _tell(self, verb: str, **query: object) -> bool:
        """Returns False for a stale receipt, which is also what a repeated verdict gets."""
        if verb == "release" and self.takes:  # One of them could get the job again.
            await asyncio.wait(self.takes)
        try:
            await self.transport.do(Call("POST", self._path(verb), query))
        except ServerError as error:
            if error.code != "stale_receipt":
                raise
            return False
        return True

    def _path(self, verb: str) -> str:
        return path_of("broker", "queues", self.topic, self.group, verb)


def _cancelling() -> bool:
    task = asyncio.current_task()
    return bool(task and task.cancelling())

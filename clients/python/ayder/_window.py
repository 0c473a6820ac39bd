"""A producer's batches in their order, and their bound (docs/decisions/0043). `Pipelining` times them.

The oldest batch is sent like any call, with retries. Each later one names the one before it, and gets one attempt. If
that fails it waits for another, so only the oldest is ever given up, and batches end in their order.
"""

import json
import logging
import math
import threading
from collections import OrderedDict, deque
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import NamedTuple

from ._batch import Batch, State
from ._classify import is_gateway_error
from ._errors import AyderError, ClosedError, Failure, NotSentError, ServerError, UncertainError, log, old_server
from ._io import BackgroundTask, Changes, Exchanges, Signal
from ._pipelining import Pipelining
from ._rows import LINE_SIZE, Encoded
from ._sessions import Session
from ._transport import (
    KEY_SECONDS,
    OUTAGE_WARN_SECONDS,
    WARN_SECONDS,
    Call,
    Doubt,
    Refusals,
    Request,
    Transport,
)

IN_FLIGHT_DEFAULT = 16
BATCH_BYTES_DEFAULT = 512 << 10
BATCH_MESSAGES_MAX = 100_000  # This is the server's limit for a batch that is routed by key.
OF_NAMING = ("not_upgraded", "bad_parameter")  # A node may be silent, or a proxy may drop the session's header.
ALONE_SECONDS = 60  # After such a refusal, no batch names another for this long.
OF_ONE_MESSAGE = ("bad_ndjson", "bad_key", "bad_message_header", "key_required", "needs_sealed")


class Settings(NamedTuple):
    topic: str
    in_flight: int
    batch_bytes: int
    partition: int | None
    on_failure: Callable[[Failure], object] | None


class Outage(NamedTuple):
    """The failed attempts of the oldest batch."""

    error: AyderError
    first_at: float
    last_at: float


class Window:
    """Senders only append to `queued`. The one task that is in `run` makes batches of them, and owns those.

    That task takes no lock which a sender's thread could hold, so a signal handler that has interrupted a send can
    still wait for it. Places in the producer's messages are counted in bytes.
    """

    def __init__(self, transport: Transport, settings: Settings) -> None:
        self._transport, self._settings = transport, settings
        self.changes = Changes(transport.io)

        self._adding = threading.RLock()  # Senders change these under it.
        self.queued = deque[Encoded]()
        self.accepted = 0
        self.has_results = False  # Some message was submitted.
        self.blocked = OrderedDict[Signal, Encoded]()  # Tasks wait for room for these. Threads never do that here.

        self.closed = False  # Anybody sets these.
        self.causes: list[Exception] = []  # The first has stopped it, and no batch leaves then.
        self._stopped = Signal()
        self._wake_at = math.inf  # A batch may leave once so much is accepted, so that has to wake the task.

        self.failed: list[Batch] = []  # The task appends them, and the one that calls on_failure removes them.

        self.batches: list[Batch] = []  # Only the task changes the rest. These have not ended, and the oldest is first.
        self.outage: Outage | None = None
        self.stored = 0  # So many messages are before the first that has failed or not ended.
        self.uncertain = False  # A message that has failed may be stored.
        self._has_failed = False
        self._refusals = Refusals()
        self._taken = self._ended = 0
        self._wake = Signal()
        self._policy = Pipelining(settings.in_flight, settings.batch_bytes, transport.timeout)
        self._alone_until = -math.inf
        self._last_session: Session | None = None  # The oldest batch may have named its call.
        self._stall_at = math.inf  # The next response is due by then.
        self._warned_at = -math.inf
        self._confirmed = False  # The server has made a batch durable.

    # For senders

    def add(self, message: Encoded, for_handler: bool = False) -> bool:
        """Tells whether there was room. Failed batches take room until they are reported, but not the handler's."""
        size, settings = LINE_SIZE.unpack_from(message)[0], self._settings
        with self._adding:
            failed = self.failed[:1] if self.failed and not for_handler else None
            held = self.accepted - (failed[0].start if failed else self._ended)
            if held + size > (settings.in_flight + 1) * settings.batch_bytes and (self.queued or failed):
                return False
            self.accepted += size
            self.queued.append(message)
        if self.accepted >= self._wake_at:
            self._wake_at = math.inf
            self._wake.set()
        return True

    def has_settled(self, place: int, for_handler: bool) -> bool:
        """Tells whether all messages before a place have ended, and on_failure has had those that it gets."""
        # An interrupted send may have counted a message that it has not added.
        if self._ended < place and (self.queued or self.batches):
            return False
        unreported = self.failed[:1] if self._settings.on_failure and not for_handler else None
        return not (unreported and unreported[0].start < place)

    def note_room(self) -> None:
        """Adds the blocked messages for which there is room, in their order, and wakes those who wait."""
        while self.blocked and not (self.closed or self.causes or self._transport.closing.is_set):
            if not self.add(next(iter(self.blocked.values()))):
                break
            self.blocked.popitem(last=False)[0].set()
        self.changes.notify()

    def stop(self, cause: Exception) -> None:
        """Calls back all batches. Once they have returned, the task gives them up."""
        if not self.causes:
            self.causes.append(cause)
        self._stopped.set()
        self._wake.set()
        self.changes.notify()

    # The task

    async def run(self, on_failed: Callable[[], object]) -> None:
        """Returns when it holds nothing. It calls `on_failed` while batches wait to be reported."""

        def on_close() -> None:
            if not self.has_settled(self.accepted, for_handler=True):  # A close can overtake the return below.
                self.stop(ClosedError("the client is closed"))

        io = self._transport.io
        exchanges = io.exchanges()
        io.closed.listen(on_close)
        try:
            while True:
                self._wake = Signal()
                self._advance()
                if self.failed:
                    on_failed()
                if not (self.batches or self.queued):
                    return
                await exchanges.wait(self._wake, min(self._send_allowed(exchanges), self._check_stall()))
        finally:
            io.closed.forget(on_close)
            exchanges.close()

    def abort(self, cause: Exception) -> None:
        """Gives up all batches at once, in place of a task that cannot go on."""
        self.stop(cause)
        for batch in self.batches:
            if batch.state is State.UNDER_WAY:
                batch.state, batch.doubt.uncertain = State.WAITING, True
        self._advance()

    def _advance(self) -> None:
        """Ends the batches that the last event allows."""
        while self.batches or (self.causes and self.queued):
            oldest = self.batches[0] if self.batches else self._cut()
            if oldest.state is State.STORED:
                self._policy.stored(monotonic() - oldest.left_at)
                self.stored += 0 if self._has_failed else oldest.count
                self._end(oldest)
            elif (oldest.state is State.FAILED or self.causes) and not self._under_way():
                self._resolve(oldest)
            else:
                break

    def _under_way(self) -> list[Batch]:
        return [batch for batch in self.batches if batch.state is State.UNDER_WAY]

    def _send_allowed(self, exchanges: Exchanges) -> float:
        """Lets the batches leave that may, and returns the seconds until the next turn."""
        before: Batch | None = None
        for index in range(self._policy.limit):
            if self.causes or (before and (not before.key or monotonic() < self._alone_until)):
                break
            if index == len(self.batches):
                self._wake_at = 0  # Senders append first and look at this second, so this does the reverse.
                if not self.queued:
                    break
                self._wake_at = self._taken + self._settings.batch_bytes
                may_fill = before and self.accepted - self._taken < self._settings.batch_bytes
                if may_fill and (delay := self._delay()):
                    return delay
                self._cut()
            if (batch := self.batches[index]).state is State.WAITING:
                self._send(exchanges, batch, before.key if before else None)
            before = batch
        return math.inf

    def _delay(self) -> float:
        """Returns how much longer the queued messages should wait, which do not fill a batch."""
        batches = self.batches
        if delay := self._policy.delay(monotonic(), len(batches), batches[0].left_at, batches[-1].size):
            return delay
        may_ask = self._confirmed and not self._policy.ends_burst(batches[-1].size)  # It would wait for the answer.
        return math.inf if self._transport.quota.saves_requests(self._settings.topic, may_ask) else 0

    def _check_stall(self) -> float:
        """Frees the connections and the bandwidth of the later batches, which a stalled oldest may be waiting for.

        It returns the seconds until the next check.
        """
        if self._under_way():
            if (left := self._stall_at - monotonic()) > 0:
                return left
            self._call_back_after(self.batches[0])
        return math.inf

    def _cut(self) -> Batch:
        """Makes a batch of the next messages. It is listed first, so that the window never seems to be empty."""
        self.batches.append(batch := Batch(self._taken))
        waiting, size_of = self.queued, LINE_SIZE.unpack_from
        messages = [waiting.popleft()]
        room = self._settings.batch_bytes - size_of(messages[0])[0]
        for _ in range(min(len(waiting), BATCH_MESSAGES_MAX - 1)):
            if (room := room - size_of(waiting[0])[0]) < 0:
                break
            messages.append(waiting.popleft())
        batch.fill(messages, self.has_results)
        self._taken = batch.end
        self.note_room()
        return batch

    def _send(self, exchanges: Exchanges, batch: Batch, after: str | None) -> None:
        """`after` is the key of the batch before it, unless it is the oldest."""
        topic = self._settings.topic
        if not batch.key and (after or topic not in self._transport.rocket_topics):
            batch.session = batch.session or self._transport.sessions.take()
            batch.key = batch.session.next_key()
        batch.state, batch.call_back, batch.left_at = State.UNDER_WAY, Signal(), monotonic()
        self._policy.sent(batch.left_at)
        if not after:
            self._stall_at = batch.left_at + self._policy.stall_after
        bytes_max = self._settings.batch_bytes if batch.count > 1 else math.inf
        call = self._transport.produce_call(topic, self._settings.partition, batch.body, bytes_max=bytes_max)
        call.query |= {"idempotency_key": batch.key, "after": after}
        call.idempotent = call.in_session = bool(batch.key)
        call.stop, call.ready, call.logs_aside = batch.call_back, exchanges.ready, True
        call.single_attempt, call.on_retry = bool(after), partial(self._attempt_failed, batch)
        call.refusals = self._refusals
        exchanges.start(partial(self._store, batch, call))

    async def _store(self, batch: Batch, call: Call) -> None:
        began, error, call_back = monotonic(), None, batch.call_back
        self._stopped.listen(call_back.set)
        try:
            if batch.doubt.uncertain and batch.doubt.seconds() >= KEY_SECONDS:
                raise UncertainError("the batch may or may not be stored, and a retry could now store it twice")
            response = await Request(self._transport, call, batch.doubt).finish()
            batch.doubt.uncertain = True  # So it stays if the response is a proxy's page.
            stored = json.loads(response)
            batch.read_positions(stored)
            self._confirmed |= bool(stored.get("durable"))
            if not batch.key and stored["sealed"]:  # The rocket topic has been made anew.
                self._transport.rocket_topics.discard(self._settings.topic)
        except Exception as failure:
            error = failure.with_traceback(None)
        finally:
            self._stopped.forget(call_back.set)
        if batch.state is State.UNDER_WAY:  # Otherwise the window was aborted.
            self._returned(batch, call.single_attempt, monotonic() - began, error)
            self._stall_at = monotonic() + self._policy.stall_after
            self._wake.set()

    def _returned(self, batch: Batch, named: bool, seconds: float, error: Exception | None) -> None:
        """Notes how the attempts of a batch have ended."""
        batch.state = State.WAITING
        if not error:
            batch.state = State.STORED
            self._note_round_trip(seconds, named)
        elif not batch.call_back.is_set:
            self._call_back_after(batch)
            if not named:
                batch.state, batch.error = State.FAILED, error
            elif isinstance(error, ServerError) and error.code in OF_NAMING:
                self._alone_until = monotonic() + ALONE_SECONDS
            elif isinstance(error, ServerError) and error.code == "unknown_parameter":
                self.stop(old_server(error))
            elif isinstance(error, ServerError) and error.status == 429:  # The limit may be a gateway's.
                self._transport.quota.note(True)

    def _note_round_trip(self, seconds: float, named: bool) -> None:
        if named or not self.outage:  # Otherwise the time includes retries.
            self._policy.measured(seconds, sent_as_oldest=not named)

    def _attempt_failed(self, oldest: Batch, error: AyderError) -> None:
        async def warn() -> None:
            message = "the producer for %s keeps its messages, and goes on trying: %s"
            log(logging.WARNING, message, self._settings.topic, error)

        self._call_back_after(oldest)
        for later in () if oldest.doubt.uncertain else self.batches[1:]:
            later.doubt.restart()  # Its attempts can be stored only after the oldest, so not before now.
        now = monotonic()
        self.outage = Outage(error, self.outage.first_at if self.outage else now, now)
        self.changes.notify()
        if now - self.outage.first_at >= OUTAGE_WARN_SECONDS and now - self._warned_at >= WARN_SECONDS:
            self._warned_at = now
            BackgroundTask(self._transport.io).start(0, warn)  # A log handler may be waiting for this producer.

    def _call_back_after(self, batch: Batch) -> None:
        """Ends the attempts of the later batches, which the server would hold in vain."""
        self._policy.failed()
        for later in self._under_way():
            if later.start > batch.start:
                later.call_back.set()

    def _resolve(self, oldest: Batch) -> None:
        """Decides about a batch that has failed, or may not leave any more. No batch is under way."""
        error = oldest.error if oldest.state is State.FAILED else None
        refusal = error.__cause__ if isinstance(error, UncertainError) else error
        status, code = (refusal.status, refusal.code) if isinstance(refusal, ServerError) else (0, "")
        rocket = bool(oldest.key) and code == "needs_sealed"
        if code == "uncertain":  # The server has forgotten the session, or has another call of it.
            oldest.session = None
        certain = rocket or not oldest.doubt.uncertain
        # A gateway may have passed on what it refuses. Later batches that will be sent again must then keep their keys.
        if certain and not (self._settings.on_failure and is_gateway_error(error) and status != 413):
            self._forget_attempts()
        self.outage = None
        if not certain:
            self._fail(oldest, _uncertain(error))
        elif not error:
            self._fail(oldest, NotSentError(f"the message is not stored, since its producer stopped: {self.causes[0]}"))
        elif rocket:
            self._transport.rocket_topics.add(self._settings.topic)
            oldest.state = State.WAITING
        elif code == "uncertain" and not oldest.new_session:
            oldest.session, oldest.new_session, oldest.state = Session(), True, State.WAITING
        elif oldest.count > 1 and (status == 413 or code in OF_ONE_MESSAGE):
            self.batches[:1] = oldest.halves()
        else:
            self._fail(oldest, error)

    def _forget_attempts(self) -> None:
        """If the oldest batch is certainly not stored, no later one is, because each has only named the one before.

        They all get new keys, so that an attempt that is still on its way can never be stored.
        """
        for batch in self.batches:
            self._release(batch.session)
            batch.session, batch.key, batch.doubt = None, None, Doubt()

    def _fail(self, oldest: Batch, error: Exception) -> None:
        oldest.state, oldest.error, self._has_failed = State.FAILED, error, True
        self.uncertain |= isinstance(error, UncertainError)
        self.failed.append(oldest)  # A flush must see this, and the stop, by the time that the batch has ended.
        if not self._settings.on_failure:
            self.stop(error)
        self._end(oldest)

    def _end(self, oldest: Batch) -> None:
        """Its session stays for the next batch, because the server remembers only the last call of each."""
        oldest.set_outcomes()
        oldest.state, self.outage = State.ENDED, None
        self._release(self._last_session)
        self._last_session = oldest.session
        if len(self.batches) == 1:
            self._release(self._last_session)
            self._last_session = None
        self._ended = oldest.end
        del self.batches[0]
        self.note_room()

    def _release(self, session: Session | None) -> None:
        if session:
            self._transport.sessions.give_back(session)


def _uncertain(error: Exception | None) -> UncertainError:
    if isinstance(error, UncertainError):
        return error
    why = f"the response is not that of a produce ({error!r})" if error else "its producer stopped before the response"
    return UncertainError(f"the message may or may not be stored: {why}")

"""Requests that go on through failures."""

import json
import logging
import math
import os
import random
import re
import ssl
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from time import monotonic, time
from typing import Any, Protocol
from urllib.parse import quote

from ._classify import RETRIED, failed_on_the_way, may_be_permanent, may_have_effect
from ._errors import AyderError, ClosedError, ServerError, UnavailableError, UncertainError, log, old_server, refusal
from ._format import Format, Trial
from ._http import Connection, Server, WaitLimits
from ._io import IO, BackgroundTask, Ready, Signal
from ._quota import Quota
from ._routes import Destination, Routes
from ._sessions import Session, Sessions
from ._tokens import NoTokenError, Tokens, headers_with
from ._upload import Upload, Uploads

PAUSE_MIN_SECONDS, PAUSE_MAX_SECONDS = 0.02, 1.0
POLL_SECONDS = 5  # A long poll waits this long, and cannot tell meanwhile that its server has gone silent.
CLEANUP_SECONDS = 5  # A consumer or worker that is stopping tries this long to tell the server.
WARN_SECONDS = 60  # A wait that does not end is logged this often.
KEY_SECONDS = 30 * 60  # This is half of the time for which a server remembers an idempotency key by default.
OUTAGE_WARN_SECONDS = 5  # This is longer than a failover.
UPLOAD_BYTES_PER_SECOND_MIN = 64 << 10
FAILED_PRODUCERS_MAX = 16  # A client keeps the errors of so many for its close. All are in the log.
OF_OLD_SERVERS = ("unknown_parameter", "unknown_field", "method_not_allowed")
UNRESERVED = re.compile(r"[-.~\w]*", re.ASCII)


class Budget:
    """The time for retries that all calls of a consumer, worker or stream share. Any success renews it."""

    def __init__(self) -> None:
        self.failing_since: float | None = None
        self.reserved_until = 0.0  # Until then, what a rate limit allows is for the calls that finish work.


class Refusals:
    """Since when every attempt has had an error that may be permanent."""

    since = math.inf


@dataclass
class Call:
    method: str
    path: str
    query: dict[str, Any] = field(default_factory=dict)  # None is left out.
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    wait: float = 0  # The server is expected to be silent for this long.
    idempotent: bool = True  # It may be sent again after an unknown outcome.
    write: bool = False  # The caller must hear of an unknown outcome.
    name: str = ""  # A topic or namespace in the body tells the cluster.
    stop: Signal | None = None  # This ends it, instead of the client's close.
    deadline: float = math.inf
    budget: Budget | None = None  # With one, a rate limit only slows the call.
    fetches: bool = False  # It asks for more work.
    in_session: bool = False  # Its idempotency key is a session's.
    logs_aside: bool = False  # A log handler may be waiting for it, so it must not wait for one.
    trial: Trial | None = None  # It chooses the format of each attempt. An Upload also makes its headers and body.
    parse_float: Callable[[str], object] | None = None  # As in json.loads.
    may_break_off: bool = False  # Its response may be a stream that fails, with the reason as its last line.
    # Only a producer's batches have the rest.
    single_attempt: bool = False  # Its caller decides when it goes again.
    on_retry: Callable[[AyderError], None] | None = None  # This is told why. With it, an outage has no time limit.
    refusals: Refusals | None = None  # They share these, or each would wait for the retry time again.
    ready: Ready | None = None  # It waits for its socket with this, instead of the client's way.

    @property
    def of_task(self) -> bool:
        """It belongs to a producer, reader or worker, which its failure would end."""
        return bool(self.on_retry or self.budget)


class Doubt:
    """Whether an attempt of a call may have taken effect."""

    def __init__(self) -> None:
        self.uncertain = False
        self._sent_at = (0.0, 0.0)  # By both clocks. It stays that of the first attempt that may have taken effect.

    def note_attempt(self) -> None:
        if not self.uncertain:
            self.restart()

    def restart(self) -> None:
        """Notes that no attempt has taken effect before now."""
        self._sent_at = monotonic(), time()

    def seconds(self) -> float:
        """The wall clock also runs while this machine sleeps, and the monotonic one is never set back."""
        return max(monotonic() - self._sent_at[0], time() - self._sent_at[1])


def time_of(deadline: float | None) -> float:
    """Turns a program's deadline, which is in seconds from now, into a time of the monotonic clock."""
    if deadline is None:
        return math.inf
    try:
        if math.isnan(deadline):
            raise ValueError("a deadline must be a number of seconds, not nan")
        return monotonic() + deadline
    except TypeError:
        raise TypeError(f"a deadline must be a number of seconds, not {type(deadline).__name__}") from None


def path_of(*segments: str | bytes) -> str:
    for segment in segments:
        if not isinstance(segment, (str, bytes, bytearray)):
            raise TypeError(f"a name or key must be str or bytes, not {type(segment).__name__}")
        if not segment:
            raise ValueError("a name or key must not be empty")
    return "/" + "/".join(map(_quoted, segments))


class Loop(Protocol):
    """A running consumer or worker."""

    async def close(self) -> None: ...


class Transport:
    def __init__(
        self,
        io: IO,
        routes: Routes,
        tokens: Tokens,
        timeout: float,
        retry_for: float,
        shutdown_timeout: float,
        plain_text: bool,
    ) -> None:
        self.io, self.routes, self.timeout, self.retry_for = io, routes, timeout, retry_for
        self.closing = Signal()  # This ends the program's calls, while consumers and workers still tell the server.
        self.loops: set[Loop] = set()
        # An atomic write tells this to a running job, which it names by topic, group and receipt.
        self.on_ack: dict[tuple[str, str, str], Callable[[], None]] = {}
        self.failed_producers = deque[Callable[[], None]](maxlen=FAILED_PRODUCERS_MAX)  # Each raises an untold error.
        self.sessions = Sessions()
        self.uploads = Uploads(io, plain_text)
        self.page_format = Format("pages", plain_text)
        self.rocket_topics: set[str] = set()  # These refuse idempotency keys.
        self.pid = os.getpid()
        self.tokens = tokens
        self.quota = Quota(io, routes, self.tokens.headers, timeout)
        self.shutdown_timeout = shutdown_timeout

    def check_process(self) -> None:
        if self.pid != os.getpid():
            raise AyderError("an iterator does not survive a fork: begin another in this process")

    async def end_loops(self) -> None:
        for loop in self.loops.copy():
            await loop.close()

    def produce_call(
        self, topic: str, partition: int | None, batch: bytes, until: float = math.inf, bytes_max: float = math.inf
    ) -> Call:
        query = {"envelope": 1, "partition": partition, "route": "key" if partition is None else None}
        path = "/broker/topics" + path_of(topic) + "/produce-ndjson"
        return Call("POST", path, query, write=True, deadline=until, trial=Upload(self.uploads, batch, bytes_max))

    async def do(self, call: Call) -> Any:
        """Returns the JSON of a successful response, or None if it is empty."""
        return await Request(self, call).decoded()

    async def do_once(self, call: Call, idempotency_key: str | None) -> Any:
        """Is do for a write that takes an idempotency key. Without the program's, it gets that of a session."""
        if idempotency_key:
            call.query["idempotency_key"] = idempotency_key
            return await self.do(call)
        try:
            return await self._do_in(self.sessions.take(), call)
        except ServerError as error:
            if not _refuses_session(error):
                raise
        # No attempt can have been stored, so somebody else uses that session, such as a clone of this machine.
        return await self._do_in(Session(), call)

    async def _do_in(self, session: Session, call: Call) -> Any:
        call.query["idempotency_key"], call.in_session = session.next_key(), True
        usable = True
        try:
            return await Request(self, call).decoded()
        except AyderError as error:
            usable = not _refuses_session(error if isinstance(error, ServerError) else error.__cause__)
            raise
        finally:
            if usable:
                self.sessions.give_back(session)


class Request:
    """A call with its attempts. The first can be sent some time before its response is read."""

    def __init__(self, transport: Transport, call: Call, doubt: Doubt | None = None) -> None:
        self.call, self.attempts = call, Attempts(transport, call, doubt)

    async def decoded(self) -> Any:
        return _decode(await self.finish(), self.call)

    async def finish(self) -> bytes:
        """Returns the body of a successful response."""
        attempts = self.attempts
        while True:
            try:
                try:
                    conn = await attempts.send()
                    body = await (_read_result(conn) if self.call.may_break_off else conn.read_all())
                finally:
                    attempts.disconnect()
            except (OSError, ServerError) as error:
                await attempts.failed(error)
            else:
                attempts.progressed()
                return body


async def _read_result(conn: Connection) -> bytes:
    body = bytearray()
    try:
        while piece := await conn.read():
            body += piece
    except OSError:
        last = body[body.rfind(b"\n", 0, -1) + 1 :]
        if last.startswith(b'{"ok":false,') and last.endswith(b"\n"):
            raise refusal(422, bytes(last)) from None
        raise
    return bytes(body)


class Attempts:
    """Decides where a call is sent, and whether and when it is tried again."""

    def __init__(self, transport: Transport, call: Call, doubt: Doubt | None = None) -> None:
        self._transport, self._call = transport, call
        self._stop, self._budget = call.stop or transport.closing, call.budget or Budget()
        self._cluster = transport.routes.given  # These three are those of the current attempt.
        self._server = self._cluster.servers[0]
        self._conn: Connection | None = None
        self._sent = False  # The current attempt may have reached the server.
        self._token = ""  # The current attempt has this one.
        self._renewed = False  # It follows one whose token was refused.
        self._retry_after = 0.0
        self._pause = PAUSE_MIN_SECONDS
        self._doubt = doubt or Doubt()
        self._refusals, self._warned = call.refusals or Refusals(), False
        self._connected = False  # The current attempt has got that far.
        self._last_error: OSError | ServerError | None = None
        self._failures: dict[Server, str] = {}

    async def send_ahead(self) -> None:
        """`send` or `disconnect` must follow. After a failure, `send` tries again and has the error."""
        try:
            await self._begin()
        except OSError, ClosedError, UnavailableError:
            self.disconnect()
        except BaseException:
            self.disconnect()
            raise

    async def _begin(self) -> Connection:
        """Sends the call once, without waiting for the response. Whatever happens, disconnect must follow."""
        transport, call = self._transport, self._call
        while call.fetches and (left := self._budget.reserved_until - monotonic()) > 0 and not self._stop.is_set:
            await transport.io.wait(self._stop, seconds=left)
        if self._stop.is_set:
            raise self._give_up(ClosedError("the client is closed"))
        to, self._connected = self._destination(), False
        self._token = await transport.tokens.get(self._stop, call.deadline)
        self._cluster = to.way() if to else transport.routes.given
        self._server = server = await self._cluster.choose(self._stop, call.deadline)
        if isinstance(call.trial, Upload):
            risky = not (call.idempotent and transport.retry_for > 0)
            call.query["format"], call.headers, call.body = await call.trial.prepare(risky)
        request = self._encode()
        if monotonic() >= call.deadline:  # On an open connection it would still leave, and be in doubt.
            raise self._give_up(self._unavailable(late=True), late=True) from self._last_error
        overdue = partial(self._cluster.overdue, server)
        limits = WaitLimits(self._stop, call.deadline, transport.timeout, 0, overdue, call.ready)
        self._conn = conn = await server.connect(limits)
        timeout = transport.timeout + len(call.body) / UPLOAD_BYTES_PER_SECOND_MIN
        conn.limits = WaitLimits(self._stop, call.deadline, timeout, call.wait, overdue, call.ready)
        self._connected = True
        self._doubt.note_attempt()
        if self._doubt.uncertain and call.in_session:
            request = self._encode()  # The time for connecting counts too.
        conn.begin(request)
        return conn

    def _encode(self) -> bytes:
        call = self._call
        headers = {**headers_with(self._token), **call.headers}
        if call.in_session:
            retry = self._doubt.uncertain and f"retry_ms={math.ceil(self._doubt.seconds() * 1000)}"
            headers["Ayder-Session"] = retry or "first"
        return self._server.encode(call.method, _target(call), headers, call.body)

    async def send(self, until: float = math.inf) -> Connection:
        """Begins an attempt unless one is begun, and returns the connection with the body of a successful response."""
        conn = self._conn or await self._begin()
        status, headers = await conn.read_head(until)
        if "ayder-cluster" in headers:
            self._transport.routes.learn_from(self._server, self._transport.tokens.headers)
        if status < 300:
            self._transport.tokens.note_accepted()
            if isinstance(upload := self._call.trial, Upload):
                upload.note_stored(headers.get("accept-post", ""))
                if warning := upload.succeeded():
                    await self._log(logging.WARNING, "%s", warning)
            return conn
        # The Retry-After of a 503 is about one node, and is longer than an election.
        if status == 429 and (after := headers.get("retry-after", "")).isdecimal():
            self._retry_after = int(after)
        raise refusal(status, await conn.read_all())

    def disconnect(self) -> None:
        conn, self._conn = self._conn, None
        if conn:
            self._sent = conn.sent
            if not conn.finished:
                self._cluster.abandoned()
            self._server.take_back(conn)

    def progressed(self) -> None:
        self._budget.failing_since, self._pause, self._renewed = None, PAUSE_MIN_SECONDS, False
        self._refusals.since = math.inf

    async def failed(self, error: OSError | ServerError) -> None:
        """Waits until the next attempt is due, or raises the call's error."""
        call, budget = self._call, self._budget
        if call.trial and call.trial.changes_format(error, self._connected):
            self._sent = False
            return
        # A reader or worker sends only the library's own parameters and fields, so none is mistyped.
        if call.budget and isinstance(error, ServerError) and error.code in OF_OLD_SERVERS:
            raise old_server(error) from error
        again = self._classify(error)
        try:
            self._renewed = isinstance(error, ServerError) and error.status == 401 and await self._renew_token()
        except NoTokenError as lack:
            error, again = lack, True
        self._note(error)
        if self._renewed:
            self._sent = False
            return
        if self._stop.is_set and not isinstance(error, ServerError):
            raise self._give_up(ClosedError("the client is closed")) from error
        if isinstance(error, OSError) and self._connected:
            self._server.close_idle()  # Its other connections are probably dead too.
        if call.single_attempt:
            raise error
        again = not self._refused_too_long(error) and again
        unauthorized = error if isinstance(error, ServerError) and error.status == 401 else None
        if again and call.on_retry:
            failure = self._give_up(self._unavailable(late=False))
            failure.__cause__ = self._last_error
            call.on_retry(unauthorized or failure)
        if again and not (self._retry_after or unauthorized or isinstance(error, NoTokenError)):
            self._cluster.failed(self._server)
            if to := self._destination():
                await to.failed(self._transport.routes, self._stop, call.deadline)
        now, pause = monotonic(), self._retry_after + self._pause * random.uniform(0.5, 1)
        if call.budget and isinstance(error, ServerError) and error.status == 429:
            budget.failing_since, deadline = None, call.deadline
            if not call.fetches:
                budget.reserved_until = max(budget.reserved_until, now + pause + PAUSE_MIN_SECONDS)
        elif again:
            budget.failing_since = since = budget.failing_since or now
            deadline = min(math.inf if call.on_retry else since + self._transport.retry_for, call.deadline)
        if again and (call.idempotent or not self._doubt.uncertain) and now + pause < deadline:
            await self._log(logging.INFO, "trying again: %s", self._failures[self._server])
            self._sent, self._retry_after, self._pause = False, 0, min(2 * self._pause, PAUSE_MAX_SECONDS)
            await self._transport.io.wait(self._stop, seconds=pause)
            if not (self._doubt.uncertain and call.write) or self._doubt.seconds() < KEY_SECONDS:
                return
        if (
            isinstance(error, ServerError)
            and (may_be_permanent(error) or not again)
            and not (self._doubt.uncertain and call.write)
        ):
            raise error
        late = again and now + pause >= call.deadline
        raise self._give_up(self._unavailable(late), late) from self._last_error

    def _refused_too_long(self, error: OSError | ServerError) -> bool:
        """Times the errors that may be permanent. A producer has a warning of its own."""
        call, now = self._call, monotonic()
        self._refusals.since = since = min(self._refusals.since, now) if may_be_permanent(error) else math.inf
        if now - since >= OUTAGE_WARN_SECONDS and call.budget and not self._warned:
            self._warned = True
            log(logging.WARNING, "still waiting for %s: %s", call.path, error)
        return now - since >= self._transport.retry_for

    async def _renew_token(self) -> bool:
        """Tells whether the call goes again at once, because the program has replaced the token that was refused."""
        call, tokens = self._call, self._transport.tokens
        if self._renewed:
            return False
        tokens.reject(self._token)
        if call.single_attempt or (self._doubt.uncertain and not call.idempotent):
            return False
        return await tokens.get(self._stop, call.deadline) != self._token

    def _note(self, error: OSError | ServerError) -> None:
        """An attempt that the deadline has left no time to connect says less than the failure before it."""
        cut_short = isinstance(error, TimeoutError) and not self._connected and monotonic() >= self._call.deadline
        if not (cut_short and self._server in self._failures):
            silence = "no response in time" if self._connected else "no connection in time"
            self._failures[self._server] = f"{self._server.url.geturl()}: {str(error) or silence}"
            self._last_error = error.with_traceback(None)  # Its frames refer to this, and would keep the body.

    async def _log(self, level: int, message: str, detail: str) -> None:
        async def write() -> None:
            log(level, message, detail)

        if self._call.logs_aside:
            BackgroundTask(self._transport.io).start(0, write)
        else:
            await write()

    def _unavailable(self, late: bool) -> UnavailableError:
        if isinstance(self._last_error, NoTokenError):
            return UnavailableError(str(self._last_error))
        if not self._failures:
            return UnavailableError("no server was reached before the deadline")
        if late and self._connected and isinstance(self._last_error, TimeoutError):
            return UnavailableError(f"the server is too slow for the deadline: {self._describe()}")
        return UnavailableError(f"no server is available{' before the deadline' if late else ''}: {self._describe()}")

    def _classify(self, error: OSError | ServerError) -> bool:
        """Notes whether the attempt may have taken effect, and tells whether another could succeed."""
        if isinstance(error, ServerError):
            self._doubt.uncertain |= may_have_effect(error)
            call = self._call
            if error.status == 401:
                return call.of_task and self._transport.tokens.may_be_late
            keyed = call.idempotent and bool(call.query.get("idempotency_key"))
            return error.status in RETRIED or (failed_on_the_way(error) and (call.of_task or keyed))
        self._doubt.uncertain |= self._sent
        return len(self._cluster.servers) > 1 or not isinstance(error, ssl.SSLCertVerificationError)

    def _give_up(self, error: AyderError, late: bool = False) -> AyderError:
        """Whatever ends a call, a doubt about its write comes first."""
        if not (self._doubt.uncertain and self._call.write):
            return error
        why = error if late or isinstance(error, ClosedError) else self._describe()
        return UncertainError(f"the write may or may not have taken effect: {why}")

    def _describe(self) -> str:
        return "; ".join(self._failures.values())

    def _destination(self) -> Destination | None:
        return self._transport.routes.find(self._call.path, self._call.headers, self._call.name)


def _refuses_session(error: BaseException | None) -> bool:
    """The server has forgotten the call's session, or has another call of it."""
    return isinstance(error, ServerError) and error.code == "uncertain"


def _target(call: Call) -> str:
    pairs = [f"{name}={_quoted(value)}" for name, value in call.query.items() if value is not None]
    return f"{call.path}?{'&'.join(pairs)}" if pairs else call.path


def _quoted(value: object) -> str:
    """Most names and values need no escape, which a pattern tells in a fraction of quote's time."""
    if isinstance(value, (bytes, bytearray)):
        return quote(value, safe="")
    text = value if isinstance(value, str) else str(value)
    plain = type(text) is str and UNRESERVED.fullmatch(text)  # A member of an Enum would be formatted as its name.
    return text if plain else quote(text, safe="")


def _decode(body: bytes, call: Call) -> Any:
    try:
        return json.loads(body, parse_float=call.parse_float) if body else None
    except ValueError as error:
        if call.write:
            raise UncertainError("the write may or may not have taken effect: the response is not JSON") from error
        raise

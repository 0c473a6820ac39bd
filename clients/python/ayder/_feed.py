"""A loop's pages, from streams or polls.

A feed has no thread, which would have to wait for the interpreter's lock at every read. Its request is sent early,
and the response stays in the socket until the loop wants a page.
"""

import logging
import math
import struct
from collections import deque
from collections.abc import Callable
from time import monotonic

from ._compression import Bandwidth, codec, expand
from ._errors import ServerError, log
from ._format import Trial, UndecodableError
from ._http import OVERDUE_SECONDS, Connection, NotYetError
from ._pace import GROWTH, PAGE_MESSAGES, Pace
from ._pages import BINARY_TYPE, Page, binary_page, json_page
from ._transport import Attempts, Call, Transport
from ._values import to_ms

JSON_TYPE = "application/json"
PAGE_TYPES = f"{BINARY_TYPE};extra=binary, {JSON_TYPE};q=0.9"
STREAM_TYPE = BINARY_TYPE + "s"
FRAME = struct.Struct("<II")  # In a stream, each page follows its size and the milliseconds since the first was sent.
SENT_MS_MASK = 0xFFFFFF  # The byte above names the codec.
STREAM_SECONDS_FIRST, STREAM_SECONDS_MAX = 0.1, 3.0
LATE_SECONDS = STREAM_SECONDS_FIRST / 2
BUFFERED_SECONDS = 600  # A feed polls for this long after a proxy has held a stream back.
STALE_SECONDS = 2  # From its arrival, the rest of a page is dropped.

Following = Callable[[Page], Call | None]  # It returns None if the loop has to handle that page first.


class Feed:
    """It is at most one response ahead of the loop, which owns it. Others can only set a call's `stop`."""

    def __init__(self, transport: Transport, pace: Pace) -> None:
        self.token: str | None = None  # It names the last page that was taken, unless something was dropped since.
        self._transport, self._pace = transport, pace
        self._following: Following = lambda _: None
        self._response: Response | None = None
        self._pages = deque[Page]()
        self._taken_at = 0.0
        self._stream_seconds = STREAM_SECONDS_FIRST
        self._polls_until = -math.inf  # A proxy has held a stream back.
        self._bandwidth = Bandwidth()

    @property
    def idle(self) -> bool:
        """It has to begin."""
        return not (self._response or self._pages)

    async def begin(self, first: Call, following: Following) -> None:
        self._following = following
        await self._send(first, binary=False)

    async def take(self, until: float) -> Page | None:
        """Returns None at that time, or if it has become idle. After an error it must be dropped."""
        while (response := self._response) and not self._pages:
            if not (last := await response.receive(self._pages, until)):
                break
            self._response = None
            self._learn_from(response)
            if call := self._following(last):
                await self._send(call, last.is_binary)
        if not self._pages:
            return None
        page = self._pages.popleft()
        page.continues, self.token = bool(self.token), page.token
        self._taken_at = monotonic()
        return page

    def handled(self, page: Page) -> None:
        """Is told that the program gets no more of the last page that was taken."""
        self._pace.note(page.taken, monotonic() - self._taken_at)

    def is_stale(self, page: Page) -> bool:
        """Tells whether the last page that was taken is old, and a rest of it or more than one further page is left."""
        return (page.left > 0 or len(self._pages) > 1) and monotonic() - page.arrived_at >= STALE_SECONDS

    def is_overdue(self) -> bool:
        """Tells whether even an empty page should have come by now."""
        if not (response := self._response):
            return False
        return monotonic() - max(response.asked_at, self._taken_at) > response.call.wait + OVERDUE_SECONDS

    def drop(self) -> None:
        """Gives up the series and all that is under way."""
        if self._response:
            self._response.disconnect()
        self._response = self.token = None
        self._following = lambda _: None
        self._pages.clear()

    async def _send(self, call: Call, binary: bool) -> None:
        """High limits and streams are for binary pages, so one of those has to get through first."""
        streams = binary and call.wait > 0 and monotonic() >= self._polls_until
        call.query["limit"] = self._pace.limit if binary else min(self._pace.limit, PAGE_MESSAGES)
        call.query["max_bytes"] = self._pace.max_bytes
        call.query["stream_ms"] = to_ms(self._stream_seconds) if streams else None
        self._response = Response(self._transport, call, self._bandwidth)
        await self._response.attempts.send_ahead()

    def _learn_from(self, response: Response) -> None:
        # The next page may not shrink, so the pace is that at which this response would have come plain.
        ratio = 1 + response.saved / response.size
        self._pace.measure(
            response.size + response.saved, (monotonic() - response.answered_at) * ratio, response.is_stream
        )
        if response.late and self._stream_seconds == STREAM_SECONDS_FIRST:
            self._polls_until = monotonic() + BUFFERED_SECONDS
        elif response.late:  # It may have been a hitch.
            self._stream_seconds = STREAM_SECONDS_FIRST
        elif response.lasted >= self._stream_seconds / 2:
            self._stream_seconds = min(GROWTH * self._stream_seconds, STREAM_SECONDS_MAX)


class Response:
    """The pages for one request, which is repeated until the first has come.

    A page's arrival is known only if the loop was waiting for it. Otherwise it was at some time since the socket was
    last seen empty, so a busy program does not pass for a proxy that buffers.
    """

    def __init__(self, transport: Transport, call: Call, bandwidth: Bandwidth) -> None:
        self._io, self._bandwidth = transport.io, bandwidth
        self.call, self.attempts = call, Attempts(transport, call)
        self.is_stream = False
        self.size, self.answered_at = 0, 0.0  # These are of the body.
        self.saved = 0  # Its pages are larger by so much once they are expanded.
        self._reading = 0.0  # The loop has waited this long for the rest of the current page.
        self.lasted = 0.0  # The server has sent the last page this long after the first.
        self.late = False  # A page has taken much longer to arrive than a later one.
        self._began = -math.inf  # The first page was sent then, to judge by the page that has taken longest.
        self.asked_at = self._empty_at = monotonic()
        self._conn: Connection | None = None  # It is set once the head has come.
        self._rest = bytearray()
        self._last: Page | None = None
        self._trial = call.trial = Trial(transport.page_format)
        self._choose_format()

    async def receive(self, pages: deque[Page], until: float) -> Page | None:
        """Adds all pages that have arrived, or else waits for one. At the end of the response it returns the last."""
        waited = False
        while True:
            try:
                if await self._read(pages, until if waited and not pages else -math.inf, waited):
                    continue
                if not self._last:
                    raise ConnectionError("the response has no page")
            except NotYetError:
                self._empty_at = monotonic()
                if pages or waited:
                    return None
                waited = True
                continue
            except (OSError, ServerError) as error:
                if not self._last:  # A response that breaks after a page just ends there.
                    self.disconnect()
                    await self.attempts.failed(error)
                    self._choose_format()
                    if monotonic() >= until:
                        return None
                    continue
            self.disconnect()
            return self._last

    def disconnect(self) -> None:
        self._conn, self._rest = None, bytearray()
        self.attempts.disconnect()

    def _choose_format(self) -> None:
        headers = {name: value for name, value in self.call.headers.items() if name != "Ayder-Compress"}
        headers["Accept"] = PAGE_TYPES if self._trial.choose() else JSON_TYPE
        if not self._trial.binary:
            self.call.query["stream_ms"] = None
        elif self._bandwidth.is_low:
            headers["Ayder-Compress"] = codec()
        self.call.headers = headers

    async def _read(self, pages: deque[Page], until: float, waited: bool) -> bool:
        """Reads a piece of the response, and tells whether there may be more."""
        if not self._conn:
            self._conn = await self.attempts.send(until)
            self.size, self.answered_at = 0, monotonic()
            self.is_stream = self._conn.content_type.startswith(STREAM_TYPE)
            return True
        if not self.is_stream:
            body = await self._conn.read_all()
            self.size, self._reading = len(body), monotonic() - self.answered_at
            decode = binary_page if self._conn.content_type.startswith(BINARY_TYPE) else json_page
            pages.append(self._note(await self._decode(decode, body), 0, waited))
            return False
        began = monotonic()
        piece = await self._conn.read(until)
        if self._rest:
            self._reading += monotonic() - began
        self.size += len(piece)
        self._rest += piece
        while len(self._rest) >= FRAME.size:
            size, sent_ms = FRAME.unpack_from(self._rest)
            if len(self._rest) < (end := FRAME.size + size):
                break
            page = await self._decode(binary_page, bytes(self._rest[FRAME.size : end]))
            pages.append(self._note(page, (sent_ms & SENT_MS_MASK) / 1000, waited))
            del self._rest[:end]
        return bool(piece)

    async def _decode(self, decode: Callable[[bytes], Page], body: bytes) -> Page:
        plain = await expand(self._io, body)
        self._bandwidth.note(len(plain), self._reading)
        self.saved, self._reading = self.saved + len(plain) - len(body), 0
        try:
            return decode(plain)
        except (ValueError, LookupError, TypeError) as error:
            if not self._trial.binary:
                raise
            raise UndecodableError(f"a page does not decode: {error}") from error

    def _note(self, page: Page, sent: float, waited: bool) -> Page:
        now = monotonic()
        page.arrived_at = now if waited else self._empty_at
        self.late |= self._began - (now - sent) > LATE_SECONDS
        self._began = max(self._began, page.arrived_at - sent)
        if not self._last and (warning := self._trial.succeeded()):
            log(logging.WARNING, "%s", warning)
        self._last, self.lasted = page, sent
        self.attempts.progressed()
        return page

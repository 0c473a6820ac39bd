"""HTTP/1.1 connections to one server. Nothing here repeats a request, and every failure is an OSError."""

import math
import os
import re
import socket
import ssl
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from io import BytesIO
from time import monotonic
from typing import NamedTuple
from urllib.parse import urlsplit

from ._io import IO, Ready, Signal, is_ready

OVERDUE_SECONDS = 0.3  # A server whose response is this late is asked whether it is alive.
IDLE_CONNECTIONS_MAX = 64
IDLE_SECONDS_MAX = 60  # This is half of the server's default, so that no request meets its close.
SPARE_SECONDS_MAX = 5  # A client in use closes the connections that it has not needed for this long.
READ_BYTES = 64 << 10
HEAD_BYTES_MAX = 64 << 10
PRESIZED_BYTES_MAX = 16 << 20  # A longer body gets its memory only as it comes.
UNTIL_CLOSED = 1 << 62  # This is the length of a body that has none.

TOKEN = r"[-!#$%&'*+.^_`|~0-9A-Za-z]+"
REQUEST_LINE = re.compile(TOKEN + r" /[!-~]* HTTP/1\.1")
HEADER_NAME, HEADER_VALUE = re.compile(TOKEN), re.compile(r"[\t -~]*")
STATUS_LINE = re.compile(r"HTTP/1\.([01]) ([1-9]\d\d)\b")


class NotYetError(Exception):
    """A read has got nothing `until` the time that its caller has named. It can be called again."""


class WaitLimits(NamedTuple):
    """How long an exchange waits for its server."""

    stop: Signal  # This ends it at once.
    deadline: float  # It ends then at the latest.
    timeout: float  # The server may be silent for this long, beyond what is expected.
    expected: float = 0
    overdue: Callable[[], None] = lambda: None  # This is called again and again while the server is late.
    ready: Ready | None = None  # It waits for its socket with this, instead of the client's way.


class Tls:
    """TLS between buffers, so that both clients can use it on a plain socket."""

    def __init__(self, context: ssl.SSLContext, host: str) -> None:
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session = context.wrap_bio(self.incoming, self.outgoing, server_hostname=host)

    def handshake(self) -> bool:
        """Returns False if it needs more input."""
        try:
            self._session.do_handshake()
        except ssl.SSLWantReadError:
            return False
        return True

    def encrypt(self, data: bytes) -> bytes:
        self._session.write(data)
        return self.outgoing.read()

    def decrypt(self) -> bytes | None:
        """Returns nothing at the end, and None if it needs more input."""
        try:
            return self._session.read(READ_BYTES)
        except ssl.SSLWantReadError:
            return None
        except ssl.SSLZeroReturnError:
            return b""


class Connection:
    """It belongs to one exchange at a time. Others may only abort it."""

    def __init__(self, io: IO, sock: socket.socket, limits: WaitLimits) -> None:
        self.limits = limits
        self.idle_since = -math.inf
        self.sent = False  # The whole request has left. A server acts on no less.
        self.finished = False  # The whole response has been read.
        self.content_type = ""  # This is the response's.
        self._io, self._socket, self._pid = io, sock, os.getpid()
        self._tls: Tls | None = None
        self._closing = threading.RLock()  # An abort must not hit the next file that gets this number.
        self._aborted = False
        self._unsent = memoryview(b"")
        self._buffer = b""
        self._left = 0  # This much of the body, or of its current chunk, is still to be read.
        self._chunked = self._keep_alive = self._is_head = False

    def __del__(self) -> None:
        self._socket.close()

    async def open(self, address: tuple[object, ...], tls: Tls | None) -> None:
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(BlockingIOError, InterruptedError):
            self._socket.connect(address)
        await self._wait(writing=True)
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        while tls and not tls.handshake():
            self._write(tls.outgoing.read())
            if not (data := await self._receive_raw()):
                raise ConnectionError("the connection was lost")
            tls.incoming.write(data)
        self._tls = tls

    def is_reusable(self) -> bool:
        return self.finished and self._keep_alive and not self._unsent and not self._buffer

    def is_usable(self) -> bool:
        """An idle connection that has input was closed by its server."""
        fresh = monotonic() - self.idle_since < IDLE_SECONDS_MAX
        return fresh and not self._aborted and not is_ready(self._socket, False, 0)

    def abort(self) -> None:
        """Wakes its user, and tells the server even if a forked process has a copy of the socket."""
        self._aborted = True
        if os.getpid() == self._pid:
            with self._closing, suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.abort()
        with self._closing:
            self._socket.close()

    def begin(self, request: bytes) -> None:
        """Sends as much of a request as the socket takes. The rest goes out while the response is waited for."""
        self.finished, self.sent = False, False
        if self._aborted:
            raise ConnectionError("the connection was given up")
        self._is_head = request.startswith(b"HEAD ")
        self._write(self._tls.encrypt(request) if self._tls else request)

    async def read_head(self, until: float = math.inf) -> tuple[int, dict[str, str]]:
        """Returns the response's status and headers. A refusal is read even while the body is still going out."""
        while True:
            first, *lines = (await self._read_to(b"\r\n\r\n", until)).decode("latin-1").split("\r\n")
            if not (parts := STATUS_LINE.match(first)):
                raise ConnectionError("the response is not HTTP")
            if (status := int(parts[2])) >= 200:
                break
        headers = {}
        for line in lines:
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip()
        self.content_type = headers.get("content-type", "")
        self._keep_alive = parts[1] == "1" and "close" not in headers.get("connection", "").lower()
        if status in (204, 304) or self._is_head:
            self._chunked, self._left = False, 0
        elif "transfer-encoding" in headers:
            self._chunked, self._left = True, 0
        else:
            length = headers.get("content-length")
            self._chunked, self._left = False, UNTIL_CLOSED if length is None else _length(length, 10)
        return status, headers

    async def read(self, until: float = math.inf) -> bytes:
        """Returns the next piece of the response's body, or nothing at its end."""
        if self._chunked and not self._left:
            await self._begin_chunk(until)
        if not self._left:
            self.finished = True
            return b""
        data = self._buffer or await self._receive(until)
        if not data and self._left < UNTIL_CLOSED // 2:
            raise ConnectionError("the connection was lost")
        piece, self._buffer = data[: self._left], data[self._left :]
        self._left -= len(piece)
        return piece

    async def read_all(self) -> bytes:
        if READ_BYTES < self._left <= PRESIZED_BYTES_MAX and not (self._chunked or self._tls or self._unsent):
            return await self._read_presized()
        pieces = []
        while piece := await self.read():
            pieces.append(piece)
        return b"".join(pieces)

    async def _read_presized(self) -> bytes:
        """Receives a large body in place, with as few calls as the kernel allows."""
        body = BytesIO(bytes(self._left))
        filled = body.write(self._buffer[: self._left])
        self._buffer = self._buffer[filled:]
        with body.getbuffer() as view:
            while filled < self._left:
                await self._wait(writing=False)
                with suppress(BlockingIOError):
                    if not (count := self._socket.recv_into(view[filled:])):
                        raise ConnectionError("the connection was lost")
                    filled += count
        self._left, self.finished = 0, True
        return body.getvalue()  # It makes no copy.

    async def _begin_chunk(self, until: float) -> None:
        # A chunk ends with an empty line.
        line = await self._read_to(b"\r\n", until) or await self._read_to(b"\r\n", until)
        self._left = _length(line.partition(b";")[0].decode("latin-1"), 16)
        if not self._left:
            self._chunked = False
            while await self._read_to(b"\r\n", math.inf):  # These are trailers.
                pass

    async def _read_to(self, end: bytes, until: float) -> bytes:
        while end not in self._buffer:
            if len(self._buffer) > HEAD_BYTES_MAX:
                raise ConnectionError("the response is not HTTP")
            if not (data := await self._receive(until)):
                raise ConnectionError("the connection was lost")
            self._buffer += data
        text, _, self._buffer = self._buffer.partition(end)
        return text

    async def _receive(self, until: float) -> bytes:
        if not self._tls:
            return await self._receive_raw(until)
        while (data := self._tls.decrypt()) is None:
            if not (raw := await self._receive_raw(until)):
                return b""
            self._tls.incoming.write(raw)
        return data

    async def _receive_raw(self, until: float = math.inf) -> bytes:
        """Returns input, or nothing at its end. Meanwhile it sends what is left of the request."""
        while True:
            await self._wait(bool(self._unsent), until)
            try:
                return self._socket.recv(READ_BYTES)
            except BlockingIOError:
                self._write(self._unsent)

    def _write(self, data: bytes | memoryview) -> None:
        self._unsent = memoryview(data)
        if data:
            try:
                self._unsent = self._unsent[self._socket.send(data) :]
            except BlockingIOError, ConnectionError:  # Reading will find the failure, or a refusal before it.
                self.sent = False
            else:
                self.sent = not self._unsent

    async def _wait(self, writing: bool, until: float = math.inf) -> None:
        _, deadline, timeout, expected, overdue, ready = self.limits
        end, seconds = min(monotonic() + expected + timeout, deadline), expected + OVERDUE_SECONDS
        while not self._aborted:
            if (now := monotonic()) >= until:
                if is_ready(self._socket, writing, 0):
                    break
                raise NotYetError
            if now >= end:
                raise TimeoutError
            if await (ready or self._io.ready)(self._socket, writing, min(seconds, end - now, until - now)):
                break
            if until - now > seconds:
                overdue()
            seconds = OVERDUE_SECONDS
        if self._aborted:
            raise ConnectionError("the connection was given up")


class Server:
    def __init__(self, io: IO, address: str, tls: ssl.SSLContext | None) -> None:
        self.url = urlsplit((address if "://" in address else "http://" + address).rstrip("/"))
        if self.url.scheme not in ("http", "https") or not self.url.hostname or "@" in self.url.netloc:
            raise ValueError("a server must look like http://host:port or https://host:port")
        self._io, self._host = io, self.url.hostname
        self._tls = (tls or ssl.create_default_context()) if self.url.scheme == "https" else None
        self._port = self.url.port or (443 if self._tls else 80)
        self._idle: list[Connection] = []
        self._lent: set[Connection] = set()

    def encode(self, method: str, target: str, headers: Mapping[str, str], body: bytes) -> bytes:
        lines = [f"{method} {self.url.path}{target} HTTP/1.1"]
        valid = target.startswith("/") and REQUEST_LINE.fullmatch(lines[0])
        for name, value in headers.items():
            valid = valid and HEADER_NAME.fullmatch(name) and HEADER_VALUE.fullmatch(value)
            lines.append(f"{name}: {value}")
        if not valid:
            raise ValueError("the path does not begin with /, or it, the token or a header has a forbidden character")
        lines.append(f"Host: {self.url.netloc}\r\nContent-Length: {len(body)}\r\n\r\n")
        return "\r\n".join(lines).encode() + body

    async def connect(self, limits: WaitLimits) -> Connection:
        """Lends a connection, which must be given to take_back."""
        while conn := self._pop_idle():
            if conn.is_usable():
                return self._check_out(conn, limits)
            conn.close()
        *others, last = await self._io.resolve(self._host, self._port, limits.timeout, limits.deadline)
        for family, *_, address in others:
            try:
                return await self._open(family, address, limits)
            except ssl.SSLError:
                raise  # The next address would hide what is wrong.
            except OSError:
                continue
        return await self._open(last[0], last[-1], limits)

    def take_back(self, conn: Connection) -> None:
        conn.limits.stop.forget(conn.abort)
        self._lent.discard(conn)
        if conn.is_reusable() and len(self._idle) < IDLE_CONNECTIONS_MAX and not self._io.closed.is_set:
            # Its limits refer to this server, and such a cycle would keep a dropped client's sockets open.
            conn.limits, conn.idle_since = NO_WAIT, monotonic()
            self._close_spare(conn.idle_since - SPARE_SECONDS_MAX)
            self._idle.append(conn)
        else:
            conn.close()

    async def get(self, path: str, headers: Mapping[str, str], seconds: float) -> tuple[int, bytes]:
        """Returns the status and the body of a small response."""
        conn = await self.connect(WaitLimits(self._io.closed, monotonic() + seconds, seconds))
        try:
            conn.begin(self.encode("GET", path, headers, b""))
            status, _ = await conn.read_head()
            return status, await conn.read_all()
        finally:
            self.take_back(conn)

    def disconnect(self) -> None:
        for conn in self._lent.copy():
            conn.abort()
        self.close_idle()

    def close_idle(self) -> None:
        while conn := self._pop_idle():
            conn.close()

    def _close_spare(self, before: float) -> None:
        """In a race among threads, it may close a newer one that is idle too."""
        while (oldest := self._idle[:1]) and oldest[0].idle_since <= before:
            with suppress(IndexError):
                self._idle.pop(0).close()

    def _pop_idle(self) -> Connection | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def _check_out(self, conn: Connection, limits: WaitLimits) -> Connection:
        conn.limits = limits
        self._lent.add(conn)
        limits.stop.listen(conn.abort)
        return conn

    async def _open(self, family: int, address: tuple[object, ...], limits: WaitLimits) -> Connection:
        conn = self._check_out(Connection(self._io, socket.socket(family), limits), limits)
        try:
            await conn.open(address, Tls(self._tls, self._host) if self._tls else None)
        except BaseException:
            self.take_back(conn)
            raise
        return conn


NO_WAIT = WaitLimits(Signal(), 0, 0)


def _length(text: str, base: int) -> int:
    try:
        if 0 <= (length := int(text, base)) < UNTIL_CLOSED // 2:
            return length
    except ValueError:
        pass
    raise ConnectionError("the response is not HTTP")

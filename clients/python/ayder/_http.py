"""HTTP/1.1 connections to one server. Nothing here repeats a request, and every failure is an OSError."""

import asyncio
import ssl
from collections.abc import Mapping
from time import monotonic
from typing import Self
from urllib.parse import urlsplit

import h11

IDLE_CONNECTIONS_MAX = 64
IDLE_SECONDS_MAX = 60  # This is half of the server's default, so that no request meets its close.
READ_BYTES = 256 << 10


class Connection:
    def __init__(self, server: "Server", reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.server, self.reader, self.writer = server, reader, writer
        self.state = h11.Connection(h11.CLIENT)
        self.usable_until = 0.0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.server.take_back(self)

    async def send(self, method: str, target: str, headers: Mapping[str, str], body: bytes) -> h11.Response:
        """Returns the head of the response. A refusal is read even while the body is still going out."""
        fields = [("Host", self.server.url.netloc), ("Content-Length", str(len(body))), *headers.items()]
        try:
            request = h11.Request(method=method, target=self.server.url.path + target, headers=fields)
        except h11.LocalProtocolError:  # Its text may quote the token.
            raise ValueError("the path, the token or a header has a character that HTTP forbids") from None
        self.writer.write(b"".join(self.state.send(e) or b"" for e in (request, h11.Data(body), h11.EndOfMessage())))
        while not isinstance(event := await self._next_event(), h11.Response):
            pass
        return event

    async def read(self) -> bytes:
        """Returns the next piece of the response's body, or nothing at its end."""
        event = await self._next_event()
        return bytes(event.data) if isinstance(event, h11.Data) else b""

    async def _next_event(self) -> object:
        try:
            while (event := self.state.next_event()) is h11.NEED_DATA:
                self.state.receive_data(await self.reader.read(READ_BYTES))
        except h11.RemoteProtocolError as error:
            raise ConnectionError("the connection was lost" if self.reader.at_eof() else str(error)) from error
        return event


class Server:
    def __init__(self, address: str, tls: ssl.SSLContext | None) -> None:
        self.url = urlsplit((address if "://" in address else "http://" + address).rstrip("/"))
        if self.url.scheme not in ("http", "https") or not self.url.hostname or "@" in self.url.netloc:
            raise ValueError("a server must look like http://host:port or https://host:port")
        self._tls = (tls or ssl.create_default_context()) if self.url.scheme == "https" else None
        self._port = self.url.port or (443 if self._tls else 80)
        self._idle: list[Connection] = []
        self._open: set[Connection] = set()

    async def connect(self) -> Connection:
        """Lends a connection, for a `with` statement."""
        while self._idle:
            conn = self._idle.pop()
            if monotonic() < conn.usable_until and not conn.reader.at_eof() and not conn.writer.is_closing():
                return conn
            self._drop(conn)
        conn = Connection(self, *await asyncio.open_connection(self.url.hostname, self._port, ssl=self._tls))
        self._open.add(conn)
        return conn

    async def get(self, path: str, headers: Mapping[str, str], seconds: float) -> tuple[int, bytes]:
        """Returns the status and the body of a small response."""
        async with asyncio.timeout(seconds):
            with await self.connect() as conn:
                head, body = await conn.send("GET", path, headers, b""), b""
                while piece := await conn.read():
                    body += piece
        return head.status_code, body

    def take_back(self, conn: Connection) -> None:
        """Keeps a connection only if its response has been read whole."""
        if conn.state.our_state is conn.state.their_state is h11.DONE and len(self._idle) < IDLE_CONNECTIONS_MAX:
            conn.state.start_next_cycle()
            conn.usable_until = monotonic() + IDLE_SECONDS_MAX
            self._idle.append(conn)
        else:
            self._drop(conn)

    def disconnect(self) -> None:
        for conn in list(self._open):
            self._drop(conn)

    def _drop(self, conn: Connection) -> None:
        self._open.discard(conn)
        conn.writer.transport.abort()

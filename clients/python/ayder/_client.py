"""The client for asyncio."""

import json
import ssl
import uuid
from base64 import b64decode
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Any, Literal, Self

from ._errors import AyderError, ServerError
from ._group import Member
from ._http import Server
from ._queue import Worker
from ._routes import Routes
from ._transport import Call, Transport, path_of
from ._values import (
    Change,
    Entry,
    Job,
    Message,
    Outcome,
    Position,
    Record,
    bytes_field,
    envelope,
    record_fields,
    to_bytes,
    to_ms,
)
from .op import Op

NO_EVENT = str(1 << 62)  # The leader answers an id that no change has with the current state.


class AsyncClient:
    """A client of one server or cluster, for any number of tasks on one event loop. All times are in seconds.

    `servers` are the URLs of all nodes, in a list or separated by commas. An attempt fails after `timeout` of silence,
    and a call is retried for `retry_for` after its first failure. A write that is cancelled may still take effect.
    Without `learn_routes`, calls for other clusters keep going through `servers`.
    """

    def __init__(
        self,
        servers: str | Sequence[str],
        *,
        token: str = "",
        timeout: float = 10,
        retry_for: float = 30,
        tls: ssl.SSLContext | None = None,
        learn_routes: bool = True,
    ) -> None:
        addresses = servers.split(",") if isinstance(servers, str) else servers
        if not addresses:
            raise ValueError("a client needs at least one server")
        routes = Routes([Server(a.strip(), tls) for a in addresses], tls, learn_routes)
        self._transport = Transport(routes, token, timeout, retry_for)
        self._rocket_topics: set[str] = set()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the connections. End consumers and workers first, so that they can tell the server."""
        await self._transport.routes.close()

    async def produce(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str] | None = None,
        delay: float | None = None,
        partition: int | None = None,
        idempotency_key: str | None = None,
    ) -> Position:
        """Stores a message once, however often it has to be sent. The arguments are as in Message."""
        message = Message(value, key=key, headers=headers, delay=delay)
        return (await self.produce_batch(topic, [message], partition=partition, idempotency_key=idempotency_key))[0]

    async def produce_batch(
        self,
        topic: str,
        messages: Sequence[Message],
        *,
        partition: int | None = None,
        idempotency_key: str | None = None,
    ) -> list[Position]:
        """Stores messages with one request, each in its key's partition. They are stored all or none."""
        lines = [envelope(message) for message in messages]
        if not lines:
            return []
        query = {"envelope": 1, "partition": partition, "route": "key" if partition is None else None}
        call = Call("POST", path_of("broker", "topics", topic, "produce-ndjson"), query, b"\n".join(lines), write=True)
        stored = await self._append(topic, call, idempotency_key)
        if stored.get("duplicate") and (count := stored["count"]) != len(lines):
            raise AyderError(f"the idempotency key was used for another batch: its count was {count}, not {len(lines)}")
        if "offsets" in stored:
            return list(map(Position, stored["partitions"], stored["offsets"]))
        return [Position(stored["partition"], stored["first_offset"] + i) for i in range(len(lines))]

    async def _append(self, topic: str, call: Call, idempotency_key: str | None) -> Any:
        """Rocket topics refuse idempotency keys, so their writes are not repeated after an unknown outcome."""
        if idempotency_key or topic not in self._rocket_topics:
            query = {**call.query, "idempotency_key": idempotency_key or uuid.uuid4().hex}
            try:
                return await self._transport.do(replace(call, query=query))
            except ServerError as error:
                if idempotency_key or error.code != "needs_sealed":
                    raise
                self._rocket_topics.add(topic)
        stored = await self._transport.do(replace(call, idempotent=False))
        if stored["sealed"]:
            self._rocket_topics.discard(topic)
        return stored

    def consume(self, topics: str | Sequence[str], group: str, *, session: float = 10) -> AsyncGenerator[Record, None]:
        """Joins a group, and yields the messages of this member's partitions at least once.

        A message counts as handled when the next is asked for. Closing the iterator commits those, and leaves.
        """
        return Member(self._transport, [topics] if isinstance(topics, str) else list(topics), group, session).messages()

    async def follow(
        self,
        topic: str,
        *,
        start: Literal["earliest", "latest"] = "earliest",
        cursor: str | None = None,
        key: bytes | str | None = None,
        key_prefix: bytes | str | None = None,
        header: str | None = None,
    ) -> AsyncGenerator[Record, None]:
        """Yields a whole topic from `start`, or after a message's `cursor`. The filter `header` is "name:value"."""
        query = {"offset": start, "key": key, "key_prefix": key_prefix, "header": header}
        path = path_of("broker", "consume", topic, "follow")
        async with aclosing(self._transport.events(path, query, cursor)) as events:
            async for name, data, after in events:
                if name == "reset":
                    message = f"the position in {topic} is gone ({data['reason']})"
                    raise ServerError(410, {"error": "cursor_gone", "message": message, "earliest_cursor": after})
                yield Record(cursor=after, **record_fields(topic, data))

    async def work(
        self,
        topic: str,
        group: str,
        handler: Callable[[Job], Awaitable[object]],
        *,
        concurrency: int = 1,
        lease: float = 30,
    ) -> None:
        """Runs a queue group's jobs, renewing their leases. A job whose handler raises is retried.

        Cancelling this cancels the handlers, and gives their jobs back without using an attempt.
        """
        await Worker(self._transport, topic, group, handler, lease).run(concurrency)

    async def get(self, namespace: str, key: bytes | str) -> Entry | None:
        """Reads a key, and sees every acknowledged write."""
        try:
            entry = await self._transport.do(Call("GET", path_of("kv", namespace, key), {"consistency": "leader"}))
        except ServerError as error:
            if error.code != "unknown_key":
                raise
            return None
        return Entry(b64decode(entry["value"]), entry["cas"])

    async def put(
        self, namespace: str, key: bytes | str, value: bytes | str, *, cas: int | None = None, ttl: float | None = None
    ) -> int:
        """Sets a key and returns its new cas. With `cas`, the key must have that one, or for 0 must not exist.

        A lost response raises UncertainError: a repeat could undo another's write, or mismatch with its own.
        """
        query = {"cas": cas, "ttl_ms": to_ms(ttl)}
        call = Call("PUT", path_of("kv", namespace, key), query, to_bytes(value), idempotent=False, write=True)
        return int((await self._transport.do(call))["cas"])

    async def delete(self, namespace: str, key: bytes | str, *, cas: int | None = None) -> None:
        """Deletes a key if it exists. `cas` is as in put."""
        call = Call("DELETE", path_of("kv", namespace, key), {"cas": cas}, idempotent=False, write=True)
        await self._transport.do(call)

    async def atomic(self, ops: Sequence[Op], *, idempotency_key: str | None = None) -> Outcome:
        """Performs the operations of `ayder.op` once, all or none. A refusal has the `index` of one in its details."""
        query = {"idempotency_key": idempotency_key or uuid.uuid4().hex}
        call = Call("POST", path_of("broker", "atomic"), query, json.dumps({"ops": list(ops)}).encode(), write=True)
        for fields in ops[0].values() if ops else ():
            call.name = str(fields.get("topic") or fields.get("namespace", ""))
        done = await self._transport.do(call)
        return Outcome(done["batch_id"], done["duplicate"], done.get("results", []))

    async def watch(self, namespace: str, *, prefix: bytes | str | None = None) -> AsyncGenerator[Change, None]:
        """Yields the keys that exist, between a "reset" and a "synced", and then every change."""
        query = {"watch": 1, "prefix": prefix}
        async with aclosing(self._transport.events(path_of("kv", namespace), query, NO_EVENT)) as events:
            async for kind, data, _ in events:
                value = b64decode(data["value"]) if kind == "put" else None
                yield Change(kind, bytes_field(data, "key") or b"", value, data.get("cas", 0))

    async def request(
        self,
        method: str,
        path: str,
        body: object = b"",
        *,
        headers: Mapping[str, str] | None = None,
        idempotent: bool = False,
    ) -> Any:
        """Makes any other call that returns JSON or nothing. A body that is not bytes or text is sent as JSON.

        After an unknown outcome, only a GET or an `idempotent` call is sent again.
        """
        data, reads = to_bytes(body if isinstance(body, bytes | str) else json.dumps(body)), method == "GET"
        call = Call(method, path, {}, data, headers or {}, idempotent=idempotent or reads, write=not reads)
        return await self._transport.do(call)

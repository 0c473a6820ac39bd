"""The methods of both clients."""

import json
import math
import os
import ssl
from base64 import b64decode
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import update_wrapper
from time import monotonic
from typing import Any, Literal, SupportsIndex

from ._cluster import PROBE_SECONDS
from ._consumer import Consuming
from ._errors import AyderError, ServerError
from ._http import Server
from ._io import IO
from ._membership import Group, Pattern, Start, names_in
from ._pages import Offset
from ._producer import busy_producers
from ._queue import Worker
from ._resets import OnReset, check_offset, resets_in, tell_reset
from ._routes import Routes
from ._rows import Encoded, encode, pack
from ._sql import Param, SQLResult, TruncatedError, run_sql
from ._streams import Event, Stream
from ._tokens import Tokens
from ._transport import Call, Transport, path_of, time_of
from ._values import (
    Change,
    DuplicatePosition,
    Entry,
    Job,
    Message,
    Outcome,
    Partition,
    Position,
    Record,
    Reset,
    Topic,
    bytes_field,
    positions_in,
    record_fields,
    to_bytes,
    to_message,
    to_ms,
)
from .op import Op

NO_EVENT = str(1 << 62)  # The leader answers an id that no change has with the current state.


def named_like[F: Callable[..., object]](method: Callable[..., object], call: F) -> F:
    """Gives a client's method the name and the help of the one that it calls here."""
    update_wrapper(call, method)
    call.__name__ = method.__name__.removeprefix("_")
    return call


class Calls:
    """AsyncClient adds its iterators to these methods, and Client runs them to their end."""

    _io: Callable[[], IO]

    def __init__(
        self,
        servers: str | Sequence[str],
        *,
        token: str | Callable[[], str | Awaitable[str]] = "",
        timeout: float = 10,
        retry_for: float = 30,
        tls: ssl.SSLContext | None = None,
        learn_routes: bool = True,
        shutdown_timeout: float = math.inf,
        wait_for_token: bool = False,
        plain_text: bool = False,
    ) -> None:
        self._addresses = [a.strip() for a in (servers.split(",") if isinstance(servers, str) else servers)]
        if not self._addresses:
            raise ValueError("a client needs at least one server")
        if not shutdown_timeout >= 0:
            raise ValueError("shutdown_timeout must be a number of seconds, and not negative")
        self._shutdown_timeout, self._wait_for_token = shutdown_timeout, wait_for_token
        self._token, self._timeout, self._retry_for = token, timeout, retry_for
        self._tls, self._learn_routes, self._plain_text = tls, learn_routes, plain_text
        self._own_transport = self._new_transport()

    def _new_transport(self) -> Transport:
        io = self._io()
        routes = Routes(io, [Server(io, a, self._tls) for a in self._addresses], self._tls, self._learn_routes)
        tokens = Tokens(io, self._token, self._timeout, self._wait_for_token)
        return Transport(io, routes, tokens, self._timeout, self._retry_for, self._shutdown_timeout, self._plain_text)

    @property
    def _transport(self) -> Transport:
        """A forked process has none of its parent's threads, and must not use its connections."""
        if self._own_transport.pid != os.getpid():
            closed, self._own_transport = self._own_transport.closing.is_set, self._new_transport()
            if closed:
                self._own_transport.closing.set()
        return self._own_transport

    async def aclose(self) -> None:
        """Ends the calls, iterators and workers of all tasks. Consumers commit and leave, and jobs go back.

        Producers are flushed first. It raises a producer's error that no other call has raised.
        """
        transport, began = self._transport, monotonic()
        transport.closing.set()
        try:
            for producer in busy_producers(transport):
                await producer.finish(began)
            await transport.end_loops()
            await transport.io.close(PROBE_SECONDS)
        finally:
            transport.io.closed.set()
            transport.routes.close_idle()
        for raise_untold in transport.failed_producers.copy():
            raise_untold()

    async def produce(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str] | None = None,
        delay: float | None = None,
        ts_ms: int | None = None,
        partition: int | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> Position:
        """Stores a message once, however often it has to be sent. The arguments are as in Message.

        If `idempotency_key` was used before, nothing is stored, and the position says that it is a `duplicate`.
        """
        until = time_of(deadline)
        batch = [encode(value, key, headers, delay, ts_ms)]
        return (await self._produce(topic, batch, partition, idempotency_key, until))[0]

    async def produce_batch(
        self,
        topic: str,
        messages: Iterable[Message | bytes | str],
        *,
        partition: int | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> list[Position]:
        """Stores messages with one request, each in its key's partition. They are stored all or none."""
        if isinstance(messages, str | bytes | Mapping | Message):
            raise TypeError(f"messages must be a list, not {type(messages).__name__}")
        until = time_of(deadline)
        batch = [encode(m.value, m.key, m.headers, m.delay, m.ts_ms) for m in map(to_message, messages)]
        return await self._produce(topic, batch, partition, idempotency_key, until) if batch else []

    async def _produce(
        self, topic: str, batch: list[Encoded], partition: int | None, idempotency_key: str | None, until: float
    ) -> list[Position]:
        call = self._transport.produce_call(topic, partition, pack(batch), until)
        stored = await self._append(self._transport, topic, call, idempotency_key)
        if stored.get("duplicate") and (count := stored["count"]) != len(batch):
            raise AyderError(f"the idempotency key was used for another batch: its count was {count}, not {len(batch)}")
        # A key of the library's is known only from this call's own earlier attempt.
        position = DuplicatePosition if idempotency_key and stored.get("duplicate") else Position
        return positions_in(stored, len(batch), position)

    async def _append(self, transport: Transport, topic: str, call: Call, idempotency_key: str | None) -> Any:
        """Rocket topics refuse idempotency keys, so their writes are not repeated after an unknown outcome."""
        if idempotency_key or topic not in transport.rocket_topics:
            try:
                return await transport.do_once(call, idempotency_key)
            except ServerError as error:
                if idempotency_key or error.code != "needs_sealed":
                    raise
                transport.rocket_topics.add(topic)
                del call.query["idempotency_key"]
        stored = await transport.do(replace(call, idempotent=False, in_session=False))
        if stored["sealed"]:
            transport.rocket_topics.discard(topic)
        return stored

    def _consume(
        self,
        topics: str | Sequence[str] | Pattern,
        group: str,
        *,
        session: float = 10,
        member: str | None = None,
        start: Start = "earliest",
        until_end: bool = False,
        auto_commit: bool = True,
        commit_each_page: bool = False,
        on_reset: OnReset | None = None,
        auto_done: bool = True,
        max_unfinished: int = 1000,
        hand_over: float = 30,
    ) -> Consuming:
        """Joins a group, and yields the messages of this member's partitions at least once.

        A record is done when the same loop asks for the next. So the one at which a loop breaks or fails comes again,
        also in a later loop over the same consumer. What is done is committed in the background within about 0.2 s,
        and always before a partition moves and at the end. With `commit_each_page`, the loop instead waits for a commit
        after each page of up to 100 messages. Without `auto_commit`, only the consumer's commit() commits.

        Without `auto_done`, only the consumer's done() finishes a record, and each partition is committed up to its
        oldest unfinished one. The loop waits while there are `max_unfinished` records from those on. Before it gives up
        a partition or leaves, the member waits for them for up to `hand_over`, unless its task was cancelled.

        `start` is where a group begins that has not read the topic before. With `until_end`, the loop ends once the
        group has read what was there when the member joined. Only one process at a time may use a `member`'s name. A
        topic that appears while the loop runs is read from its beginning.

        If the member does not go on where it was, as after a restore, it logs a warning. It then passes a Reset to
        `on_reset`, before the records that follow. An AsyncClient awaits what that returns.
        """
        asked = Group(
            name=group,
            topics=names_in(topics),
            pattern=topics.glob if isinstance(topics, Pattern) else None,
            session=session,
            member=member,
            start=start,
            until_end=until_end,
            auto_commit=auto_commit,
            on_reset=on_reset,
            auto_done=auto_done,
            max_unfinished=max_unfinished,
            hand_over=hand_over,
            commit_each_page=commit_each_page,
        )
        return Consuming(self._transport, asked)

    def _batches(
        self,
        topics: str | Sequence[str] | Pattern,
        group: str,
        size: int = 100,
        wait: float = 1.0,
        *,
        session: float = 10,
        member: str | None = None,
        start: Start = "earliest",
        until_end: bool = False,
        auto_commit: bool = True,
        on_reset: OnReset | None = None,
        auto_done: bool = True,
        max_unfinished: int = 1000,
        hand_over: float = 30,
        idle_timeout: float | None = None,
    ) -> Consuming:
        """Is like consume, but yields lists that are done together. If the loop fails, a list comes again.

        A list is yielded when it has `size` records, or `wait` after its first one came. It is empty only with
        `idle_timeout`, when the loop has waited that long for a first record.
        """
        asked = Group(
            name=group,
            topics=names_in(topics),
            pattern=topics.glob if isinstance(topics, Pattern) else None,
            session=session,
            member=member,
            start=start,
            until_end=until_end,
            auto_commit=auto_commit,
            on_reset=on_reset,
            auto_done=auto_done,
            max_unfinished=max_unfinished,
            hand_over=hand_over,
            batches=True,
            size=size,
            wait=wait,
            idle_timeout=idle_timeout,
        )
        return Consuming(self._transport, asked)

    def _follow(
        self,
        topic: str,
        *,
        start: Literal["earliest", "latest"] = "earliest",
        cursor: str | None = None,
        key: bytes | str | None = None,
        key_prefix: bytes | str | None = None,
        header: str | None = None,
        on_reset: OnReset | None = None,
    ) -> Stream[Record]:
        """Yields a whole topic from `start`, or after a message's `cursor`. The filter `header` is "name:value".

        The topic must exist. Nothing is committed, and a lost connection is resumed. If the next messages are gone, it
        raises ServerError with cursor_gone; to go on, pass the `earliest_cursor` in its `details`. After a restore
        or a repair it warns and goes on. `on_reset` is as in consume, and is told in all these cases.

        In a topic that was made anew, it warns and goes on with the first message. With `on_reset` it raises
        cursor_gone instead, so that a program which mirrors the topic starts over.
        """
        goes_on = ("restored", "repaired") if on_reset else ("restored", "repaired", "recreated")

        async def to_record(event: Event) -> Record | None:
            if event.name != "reset":
                history = (event.cursor or "").partition(".")[2] or None
                return Record(cursor=event.cursor, history=history, **record_fields(topic, event.data))
            resets = resets_in(event.data)
            for reset in resets:
                await tell_reset(reset, on_reset, "follow")
            if resets and all(reset.reason in goes_on for reset in resets):
                return None
            message = f"the position in {topic} is gone ({event.data['reason']})"
            gone = {"error": "cursor_gone", "message": message, "earliest_cursor": event.cursor}
            raise ServerError(410, event.data | gone)

        query = {"offset": start, "key": key, "key_prefix": key_prefix, "header": header}
        return Stream(self._transport, path_of("broker", "consume", topic, "follow"), query, cursor, to_record)

    async def check_offset(
        self, topic: str, partition: int, offset: int, history: str | None, *, deadline: float | None = None
    ) -> Reset | None:
        """Is for programs that store offsets. It takes the offset after a record, and the record's history.

        It returns None unless a restore has taken that record back, or its topic was made anew: then other messages
        get the offsets from `to_offset` on. Without a history, it always returns None.
        """
        return await check_offset(
            self._transport, topic, partition, Offset(offset, history), deadline=time_of(deadline)
        )

    async def work(
        self,
        topic: str,
        group: str,
        handler: Callable[[Job], object],
        *,
        concurrency: int = 1,
        lease: float = 30,
    ) -> None:
        """Runs a queue group's jobs, renewing their leases. A job whose handler raises is retried.

        A handler that is not async runs on the event loop, and must not block it.
        Cancelling this cancels the handlers, and gives their jobs back without using an attempt.
        """
        await Worker(self._transport, topic, group, handler, lease).run(concurrency)

    async def get(self, namespace: str, key: bytes | str, *, deadline: float | None = None) -> Entry | None:
        """Reads a key, and sees every acknowledged write."""
        call = Call("GET", path_of("kv", namespace, key), {"consistency": "leader"}, deadline=time_of(deadline))
        try:
            entry = await self._transport.do(call)
        except ServerError as error:
            if error.code != "unknown_key":
                raise
            return None
        found = Entry(b64decode(entry["value"]), entry["cas"])
        found.history = entry.get("history")
        return found

    async def put(
        self,
        namespace: str,
        key: bytes | str,
        value: bytes | str,
        *,
        cas: int | None = None,
        history: str | None = None,
        ttl: float | None = None,
        deadline: float | None = None,
    ) -> int:
        """Sets a key and returns its new cas. With `cas`, the key must have that one, or for 0 must not exist.

        With the entry's `history` it also fails if a restore has taken that entry back, whatever the cas is now.
        A lost response raises UncertainError: a repeat could undo another's write, or mismatch with its own.
        """
        query = {"cas": cas, "history": history, "ttl_ms": to_ms(ttl)}
        call = Call("PUT", path_of("kv", namespace, key), query, to_bytes(value), idempotent=False, write=True)
        call.deadline = time_of(deadline)
        return int((await self._transport.do(call))["cas"])

    async def increment(
        self,
        namespace: str,
        key: bytes | str,
        by: int = 1,
        *,
        ttl: float | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
    ) -> int:
        """Adds to a key that holds a decimal integer, once however often it has to be sent, and returns the new value.

        A missing key starts at 0, and only then does `ttl` apply. Any other value raises ServerError with
        not_an_integer, and a sum beyond 64 bits with overflow. The key is then unchanged.

        If `idempotency_key` was used before, nothing is added, and the value is the one that its first use returned.
        """
        if not isinstance(by, SupportsIndex):
            raise TypeError(f"the amount must be an int, not {type(by).__name__}")
        query = {"increment": int(by), "ttl_ms": to_ms(ttl)}
        call = Call("PATCH", path_of("kv", namespace, key), query, write=True, deadline=time_of(deadline))
        try:
            return int((await self._transport.do_once(call, idempotency_key))["value"])
        except ServerError as error:
            if error.code != "method_not_allowed":
                raise
            raise AyderError(f"upgrade the server: an increment needs version 0.9.0 or newer: {error}") from error

    async def delete(
        self,
        namespace: str,
        key: bytes | str,
        *,
        cas: int | None = None,
        history: str | None = None,
        deadline: float | None = None,
    ) -> None:
        """Deletes a key if it exists. `cas` and `history` are as in put."""
        query = {"cas": cas, "history": history}
        call = Call("DELETE", path_of("kv", namespace, key), query, idempotent=False, write=True)
        call.deadline = time_of(deadline)
        await self._transport.do(call)

    async def atomic(
        self, ops: Sequence[Op], *, idempotency_key: str | None = None, deadline: float | None = None
    ) -> Outcome:
        """Performs the operations of `ayder.op` once, all or none. A refusal has the `index` of one in its details.

        After a lost response it may return as a duplicate, without results.
        """
        body = json.dumps({"ops": list(ops)}).encode()
        call = Call("POST", "/broker/atomic", body=body, write=True, deadline=time_of(deadline))
        for fields in ops[0].values() if ops else ():
            call.name = str(fields.get("topic") or fields.get("namespace", ""))
        done = await self._transport.do_once(call, idempotency_key)
        for ack in filter(None, (op.get("ack") for op in ops)):
            if tell := self._transport.on_ack.get((ack.get("topic", ""), ack.get("group", ""), ack.get("receipt", ""))):
                tell()
        return Outcome(done["batch_id"], done["duplicate"], done.get("results", []))

    def _watch(self, namespace: str, *, prefix: bytes | str | None = None) -> Stream[Change]:
        """Yields the keys that exist, between a "reset" and a "synced", and then every change."""

        async def to_change(event: Event) -> Change:
            value = b64decode(event.data["value"]) if event.name == "put" else None
            return Change(event.name, bytes_field(event.data, "key") or b"", value, event.data.get("cas", 0))

        return Stream(self._transport, path_of("kv", namespace), {"watch": 1, "prefix": prefix}, NO_EVENT, to_change)

    async def create_topic(
        self,
        topic: str,
        *,
        partitions: int | None = None,
        mode: Literal["sealed", "rocket"] | None = None,
        compact: bool | None = None,
        ttl: float | None = None,
        max_bytes: int | None = None,
        retain: Literal["all", "unfinished"] | None = None,
        deadline: float | None = None,
    ) -> None:
        """Creates a topic, unless it exists with these settings. For None, the server's default applies."""
        limits = {"ttl_ms": to_ms(ttl), "max_bytes": max_bytes, "retain": retain}
        settings = {"name": topic, "partitions": partitions, "mode": mode, "compact": compact, **limits}
        body = json.dumps({name: value for name, value in settings.items() if value is not None}).encode()
        call = Call("POST", "/broker/topics", body=body, write=True, name=topic, deadline=time_of(deadline))
        await self._transport.do(call)

    async def describe_topic(self, topic: str, *, deadline: float | None = None) -> Topic:
        """Returns a topic's settings and offsets. Without the topic, it raises ServerError with unknown_topic."""
        call = Call("GET", path_of("broker", "topics", topic), {"consistency": "leader"}, deadline=time_of(deadline))
        found = await self._transport.do(call)
        partitions = [Partition(*(p[name] for name in Partition._fields)) for p in found["partition_list"]]
        compact, ttl = found.get("compact", False), found["ttl_ms"] / 1000
        return Topic(topic, partitions, found["mode"], compact, ttl, found["max_bytes"], found)

    async def sql(
        self,
        statement: str,
        params: Sequence[Param] = (),
        *,
        time_limit: float = 30,
        allow_truncated: bool = False,
        deadline: float | None = None,
    ) -> SQLResult:
        """Runs a SELECT, which sees every acknowledged write, or a CREATE PIPELINE or DROP PIPELINE.

        `params` are the values of $1, $2 and so on. A datetime needs a time zone, and a timedelta is for INTERVAL $1.
        The server may run a query for `time_limit`, at most 600 s, and the client waits that much longer for it.

        A result that this or another limit has truncated raises TruncatedError, unless `allow_truncated` is set. A
        mistake in the statement raises SQLError, and the result's warnings are logged. Only a SELECT is repeated after
        a lost response; the others then raise UncertainError.
        """
        result = await run_sql(self._transport, statement, params, time_limit, allow_truncated, time_of(deadline))
        if result.truncated_by and not allow_truncated:  # A server of 0.8.0 does not refuse it.
            raise TruncatedError(result)
        return result

    async def request(
        self,
        method: str,
        path: str,
        body: object = b"",
        *,
        headers: Mapping[str, str] | None = None,
        idempotent: bool = False,
        deadline: float | None = None,
    ) -> Any:
        """Makes any other call that returns JSON or nothing. A body that is not bytes or text is sent as JSON.

        After an unknown outcome, only a GET or an `idempotent` call is sent again.
        """
        data, reads = to_bytes(body if isinstance(body, bytes | str) else json.dumps(body)), method in ("GET", "HEAD")
        call = Call(method, path, {}, data, headers or {}, idempotent=idempotent or reads, write=not reads)
        call.deadline = time_of(deadline)
        return await self._transport.do(call)

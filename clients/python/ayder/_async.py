"""The client for asyncio."""

from collections.abc import AsyncGenerator, Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._calls import Calls, named_like
from ._consumers import RecordMember
from ._group import Member
from ._io import Asyncio
from ._producer import BATCH_BYTES_DEFAULT, Sender
from ._streams import Stream
from ._values import Record

M = TypeVar("M", bound=Member[Any])
P = ParamSpec("P")
T = TypeVar("T")


async def _iterate(source: Member[T] | Stream[T]) -> AsyncGenerator[T, None]:
    try:
        while (item := await source.next()) is not None:
            yield item
    finally:
        await source.close()


async def _iterate_records(member: RecordMember) -> AsyncGenerator[Record, None]:
    try:
        while page := await member.next():
            for record in page.take(member.deadline):
                yield record
    finally:
        await member.close()


class AsyncConsumer(AsyncGenerator[T, None]):
    """The iterator of `consume` or `batches`. Use it in `async with`, so that it leaves its group at once."""

    def __init__(self, member: Member[Any], items: AsyncGenerator[T, None]) -> None:
        self._member, self._items = member, items

    async def commit(self) -> None:
        """Commits all that has been yielded, including the current record or batch. A refusal raises ServerError."""
        await self._member.commit()

    async def aclose(self) -> None:
        """Commits what is handled, unless auto_commit is off, and leaves the group. It ends another task's loop."""
        await self._member.close()
        if not getattr(self._items, "ag_running", False):
            await self._items.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __anext__(self) -> Coroutine[Any, Any, T]:
        return self._items.__anext__()  # The inherited method would make two coroutines for each record.

    async def asend(self, value: None) -> T:
        return await self._items.asend(value)

    async def athrow(self, *error: Any) -> T:
        return await self._items.athrow(*error)


class AsyncProducer(Sender):
    """Is like Producer, and sends whenever its event loop gets a turn. Any number of tasks may share one.

    Calls of send keep the order in which they began, also while they wait. One that is cancelled may still be sent.

    Flush it before its event loop ends, as `async with` does. Otherwise it stops, and logs that messages may be lost.
    """

    aclose = Sender.close

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, *_: object) -> None:
        await self._leave(failing=kind is not None)


def _consuming(
    method: Callable[Concatenate[Calls, P], M], iterate: Callable[[M], AsyncGenerator[T, None]]
) -> Callable[Concatenate["AsyncClient", P], AsyncConsumer[T]]:
    def call(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> AsyncConsumer[T]:
        member = method(self, *args, **kwargs)
        return AsyncConsumer(member, iterate(member))

    return named_like(method, call)


def _streaming(
    method: Callable[Concatenate[Calls, P], Stream[T]],
) -> Callable[Concatenate["AsyncClient", P], AsyncGenerator[T, None]]:
    def call(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T, None]:
        return _iterate(method(self, *args, **kwargs))

    return named_like(method, call)


class AsyncClient(Calls):
    """Client for asyncio, with the same arguments and methods. Any number of tasks and event loops may share one."""

    _io = Asyncio

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def producer(
        self, topic: str, *, in_flight: int = 1, batch_bytes: int = BATCH_BYTES_DEFAULT, partition: int | None = None
    ) -> AsyncProducer:
        """Returns a producer that batches in the background. The arguments are as in Client.producer."""
        return AsyncProducer(lambda: self._transport, self._producer_settings(topic, in_flight, batch_bytes, partition))

    consume = _consuming(Calls._consume, _iterate_records)
    batches = _consuming(Calls._batches, _iterate)
    follow = _streaming(Calls._follow)
    watch = _streaming(Calls._watch)

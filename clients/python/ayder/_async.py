"""The client for asyncio."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable
from typing import Any, Concatenate, Self

from ._calls import Calls, named_like
from ._consumer import BaseConsumer, Consuming, Handle, Iterators
from ._errors import Failure
from ._io import Asyncio
from ._loops import Loop
from ._producer import Sender
from ._streams import Stream
from ._values import Record
from ._window import BATCH_BYTES_DEFAULT, IN_FLIGHT_DEFAULT, Settings


async def _iterate[T](source: Stream[T]) -> AsyncGenerator[T]:
    try:
        while (item := await source.next()) is not None:
            yield item
    finally:
        await source.close()


async def _run_loop(handle: Handle, loop: Loop) -> AsyncGenerator[Any]:
    try:
        with loop:
            while items := await handle.consuming.next(loop):
                for item in items:
                    yield item
    finally:
        del handle  # A cancelled task keeps this frame.


class AsyncConsumer[T](BaseConsumer, AsyncIterator[T]):
    """Is like Consumer, with `async for` and anext(). Use it in `async with`, so that it leaves its group at once."""

    def __init__(self, consuming: Consuming) -> None:
        super().__init__(consuming)
        self._iterators: Iterators[AsyncGenerator[T]] = Iterators(consuming, _run_loop)

    async def commit(self) -> None:
        """Commits all that has been yielded, including the current record or batch. A refusal raises ServerError.

        Without `auto_done`, it commits only what is done and follows nothing unfinished.
        """
        await self._consuming.commit()

    async def aclose(self) -> None:
        """Commits what is done, unless auto_commit is off, and leaves the group. It ends another task's loop."""
        await self._consuming.close()
        if not getattr(self._iterators.own, "ag_running", False):
            await self._iterators.own.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __aiter__(self) -> AsyncGenerator[T]:
        return self._iterators.new()

    async def __anext__(self) -> T:
        # The generator's own awaitable would end it for good if it were cancelled before its first step.
        own = self._iterators.for_next()
        del self  # A cancelled task keeps this frame.
        return await anext(own)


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


def _consuming[**P, T](
    method: Callable[Concatenate[Calls, P], Consuming], _: type[T]
) -> Callable[Concatenate[AsyncClient, P], AsyncConsumer[T]]:
    def call(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> AsyncConsumer[T]:
        return AsyncConsumer(method(self, *args, **kwargs))

    return named_like(method, call)


def _streaming[**P, T](
    method: Callable[Concatenate[Calls, P], Stream[T]],
) -> Callable[Concatenate[AsyncClient, P], AsyncGenerator[T]]:
    def call(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T]:
        return _iterate(method(self, *args, **kwargs))

    return named_like(method, call)


class AsyncClient(Calls):
    """Client for asyncio, with the same arguments and methods. Any number of tasks and event loops may share one.

    A `token` function runs on the event loop, so one that may take long should be async.
    """

    _io = Asyncio

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def producer(
        self,
        topic: str,
        *,
        in_flight: int = IN_FLIGHT_DEFAULT,
        batch_bytes: int = BATCH_BYTES_DEFAULT,
        partition: int | None = None,
        on_failure: Callable[[Failure], object] | None = None,
    ) -> AsyncProducer:
        """Is like Client.producer. It awaits what `on_failure` returns."""
        return AsyncProducer(lambda: self._transport, Settings(topic, in_flight, batch_bytes, partition, on_failure))

    consume = _consuming(Calls._consume, Record)
    batches = _consuming(Calls._batches, list[Record])
    follow = _streaming(Calls._follow)
    watch = _streaming(Calls._watch)

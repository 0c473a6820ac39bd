"""The blocking client. It runs an AsyncClient on a thread, where heartbeats go on while the caller is busy."""

import asyncio
import atexit
import os
import ssl
import threading
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Sequence
from concurrent.futures import CancelledError, ThreadPoolExecutor
from contextlib import suppress
from functools import wraps
from inspect import iscoroutine, iscoroutinefunction
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._client import AsyncClient
from ._cluster import cancel
from ._errors import AyderError
from ._values import Job

P = ParamSpec("P")
T = TypeVar("T")


class ClosedError(AyderError):
    """The client was closed before or during a call."""


class LoopThread:
    def __init__(self, client: AsyncClient) -> None:
        self.client = client
        self._pid = os.getpid()
        self._lock = threading.RLock()  # It keeps calls from starting behind the shutdown.
        self._closed = False
        self._calls: dict[object, asyncio.Task[object]] = {}
        self._iterators: set[AsyncGenerator[object, None]] = set()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="ayder", daemon=True)
        self._thread.start()
        atexit.register(self.close)

    def run(self, start: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Waits for a coroutine. If that is interrupted, as by Ctrl-C, it waits for the coroutine to clean up."""
        if os.getpid() != self._pid:
            raise AyderError("a client does not survive a fork: create one in each process")
        with self._lock:
            if self._closed:
                raise ClosedError("the client is closed")
            result = asyncio.run_coroutine_threadsafe(self._track(start), self._loop)
        try:
            return result.result()
        except CancelledError:
            raise ClosedError("the client was closed during the call, which may have taken effect") from None
        finally:
            if not result.done():
                self._loop.call_soon_threadsafe(self._interrupt, start)
                with suppress(CancelledError):
                    result.exception()

    def iterate(self, items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
        self._iterators.add(items)
        try:
            with suppress(StopAsyncIteration, ClosedError):
                while True:
                    yield self.run(items.__anext__)
        finally:
            # The garbage collector may get here on the loop's thread, where asyncio closes what is dropped.
            with suppress(ClosedError):
                if threading.current_thread() is not self._thread:
                    self.run(items.aclose)
                self._iterators.discard(items)

    def close(self) -> None:
        if os.getpid() != self._pid:
            return
        with self._lock:
            first, self._closed = not self._closed, True
        if first:
            asyncio.run_coroutine_threadsafe(self._shut_down(), self._loop)
        self._thread.join()
        if first:
            self._loop.close()
            atexit.unregister(self.close)

    async def _track(self, start: Callable[[], Coroutine[Any, Any, T]]) -> T:
        self._calls[start] = task = asyncio.create_task(start())
        try:
            return await task
        finally:
            del self._calls[start]

    def _interrupt(self, start: object) -> None:
        # The call's task may need one more turn of the loop to begin.
        self._loop.call_soon(lambda: start in self._calls and self._calls[start].cancel())

    async def _shut_down(self) -> None:
        try:
            await cancel(*self._calls.values())
            await asyncio.gather(*(items.aclose() for items in self._iterators.copy()))
            await self.client.aclose()
        finally:
            self._loop.call_soon(self._loop.stop)


def _blocking(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate["Client", P], T]:
    @wraps(method)
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._thread.run(lambda: method(self._thread.client, *args, **kwargs))

    return call


def _iterating(
    method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate["Client", P], Generator[T, None, None]]:
    @wraps(method)
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        return self._thread.iterate(method(self._thread.client, *args, **kwargs))

    return call


class Client:
    """AsyncClient for programs that block, with the same arguments and methods. Threads may share one."""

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
        self._thread = LoopThread(
            AsyncClient(servers, token=token, timeout=timeout, retry_for=retry_for, tls=tls, learn_routes=learn_routes)
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iterators and workers of all threads. It waits for running jobs, so a handler must not call it."""
        self._thread.close()

    produce = _blocking(AsyncClient.produce)
    produce_batch = _blocking(AsyncClient.produce_batch)
    consume = _iterating(AsyncClient.consume)
    follow = _iterating(AsyncClient.follow)
    get = _blocking(AsyncClient.get)
    put = _blocking(AsyncClient.put)
    atomic = _blocking(AsyncClient.atomic)
    delete = _blocking(AsyncClient.delete)
    watch = _iterating(AsyncClient.watch)
    request = _blocking(AsyncClient.request)

    def work(
        self, topic: str, group: str, handler: Callable[[Job], object], *, concurrency: int = 1, lease: float = 30
    ) -> None:
        """Runs a queue group's jobs on threads, renewing their leases. A job whose handler raises is retried.

        At Ctrl-C or close, it takes no more jobs and lets the running ones finish. After close their calls of this
        client fail, and a job that fails goes back without using an attempt.
        """
        if iscoroutinefunction(handler):
            raise TypeError("an async handler needs AsyncClient")

        def guarded(job: Job) -> None:
            try:
                if iscoroutine(unstarted := handler(job)):
                    unstarted.close()
                    raise TypeError("an async handler needs AsyncClient")
            except (SystemExit, KeyboardInterrupt, StopIteration) as error:  # These would stop or hang the loop.
                raise RuntimeError(f"the handler has raised {error!r}") from error

        async def handle(job: Job) -> None:
            running = asyncio.wrap_future(threads.submit(guarded, job))
            with suppress(asyncio.CancelledError):  # A thread cannot be cancelled.
                await asyncio.wait([running])
            await running

        client = self._thread.client
        with ThreadPoolExecutor(concurrency, "ayder-job") as threads, suppress(ClosedError):
            self._thread.run(lambda: client.work(topic, group, handle, concurrency=concurrency, lease=lease))

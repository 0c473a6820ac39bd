"""The ways to wait, which are all that differs between the two clients.

The rest of the package is written once, as coroutines that wait only through an IO. With Asyncio they run on the
caller's event loop. With Threads every wait blocks, so a coroutine never suspends, and `run` takes it to its end like
any function. That code has no asynchronous generators, because a thread's event loop would claim them.

Names of the standard library are looked up when they are used, since gevent may replace them after this is imported.
"""

import asyncio
import math
import select
import socket
import threading
import time
import types
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Generator, Sequence
from concurrent.futures import Future
from contextlib import suppress
from inspect import isawaitable, iscoroutine
from typing import Any

PAUSE_TURNS = 4  # A task runs two turns of an event loop after its timer or socket is due, and may need both.
LONG_WORK_SECONDS = 0.001  # After this, as for compressing, responses are read before the next request is made.

Work = Callable[[], Coroutine[Any, Any, object]]
Ready = Callable[[socket.socket, bool, float], Awaitable[bool]]


class Signal:
    """Something that happens once. It takes no lock, so any thread, finalizer or signal handler may set it."""

    def __init__(self) -> None:
        self.is_set = False
        self._listeners: dict[Callable[[], object], None] = {}

    def set(self) -> None:
        self.is_set = True
        for listener in self._listeners.copy():
            listener()

    def listen(self, listener: Callable[[], object]) -> None:
        """The listener must not wait, and may be called more than once."""
        self._listeners[listener] = None
        if self.is_set:
            listener()

    def forget(self, listener: Callable[[], object]) -> None:
        self._listeners.pop(listener, None)


class Task:
    """Work that runs beside its caller."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None = None) -> None:
        self.ended = Signal()
        self._loop = loop

    @property
    def running(self) -> bool:
        return not self.ended.is_set and (self._loop is None or self._loop.is_running())

    @property
    def suspended(self) -> bool:
        """Its event loop has stopped before its end."""
        return self._loop is not None and not self._loop.is_running() and not self.ended.is_set


class WrongHandlerError(TypeError):
    """A client cannot run this kind of handler, which is no fault of a job."""


class CancelledHandlerError(Exception):
    """A handler was cancelled, or has awaited something that was."""


class IO(ABC):
    """One client's way to wait."""

    def __init__(self) -> None:
        self.closed = Signal()  # This ends the work in the background.
        self._tasks: dict[Task, object] = {}  # An event loop does not keep its tasks alive.

    async def close(self, seconds: float) -> None:
        self.closed.set()
        end = time.monotonic() + seconds
        for task in self._tasks.copy():
            if task.running:
                await self.wait(task.ended, seconds=end - time.monotonic())

    def exchanges(self) -> Exchanges:
        return Exchanges(self)

    def is_cancelling(self) -> bool:
        """Tells whether the caller is a task that was cancelled, and should not wait for other tasks."""
        return False

    async def compute[T](self, work: Callable[[], T]) -> T:
        """Returns the result of long work that releases the interpreter's lock."""
        return work()

    @abstractmethod
    def start(self, work: Work) -> Task:
        """Raises RuntimeError if there is no thread for it."""

    @abstractmethod
    async def wait(self, *signals: Signal, seconds: float = math.inf) -> bool:
        """Waits for any of the signals, and tells whether one is set."""

    @abstractmethod
    async def pause(self) -> None:
        """Lets the work in the background go on, for a caller that may not wait for a long time."""

    @abstractmethod
    async def ready(self, sock: socket.socket, writing: bool, seconds: float) -> bool:
        """Waits until a socket has input or has failed, or with `writing` has room. It returns False at the limit."""

    @abstractmethod
    async def resolve(self, host: str, port: int, seconds: float, deadline: float) -> Sequence[tuple[Any, ...]]:
        """Returns what socket.getaddrinfo does. It may take longer than `seconds`, but ends at the deadline."""

    @abstractmethod
    async def call[T](self, handler: Callable[[T], object], argument: T, interrupt: Signal) -> None:
        """Runs a program's handler to its end. Whatever goes wrong in there is raised as an Exception."""


class Threads(IO):
    def exchanges(self) -> Exchanges:
        return PolledExchanges(self)

    def start(self, work: Work) -> Task:
        def main() -> None:
            self._tasks[task] = None
            try:
                run(work())
            finally:
                del self._tasks[task]
                task.ended.set()

        task = Task()
        threading.Thread(target=main, name="ayder", daemon=True).start()
        return task

    async def wait(self, *signals: Signal, seconds: float = math.inf) -> bool:
        def wake() -> None:
            with suppress(RuntimeError):  # Another signal has released it.
                asleep.release()

        asleep, end = threading.Lock(), time.monotonic() + seconds
        asleep.acquire()
        try:
            for signal in signals:
                signal.listen(wake)
            # Ctrl-C does not interrupt a lock on every system, so it is looked for once a second.
            while (left := end - time.monotonic()) > 0 and not asleep.acquire(timeout=min(left, 1)):
                pass
        finally:
            for signal in signals:
                signal.forget(wake)
        return any(signal.is_set for signal in signals)

    async def pause(self) -> None:
        """Threads take turns by themselves."""

    async def ready(self, sock: socket.socket, writing: bool, seconds: float) -> bool:
        return is_ready(sock, writing, seconds)

    async def resolve(self, host: str, port: int, seconds: float, deadline: float) -> Sequence[tuple[Any, ...]]:
        """The system's resolver cannot be interrupted, so with a deadline it runs on another thread."""

        async def look_up() -> None:
            try:
                found.extend(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
            except Exception as error:
                errors.append(error)

        with suppress(socket.gaierror):
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        found: list[tuple[Any, ...]] = []
        errors: list[Exception] = []
        lookup = BackgroundTask(self)
        if deadline == math.inf or not lookup.start(0, look_up):
            await look_up()
        await lookup.wait(Signal(), deadline - time.monotonic())
        if not found:
            raise errors[0] if errors else TimeoutError
        return found

    async def call[T](self, handler: Callable[[T], object], argument: T, interrupt: Signal) -> None:
        try:
            result = handler(argument)
        except Exception:
            raise
        except BaseException as error:  # These include SystemExit and gevent's Timeout.
            raise RuntimeError(f"the handler has raised {error!r}") from error
        if iscoroutine(result):
            result.close()
            raise WrongHandlerError("an async handler needs AsyncClient")


class Asyncio(IO):
    """Nothing here outlives a wait, so a client can go from one event loop to the next."""

    def is_cancelling(self) -> bool:
        return bool((task := asyncio.current_task()) and task.cancelling())

    async def compute[T](self, work: Callable[[], T]) -> T:
        """The loop's own executor may be full of the program's threads, which wait for this client."""

        def main() -> None:
            try:
                result.set_result(work())
            except Exception as error:
                result.set_exception(error)

        result = Future[T]()
        result.set_running_or_notify_cancel()
        try:
            threading.Thread(target=main, name="ayder", daemon=True).start()
        except RuntimeError:  # There is no thread for it.
            return work()
        return await asyncio.wrap_future(result)

    def start(self, work: Work) -> Task:
        def end(_: object) -> None:
            del self._tasks[task]
            task.ended.set()

        task = Task(asyncio.get_running_loop())
        self._tasks[task] = running = asyncio.create_task(work())
        running.add_done_callback(end)
        return task

    async def wait(self, *signals: Signal, seconds: float = math.inf) -> bool:
        def wake() -> None:
            _call_from_any_thread(loop, _set_result, woken)

        loop = asyncio.get_running_loop()
        woken = loop.create_future()
        try:
            for signal in signals:
                signal.listen(wake)
            await _until(woken, seconds)
        finally:
            for signal in signals:
                signal.forget(wake)
        return any(signal.is_set for signal in signals)

    async def pause(self) -> None:
        for _ in range(PAUSE_TURNS):
            await asyncio.sleep(0)

    async def ready(self, sock: socket.socket, writing: bool, seconds: float) -> bool:
        loop, fd = asyncio.get_running_loop(), sock.fileno()
        woken = loop.create_future()
        try:
            loop.add_reader(fd, _set_result, woken)
        except NotImplementedError:
            return await _ready_on_a_thread(sock, writing, seconds)
        try:
            if writing:
                loop.add_writer(fd, _set_result, woken)
            # A loop that was held up may run the timer before it looks at the socket.
            return await _until(woken, seconds) or is_ready(sock, writing, 0)
        finally:
            loop.remove_reader(fd)
            if writing:
                loop.remove_writer(fd)

    async def resolve(self, host: str, port: int, seconds: float, deadline: float) -> Sequence[tuple[Any, ...]]:
        with suppress(socket.gaierror):
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        async with asyncio.timeout(min(seconds, deadline - time.monotonic())):
            return await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def call[T](self, handler: Callable[[T], object], argument: T, interrupt: Signal) -> None:
        async def handle() -> None:
            if isawaitable(result := handler(argument)):
                await result

        def cancel() -> None:
            interrupt.forget(cancel)  # The handler's cleanup is not cancelled again.
            _call_from_any_thread(running.get_loop(), running.cancel)

        running = asyncio.create_task(handle())
        interrupt.listen(cancel)
        try:
            await running
        except asyncio.CancelledError as error:
            if self.is_cancelling():
                raise
            raise CancelledHandlerError from error
        finally:
            interrupt.forget(cancel)


class Exchanges:
    """Lets one task have several requests under way. Only one of them, or the task, runs at a time."""

    def __init__(self, io: IO) -> None:
        self._io = io

    def start(self, work: Work) -> None:
        """The work begins in the next `wait`. It must wait for its sockets with `ready`."""
        self._io.start(work)

    def ready(self, sock: socket.socket, writing: bool, seconds: float) -> Awaitable[bool]:
        return self._io.ready(sock, writing, seconds)

    async def wait(self, signal: Signal, seconds: float) -> None:
        await self._io.wait(signal, seconds=seconds)

    def close(self) -> None:
        """Frees what it has needed for waiting."""


class PolledExchanges(Exchanges):
    """Runs them all on the caller's thread. Only here does a coroutine of the blocking client suspend.

    Any wait but that for a socket, such as the pause before a retry, holds the others up.
    """

    def __init__(self, io: IO) -> None:
        super().__init__(io)
        self._new: list[Work] = []
        self._waiting: dict[Coroutine[Any, Any, object], tuple[socket.socket, bool, float]] = {}
        self._pair: Sequence[socket.socket] = ()  # A signal writes to the first, which ends a poll of the second.
        self._closing = threading.RLock()  # That write must not hit the next file that gets its number.

    def start(self, work: Work) -> None:
        self._new.append(work)

    @types.coroutine
    def ready(self, sock: socket.socket, writing: bool, seconds: float) -> Generator[Any, bool, bool]:
        return (yield sock, writing, time.monotonic() + seconds)

    async def wait(self, signal: Signal, seconds: float) -> None:
        end = time.monotonic() + seconds
        while self._new:
            began = time.thread_time()
            self._resume(self._new.pop(0)(), None)
            if self._new and self._waiting and time.thread_time() - began > LONG_WORK_SECONDS:
                self._poll(signal, 0)
                return
        if not self._pair:
            try:
                self._pair = socket.socketpair()
            except OSError:  # There are too many open files, and the signal is seen late.
                end = min(end, time.monotonic() + 0.01)
            for sock in self._pair:
                sock.setblocking(False)
        while not signal.is_set and time.monotonic() < end:
            self._poll(signal, end)

    def close(self) -> None:
        for coroutine in self._waiting:
            coroutine.close()
        with self._closing:
            for sock in self._pair:
                sock.close()

    def _wake(self) -> None:
        with self._closing, suppress(OSError, IndexError):
            self._pair[0].send(b"!")

    def _poll(self, signal: Signal, end: float) -> None:
        waiting = self._waiting.copy()
        wanted = {sock: writing for sock, writing, _ in waiting.values()} | dict.fromkeys(self._pair[1:], False)
        soonest = min([end, *(until for _, _, until in waiting.values())])
        signal.listen(self._wake)
        try:
            found = ready_among(wanted, max(0, min(soonest - time.monotonic(), 60)))
        finally:
            signal.forget(self._wake)
        now = time.monotonic()
        for sock in found.intersection(self._pair):
            sock.recv(4096)
        for coroutine, (sock, _, until) in waiting.items():
            if sock in found or now >= until:
                self._resume(coroutine, sock in found)

    def _resume(self, coroutine: Coroutine[Any, Any, object], is_ready: bool | None) -> None:
        self._waiting.pop(coroutine, None)
        with suppress(StopIteration):
            self._waiting[coroutine] = coroutine.send(is_ready)


class Changes:
    """Wakes those who wait for a condition. It takes no lock, like a Signal."""

    def __init__(self, io: IO) -> None:
        self._io = io
        self._waiters: set[Signal] = set()

    def notify(self) -> None:
        for waiter in self._waiters.copy():
            if not waiter.is_set:
                waiter.set()

    async def wait[T](self, attempt: Callable[[], T], until: float = math.inf) -> T:
        """Repeats an attempt after each change, until its result is true or the time has come."""
        while True:
            self._waiters.add(changed := Signal())
            try:
                if (result := attempt()) or time.monotonic() >= until:
                    return result
                await self._io.wait(changed, seconds=until - time.monotonic())
            finally:
                self._waiters.discard(changed)


class BackgroundTask:
    """Work in the background that many calls may ask for, and that they can do without."""

    def __init__(self, io: IO, started_at: float = -math.inf) -> None:
        self._io, self._started_at = io, started_at
        self._task: Task | None = None

    def start(self, every: float, work: Work) -> bool:
        """Returns False if the work is due, but there is no thread for it."""
        if time.monotonic() - self._started_at >= every and not (self._task and self._task.running):
            self._started_at = time.monotonic()
            try:
                self._task = self._io.start(work)
            except RuntimeError:
                return False
        return True

    async def wait(self, stop: Signal, seconds: float) -> None:
        if self._task and self._task.running:
            await self._io.wait(self._task.ended, stop, seconds=seconds)


def run[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Returns the result of a coroutine that waits through Threads."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("the blocking client has awaited something of asyncio")


def is_ready(sock: socket.socket, writing: bool, seconds: float) -> bool:
    if not hasattr(select, "poll"):  # Elsewhere, select fails with more than 1,024 files.
        return any(select.select([sock], [sock] if writing else [], [sock], seconds))
    poll = select.poll()
    poll.register(sock, select.POLLIN | select.POLLOUT if writing else select.POLLIN)
    return bool(poll.poll(seconds * 1000))


def ready_among(writing: dict[socket.socket, bool], seconds: float) -> set[socket.socket]:
    """Is is_ready for several sockets."""
    if not hasattr(select, "poll"):
        return set().union(*select.select([*writing], [*filter(writing.get, writing)], [*writing], seconds))
    poll = select.poll()
    for sock in writing:
        poll.register(sock, select.POLLIN | select.POLLOUT if writing[sock] else select.POLLIN)
    found = dict(poll.poll(seconds * 1000))
    return {sock for sock in writing if sock.fileno() in found}


async def _ready_on_a_thread(sock: socket.socket, writing: bool, seconds: float) -> bool:
    """The default loop of Windows watches no sockets, and its executor has too few threads for long polls."""

    def watch() -> None:
        with suppress(OSError, ValueError):  # The socket is closed if the call was cancelled.
            is_ready(sock, writing, seconds)
        _call_from_any_thread(woken.get_loop(), _set_result, woken)

    woken = asyncio.get_running_loop().create_future()
    threading.Thread(target=watch, name="ayder", daemon=True).start()
    await woken
    return is_ready(sock, writing, 0)


async def _until(woken: asyncio.Future[bool], seconds: float) -> bool:
    timer = woken.get_loop().call_later(seconds, _set_result, woken, False) if seconds < math.inf else None
    try:
        return await woken
    finally:
        if timer:
            timer.cancel()


def _set_result(future: asyncio.Future[bool], result: bool = True) -> None:
    if not future.done():
        future.set_result(result)


def _call_from_any_thread(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *args: object) -> None:
    with suppress(RuntimeError):  # The loop is closed.
        loop.call_soon_threadsafe(function, *args)

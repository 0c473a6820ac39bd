"""The blocking client. A call runs on its caller's thread; only work in the background has others."""

import atexit
import math
import os
import ssl
from collections.abc import Callable, Coroutine, Generator, Iterator, Mapping, Sequence
from inspect import iscoroutinefunction
from typing import Any, Concatenate, Self
from weakref import WeakSet

from ._calls import Calls, named_like
from ._consumer import BaseConsumer, Consuming, Handle, Iterators
from ._errors import Failure
from ._io import Threads, WrongHandlerError, run
from ._loops import Loop
from ._producer import AsyncSubmission, Sender, flush_at_exit
from ._rows import encode
from ._streams import Stream
from ._transport import Transport, time_of
from ._values import Job, Position, Record
from ._window import BATCH_BYTES_DEFAULT, IN_FLIGHT_DEFAULT, Settings

_transports = WeakSet[Transport]()


@atexit.register
def _end_loops() -> None:
    """Producers flush, consumers commit and workers finish. The clients stay open, for whatever else runs then."""
    flush_at_exit()
    for transport in list(_transports):
        if transport.pid == os.getpid():
            run(transport.end_loops())


class BlockingCalls(Calls):
    _io = Threads

    def _new_transport(self) -> Transport:
        _transports.add(transport := super()._new_transport())
        return transport


def _iterate[T](source: Stream[T]) -> Generator[T]:
    try:
        while (item := run(source.next())) is not None:
            yield item
    finally:
        run(source.close())


def _run_loop(handle: Handle, loop: Loop) -> Generator[Any]:
    with loop:
        while items := run(handle.consuming.next(loop)):
            yield from items


class Consumer[T](BaseConsumer, Iterator[T]):
    """What `consume` and `batches` return.

    A record or batch is finished when the same iterator, or next(), asks for another. Without `auto_commit`, only a
    commit finishes it. Take chunks with `batches`, because list() and islice() ask before the program has handled any.

    Each `for`, iter() or islice() is a new loop, and repeats what the last has left unfinished. It raises AyderError
    after ten loops that got no further, or if the last is still open. Only `consume` without `auto_commit`, or a
    consumer without `auto_done`, allows a loop inside another, which goes on after the outer loop's record.

    The member stays in its group until the consumer is closed or dropped, a request for records fails, or it has
    reached its end with everything committed.
    """

    def __init__(self, consuming: Consuming) -> None:
        super().__init__(consuming)
        self._iterators: Iterators[Generator[T]] = Iterators(consuming, _run_loop)

    def commit(self) -> None:
        """Commits all that has been yielded, including the current record or batch. A refusal raises ServerError.

        Without `auto_done`, it commits only what is done and follows nothing unfinished.
        """
        run(self._consuming.commit())

    def close(self) -> None:
        """Commits what is done, unless auto_commit is off, and leaves the group. It ends another thread's loop."""
        run(self._consuming.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Generator[T]:
        return self._iterators.new()

    def __next__(self) -> T:
        return next(self._iterators.for_next())


def _sending[**P](
    method: Callable[Concatenate[Sender, P], Coroutine[Any, Any, None]],
) -> Callable[Concatenate[Producer, P], None]:
    def call(self: Producer, /, *args: P.args, **kwargs: P.kwargs) -> None:
        run(method(self._sender, *args, **kwargs))

    return named_like(method, call)


class Submission:
    """A message that `submit` has accepted, and later its outcome. Outcomes come in the order of the messages."""

    def __init__(self, submission: AsyncSubmission) -> None:
        self._submission = submission

    def done(self) -> bool:
        """Tells whether the outcome is known."""
        return self._submission.done()

    def result(self, *, deadline: float | None = None) -> Position:
        """Returns the message's position once it is durable, or raises a Failure with the message.

        It waits through an outage. At the `deadline` it raises UncertainError, and the producer keeps the message.
        """
        return run(self._submission.result(deadline=deadline))


def _submitting[**P](
    method: Callable[Concatenate[Sender, P], Coroutine[Any, Any, AsyncSubmission]],
) -> Callable[Concatenate[Producer, P], Submission]:
    def call(self: Producer, /, *args: P.args, **kwargs: P.kwargs) -> Submission:
        return Submission(run(method(self._sender, *args, **kwargs)))

    return named_like(method, call)


class Producer:
    """Sends messages to one topic in the background. Threads may share one.

    Batches grow with the load. Each partition gets its messages once, and in the order of send.

    In an outage it keeps its messages, warns, and goes on when the server is back. A call that has to wait fails once
    the attempts have failed for the client's `retry_for`. A batch without a response for half an hour is uncertain.

    Without `on_failure`, the producer stops when a message or such a call fails, so that no later message is stored.
    It logs that, and its calls then raise StoppedError, which hands back what was not stored.

    It is flushed at the end of a `with` block, at its client's close, and when the program exits, unless by os._exit
    or a fatal signal. After a fork the parent stores what was sent before, and a child's flush is only for its own.
    """

    def __init__(self, sender: Sender) -> None:
        self._sender = sender

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        run(self._sender._leave(failing=kind is not None))

    def send(
        self,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str] | None = None,
        delay: float | None = None,
        ts_ms: int | None = None,
        deadline: float | None = None,
    ) -> None:
        if rest := self._sender._producing.send(encode(value, key, headers, delay, ts_ms), time_of(deadline)):
            run(rest)

    send.__doc__ = Sender.send.__doc__
    submit = _submitting(Sender.submit)
    flush = _sending(Sender.flush)
    close = _sending(Sender.close)


def _blocking[**P, T](
    method: Callable[Concatenate[Calls, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._calls, *args, **kwargs))

    return named_like(method, call)


def _consuming[**P, T](
    method: Callable[Concatenate[Calls, P], Consuming], _: type[T]
) -> Callable[Concatenate[Client, P], Consumer[T]]:
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Consumer[T]:
        return Consumer(method(self._calls, *args, **kwargs))

    return named_like(method, call)


def _streaming[**P, T](
    method: Callable[Concatenate[Calls, P], Stream[T]],
) -> Callable[Concatenate[Client, P], Generator[T]]:
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Generator[T]:
        return _iterate(method(self._calls, *args, **kwargs))

    return named_like(method, call)


class Client:
    """A client of one server or cluster. Threads may share one, and it goes on working after a fork.

    `servers` are the URLs of all nodes, in a list or separated by commas. An attempt fails after `timeout` of silence,
    and a call is retried for `retry_for` after its first failure. A write that is interrupted may still take effect.
    Without `learn_routes`, calls for other clusters keep going through `servers`. All times are in seconds.

    `token` may be a function, such as `Path(name).read_text`. It is called on another thread: before the first request,
    when its last result is a minute old, and when a server refuses that. The refused request is sent once more if the
    token is another by then. While the function fails or is slow, the last token stays in use. Without one, calls are
    retried as if the server were down. With `wait_for_token`, producers, readers and workers wait up to `retry_for` for
    a token that is renewed late, if any has worked before.

    When the client is closed or the program exits, all producers together get `shutdown_timeout` to store their
    messages. They then stop, and hand back the rest. In an outage, they share one wait of `retry_for`.

    `plain_text` keeps batches and pages in uncompressed JSON, for a gateway that has to read them. So does
    AYDER_PLAIN_TEXT=1 in the environment. Otherwise the client falls back to that when the binary form fails.

    A call's `deadline` limits all of its attempts together. It then raises UnavailableError, which says whether the
    server was down or slow, or UncertainError if a write may have taken effect.

    Values, keys and headers go in as bytes or str, and come back as bytes. A record also has `text`, `key_text`,
    `headers_text`, `json()`, and `to_dict()` for json.dumps.

    After a fork it opens new connections, and its iterators stay with the parent. To trust your own authority, pass
    `tls=ssl.create_default_context(cafile=...)`. Proxy variables are ignored.

    The logger "ayder" warns of failed jobs, resets and work that will be repeated, and has each retry at level INFO.
    """

    def __init__(
        self,
        servers: str | Sequence[str],
        *,
        token: str | Callable[[], str] = "",
        timeout: float = 10,
        retry_for: float = 30,
        tls: ssl.SSLContext | None = None,
        learn_routes: bool = True,
        shutdown_timeout: float = math.inf,
        wait_for_token: bool = False,
        plain_text: bool = False,
    ) -> None:
        if iscoroutinefunction(token):
            raise WrongHandlerError("an async token function needs AsyncClient")
        self._calls = BlockingCalls(
            servers,
            token=token,
            timeout=timeout,
            retry_for=retry_for,
            tls=tls,
            learn_routes=learn_routes,
            shutdown_timeout=shutdown_timeout,
            wait_for_token=wait_for_token,
            plain_text=plain_text,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the calls, iterators and workers of all threads. It waits for running jobs.

        Producers are flushed first. It raises a producer's error that no other call has raised.
        """
        run(self._calls.aclose())

    def producer(
        self,
        topic: str,
        *,
        in_flight: int = IN_FLIGHT_DEFAULT,
        batch_bytes: int = BATCH_BYTES_DEFAULT,
        partition: int | None = None,
        on_failure: Callable[[Failure], object] | None = None,
    ) -> Producer:
        """Returns a producer that batches in the background. With `partition`, that one gets all messages.

        `in_flight` batches may be under way at once, and keep their order. A rocket topic gets one at a time.
        `batch_bytes` limits the size of a request, unless a single message is larger. The producer holds `in_flight`
        times as much, and one batch more.

        `on_failure` gets each message that is refused or uncertain, and the producer goes on with the others. It is
        called on another thread, for one message at a time and in their order, before a flush that covers it returns.
        """
        if iscoroutinefunction(on_failure):
            raise WrongHandlerError("an async handler needs AsyncClient")
        calls = self._calls
        return Producer(
            Sender(lambda: calls._transport, Settings(topic, in_flight, batch_bytes, partition, on_failure))
        )

    produce = _blocking(Calls.produce)
    produce_batch = _blocking(Calls.produce_batch)
    consume = _consuming(Calls._consume, Record)
    batches = _consuming(Calls._batches, list[Record])
    follow = _streaming(Calls._follow)
    check_offset = _blocking(Calls.check_offset)
    get = _blocking(Calls.get)
    put = _blocking(Calls.put)
    increment = _blocking(Calls.increment)
    atomic = _blocking(Calls.atomic)
    delete = _blocking(Calls.delete)
    watch = _streaming(Calls._watch)
    create_topic = _blocking(Calls.create_topic)
    describe_topic = _blocking(Calls.describe_topic)
    sql = _blocking(Calls.sql)
    request = _blocking(Calls.request)

    def work(
        self, topic: str, group: str, handler: Callable[[Job], object], *, concurrency: int = 1, lease: float = 30
    ) -> None:
        """Runs a queue group's jobs on threads, renewing their leases. A job whose handler raises is retried.

        At Ctrl-C or close, it takes no more jobs and lets the running ones finish. After close their calls of this
        client fail, and a job that fails goes back without using an attempt. If a job is cancelled or goes to another
        worker, a warning is logged and its handler runs on. It also warns if the group is paused or at a limit.
        """
        if iscoroutinefunction(handler):
            raise WrongHandlerError("an async handler needs AsyncClient")
        run(self._calls.work(topic, group, handler, concurrency=concurrency, lease=lease))

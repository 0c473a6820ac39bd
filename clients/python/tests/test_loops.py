"""What each way to iterate over a consumer gets, with and without a failure."""

import asyncio
import gc
import os
import time
import unittest
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import chain, islice, takewhile
from typing import Any
from unittest.mock import patch

import ayder
from ayder._http import Connection

SERVER = os.environ["AYDER_SERVER"]
VALUES = "abcdef"
PASSES = 9
MANUAL = {"auto_commit": False}


class Program:
    """An idiom is one pass of a program, which catches a failure and begins the next pass."""

    def __init__(self, client: ayder.Client, fails_at: str) -> None:
        self.client, self.fails_at, self.group = client, fails_at, os.urandom(8).hex()
        self.handled = ""
        self.kept: list[object] = []

    def handle(self, record: ayder.Record) -> ayder.Record:
        if record.text == self.fails_at:
            self.fails_at = ""
            raise ConnectionError
        self.handled += record.text
        return record

    def each(self, records: Iterable[ayder.Record]) -> None:
        for record in records:
            self.handle(record)

    def keep(self, wrapper: Iterable[Any]) -> Iterable[Any]:
        self.kept.append(wrapper)
        return wrapper

    def commit(self, records: list[ayder.Record]) -> None:
        if records:
            self.client.atomic([ayder.op.commit(self.group, records[-1])])


def enumerated(p: Program, c: Any) -> None:
    for _, record in enumerate(c):
        p.handle(record)


def kept_enumerate(p: Program, c: Any) -> None:
    for _ in range(2):
        p.kept.append(numbered := enumerate(c))
        with suppress(ConnectionError):
            for _, record in numbered:
                p.handle(record)


def enumerate_kept_by_its_for(p: Program, c: Any) -> None:
    with suppress(ConnectionError):
        for _, record in p.keep(enumerate(c)):
            p.handle(record)
    p.each(c)


def slice_of_kept_iterator(p: Program, c: Any) -> None:
    records = iter(c)
    p.kept.append(head := islice(records, 2))
    p.each(head)
    with suppress(ConnectionError):
        p.each(records)


def sliced(p: Program, c: Any) -> None:
    for record in islice(c, 2):
        p.handle(record)


def registered_iterator(p: Program, c: Any) -> None:
    with ExitStack() as stack:
        with suppress(ConnectionError):
            for record in stack.enter_context(closing(iter(c))):
                p.handle(record)
        p.each(c)


def own_commit(p: Program, c: Any, size: int = 2) -> None:
    p.each(list(islice(c, size)))
    c.commit()


def commit_and_break(p: Program, c: Any) -> None:
    for record in c:
        p.commit([p.handle(record)])
        break


def nested_slice(p: Program, c: Any) -> None:
    for _ in range(2):
        with suppress(ConnectionError):
            for first in c:
                p.kept.append(rest := islice(c, 2))
                p.each(chain([first], rest))


def nested_for(p: Program, c: Any) -> None:
    for first in c:
        p.handle(first)
        for second in c:
            p.handle(second)
            break


def nested_retry(p: Program, c: Any) -> None:
    for first in c:
        p.handle(first)
        for _ in range(2):
            with suppress(ConnectionError):
                p.each(c)


def nested_retry_of_kept_wrapper(p: Program, c: Any) -> None:
    for first in c:
        p.handle(first)
        for _ in range(2):
            with suppress(ConnectionError):
                p.each(p.keep(islice(c, None)))


def nested_in_enumerate(p: Program, c: Any) -> None:
    for _, first in enumerate(c):
        chunk = [first, *islice(c, 1)]
        with ExitStack():
            p.each(chunk)


def nested_catch(p: Program, c: Any, size: int | None = None) -> None:
    for first in c:
        p.handle(first)
        with suppress(ConnectionError):
            p.each(p.keep(islice(c, size)))


def nested_catch_and_commit(p: Program, c: Any) -> None:
    for first in c:
        p.handle(first)
        with suppress(ConnectionError):
            p.commit([p.handle(record) for record in islice(c, 1)])


def lazy_chunks(p: Program, c: Any) -> None:
    for chunk in (chain([first], islice(c, 2)) for first in c):
        p.each(chunk)


def wrapped_line(p: Program, c: Any) -> None:
    for _, first in islice(
        enumerate(c),
        100,
    ):
        p.handle(first)
        p.handle(next(c))


def one_iterator(p: Program, c: Any) -> None:
    records = iter(c)
    for first in records:
        p.handle(first)
        p.handle(next(records))


def zipped(p: Program, c: Any) -> None:
    for pair in zip(c, c, strict=False):
        p.each(pair)


def recursive_retry(p: Program, c: Any) -> None:
    for record in c:
        try:
            p.handle(record)
        except ConnectionError:
            recursive_retry(p, c)
            break


# A row has the options, what is handled if nothing fails, and what is handled if "d" fails once.
IDIOMS: dict[str, tuple[Callable[[Program, Any], object], dict[str, Any], str, str]] = {
    "for": (Program.each, {}, VALUES, VALUES),
    "enumerate": (enumerated, {}, VALUES, VALUES),
    "kept enumerate": (kept_enumerate, {}, VALUES, VALUES),
    "enumerate kept by its for": (enumerate_kept_by_its_for, {}, VALUES, VALUES),
    "map": (lambda p, c: list(map(p.handle, c)), {}, VALUES, VALUES),
    "registered iterator": (registered_iterator, {}, VALUES, VALUES),
    "islice of a kept iterator": (slice_of_kept_iterator, {}, VALUES, VALUES),
    "commit()": (own_commit, MANUAL, VALUES, VALUES),
    "commit() of four": (lambda p, c: own_commit(p, c, 4), MANUAL, VALUES, VALUES),
    "commit() of one": (lambda p, c: own_commit(p, c, 1), MANUAL, VALUES, VALUES),
    "atomic commit": (lambda p, c: p.commit([p.handle(r) for r in list(islice(c, 2))]), MANUAL, VALUES, VALUES),
    "atomic commit and break": (commit_and_break, MANUAL, VALUES, VALUES),
    "nested islice": (nested_slice, {}, VALUES, VALUES),
    "nested for": (nested_for, {}, VALUES, "abccdef"),
    "nested retry": (nested_retry, {}, VALUES, VALUES),
    "nested retry of a kept wrapper": (nested_retry_of_kept_wrapper, {}, VALUES, VALUES),
    "nested in enumerate": (nested_in_enumerate, {}, VALUES, "abccdef"),
    "nested catch": (nested_catch, {}, VALUES, VALUES),
    "nested catch and commit": (nested_catch_and_commit, MANUAL, VALUES, VALUES),
    "lazy chunks": (lazy_chunks, {}, VALUES, VALUES),
    "wrapped line": (wrapped_line, {}, VALUES, VALUES),
    "one iterator": (one_iterator, {}, VALUES, VALUES),
    "zip": (zipped, {}, VALUES, "abcde"),  # zip drops the odd one.
    "recursive retry": (recursive_retry, {}, VALUES, VALUES),
    # This fails outside any loop, where no iterator sees it.
    "next": (lambda p, c: p.handle(next(c)), {}, VALUES, "abcef"),
    # These end just as they would after a failure.
    "for over islice": (sliced, {}, "abbccddeeff", "abbccdeeff"),
    "nested islice in a with": (lambda p, c: nested_catch(p, c, 3), {}, "abcddef", VALUES),
    "list of islice": (lambda p, c: p.each(list(islice(c, 4))), {}, "abcddef", VALUES),
    "uncommitted list of islice": (lambda p, c: p.each(list(islice(c, 4))), MANUAL, "abcddef", VALUES),
    "list of one": (lambda p, c: p.each(list(islice(c, 1))), {}, "aaabcdef", "aaabcef"),
    "islice over map": (lambda p, c: list(islice(map(p.handle, c), 4)), {}, "abcddef", VALUES),
    "takewhile": (lambda p, c: p.each(takewhile(lambda r: r.text != "e", c)), {}, "abcd", "abcd"),
    "next of iter": (lambda p, c: p.handle(next(iter(c))), {}, "a" * PASSES, "a" * PASSES),
}


async def async_for(p: Program, c: Any) -> None:
    async for record in c:
        p.handle(record)


async def take(records: AsyncIterable[ayder.Record], count: int) -> AsyncIterator[ayder.Record]:
    async for record in records:
        yield record
        if not (count := count - 1):
            break


async def async_nested(p: Program, c: Any) -> None:
    async for first in c:
        p.handle(first)
        await async_for(p, take(c, 1))


async def async_nested_retry(p: Program, c: Any) -> None:
    async for first in c:
        p.handle(first)
        for _ in range(2):
            with suppress(ConnectionError):
                await async_for(p, c)


async def async_nested_catch(p: Program, c: Any) -> None:
    async for first in c:
        p.handle(first)
        with suppress(ConnectionError):
            await async_for(p, c)


async def async_pairs(p: Program, c: Any) -> None:
    async for first in c:
        p.handle(first)
        p.handle(await anext(c))


async def async_atomic(p: Program, c: Any) -> None:
    p.commit([p.handle(record) async for record in take(c, 2)])


ASYNC_IDIOMS: dict[str, tuple[Callable[[Program, Any], Awaitable[None]], dict[str, Any], str, str]] = {
    "async for": (async_for, {}, VALUES, VALUES),
    "async nested": (async_nested, {}, VALUES, "abccdef"),
    "async nested retry": (async_nested_retry, {}, VALUES, VALUES),
    "async nested catch": (async_nested_catch, {}, VALUES, VALUES),
    "anext in the body": (async_pairs, {}, VALUES, VALUES),
    "async atomic commit": (async_atomic, MANUAL, VALUES, VALUES),
    "async break": (lambda p, c: async_for(p, take(c, 4)), {}, "abcddef", VALUES),
}


def fall_back(p: Program, c: Any, slow_path: Callable[[Program, Any], object] = Program.each) -> None:
    for record in c:
        try:
            p.handle(record)
            continue
        except ConnectionError:
            pass
        slow_path(p, c)
        return


def committing(p: Program, c: Any) -> None:
    for record in c:
        p.handle(record)
        c.commit()


def with_next(p: Program, c: Any) -> None:
    for record in c:
        p.each([record, *filter(None, [next(c, None)])])


def in_slices(p: Program, c: Any) -> None:
    while chunk := list(islice(c, 2)):
        p.each(chunk)
        c.commit()


class LoopsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(ayder.Client(SERVER, token="dev", timeout=120))
        self.topic = os.urandom(8).hex()
        self.fill()
        self.enterContext(patch.multiple("ayder._member", GRACE_SECONDS=600, CLEANUP_SECONDS=120))

    def fill(self, values: Iterable[str] = VALUES) -> None:
        self.client.produce_batch(self.topic, list(values), partition=0)

    def consume(self, group: str, **options: Any) -> ayder.Consumer[ayder.Record]:
        return self.client.consume(self.topic, group, session=300, until_end=True, **options)

    def run_idiom(self, name: str, fails_at: str) -> str:
        p = Program(self.client, fails_at)
        if name in ASYNC_IDIOMS:
            asyncio.run(self.run_async(p, name))
            return p.handled
        idiom, options, *_ = IDIOMS[name]
        with self.consume(p.group, **options) as records:
            for _ in range(PASSES):
                with suppress(ConnectionError, StopIteration):
                    idiom(p, records)
        return p.handled

    async def run_async(self, p: Program, name: str) -> None:
        idiom, options, *_ = ASYNC_IDIOMS[name]
        async with (
            ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
            client.consume(self.topic, p.group, session=300, until_end=True, **options) as records,
        ):
            for _ in range(PASSES):
                with suppress(ConnectionError, StopAsyncIteration):
                    await idiom(p, records)

    @contextmanager
    def warns_once(self, text: str = "call commit()") -> Iterator[None]:
        with self.assertLogs("ayder", "WARNING") as logs:
            yield
        self.assertEqual(sum(text in line for line in logs.output), 1)

    def test_without_a_failure_each_record_comes_once_or_there_is_a_warning(self) -> None:
        for name, (_, _, want, _) in (IDIOMS | ASYNC_IDIOMS).items():
            with self.subTest(name), self.assertNoLogs("ayder", "WARNING") if want == VALUES else self.warns_once():
                self.assertEqual(self.run_idiom(name, ""), want)

    def test_a_record_that_fails_in_a_loop_comes_again(self) -> None:
        with self.assertLogs("ayder", "WARNING"):
            for name, (_, _, _, want) in (IDIOMS | ASYNC_IDIOMS).items():
                with self.subTest(name):
                    self.assertEqual(self.run_idiom(name, "d"), want)

    def test_an_idle_timeout_yields_empty_batches_and_keeps_the_member(self) -> None:
        def group() -> Any:
            return self.client.request("GET", f"/broker/groups/{self.topic}")

        with self.client.batches(self.topic, self.topic, 6, 600, session=300, idle_timeout=0.001) as batches:
            loop, generations = iter(batches), set()
            for _ in range(2):
                self.assertEqual("".join(r.text for r in next(filter(None, loop))), VALUES)
                self.assertEqual((next(loop), next(loop), group()["lag"]), ([], [], 0))
                generations.add(group()["generation"])
                self.fill()
        self.assertEqual(len(generations), 1)
        self.assertRaises(ValueError, self.client.batches, "t", "g", idle_timeout=0)

    def test_an_idle_timeout_does_not_hide_a_silent_server(self) -> None:
        def begin_unless_poll(conn: Connection, request: bytes) -> None:
            if b"/poll?" in request:
                conn.limits, request = conn.limits._replace(timeout=0.1), b""
            begin(conn, request)

        begin, give_up_at = Connection.begin, time.monotonic() + 60
        with (
            patch.object(Connection, "begin", begin_unless_poll),
            patch("ayder._member.POLL_SECONDS", 0.01),
            patch("ayder._feed.OVERDUE_SECONDS", 0),
            ayder.Client(SERVER, token="dev", timeout=120, retry_for=0) as client,
            self.assertRaises(ayder.UnavailableError),
        ):
            for _ in client.batches(self.topic, self.topic, session=300, idle_timeout=0.001):
                self.assertLess(time.monotonic(), give_up_at)

    def test_waiting_again_after_a_cancelled_wait_warns(self) -> None:
        async def wait(times: int) -> None:
            async with ayder.AsyncClient(SERVER, token="dev", timeout=120) as client:
                batches = client.batches(self.topic, self.topic, wait=600)
                for _ in range(times):
                    with self.assertRaises(TimeoutError):
                        await asyncio.wait_for(anext(batches), 0.02)

        with self.assertNoLogs("ayder", "WARNING"):
            asyncio.run(wait(1))
        with self.warns_once("idle_timeout"):
            asyncio.run(wait(3))

    def all_chunks_are_slow(self) -> None:
        self.enterContext(patch("ayder._member.GRACE_SECONDS", -1))

    def await_leave(self, group: str) -> None:
        while self.client.request("GET", f"/broker/groups/{group}")["members"]:
            time.sleep(0.01)

    def test_a_slow_export_keeps_its_place_with_one_iterator(self) -> None:
        self.all_chunks_are_slow()
        with self.consume(self.topic, **MANUAL) as consumer:
            records = iter(consumer)
            for want in ("ab", "cd", "ef", ""):
                self.assertEqual("".join(r.text for r in islice(records, 2)), want)
                time.sleep(0.05)  # A member that leaves would have begun to.

    def test_a_slow_first_chunk_comes_again(self) -> None:
        def refused_commit(p: Program, c: Any) -> None:
            self.client.atomic([ayder.op.commit(p.group, list(islice(c, 2))[-1]), {"unknown": {}}])

        cases: dict[str, tuple[Callable[[Program, Any], object], dict[str, Any], str]] = {
            "refused commit": (refused_commit, MANUAL, "a"),
            "failure in the loop": (sliced, MANUAL, "a"),
            "slice of one": (lambda _, c: list(islice(c, 1)), MANUAL, "a"),
            "uncommitted slice": (lambda _, c: list(islice(c, 2)), MANUAL, "a"),
            "automatic commits": (lambda _, c: list(islice(c, 2)), {}, "b"),
        }
        self.all_chunks_are_slow()
        for name, (idiom, options, want) in cases.items():
            p = Program(self.client, "b")
            with self.subTest(name), self.warns_once(), self.consume(p.group, **options) as records:
                with suppress(ConnectionError, ayder.ServerError):
                    idiom(p, records)
                self.assertEqual(next(records).text, want)

    def test_an_outage_before_the_first_commit_loses_nothing(self) -> None:
        self.all_chunks_are_slow()  # As with a pause of a second before each retry.
        p = Program(self.client, "")
        with self.consume(p.group, **MANUAL) as records:
            for attempt in range(PASSES):
                chunk = list(islice(records, 2))
                if attempt >= 2:  # The database is back.
                    p.each(chunk)
                    records.commit()
        self.assertEqual(p.handled, VALUES)

    def test_an_abandoned_chunk_frees_its_partitions(self) -> None:
        self.all_chunks_are_slow()
        with self.consume(self.topic, **MANUAL) as records:
            first, _ = islice(records, 2)
            self.client.atomic([ayder.op.commit(self.topic, first)])
            self.await_leave(self.topic)
            records.commit()
            with self.warns_once("another member may have repeated"):
                self.assertEqual(next(records).text, "c")

    def test_a_slow_chunk_that_lacks_its_commit_comes_again_whole(self) -> None:
        p = Program(self.client, "c")
        with patch("ayder._member.GRACE_SECONDS", 0), self.warns_once(), self.consume(p.group, **MANUAL) as records:
            for _ in range(PASSES):
                with suppress(ConnectionError):
                    own_commit(p, records)
        self.assertEqual(p.handled, VALUES)

    def test_slow_chunks_keep_their_end(self) -> None:
        p = Program(self.client, "")
        self.all_chunks_are_slow()
        with self.warns_once("left between two loops"), self.consume(p.group, **MANUAL) as records:
            for _ in range(PASSES):
                p.commit([p.handle(record) for record in list(islice(records, 2))])
                self.fill()
                self.await_leave(p.group)
        self.assertEqual(p.handled, VALUES)

    def test_any_other_later_loop_reads_what_is_there_at_its_beginning(self) -> None:
        self.all_chunks_are_slow()
        wrappers: list[Callable[[Any], Any]] = [lambda c: c, iter, lambda c: c, lambda c: islice(c, 99)]
        with self.consume(self.topic) as records:
            for wrap in wrappers:
                got = ""
                for record in wrap(records):
                    if (got := got + record.text) == VALUES:
                        records.commit()
                        break
                self.assertEqual(got, VALUES)
                self.fill()

    def test_a_later_async_loop_reads_what_is_there_at_its_beginning(self) -> None:
        async def load() -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                client.consume(self.topic, p.group, session=300, until_end=True) as records,
            ):
                for _ in range(3):
                    async for record in records:
                        if p.handle(record).text == "f":
                            await records.commit()
                            break
                    self.fill()
                    await asyncio.to_thread(self.await_leave, p.group)

        p = Program(self.client, "")
        self.all_chunks_are_slow()
        asyncio.run(load())
        self.assertEqual(p.handled, VALUES * 3)

    def rest(self, group: str) -> str:
        return "".join(record.text for record in self.consume(group, **MANUAL))

    def test_a_record_whose_loop_never_asks_again_comes_in_the_next_run(self) -> None:
        for slow_path in (Program.each, committing, with_next, in_slices, nested_for):
            for options in ({}, MANUAL, {"commit_each_page": True}):
                p = Program(self.client, "c")
                with self.subTest(slow_path.__name__, **options):
                    with self.warns_once("loop inside another"), self.consume(p.group, **options) as records:
                        fall_back(p, records, slow_path)
                        records.commit()
                    self.assertEqual((p.handled, self.rest(p.group)), ("abdef", "cdef"))

    def test_a_batch_whose_async_loop_never_asks_again_comes_in_the_next_run(self) -> None:
        async def peek() -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                client.batches(self.topic, self.topic, 2, session=300, until_end=True) as batches,
            ):
                async for _ in batches:
                    self.assertEqual(len([batch async for batch in batches]), 2)
                    break

        with self.warns_once("loop inside another"):
            asyncio.run(peek())
        self.assertEqual(self.rest(self.topic), VALUES)

    def test_each_level_of_loops_holds_its_record_in_its_own_partition(self) -> None:
        self.topic = os.urandom(8).hex()
        self.client.create_topic(self.topic, partitions=2)
        for partition, value in enumerate("ab"):
            self.client.produce(self.topic, value, partition=partition)
        with self.warns_once("loop inside another"), self.consume(self.topic) as records:
            for _ in records:
                for _ in records:
                    self.assertEqual(list(records), [])
                break
        self.assertEqual(sorted(self.rest(self.topic)), ["a", "b"])

    def test_chunks_of_nested_loops_are_committed_when_the_outer_loop_asks_again(self) -> None:
        for group, options in ((self.topic, {}), (self.topic + "-manual", MANUAL)):
            checked = self.warns_once("loop inside another") if options else self.assertNoLogs("ayder", "WARNING")
            with checked, self.consume(group, **options) as records:
                for first in records:
                    while self.client.request("GET", f"/broker/groups/{group}")["lag"] != len(VALUES) - first.offset:
                        time.sleep(0.01)
                    list(islice(records, 3))
                    if options:
                        records.commit()
            self.assertEqual(self.rest(group), "")

    def test_a_program_that_never_returns_to_its_outer_loop_reaches_the_end(self) -> None:
        def chunk_of(records: Iterable[ayder.Record]) -> list[ayder.Record]:
            for first in records:
                return [first, *islice(records, 2)]
            return []

        for options in ({}, MANUAL):
            for skipped, want in ((0, "abcaabcdeccdefeef"), (1, "bcabdecdfef")):  # 1 only looks at the first.
                p = Program(self.client, "")
                with self.subTest(skipped, **options), self.assertLogs("ayder", "WARNING"):
                    with self.consume(p.group, **options) as records:
                        for _ in range(PASSES):
                            p.each(chunk_of(records)[skipped:])
                            records.commit()
                    self.assertEqual((p.handled, self.rest(p.group)), (want, ""))

        with self.subTest("no commit"), self.assertLogs("ayder", "WARNING") as logs:
            p = Program(self.client, "")
            with self.consume(p.group) as records:
                for _ in range(2 * PASSES):
                    p.each(chunk_of(records))
            self.assertEqual("".join(dict.fromkeys(p.handled)), VALUES)
        self.assertIn("only its last record comes again", str(logs.output))

    def test_a_chunk_of_nested_loops_comes_again_whole_after_it_has_failed(self) -> None:
        p = Program(self.client, "")
        with self.assertLogs("ayder", "WARNING"), self.consume(p.group) as records:
            for fails in (True, False):
                for first in records:
                    chunk = [first, *islice(records, 2)]
                    if fails:
                        break
                    p.each(chunk)
        self.assertEqual(p.handled, VALUES)

    def test_a_record_that_is_committed_first_holds_nothing_back(self) -> None:
        with self.assertNoLogs("ayder", "WARNING"), self.consume(self.topic) as records:
            for _ in records:
                records.commit()
                self.assertEqual(len(list(records)), 5)
                break
        self.assertEqual(self.rest(self.topic), "")

    def test_an_inner_loop_that_holds_commits_back_for_long_warns(self) -> None:
        with patch("ayder._member.WARN_SECONDS", -1), self.consume(self.topic) as records:
            for _ in records:
                with self.warns_once("loop inside another"):
                    list(records)

    def test_a_failed_batch_comes_again_without_what_is_committed(self) -> None:
        with self.warns_once(), self.client.batches(self.topic, self.topic, 3, session=300) as batches:
            self.client.atomic([ayder.op.commit(self.topic, next(iter(batches))[0])])
            self.assertEqual([r.text for r in next(batches)], ["b", "c"])

    def test_a_failed_record_comes_again_although_it_is_deleted(self) -> None:
        with self.warns_once(), self.consume(self.topic) as records:
            first = next(iter(records))
            self.client.request(
                "POST", "/broker/delete-before", {"topic": self.topic, "partition": 0, "before_offset": 3}
            )
            self.assertEqual(next(records), first)

    def test_fast_chunks_never_walk_the_heap(self) -> None:
        def get_referrers(source: object) -> list[object]:
            walks.append(None)
            return walk(source)

        walk, walks = gc.get_referrers, list[None]()
        for options in ({}, MANUAL):
            p = Program(self.client, "")
            walks.clear()
            with patch("gc.get_referrers", get_referrers), self.consume(p.group, **options) as c:
                for _ in range(PASSES):
                    own_commit(p, c)
            self.assertEqual((p.handled, len(walks)), (VALUES, 0))

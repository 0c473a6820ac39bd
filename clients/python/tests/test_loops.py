"""The rules of "Iterating in Python" in docs/reference/libraries.md, for each way to iterate over a consumer."""

import asyncio
import gc
import os
import time
import unittest
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from inspect import iscoroutinefunction
from itertools import islice, takewhile
from typing import Any, NamedTuple
from unittest.mock import patch

import ayder
from ayder._http import Connection

SERVER = os.environ["AYDER_SERVER"]
VALUES = "abcdef"
RETRIES = 30
AUTO: dict[str, Any] = {}
MANUAL = {"auto_commit": False}
DONE = {"auto_done": False, "hand_over": 0}


class Program:
    """Its work fails once for each letter in `fails`. It takes records, and batches of one."""

    def __init__(self, client: ayder.Client, fails: str = "") -> None:
        self.client, self.fails, self.group = client, list(fails), os.urandom(8).hex()
        self.handled = ""
        self.kept: list[object] = []

    def handle(self, item: Any) -> None:
        self.store([item])

    def each(self, items: Iterable[Any]) -> None:
        for item in items:
            self.handle(item)

    def store(self, chunk: list[Any]) -> None:
        """It handles all or none."""
        texts = [record_in(item).text for item in chunk]
        if self.fails and self.fails[0] in texts:
            raise ConnectionError(self.fails.pop(0))
        self.handled += "".join(texts)

    def keep(self, iterator: Any) -> Any:
        """A variable or a traceback does the same."""
        self.kept.append(iterator)
        return iterator

    def commit_atomically(self, item: Any) -> None:
        self.client.atomic([ayder.op.commit(self.group, record_in(item))])


def record_in(item: Any) -> ayder.Record:
    record: ayder.Record = item[0] if isinstance(item, list) else item
    return record


def plain(p: Program, c: Any) -> None:
    p.each(c)


def committing(p: Program, c: Any, keeps: bool = False) -> None:
    for item in p.keep(iter(c)) if keeps else c:
        p.handle(item)
        c.commit()


def committing_at_the_end(p: Program, c: Any) -> None:
    p.each(c)
    c.commit()


def committing_atomically(p: Program, c: Any) -> None:
    for item in c:
        p.handle(item)
        p.commit_atomically(item)


def marking_done(p: Program, c: Any) -> None:
    for item in c:
        p.handle(item)
        c.done(item)


def breaking(p: Program, c: Any, commits: bool = False) -> None:
    for item in c:
        p.handle(item)
        if record_in(item).text == "c":
            break
    if commits:
        c.commit()
    p.each(c)


def with_header(p: Program, c: Any) -> None:
    p.handle(next(c))
    p.each(c)


def only_next(p: Program, c: Any) -> None:
    while item := next(c, None):
        p.handle(item)


def next_of_iter(p: Program, c: Any, commits: bool = False) -> None:
    while item := next(iter(c), None):
        p.handle(item)
        if commits:
            c.commit()


def enumerated(p: Program, c: Any) -> None:
    for _, item in enumerate(c):
        p.handle(item)


def mapped(p: Program, c: Any) -> None:
    list(map(p.handle, c))


def zipped(p: Program, c: Any) -> None:
    for item, _ in zip(c, range(2), strict=False):  # zip drops the third.
        p.handle(item)
    p.each(c)


def zipped_with_itself(p: Program, c: Any) -> None:
    for pair in zip(c, c, strict=False):
        p.each(pair)


def listed(p: Program, c: Any, commits: bool = False) -> None:
    p.store(list(c))
    if commits:
        c.commit()


def taken_while(p: Program, c: Any) -> None:
    for _ in range(RETRIES):
        p.each(takewhile(lambda item: record_in(item).text != "d", c))


def sliced(p: Program, c: Any, size: int = 4, then: str = "") -> None:
    while chunk := list(islice(c, size)):
        p.store(chunk)
        if then == "commit":
            c.commit()
        elif then == "atomic":
            p.commit_atomically(chunk[-1])
        elif then == "done":
            c.done(map(record_in, chunk))


def named_iterator(p: Program, c: Any, commits: bool = False) -> None:
    items = iter(c)
    for first in items:
        p.store([first, *islice(items, 3)])
        if commits:
            c.commit()


def kept_iterator(p: Program, c: Any) -> None:
    for _, item in p.keep(enumerate(c)):
        p.handle(item)
    c.commit()


def nested_slice(p: Program, c: Any, once: bool = False) -> None:
    for first in c:
        p.store([first, *islice(c, 3)])
        c.commit()
        if once:
            break


def nested_next(p: Program, c: Any) -> None:
    for first in c:
        p.store([first, next(c)])
        c.commit()


def nested_for(p: Program, c: Any, body: Callable[[Program, Any], None] = committing_at_the_end) -> None:
    for first in c:
        p.handle(first)
        body(p, c)


def nested_catch(p: Program, c: Any) -> None:
    for first in c:
        with suppress(ConnectionError):
            p.store([first, *islice(c, 3)])
            c.commit()


def nested_without_commit(p: Program, c: Any, then: str = "") -> None:
    for first in c:
        p.store(chunk := [first, *islice(c, 3)])
        if then == "done":
            c.done(map(record_in, chunk))


def nested_after_commit(p: Program, c: Any) -> None:
    for first in c:
        p.handle(first)
        c.commit()
        committing(p, c)
        break


async def async_plain(p: Program, c: Any) -> None:
    async for item in c:
        p.handle(item)


async def take(items: AsyncIterable[Any], count: int) -> AsyncIterator[Any]:
    async for item in items:
        yield item
        if not (count := count - 1):
            break


async def async_wrapped(p: Program, c: Any) -> None:
    await async_plain(p, take(c, 99))


async def async_with_header(p: Program, c: Any) -> None:
    p.handle(await anext(c))
    await async_plain(p, c)


async def async_sliced(p: Program, c: Any, size: int = 4, commits: bool = False) -> None:
    while chunk := [item async for item in take(c, size)]:
        p.store(chunk)
        if commits:
            await c.commit()


async def async_nested_slice(p: Program, c: Any) -> None:
    async for first in c:
        p.store([first, *[item async for item in take(c, 3)]])
        await c.commit()


async def async_nested_next(p: Program, c: Any) -> None:
    async for first in c:
        p.store([first, await anext(c)])
        await c.commit()


class Case(NamedTuple):
    """The idiom runs again after each failure of its work, until it returns or the consumer raises an error."""

    idiom: Callable[[Program, Any], Any]
    options: dict[str, Any]
    fails: str
    handled: str
    committed: int  # Once the consumer is closed.
    raises: bool = False  # The error names batches().
    nests: bool = False  # Batches raise the error instead, before they commit anything.


WORKS = [
    Case(plain, AUTO, "", VALUES, 6),
    Case(plain, AUTO, "d", VALUES, 6),
    Case(plain, AUTO, "d" * 9 + "e" * 9, VALUES, 6),
    Case(plain, {"commit_each_page": True}, "d", VALUES, 6),
    Case(plain, MANUAL, "", VALUES, 0),
    Case(committing, AUTO, "d", VALUES, 6),
    Case(committing, MANUAL, "d", VALUES, 6),
    Case(committing_at_the_end, MANUAL, "d", "abc" + VALUES, 6),
    Case(committing_atomically, MANUAL, "d", VALUES, 6),
    Case(marking_done, DONE, "d", VALUES, 6),
    Case(breaking, AUTO, "", "abccdef", 6),
    Case(breaking, MANUAL, "", "abc" + VALUES, 0),
    Case(partial(breaking, commits=True), AUTO, "", VALUES, 6),
    Case(partial(breaking, commits=True), MANUAL, "", VALUES, 3),
    Case(with_header, AUTO, "", VALUES, 6),
    Case(with_header, AUTO, "d", VALUES, 6),
    Case(with_header, MANUAL, "", VALUES, 0),
    Case(only_next, AUTO, "", VALUES, 6),
    Case(partial(next_of_iter, commits=True), AUTO, "d", VALUES, 6),
    Case(enumerated, AUTO, "d", VALUES, 6),
    Case(mapped, AUTO, "d", VALUES, 6),
    Case(zipped, AUTO, "", VALUES, 6),
    Case(listed, AUTO, "", VALUES, 6),
    Case(partial(listed, commits=True), MANUAL, "d", VALUES, 6),
    Case(sliced, AUTO, "", "abcddef", 6),
    Case(partial(sliced, then="commit"), AUTO, "", VALUES, 6),
    Case(partial(sliced, then="commit"), MANUAL, "bf", VALUES, 6),
    Case(partial(sliced, then="atomic"), MANUAL, "bf", VALUES, 6),
    Case(partial(sliced, then="done"), DONE, "bf", VALUES, 6),
    Case(partial(sliced, size=1, then="commit"), AUTO, "d", VALUES, 6),
    Case(partial(sliced, size=1, then="commit"), MANUAL, "d", VALUES, 6),
    Case(named_iterator, AUTO, "", VALUES, 6),
    Case(partial(named_iterator, commits=True), MANUAL, "bf", VALUES, 6),
    Case(nested_slice, MANUAL, "bf", VALUES, 6, nests=True),
    Case(partial(nested_slice, once=True), MANUAL, "", "abcd", 4, nests=True),
    Case(nested_catch, MANUAL, "bf", VALUES, 6, nests=True),
    Case(partial(nested_without_commit, then="done"), DONE, "b", VALUES, 6),
    Case(nested_next, MANUAL, "c", VALUES, 6, nests=True),
    Case(nested_for, MANUAL, "d", "abc" + VALUES, 6, nests=True),
    Case(nested_after_commit, AUTO, "", VALUES, 6),
    Case(nested_after_commit, MANUAL, "", VALUES, 6),
    Case(async_plain, AUTO, "d", VALUES, 6),
    Case(async_plain, MANUAL, "d", "abc" + VALUES, 0),
    Case(async_wrapped, AUTO, "d", VALUES, 6),
    Case(async_wrapped, MANUAL, "d", "abc" + VALUES, 0),
    Case(async_with_header, AUTO, "d", VALUES, 6),
    Case(async_sliced, AUTO, "", "abcddef", 6),
    Case(partial(async_sliced, commits=True), MANUAL, "bf", VALUES, 6),
    Case(async_nested_slice, MANUAL, "bf", VALUES, 6, nests=True),
    Case(async_nested_next, MANUAL, "c", VALUES, 6, nests=True),
]

RAISES = [
    Case(plain, AUTO, "d" * RETRIES, "abc", 3, raises=True),
    Case(committing, MANUAL, "d" * RETRIES, "abc", 3, raises=True),
    Case(marking_done, DONE, "d" * RETRIES, "abc", 3, raises=True),
    Case(next_of_iter, AUTO, "", "a" * 10, 0, raises=True),
    Case(taken_while, AUTO, "", "abc", 3, raises=True),
    Case(partial(sliced, size=1), AUTO, "", "a" * 10, 0, raises=True),
    Case(sliced, MANUAL, "", "abcd" * 10, 0, raises=True),
    Case(zipped_with_itself, AUTO, "", "", 0, raises=True),
    Case(nested_slice, AUTO, "", "", 0, raises=True),
    Case(nested_without_commit, MANUAL, "", "abcd" * 10, 0, raises=True, nests=True),
    Case(nested_next, AUTO, "", "", 0, raises=True),
    Case(nested_for, AUTO, "", "a", 0, raises=True),
    Case(partial(nested_for, body=committing), MANUAL, "", "ab", 0, raises=True, nests=True),
    Case(kept_iterator, AUTO, "d", "abc", 3, raises=True),
    Case(partial(committing, keeps=True), MANUAL, "a", "b", 0, raises=True, nests=True),
    Case(async_plain, AUTO, "d" * RETRIES, "abc", 3, raises=True),
    Case(partial(async_sliced, size=1), AUTO, "", "a" * 10, 0, raises=True),
    Case(async_nested_slice, AUTO, "", "", 0, raises=True),
    Case(async_nested_next, AUTO, "", "", 0, raises=True),
]

# These ask for more before their work has succeeded. A consumer gets the same calls as from a loop that works.
ASKS_TOO_EARLY = [
    Case(only_next, AUTO, "d", "abcef", 6),
    Case(listed, AUTO, "d", "", 6),
    Case(partial(sliced, then="commit"), AUTO, "b", "def", 6),
    Case(named_iterator, AUTO, "b", "def", 6),
]

# Its retry makes the same calls as `nested_for`, so all that the consumer can do is to warn.
KEEPS_A_FAILED_LOOP = Case(kept_iterator, MANUAL, "d", "abcef", 6)


def wait_until(condition: Callable[[], object]) -> None:
    give_up_at = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < give_up_at
        time.sleep(0.01)


class LoopsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(ayder.Client(SERVER, token="dev", timeout=120))
        self.topic = os.urandom(8).hex()
        self.client.create_topic(self.topic, partitions=2)
        self.fill()
        self.enterContext(patch("ayder._member.CLEANUP_SECONDS", 120))
        self.log = self.enterContext(patch("ayder._errors._logger")).log

    def fill(self, values: Iterable[str] = VALUES, partition: int = 0) -> None:
        self.client.produce_batch(self.topic, list(values), partition=partition)

    def consume(self, group: str, client: Any = None, batches: bool = False, **options: Any) -> Any:
        client, options = client or self.client, {"session": 300, "until_end": True, **options}
        if batches:
            return client.batches(self.topic, group, 1, **options)
        return client.consume(self.topic, group, **options)

    def describe(self, group: str) -> Any:
        """A group without offsets and members does not exist."""
        try:
            return self.client.request("GET", f"/broker/groups/{group}")
        except ayder.ServerError as error:
            self.assertEqual(error.code, "unknown_group")
            return {"partitions": [], "members": []}

    def committed(self, group: str) -> int:
        return sum(p["next_offset"] - p["lag"] for p in self.describe(group)["partitions"])

    def members(self, group: str) -> list[str]:
        return [member["member"] for member in self.describe(group)["members"]]

    def outcome(self, case: Case, batches: bool) -> tuple[str, int, bool]:
        async def run_async() -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, batches, **case.options) as c,
            ):
                for _ in range(RETRIES):
                    with suppress(ConnectionError):
                        await case.idiom(p, c)
                        return

        def run() -> None:
            with self.consume(p.group, None, batches, **case.options) as c:
                for _ in range(RETRIES):
                    with suppress(ConnectionError):
                        case.idiom(p, c)
                        return

        p, raises = Program(self.client, case.fails), False
        try:
            asyncio.run(run_async()) if iscoroutinefunction(case.idiom) else run()
        except ayder.AyderError as error:
            self.assertIn("batches()", str(error))
            raises = True
        self.assertEqual(self.members(p.group), [])
        return p.handled, self.committed(p.group), raises

    def check(self, cases: list[Case]) -> None:
        for case in cases:
            want = case.handled, case.committed, case.raises
            with self.subTest(case=case):
                self.assertEqual(self.outcome(case, batches=False), want)
                if case.nests:
                    self.assertEqual(self.outcome(case, batches=True)[1:], (0, True))
                elif "commit_each_page" not in case.options:
                    self.assertEqual(self.outcome(case, batches=True), want)

    def test_idioms_that_work(self) -> None:
        self.check(WORKS)

    def test_idioms_that_raise_an_error(self) -> None:
        self.check(RAISES)

    def test_idioms_that_ask_too_early(self) -> None:
        self.check(ASKS_TOO_EARLY)

    def test_only_a_repeat_or_an_inner_loop_warns_and_only_once(self) -> None:
        for case, warnings in (
            (Case(partial(sliced, then="atomic"), MANUAL, "", VALUES, 6), 0),
            (Case(with_header, AUTO, "", VALUES, 6), 0),
            (Case(plain, AUTO, "bd", VALUES, 6), 1),
            (Case(nested_slice, MANUAL, "", VALUES, 6), 1),
            (KEEPS_A_FAILED_LOOP, 1),
        ):
            self.log.reset_mock()
            self.assertEqual(self.outcome(case, batches=False), (case.handled, case.committed, False))
            self.assertEqual(["batches()" in call.args[1] for call in self.log.call_args_list], [True] * warnings)

    def test_a_program_that_retries_every_error_skips_nothing(self) -> None:
        for idiom, options, fails, want in (
            (plain, AUTO, "d" * 25, VALUES),
            (kept_iterator, AUTO, "d", VALUES),
            (partial(committing, keeps=True), MANUAL, "d", "abcedef"),
        ):
            p = Program(self.client, fails)
            with self.subTest(idiom=idiom), self.consume(p.group, **options) as c:
                for _ in range(RETRIES):
                    with suppress(ConnectionError, ayder.AyderError):
                        idiom(p, c)
            self.assertEqual((p.handled, self.committed(p.group)), (want, 6))

    def test_a_record_that_always_fails_is_noticed_while_another_partition_gets_on(self) -> None:
        p = Program(self.client, "d" * RETRIES)
        with self.assertRaisesRegex(ayder.AyderError, "/0/3 unfinished"), self.consume(p.group, until_end=False) as c:
            for _ in range(RETRIES):
                self.fill("x", partition=1)
                with suppress(ConnectionError):
                    p.each(c)
        self.assertEqual(p.handled.replace("x", ""), "abc")

    def test_an_exception_that_closes_the_consumer_commits_only_what_is_finished(self) -> None:
        for idiom, options, want in ((plain, AUTO, 3), (plain, MANUAL, 0), (nested_slice, MANUAL, 0)):
            p = Program(self.client, "d")
            with self.assertRaises(ConnectionError), self.consume(p.group, **options) as c:
                idiom(p, c)
            self.assertEqual((self.committed(p.group), self.members(p.group)), (want, []))

    def test_nothing_is_committed_in_the_background_during_the_work_on_a_chunk(self) -> None:
        async def work(p: Program) -> None:
            """The chunk is at hand, so no other task runs while it is taken."""
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client) as c,
            ):
                chunk = [record async for record in take(c, 4)]
                await asyncio.sleep(0.3)  # A commit would be made by now.
                p.store(chunk)
                self.assertEqual((p.handled, self.committed(p.group)), ("abcd", 0))

        self.enterContext(patch("ayder._member.STEP_SECONDS", 600))
        self.enterContext(patch("ayder._feed.STALE_SECONDS", 600))
        asyncio.run(work(Program(self.client)))

    def test_between_loops_the_member_stays_and_a_rebalance_repeats_no_chunk(self) -> None:
        def assigned() -> Any:
            return self.client.request("POST", f"/broker/groups/{p.group}/heartbeat", {"member": "b"})["assigned"]

        def other_gets_on() -> bool:
            p.store(list(islice(c, 1)))
            c.commit()
            return bool(assigned())

        self.fill(VALUES.upper(), partition=1)
        self.enterContext(patch("ayder._feed.STALE_SECONDS", 0))
        p, other = Program(self.client), {"member": "b", "topics": [self.topic], "session_ms": 300_000}
        with self.consume(p.group, member="a", until_end=False, **MANUAL) as c:
            chunk = list(islice(c, 2))
            self.client.request("POST", f"/broker/groups/{p.group}/join", other)
            self.assertEqual((assigned(), sorted(self.members(p.group))), ([], ["a", "b"]))
            p.store(chunk)
            c.commit()
            wait_until(other_gets_on)
        self.assertEqual((len(set(p.handled)), self.committed(p.group)), (len(p.handled), len(p.handled)))

    def test_at_its_end_the_member_stays_until_all_is_committed(self) -> None:
        p = Program(self.client)
        c = self.consume(p.group, member="a", **MANUAL)
        p.each(c)
        self.assertEqual((p.handled, self.committed(p.group), self.members(p.group)), (VALUES, 0, ["a"]))
        c.commit()
        self.fill()
        self.assertEqual((list(c), self.committed(p.group), self.members(p.group)), ([], 6, []))

    def test_chunks_reach_the_end_of_a_busy_topic(self) -> None:
        p = Program(self.client)
        with self.consume(p.group, **MANUAL) as c, patch("ayder._feed.STALE_SECONDS", 600):
            while chunk := list(islice(c, 2)):
                p.store(chunk)
                c.commit()
                self.fill()
        self.assertEqual((p.handled, self.committed(p.group)), (VALUES, 6))

    def test_a_failed_first_record_comes_again_in_a_group_that_starts_at_the_end(self) -> None:
        p = Program(self.client, "x")
        with self.consume(p.group, start="latest", until_end=False, **MANUAL) as c, ThreadPoolExecutor() as threads:
            failing = threads.submit(p.each, c)
            wait_until(lambda: self.members(p.group))
            self.fill("x")
            self.assertIsInstance(failing.exception(), ConnectionError)
            self.assertEqual(next(c).text, "x")

    def test_a_failed_batch_comes_again_without_what_is_committed(self) -> None:
        with self.client.batches(self.topic, self.topic, 3, session=300) as batches:
            self.client.atomic([ayder.op.commit(self.topic, next(iter(batches))[0])])
            self.assertEqual(([r.text for r in next(batches)], self.committed(self.topic)), ([*"bcd"], 1))

    def test_a_dropped_consumer_leaves_without_the_collector(self) -> None:
        def refused(p: Program, c: Any) -> None:
            next(c)
            self.client.request("POST", f"/broker/groups/{p.group}/leave", {"member": "a"})
            with suppress(ayder.ServerError):
                c.commit()
            self.client.request("POST", f"/broker/groups/{p.group}/join", {"member": "a", "topics": [self.topic]})

        def failed(_: Program, c: Any) -> None:
            for _record in c:
                try:
                    raise ConnectionError
                except ConnectionError as error:  # Its traceback has the consumer.
                    c.fail(error)
                break

        self.addCleanup(gc.enable)
        gc.disable()
        idioms: list[tuple[Callable[[Program, Any], object], int]] = [
            (plain, 3),
            (only_next, 3),
            (sliced, 3),
            (nested_slice, 0),
            (next_of_iter, 0),
            (refused, 0),
            (failed, 0),
        ]
        for idiom, want in idioms:
            p = Program(self.client, "d")
            with self.subTest(idiom=idiom):
                with suppress(ConnectionError, ayder.AyderError):
                    idiom(p, self.consume(p.group, member="a"))
                wait_until(lambda: not self.members(p.group))  # noqa: B023
                self.assertEqual(self.committed(p.group), want)

    def test_a_dropped_async_consumer_leaves_without_the_collector(self) -> None:
        async def endless(p: Program, client: ayder.AsyncClient) -> None:
            async for record in self.consume(p.group, client, until_end=False):
                p.handle(record)

        async def main() -> None:
            async with ayder.AsyncClient(SERVER, token="dev", timeout=120) as client:
                for idiom in (async_plain, async_wrapped, async_with_header, async_sliced):
                    p = Program(self.client, "d")
                    with suppress(ConnectionError):
                        await idiom(p, self.consume(p.group, client))
                    await has_left(p, 3)
                p = Program(self.client)
                cancelled = asyncio.create_task(endless(p, client))  # It keeps its traceback.
                await asyncio.to_thread(wait_until, lambda: p.handled == VALUES)
                cancelled.cancel()
                await has_left(p, 6)

        async def has_left(p: Program, committed: int) -> None:
            await asyncio.to_thread(wait_until, lambda: not self.members(p.group))
            self.assertEqual(self.committed(p.group), committed)

        self.addCleanup(gc.enable)
        gc.disable()
        asyncio.run(main())

    def test_a_wait_that_is_cancelled_keeps_the_member_and_its_place(self) -> None:
        async def poll(p: Program, options: dict[str, Any]) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                client.batches(self.topic, p.group, 4, 600, session=300, **options) as batches,
            ):
                p.store(await anext(batches))
                generation = self.describe(p.group)["generation"]
                for _ in range(12):
                    with self.assertRaises(TimeoutError):
                        await asyncio.wait_for(anext(batches), 0.01)
                self.fill("gh")
                p.store(await anext(batches))
                await batches.commit()
                self.assertEqual(self.describe(p.group)["generation"], generation)

        for options in (AUTO, MANUAL):
            p, self.topic = Program(self.client), os.urandom(8).hex()
            self.fill()
            asyncio.run(poll(p, options))
            self.assertEqual((p.handled, self.committed(p.group)), (VALUES + "gh", 8))

    def test_a_request_that_is_cancelled_before_it_has_begun_does_not_end_the_consumer(self) -> None:
        async def poll(p: Program) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client) as c,
            ):
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(anext(c), 0)  # A deadline has just passed.
                while record := await anext(c, None):
                    p.handle(record)

        asyncio.run(poll(p := Program(self.client)))
        self.assertEqual(p.handled, VALUES)

    def test_short_loops_that_end_by_a_timeout_commit_what_is_finished(self) -> None:
        async def drain(p: Program, c: Any) -> None:
            """The timeout fires while the loop waits, and so after it has finished each record."""
            with suppress(TimeoutError):
                async with asyncio.timeout(0.02 if p.handled else None) as timeout:
                    async for record in c:
                        p.handle(record)
                        if p.handled == VALUES:
                            timeout.reschedule(asyncio.get_running_loop().time() + 0.02)

        async def poll(p: Program) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, until_end=False) as c,
            ):
                for _ in range(RETRIES):
                    await drain(p, c)
                    await asyncio.sleep(0.2)  # The program has other work.
                    if self.committed(p.group) == 6:
                        break
                self.assertEqual((p.handled, self.committed(p.group)), (VALUES, 6))

        asyncio.run(poll(Program(self.client)))

    def test_a_record_that_fails_behind_several_async_generators_comes_again(self) -> None:
        async def staged(p: Program, c: Any) -> None:
            async for item in take(take(take(c, 99), 99), 99):
                p.handle(item)
            await c.commit()

        self.check([Case(staged, MANUAL, "f", "abcde" + VALUES, 6), Case(staged, AUTO, "f", VALUES, 6)])

    def test_a_commit_follows_an_inner_loop_over_an_async_generator(self) -> None:
        async def pairs(p: Program, c: Any) -> None:
            async for first in c:
                async for second in take(c, 99):
                    p.store([first, second])
                    break
                await c.commit()

        self.check([Case(pairs, MANUAL, "", VALUES, 6, nests=True)])

    def test_timeouts_during_the_work_on_a_record_are_no_failed_attempts(self) -> None:
        async def dispatch(p: Program) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, until_end=False, auto_done=False) as c,
            ):
                slow = await anext(c)
                for _ in range(15):
                    with suppress(TimeoutError):
                        async with asyncio.timeout(0.2):
                            async for record in c:
                                p.handle(record)
                                c.done(record)
                c.done(slow)

        asyncio.run(dispatch(p := Program(self.client)))
        self.assertEqual((p.handled, self.committed(p.group)), ("bcdef", 6))

    def test_a_failed_chunk_that_a_timeout_has_ended_comes_again(self) -> None:
        async def until_quiet(c: Any, chunk: list[Any]) -> list[Any]:
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as timeout:
                    async for record in c:
                        chunk.append(record)
                        timeout.reschedule(asyncio.get_running_loop().time() + 0.3)
            return chunk

        async def flat(p: Program, c: Any) -> None:
            p.store(chunk := await until_quiet(c, []))
            c.done(chunk)

        async def nested(p: Program, c: Any) -> None:
            async for first in c:
                p.store(chunk := await until_quiet(c, [first]))
                c.done(chunk)
                break

        async def retry(p: Program, idiom: Any) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, until_end=False, auto_done=False, hand_over=0) as c,
            ):
                with self.assertRaises(ConnectionError):
                    await idiom(p, c)
                self.fill("gh")
                await idiom(p, c)

        for idiom in (flat, nested):
            p, self.topic = Program(self.client, "a"), os.urandom(8).hex()
            self.fill()
            with self.subTest(idiom=idiom.__name__):
                asyncio.run(retry(p, idiom))
                self.assertEqual((p.handled, self.committed(p.group)), (VALUES + "gh", 8))

    def test_timeouts_do_not_put_off_the_repeat_of_a_record_that_is_never_done(self) -> None:
        async def poll(p: Program) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, until_end=False, auto_done=False, hand_over=0.5) as c,
            ):
                for _ in VALUES:
                    await anext(c)
                for _ in range(RETRIES):
                    with suppress(TimeoutError):
                        async with asyncio.timeout(0.2):
                            async for record in c:
                                p.handle(record)
                                c.done(record)
                    if p.handled == VALUES:
                        return

        asyncio.run(poll(p := Program(self.client)))
        self.assertEqual(p.handled, VALUES)

    def test_a_cancelled_request_does_not_keep_a_dropped_consumer_in_its_group(self) -> None:
        async def drain(p: Program, c: Any) -> None:
            for _ in VALUES:
                p.handle(await anext(c))
            request = p.keep(asyncio.ensure_future(anext(c)))  # It keeps its traceback.
            await asyncio.wait([request], timeout=0.1)
            request.cancel()

        async def main(p: Program) -> None:
            async with ayder.AsyncClient(SERVER, token="dev", timeout=120) as client:
                await drain(p, self.consume(p.group, client, until_end=False))
                for _ in range(RETRIES):
                    await asyncio.sleep(0.1 if self.members(p.group) else 0)
                self.assertEqual(self.members(p.group), [])

        asyncio.run(main(Program(self.client)))

    def test_a_new_loop_with_manual_commits_does_not_repeat_what_is_done_while_it_waits(self) -> None:
        async def work(p: Program, c: Any, record: ayder.Record, may_end: asyncio.Event, commits: bool) -> None:
            await may_end.wait()
            p.handle(record)
            c.done(record)
            if commits:
                await c.commit()

        async def dispatch(p: Program, workers_commit: bool) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, until_end=False, auto_done=False, auto_commit=False) as c,
                asyncio.TaskGroup() as tasks,
            ):
                may_end = asyncio.Event()
                for seconds in (None, 3):
                    with suppress(TimeoutError):
                        async with asyncio.timeout(seconds) as timeout:
                            async for record in c:
                                tasks.create_task(work(p, c, record, may_end, workers_commit))
                                timeout.reschedule(asyncio.get_running_loop().time() + 0.5)
                    await c.commit()
                    asyncio.get_running_loop().call_later(1, may_end.set)  # That is well within `hand_over`.

        for workers_commit in (False, True):
            with self.subTest(workers_commit=workers_commit):
                asyncio.run(dispatch(p := Program(self.client), workers_commit))
                self.assertEqual((p.handled, self.committed(p.group)), (VALUES, 6))

    def test_a_dispatcher_that_commits_after_each_timeout_gets_on(self) -> None:
        async def work(p: Program, c: Any, record: ayder.Record, may_end: asyncio.Event) -> None:
            await may_end.wait()
            p.handle(record)
            c.done(record)

        async def dispatch(p: Program) -> None:
            async with (
                ayder.AsyncClient(SERVER, token="dev", timeout=120) as client,
                self.consume(p.group, client, until_end=False, auto_done=False, auto_commit=False) as c,
                asyncio.TaskGroup() as tasks,
            ):
                for _ in range(RETRIES):
                    may_end = asyncio.Event()
                    with suppress(TimeoutError):
                        async with asyncio.timeout(0.7):
                            async for record in c:
                                tasks.create_task(work(p, c, record, may_end))
                    await c.commit()
                    asyncio.get_running_loop().call_later(0.2, may_end.set)  # The work outlasts its loop.
                    if self.committed(p.group) == 6:
                        break

        asyncio.run(dispatch(p := Program(self.client)))
        self.assertEqual((p.handled, self.committed(p.group)), (VALUES, 6))

    def test_a_consumer_gets_on_or_raises_an_error_in_one_event_loop_after_another(self) -> None:
        async def one() -> None:
            p.handle(await anext(c))

        p, client = Program(self.client), ayder.AsyncClient(SERVER, token="dev", timeout=120)
        self.addCleanup(lambda: asyncio.run(client.aclose()))
        c = self.consume(p.group, client)
        with suppress(ayder.AyderError, StopAsyncIteration):
            for _ in range(RETRIES):
                asyncio.run(one())
        self.assertLessEqual(p.handled.count("a"), 10)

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

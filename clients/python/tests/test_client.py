"""Runs against the proxy of test/clients/faults_test.go, where the name of a topic or namespace chooses a fault."""

import asyncio
import copy
import dataclasses
import json
import os
import pickle
import signal
import ssl
import time
import unittest
import weakref
from collections.abc import Callable
from concurrent.futures import CancelledError, ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property
from itertools import count, islice
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import ayder
from ayder._compression import expand
from ayder._membership import GroupPartition, Membership

SERVER = os.environ["AYDER_SERVER"]
BINARY = bytes(range(256))
HUGE = 9_007_199_254_740_993


def connect(servers: str = SERVER, timeout: float = 120, learn_routes: bool = True) -> ayder.Client:
    tls = ssl.create_default_context(cafile=os.environ["CA_FILE"])
    return ayder.Client(servers, token="dev", timeout=timeout, retry_for=120, tls=tls, learn_routes=learn_routes)


def connect_async(servers: str = SERVER) -> ayder.AsyncClient:
    tls = ssl.create_default_context(cafile=os.environ["CA_FILE"])
    return ayder.AsyncClient(servers, token="dev", timeout=120, retry_for=120, tls=tls)


def wait_until(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(0.02)


class ClientTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(connect())

    def requests(self, text: str) -> Any:
        return self.client.request("GET", f"/requests?with={text}")

    def fill(self, topic: str, *values: str) -> None:
        self.client.produce_batch(topic, [ayder.Message(v) for v in values], partition=0)

    def test_routes_are_fetched_only_if_allowed(self) -> None:
        client = self.enterContext(connect(learn_routes=False))
        for key in "abc":
            client.put("forwarded", key, "")
        self.assertEqual(self.requests("/broker/routes"), 0)
        self.client.put("forwarded", "d", "")
        wait_until(lambda: self.requests("/broker/routes"))

    def test_messages_come_back_as_they_were(self) -> None:
        sent: list[tuple[bytes | None, bytes | None, dict[str, bytes]]] = [
            (BINARY * 2000, BINARY, {"raw": BINARY, "text": b"a"}),
            ("\ufeffä\n\n\u2028".encode(), b"k", {"own_b64": b"YQ=="}),
            *((b"", BINARY, {"a": a, name: b}) for a in (b"1", b"2") for name in "bc" for b in (b"3", b"4")),
            (b"", None, {}),
            (None, b"gone", {}),
        ]
        positions = self.client.produce_batch("values", [ayder.Message(v, key=k, headers=h) for v, k, h in sent])
        for records in (self.client.follow("values"), self.client.consume("values", "a/b c")):
            got = {(r.partition, r.offset): (r.value, r.key, r.headers) for r in islice(records, len(sent))}
            self.assertEqual([got[p] for p in positions], sent)
        self.assertEqual(next(self.client.follow("values", key=BINARY)).key, BINARY)

    def test_lines_and_binary_batches_store_the_same(self) -> None:
        repeated: Any = SimpleNamespace(items=lambda: [("a", "1"), ("a", "2")])
        batch = [
            ayder.Message(BINARY, key=BINARY, headers={"raw": BINARY, 'ä"\ud83d': ""}, delay=60),
            ayder.Message(None, key=""),
            ayder.Message("", delay=-1),
            ayder.Message("ä", headers=repeated),
        ]
        for _ in range(2):
            self.client.produce_batch("forms", batch, partition=0)
        self.assertTrue(self.client._calls._transport.uploads.binary)
        stored = self.client.request("GET", "/broker/consume/forms/g/0?encoding=b64")["messages"]
        for message in stored:
            message["offset"] %= len(batch)
            delay_ms = message.pop("deliver_at_ms", message["ts_ms"]) - message.pop("ts_ms")
            message["minutes"] = round(delay_ms / 60_000)  # The server reads its clock separately for the two times.
        self.assertEqual(stored[: len(batch)], stored[len(batch) :])
        self.assertEqual(stored[0]["minutes"], 1)

    def test_every_way_to_send_sets_a_timestamp(self) -> None:
        async def send_async() -> None:
            async with connect_async() as client, client.producer("times") as producer:
                await producer.send("", key="k", ts_ms=5)

        for _ in range(2):  # The first batch goes as lines, and the second in binary.
            batch = [ayder.Message("", key="k", ts_ms=ts_ms) for ts_ms in (0, None, HUGE)]
            self.client.produce_batch("times", batch)
        self.client.produce("times", "", key="k", ts_ms=1)
        self.client.atomic([ayder.op.produce("times", ayder.Message("", key="k", ts_ms=ts_ms)) for ts_ms in (0, 2)])
        with self.client.producer("times") as producer:
            producer.send("", key="k", ts_ms=3)
            producer.submit("", key="k", ts_ms=4)
        asyncio.run(send_async())
        stored = [record.ts_ms for record in self.client.consume("times", "g", until_end=True)]
        times = ["now" if abs(ts_ms / 1000 - time.time()) < 3600 else ts_ms for ts_ms in stored]
        self.assertEqual(times, [0, "now", HUGE, 0, "now", HUGE, 1, 0, 2, 3, 4, 5])

    def test_a_bad_timestamp_is_refused_before_it_is_sent(self) -> None:
        wrong: list[tuple[Any, type[Exception]]] = [(-1, ValueError), (2**63, ValueError), (time.time(), TypeError)]
        for ts_ms, error in wrong:
            with self.assertRaisesRegex(error, "ts_ms must be"):
                self.client.produce("times", "", ts_ms=ts_ms)
            with self.assertRaisesRegex(error, "ts_ms must be"):
                ayder.op.produce("times", ayder.Message("", ts_ms=ts_ms))

    def test_a_slow_link_carries_compressed_batches_and_pages(self) -> None:
        async def round_trip() -> list[bytes | None]:
            async with connect_async() as client:
                for part in values[:1], values[1:]:
                    await client.produce_batch("compressed", part, partition=0)
                async with client.consume("compressed", "g") as records:
                    loop = aiter(records)
                    return [(await anext(loop)).value for _ in values]

        values = [os.urandom(250).hex().encode() * 2 for _ in range(600)]
        self.enterContext(patch.multiple("ayder._compression", LATENCY_SECONDS=-1, SLOW_SECONDS=0, SLOW_TRANSFERS=1))
        with patch("ayder._compression.COMPRESSED_BYTES_MIN", 1000), patch("ayder._feed.expand", wraps=expand) as pages:
            self.assertEqual(asyncio.run(round_trip()), values)
            self.assertEqual([r.value for r in self.client.consume("compressed", "polls", until_end=True)], values)
        self.assertEqual(self.requests(values[-1].decode()), 0)
        self.assertFalse(any(values[-1] in call.args[1] for call in pages.call_args_list))

    def test_a_retried_message_is_stored_once(self) -> None:
        with connect(timeout=0.5) as client:
            for topic in ("lost", "limited", "silent", "redirected"):
                self.assertEqual([client.produce(topic, "x", partition=0).offset for _ in range(2)], [0, 1])

    def test_only_the_programs_own_key_makes_a_duplicate(self) -> None:
        self.assertFalse(self.client.produce("lost-own", "a", partition=0).duplicate)
        first, again = (self.client.produce("lost-own", v, partition=0, idempotency_key="k") for v in "bc")
        self.assertEqual((first.duplicate, again.duplicate, first, again), (False, True, (0, 1), first))
        for copied in (again, pickle.loads(pickle.dumps(again))):
            self.assertEqual((copied.duplicate, repr(copied), hash(copied)), (True, repr(first), hash(first)))
            self.assertIsInstance(copied, ayder.Position)
        batch = [ayder.Message("a", key=str(n)) for n in range(20)]
        self.client.create_topic("twice", partitions=4)
        for duplicate in (False, True):
            positions = self.client.produce_batch("twice", batch, idempotency_key="k")
            self.assertEqual([position.duplicate for position in positions], [duplicate] * 20)

    def test_a_producer_stores_each_message_once_and_each_key_in_order(self) -> None:
        def send_all(key: str) -> None:
            for n in range(200):
                producer.send(str(n), key=key, headers={"h": key})

        self.client.create_topic("lost-batches", partitions=3)
        with self.client.producer("lost-batches", in_flight=3, batch_bytes=2000) as producer, ThreadPoolExecutor() as t:
            list(t.map(send_all, "abcdef"))
        records = list(self.client.consume("lost-batches", "batches", until_end=True))
        for key in "abcdef":
            self.assertEqual([int(r.text) for r in records if r.key == r.headers["h"] == key.encode()], [*range(200)])

    def test_a_message_is_not_retried_once_its_key_may_be_forgotten(self) -> None:
        with patch("ayder._transport.time", count(1, 3600).__next__):
            self.assertRaises(ayder.UncertainError, self.client.produce, "lost-long", "x")

    def test_a_slow_leader_is_waited_for(self) -> None:
        with connect(f"{os.environ['ABSENT']},{SERVER}") as client:
            self.assertGreater(client.put("slow", "k", "v", cas=0), 0)

    def test_a_write_without_a_key_is_not_repeated(self) -> None:
        self.assertRaises(ayder.UncertainError, self.client.put, "lost-cas", "k", "v", cas=0)
        self.assertEqual(self.requests("lost-cas"), 1)
        self.client.request("POST", "/broker/topics", {"name": "lost-rocket", "mode": "rocket", "partitions": 1})
        self.assertRaises(ayder.UncertainError, self.client.produce, "lost-rocket", "x")
        self.assertEqual(self.client.produce("lost-rocket", "y").offset % 2**32, 1)

    def test_a_batch_that_may_be_stored_is_uncertain(self) -> None:
        for topic in ("partly", "garbled"):
            self.client.request("POST", "/broker/topics", {"name": topic, "mode": "rocket"})
            self.assertRaises(ayder.UncertainError, self.fill, topic, "a", "b")

    def test_the_key_of_another_batch_gives_no_positions(self) -> None:
        for partition in (0, None):
            batch, key = [ayder.Message("a", key="k")], str(partition)
            self.client.produce_batch("reused", batch, partition=partition, idempotency_key=key)
            with self.assertRaisesRegex(ayder.AyderError, "another batch"):
                self.client.produce_batch("reused", batch * 2, partition=partition, idempotency_key=key)

    def test_a_cancelled_call_starts_a_search_for_the_leader(self) -> None:
        async def give_up() -> None:
            async with connect_async(f"{os.environ['ABSENT']},{SERVER}") as client:
                call = asyncio.create_task(client.produce("silent-hasty", "x"))
                await asyncio.to_thread(wait_until, lambda: self.requests("silent-hasty"))
                call.cancel()
                await asyncio.wait([call])
                with patch("ayder._cluster._probe", return_value=None) as probe:
                    await client.get("hasty", "k")
                    await asyncio.to_thread(wait_until, lambda: probe.called)

        asyncio.run(give_up())

    def test_a_stopping_worker_gives_back_a_job_on_its_way(self) -> None:
        async def stop() -> None:
            async with connect_async() as client:
                worker = asyncio.create_task(client.work("transit", "g", lambda _: asyncio.sleep(0)))
                await asyncio.to_thread(wait_until, lambda: self.requests("transit/g/take"))
                worker.cancel()
                await client.produce("transit", "a")
                with suppress(asyncio.CancelledError):
                    await worker

        with patch.multiple("ayder._queue", TAKE_GRACE_SECONDS=120, POLL_SECONDS=30):
            asyncio.run(stop())
        self.assertEqual(self.requests("transit/g/release"), 1)

    def test_a_lost_last_commit_is_logged(self) -> None:
        self.fill("last", "a", "b")
        records = self.client.consume("last", "last", session=300, commit_each_page=True)
        list(islice(records, 2))
        with patch("ayder._member.CLEANUP_SECONDS", 0), self.assertLogs("ayder", "WARNING"):
            records.close()

    def test_keys(self) -> None:
        key = "a b+?%/../ä/meta"
        self.assertIsNone(self.client.get("keys", key))
        cas = self.client.put("keys", key, BINARY, cas=0)
        self.assertRaises(ayder.CasMismatchError, self.client.put, "keys", key, "x", cas=0)
        self.assertRaises(ayder.CasMismatchError, self.client.delete, "keys", key, cas=cas + 1)
        self.assertEqual(self.client.get("keys", key), (BINARY, cas))
        changes = self.client.watch("keys", prefix="a b+")
        self.assertEqual([c.value or c.kind for c in islice(changes, 3)], ["reset", BINARY, "synced"])
        self.client.delete("keys", key, cas=cas)
        self.assertEqual(next(changes), ayder.Change("delete", key.encode(), None, cas + 1))
        self.assertEqual(self.client.get("huge", "k"), (b"", HUGE))

    def test_an_increment_adds_one_or_another_integer(self) -> None:
        self.assertEqual([self.client.increment("lost-count", "k") for _ in range(2)], [1, 2])
        for wrong in (1.5, "1", None):
            self.assertRaisesRegex(TypeError, "must be an int", self.client.increment, "lost-count", "k", wrong)
        self.assertRaisesRegex(ayder.ServerError, "^400 .*increment", self.client.increment, "lost-count", "k", 2**63)
        self.assertEqual(self.client.get("lost-count", "k"), (b"2", 2))

    def test_a_cas_of_another_history_mismatches(self) -> None:
        cas, lost = self.client.put("history", "k", "v"), "1.1.0.otherother"
        self.assertRaises(ayder.CasMismatchError, self.client.put, "history", "k", "x", cas=cas, history=lost)
        self.assertRaises(ayder.CasMismatchError, self.client.delete, "history", "k", cas=cas, history=lost)
        for op in (
            ayder.op.put("history", "k", "x", cas=cas, history=lost),
            ayder.op.delete("history", "k", cas=cas, history=lost),
            ayder.op.check("history", "k", cas, history=lost),
        ):
            self.assertRaises(ayder.CasMismatchError, self.client.atomic, [op])
        entry = self.client.get("history", "k")
        assert entry and entry.history
        self.client.delete("history", "k", cas=entry.cas, history=entry.history)

    def test_atomic(self) -> None:
        message = ayder.Message(BINARY, key="k", headers={"h": "1"})
        ops = [ayder.op.produce("whole", message, partition=1), ayder.op.put("whole", BINARY, "v", cas=0, ttl=900)]
        self.assertEqual(self.client.atomic(ops).results, [{"partition": 1, "offset": 0}, {"cas": 1}])
        with self.assertRaises(ayder.CasMismatchError) as refused:
            self.client.atomic([ayder.op.check("whole", "absent", 0), *ops])
        self.assertEqual(refused.exception.details["index"], 2)

        async def finish_a_job() -> ayder.Outcome:
            done: asyncio.Future[ayder.Outcome] = asyncio.Future()

            async def handle(job: ayder.Job) -> None:
                ops = [ayder.op.ack(job), ayder.op.commit("c", job), ayder.op.delete("whole", BINARY, cas=1)]
                done.set_result(await client.atomic(ops, idempotency_key="lost-python"))

            async with connect_async() as client:
                worker = asyncio.create_task(client.work("whole", "g", handle))
                await done
                worker.cancel()
                await asyncio.wait([worker])
            return done.result()

        self.assertEqual(asyncio.run(finish_a_job())[1:], (True, []))
        self.assertIsNone(self.client.get("whole", BINARY))
        self.assertEqual(self.client.request("GET", "/broker/queues/whole/g")["totals"]["acked"], 1)

    def test_streams_resume_after_a_torn_event(self) -> None:
        values = [letter * 600 for letter in "abc"]
        self.fill("torn", *values)
        records = list(islice(self.client.follow("torn"), 3))
        self.assertEqual([r.text for r in records], values)
        self.assertEqual(next(self.client.follow("torn", cursor=records[1].cursor)), records[2])
        self.client.request("POST", "/broker/delete-before", {"topic": "torn", "partition": 0, "before_offset": 2})
        with self.assertRaisesRegex(ayder.ServerError, "410 cursor_gone") as gone:
            next(self.client.follow("torn", cursor=records[0].cursor))
        self.assertEqual(next(self.client.follow("torn", cursor=gone.exception.details["earliest_cursor"])).offset, 2)

        for value in values[:2]:
            self.client.put("torn", value[0], value[:450])
        kinds = [c.kind for c in islice(self.client.watch("torn"), 6)]
        self.assertEqual(kinds, ["reset", "put", "reset", "put", "put", "synced"])

    def test_an_overtaken_stream_asks_again(self) -> None:
        self.fill("overtaken", "a")
        self.assertEqual(next(self.client.follow("overtaken")).text, "a")

    def test_closing_commits_only_what_was_handled(self) -> None:
        self.fill("half", "a", "b", "c")
        with connect() as client:
            records = client.consume("half", "half", session=300)
            self.assertEqual([next(records).text, next(records).text], ["a", "b"])
        self.assertEqual(next(self.client.consume("half", "half")).text, "b")
        self.assertRaisesRegex(ayder.ClosedError, "closed", client.get, "a", "b")

    def test_a_busy_member_sends_heartbeats_and_rejoins(self) -> None:
        self.fill("busy", "a", "b")
        records = self.client.consume("busy", "busy", session=3)
        next(records)
        for member in self.client.request("GET", "/broker/groups/busy")["members"]:
            self.client.request("POST", "/broker/groups/busy/leave", {"member": member["member"]})
        before = self.requests("busy/heartbeat")
        wait_until(lambda: self.requests("busy/heartbeat") >= before + 2)
        with self.assertLogs("ayder", "WARNING") as logs:
            self.assertEqual(next(records).text, "a")
        self.assertIn("busy/0 were not committed", logs.output[0])

    def test_heartbeats_go_on_during_a_commit(self) -> None:
        self.fill("held", "a")
        records = self.client.consume("held", "held", session=3, commit_each_page=True)
        next(records)
        self.fill("held", "b")
        self.assertIn("b", (r.text for r in records))
        self.assertGreater(self.requests("held/heartbeat"), 0)

    def test_a_member_outlasts_one_of_its_topics(self) -> None:
        self.fill("dropped", "a")
        records = self.client.consume(["dropped", "kept"], "both")
        next(records)
        self.client.request("DELETE", "/broker/topics/dropped")
        self.fill("kept", "b")
        self.assertEqual(next(records).text, "b")

    def test_odd_failures_end_no_worker_and_finish_no_job(self) -> None:
        def handler(job: ayder.Job) -> None:
            if job.attempt == 1:
                raise CancelledError
            if job.attempt == 2:
                raise SystemExit
            raise ayder.Reject("half a character: \ud83d")

        self.fill("odd", "a")
        self.client.request("PUT", "/broker/queues/odd/g", {"backoff_ms": 1})
        with self.assertLogs("ayder"), ThreadPoolExecutor() as threads, connect() as client:
            worker = threads.submit(client.work, "odd", "g", handler)
            wait_until(lambda: worker.done() or self.requests("odd/g/ack") or self.requests("odd/g/reject"))
        self.assertEqual([self.requests(f"odd/g/{verdict}") for verdict in ("nack", "reject")], [2, 1])

    def test_a_job_keeps_its_id_which_is_no_field(self) -> None:
        jobs: list[ayder.Job] = []
        self.fill("named", "a")
        with ThreadPoolExecutor() as threads, connect() as client:
            threads.submit(client.work, "named", "g", jobs.append)
            wait_until(lambda: jobs)
        self.assertRegex(jobs[0].id, "^[0-9a-f]{32}$")
        self.assertEqual(pickle.loads(pickle.dumps(jobs[0])).id, jobs[0].id)
        self.assertEqual(ayder.Job(**vars(jobs[0])).id, "named/0/0")

    def test_a_job_that_needs_the_closed_client_is_given_back(self) -> None:
        self.fill("needy", "a")
        with ThreadPoolExecutor() as threads, connect() as client:
            threads.submit(client.work, "needy", "g", lambda _: client.put("silent-needy", "k", "v"))
            wait_until(lambda: self.requests("silent-needy"))
        self.assertEqual(self.requests("needy/g/release"), 1)

    def test_ctrl_c_lets_a_job_finish_under_its_lease(self) -> None:
        def handler(_: ayder.Job) -> None:
            os.kill(os.getpid(), signal.SIGINT)
            wait_until(lambda: self.requests("long/g/extend") >= 2)

        self.fill("long", "a")
        self.assertRaises(KeyboardInterrupt, self.client.work, "long", "g", handler, lease=0.3)
        self.assertEqual(self.client.request("GET", "/broker/queues/long/g")["totals"]["acked"], 1)

    def test_closing_ends_other_threads(self) -> None:
        with ThreadPoolExecutor() as threads, connect() as client:
            worker = threads.submit(client.work, "idle", "g", print)
            consumer = threads.submit(lambda: list(client.consume("idle", "idle")))
            wait_until(lambda: self.requests("idle/g/take") and self.requests("idle/poll"))
        self.assertEqual((worker.result(), consumer.result(), self.requests("idle/leave")), (None, [], 1))

    def test_cancelling_gives_a_job_back(self) -> None:
        async def first_attempt() -> int:
            async def handler(job: ayder.Job) -> None:
                attempt.set_result(job.attempt)
                await asyncio.Event().wait()

            attempt = asyncio.Future[int]()
            async with connect_async() as client, asyncio.TaskGroup() as tasks:
                worker = tasks.create_task(client.work("cancel", "g", handler, lease=600))
                await attempt
                worker.cancel()
            self.assertEqual(asyncio.all_tasks(), {asyncio.current_task()})
            return attempt.result()

        self.fill("cancel", "a")
        self.assertEqual([asyncio.run(first_attempt()) for _ in range(2)], [1, 1])

    def rest(self, topic: str) -> list[str]:
        """Returns what the group of the topic's name has not committed."""
        return [r.text for r in self.client.consume(topic, topic, until_end=True, auto_commit=False)]

    def describe(self, group: str) -> Any:
        """A group without offsets and members does not exist."""
        try:
            return self.client.request("GET", f"/broker/groups/{group}")
        except ayder.ServerError as error:
            self.assertEqual(error.code, "unknown_group")
            return {"partitions": [], "members": []}

    def committed(self, group: str) -> int:
        return sum(p["next_offset"] - p["lag"] for p in self.describe(group)["partitions"])

    def test_handled_records_are_committed_while_the_program_is_busy(self) -> None:
        self.fill("behind", *"abcde")
        with self.client.consume("behind", "behind", session=300) as records:
            for handled in (1, 3):
                next(records), next(records)
                wait_until(lambda: self.committed("behind") >= handled)  # noqa: B023
                self.assertEqual(self.committed("behind"), handled)

    def test_a_loop_that_never_awaits_commits_too(self) -> None:
        async def compute() -> None:
            async with connect_async() as client, client.consume("tight", "tight", session=300) as records:
                async for record in records:
                    if self.committed("tight") or record.offset == 499:
                        return self.assertLess(record.offset, 499)
                    time.sleep(0.02)  # noqa: ASYNC251
            return None

        self.fill("tight", *[""] * 500)
        asyncio.run(compute())

    def test_commit_each_page(self) -> None:
        self.enterContext(patch("ayder._feed.STALE_SECONDS", 600))
        self.fill("paged", *["x"] * 150)
        with self.client.consume("paged", "paged", session=300, commit_each_page=True) as records:
            list(islice(records, 101))
            self.assertEqual((self.committed("paged"), self.requests("paged/commit")), (100, 1))

    def test_a_backlog_comes_once_and_in_order_through_a_hand_over(self) -> None:
        self.client.create_topic("backlog", partitions=3)
        sent = [ayder.Message(f"{n:100}", key=str(n)) for n in range(1500)]
        want = sorted(zip(self.client.produce_batch("backlog", sent), sent, strict=True))
        self.enterContext(patch.multiple("ayder._pace", PAGE_BYTES_FIRST=8192, PAGE_BYTES_MAX=8192))
        other = {"member": "b", "topics": ["backlog"], "session_ms": 300_000}
        with self.client.consume("backlog", "backlog", session=300, until_end=True) as records:
            got = list(islice(loop := iter(records), 10))
            self.client.request("POST", "/broker/groups/backlog/join", other)
            got += islice(loop, 400)
            self.assertTrue(
                self.client.request("POST", "/broker/groups/backlog/heartbeat", {"member": "b"})["assigned"]
            )
            self.client.request("POST", "/broker/groups/backlog/leave", {"member": "b"})
            got += loop
        got.sort(key=lambda r: r.partition)
        self.assertEqual([((r.partition, r.offset), ayder.Message(r.text, key=r.key_text)) for r in got], want)
        self.assertEqual(self.committed("backlog"), 1500)

    def test_a_hand_over_does_not_warn_of_what_an_atomic_write_has_committed(self) -> None:
        def beat() -> Any:
            return self.client.request("POST", "/broker/groups/booked/heartbeat", {"member": "b"})

        self.client.create_topic("booked", partitions=2)
        for partition in (0, 1):
            self.client.produce("booked", "a", partition=partition)
        other = {"member": "b", "topics": ["booked"], "session_ms": 300_000}
        records = self.client.consume("booked", "booked", session=300, auto_commit=False)
        with ThreadPoolExecutor() as threads, records, self.assertNoLogs("ayder", "WARNING"):
            loop = iter(records)
            self.client.atomic([ayder.op.commit("booked", record) for record in islice(loop, 2)])
            self.client.request("POST", "/broker/groups/booked/join", other)
            threads.submit(list, loop)
            wait_until(lambda: beat()["assigned"])
            records.commit()

    def test_a_consumed_record_is_like_one_that_is_constructed(self) -> None:
        self.fill("alike", "a", "b")
        record, other = self.client.consume("alike", "alike", until_end=True)
        fields = dataclasses.asdict(record)
        self.assertEqual((ayder.Record(**fields), vars(record), weakref.ref(record)()), (record, fields, record))
        self.assertEqual(dataclasses.replace(record, offset=1, value=b"b", ts_ms=other.ts_ms), other)
        self.assertIsNot(record.headers, other.headers)
        self.assertRaises(dataclasses.FrozenInstanceError, setattr, record, "offset", 1)
        job = ayder.Job(attempt=2, **fields)
        self.assertEqual(vars(pickle.loads(pickle.dumps(job))), fields | {"attempt": 2, "group": "", "receipt": ""})

    def test_a_subclass_of_a_record_has_an_ordinary_dict(self) -> None:
        fields: Any = {"topic": "t", "partition": 0, "offset": 1, "ts_ms": 2, "key": None, "value": b"", "headers": {}}
        for base, more in ((ayder.Record, {}), (ayder.Job, {"attempt": 1, "group": "g", "receipt": "r"})):
            record = type("Parsed", (base,), {"parsed": cached_property(lambda _: object())})(**fields, **more)
            want = fields | more | {"cursor": None, "history": None, "parsed": record.parsed}
            self.assertEqual((vars(record), vars(copy.copy(record))), (want, want))

    def members(self, group: str) -> Any:
        return self.describe(group)["members"]

    def test_each_loop_begins_where_the_last_has_ended_without_a_join(self) -> None:
        self.fill("sliced", *"abcdef")
        records, chunks = self.client.consume("sliced", "sliced", session=300, until_end=True), []
        while chunk := "".join(r.text for r in islice(records, 3)):
            chunks.append(chunk)
        self.assertEqual((chunks, self.requests("sliced/join")), (["abc", "cde", "ef"], 1))
        self.assertEqual((self.committed("sliced"), self.members("sliced")), (6, []))

    def test_a_loop_that_was_taken_over_finishes_nothing(self) -> None:
        self.fill("nested", *"abc")
        with patch("ayder._member.STEP_SECONDS", 600), self.client.consume("nested", "nested", session=300) as records:
            outer = iter(records)
            self.assertEqual([next(outer).text for _ in range(2)], [*"ab"])
            for items in (records, outer):
                self.assertRaisesRegex(ayder.AyderError, "two loops", next, items)
        self.assertEqual(self.rest("nested"), [*"bc"])

    def test_a_record_that_ctrl_c_has_kept_from_its_loop_comes_in_the_next(self) -> None:
        self.fill("cut-off", *"abc")
        with self.client.consume("cut-off", "cut-off", session=300, until_end=True) as records:
            for first in "ab":
                with patch("ayder._pages.RecordSlots", side_effect=KeyboardInterrupt):
                    self.assertRaises(KeyboardInterrupt, next, records)
                self.assertEqual(next(records).text, first)

    def test_two_loops_that_begin_at_once_do_not_share_a_member(self) -> None:
        async def begin_two() -> list[type]:
            async with connect_async() as client, client.consume("rivals", "rivals", member="m") as records:
                await anext(records)
                records.fail(KeyError())  # So both have to wait until the member has left.
                loops = [aiter(records), aiter(records)]
                return [type(got) for got in await asyncio.gather(*map(anext, loops), return_exceptions=True)]

        self.fill("rivals", "a")
        with self.assertLogs("ayder", "WARNING"):
            self.assertEqual(asyncio.run(begin_two()), [ayder.Record, ayder.AyderError])

    def test_a_loop_that_keeps_failing_lets_partitions_go(self) -> None:
        self.client.create_topic("poison", partitions=2)
        self.fill("poison", "a")
        other = {"member": "b", "topics": ["poison"], "session_ms": 300_000}
        self.enterContext(patch("ayder._consumer.ATTEMPTS_MAX", None))
        with ThreadPoolExecutor() as threads, self.client.consume("poison", "poison", session=1) as records:
            next(iter(records))
            self.client.request("POST", "/broker/groups/poison/join", other)
            threads.submit(wait_until, lambda: not next(iter(records), None))
            wait_until(
                lambda: self.client.request("POST", "/broker/groups/poison/heartbeat", {"member": "b"})["assigned"]
            )

    def test_only_the_finished_prefix_is_committed(self) -> None:
        self.fill("prefix", *"abcde")
        with self.client.consume("prefix", "prefix", session=300, auto_done=False, hand_over=600) as records:
            a, b, c, d = (next(records) for _ in range(4))
            records.done([c, a, dataclasses.replace(b, history="another")])
            records.commit()
            self.assertEqual(self.committed("prefix"), 1)
            records.done(b)
            wait_until(lambda: self.committed("prefix") == d.offset)
            records.fail(ayder.ClosedError("of the handler"))
            self.assertRaisesRegex(ayder.ClosedError, "of the handler", next, records)
            with self.assertLogs("ayder", "WARNING"):
                records.fail(KeyError())
            self.assertEqual(next(records), d)

    def test_a_hand_over_waits_for_unfinished_records(self) -> None:
        def assigned() -> Any:
            return self.client.request("POST", "/broker/groups/pooled/heartbeat", {"member": "b"})["assigned"]

        self.client.create_topic("pooled", partitions=2)
        for partition in (0, 1):
            self.client.produce("pooled", "a", partition=partition)
        records = self.client.consume("pooled", "pooled", session=300, auto_done=False, hand_over=600)
        with ThreadPoolExecutor() as threads, records:
            held = [next(records), next(records)]
            other = {"member": "b", "topics": ["pooled"], "session_ms": 300_000}
            self.client.request("POST", "/broker/groups/pooled/join", other)
            threads.submit(next, records, None)
            time.sleep(0.2)  # A wrong hand-over would be made by now.
            early = assigned()
            records.done(held)
            wait_until(assigned)
            self.assertEqual((early, self.committed("pooled")), ([], 2))

    def test_a_cancelled_task_does_not_wait_for_unfinished_records(self) -> None:
        async def keep() -> None:
            async with connect_async() as client, asyncio.timeout(None) as timeout:
                async for record in client.consume("kept-on", "kept-on", auto_done=False, hand_over=600):
                    if record.offset:
                        timeout.reschedule(0)

        self.fill("kept-on", "a", "b")
        with self.assertLogs("ayder", "WARNING"):
            self.assertRaises(TimeoutError, asyncio.run, keep())
        self.assertEqual((self.committed("kept-on"), self.members("kept-on")), (0, []))

    def test_a_batch_spans_pages_and_comes_again_whole(self) -> None:
        self.fill("spans", "a", "b")
        with ThreadPoolExecutor() as threads, self.client.batches("spans", "spans", 3, 600) as batches:
            first = threads.submit(next, batches)
            wait_until(lambda: self.requests("spans/poll") > 1)
            self.fill("spans", *"cdefg")
            self.assertEqual([[r.text for r in b] for b in (first.result(), next(batches))], [[*"abc"], [*"def"]])
        self.assertEqual(self.rest("spans"), [*"defg"])
        self.assertEqual(len(next(self.client.batches("spans", "spans", 100, 0.05))), 4)

    def test_an_open_batch_is_yielded_before_its_partitions_move(self) -> None:
        self.client.create_topic("moving", partitions=2)
        for partition in (0, 1):
            self.client.produce("moving", "a", partition=partition)
        with ThreadPoolExecutor() as threads, self.client.batches("moving", "moving", 9, 600) as batches:
            first = threads.submit(next, batches)
            wait_until(lambda: self.requests("moving/poll") > 1)
            second = threads.submit(self.rest, "moving")
            self.assertEqual(len(first.result()), 2)
            threads.submit(next, batches, None)
            self.assertEqual(second.result(), [])

    def test_a_program_commits_by_itself(self) -> None:
        self.fill("own", *map(str, range(250)))
        with self.client.consume("own", "own", member="ann") as records:
            next(records)
            self.assertEqual(self.client.request("GET", "/broker/groups/own")["members"][0]["member"], "ann")
            records.commit()
        for _ in range(2):
            self.assertEqual(self.rest("own"), [*map(str, range(1, 250))])
        records = self.client.consume("own", "own", until_end=True, auto_commit=False)
        self.assertEqual(len(list(records)), 249)
        records.commit()
        self.assertEqual(self.rest("own"), [])

    def test_a_refused_commit_fails(self) -> None:
        self.fill("ousted", "a")
        with self.client.consume("ousted", "ousted", member="m", auto_commit=False) as records:
            next(records)
            self.client.request("POST", "/broker/groups/ousted/leave", {"member": "m"})
            self.assertRaisesRegex(ayder.ServerError, "unknown_member", records.commit)
            self.assertEqual(next(records).text, "a")
            self.client.request("POST", "/broker/groups/ousted/leave", {"member": "m"})
            with self.assertLogs("ayder", "WARNING"):
                self.assertEqual(next(records).text, "a")
            self.assertRaisesRegex(ayder.ServerError, "unknown_member", records.commit)
            records.commit()

    def test_a_new_group_starts_where_it_is_told(self) -> None:
        for year in (2001, 2003):
            ts_ms = int(datetime(year, 1, 1, tzinfo=UTC).timestamp()) * 1000
            self.client.request("POST", f"/broker/topics/dated/produce?partition=0&ts_ms={ts_ms}", str(year))

        def read(group: str, start: Any) -> list[str]:
            return [r.text for r in self.client.consume("dated", group, start=start, until_end=True)]

        self.assertEqual((read("since", datetime(2002, 1, 1)), read("now", "latest")), (["2003"], []))
        self.fill("dated", "new")
        self.assertEqual(read("now", "latest"), ["new"])
        self.assertEqual(self.rest("nothing"), [])

    def test_a_start_does_not_skip_the_failed_first_message_of_a_later_topic(self) -> None:
        with ThreadPoolExecutor() as threads, self.client.consume("appears", "appears", start="latest") as records:
            first = threads.submit(next, records)
            wait_until(lambda: self.requests("appears/poll"))
            self.fill("appears", "a")
            first.result()
        again = self.client.consume("appears", "appears", start="latest", until_end=True)
        self.assertEqual([r.text for r in again], ["a"])

    def test_a_start_does_not_skip_the_failed_first_message_of_a_topic_made_anew(self) -> None:
        self.fill("anew", "a")
        with self.client.consume("anew", "anew", start=datetime.fromtimestamp(86400), session=300) as records:
            next(records)
            records.commit()
            self.client.request("DELETE", "/broker/topics/anew")
            self.fill("anew", "b")
            self.assertEqual(next(records).text, "b")
        self.assertEqual([r.text for r in self.client.consume("anew", "anew", start="latest", until_end=True)], ["b"])

    def test_a_run_to_the_end_survives_its_removal(self) -> None:
        self.fill("removed", "a")
        self.fill("removed-too", "b")
        list(self.client.consume("removed", "removed", until_end=True))  # So the group exists even without members.
        describe, calls = Membership.describe, count()

        async def remove_first(member: Membership) -> list[GroupPartition]:
            if next(calls) == 0:
                self.client.request("POST", "/broker/groups/removed/leave", {"member": "ann"})
            return await describe(member)

        with patch.object(Membership, "describe", remove_first):
            records = self.client.consume("removed-too", "removed", member="ann", until_end=True)
            self.assertEqual([r.text for r in records], ["b"])

    def test_a_member_that_holds_up_its_loop_sends_heartbeats_between_records(self) -> None:
        async def compute() -> None:
            async with connect_async() as client, client.consume("greedy", "greedy", session=300) as records:
                await anext(records)
                with patch("ayder._membership.monotonic", lambda: time.monotonic() + 150):
                    self.assertEqual((await anext(records)).text, "b")

        self.fill("greedy", "a", "b")
        asyncio.run(compute())
        self.assertEqual(self.requests("greedy/heartbeat"), 1)

    def test_a_plain_handler_runs_once_under_asyncio(self) -> None:
        async def work() -> None:
            async with connect_async() as client:
                worker = asyncio.create_task(client.work("plain", "g", lambda _: None))
                await asyncio.to_thread(wait_until, lambda: acked() or self.requests("plain/g/nack"))
            await worker

        def acked() -> Any:
            return self.client.request("GET", "/broker/queues/plain/g")["totals"]["acked"]

        self.fill("plain", "a")
        self.client.request("PUT", "/broker/queues/plain/g", {})
        asyncio.run(work())
        self.assertEqual([acked(), self.requests("plain/g/nack")], [1, 0])

    def test_the_librarys_own_failure_costs_no_attempt(self) -> None:
        self.fill("blameless", "a")
        self.assertRaisesRegex(TypeError, "AsyncClient", self.client.work, "blameless", "g", lambda _: asyncio.sleep(0))
        self.assertEqual([self.requests(f"blameless/g/{verdict}") for verdict in ("release", "nack")], [1, 0])

    def test_closing_tells_that_a_write_may_be_stored(self) -> None:
        async def close_meanwhile() -> None:
            async with connect_async() as client:
                call = asyncio.create_task(client.produce("silent-doubt", "x"))
                await asyncio.to_thread(wait_until, lambda: self.requests("silent-doubt"))
            await call

        self.assertRaises(ayder.UncertainError, asyncio.run, close_meanwhile())
        with ThreadPoolExecutor() as threads, connect() as client:
            call = threads.submit(client.put, "silent-shut", "k", "v")
            wait_until(lambda: self.requests("silent-shut"))
        self.assertIsInstance(call.exception(), ayder.UncertainError)
        self.assertRaisesRegex(ayder.AyderError, "^the client is closed", client.put, "n", "k", "v")

    def test_an_async_client_goes_from_loop_to_loop(self) -> None:
        client = connect_async(f"{os.environ['ABSENT']},{SERVER}")
        self.assertEqual([asyncio.run(client.produce("loops", "x", partition=0)).offset for _ in range(3)], [0, 1, 2])
        with patch("asyncio.SelectorEventLoop.add_reader", side_effect=NotImplementedError):  # as on Windows
            self.assertEqual(asyncio.run(client.produce("loops", "x", partition=0)).offset, 3)
        asyncio.run(client.aclose())

    def test_topics(self) -> None:
        for _ in range(2):
            self.client.create_topic("made", partitions=2, ttl=3600, compact=True)
        position = self.client.produce("made", "v", key="k")
        topic = self.client.describe_topic("made")
        self.assertEqual((topic.name, len(topic.partitions), topic.ttl, topic.compact), ("made", 2, 3600, True))
        self.assertEqual(topic.partitions[position.partition].next_offset, 1)
        self.assertRaisesRegex(ayder.ServerError, "409", self.client.create_topic, "made", partitions=3)
        self.assertRaisesRegex(ayder.ServerError, "unknown_topic", self.client.describe_topic, "unmade")

    def test_text_and_json(self) -> None:
        message = ayder.Message('{"n": 1}', key="ä", headers={"h": b"\xff"})
        self.client.produce_batch("texts", [message, "x" * 999], partition=0)
        record, long = islice(self.client.follow("texts"), 2)
        self.assertEqual((record.json(), record.key_text, record.headers_text), ({"n": 1}, "ä", {"h": "\ufffd"}))
        self.assertEqual(repr(record), """<Record texts/0/0 key='ä' value='{"n": 1}' headers={'h': b'\\xff'}>""")
        self.assertLess(len(repr(long)), 300)
        self.assertEqual(pickle.loads(pickle.dumps(record)), record)
        self.client.request("POST", "/broker/topics/copies/produce-ndjson?envelope=1", json.dumps(record.to_dict()))
        copy = next(self.client.follow("copies"))
        self.assertEqual((copy.key, copy.value, copy.headers), (record.key, record.value, record.headers))
        self.client.put("texts", "k", "[1]")
        entry = self.client.get("texts", "k")
        self.assertEqual(entry and (entry.text, entry.json()), ("[1]", [1]))

    def test_mistakes_are_named(self) -> None:
        self.assertRaisesRegex(ValueError, "http://host:port", ayder.Client, "")
        self.assertRaisesRegex(ValueError, "empty", self.client.get, "keys", "")
        self.assertRaisesRegex(TypeError, "a value must be bytes or str, not int", self.client.produce, "t", 7)
        self.assertRaisesRegex(TypeError, "not dict: convert it with json.dumps", self.client.put, "n", "k", {})
        self.assertRaisesRegex(TypeError, "a key must", self.client.produce, "t", "v", key=7)
        self.assertRaisesRegex(TypeError, "the header h must", self.client.produce, "t", "v", headers={"h": 7})
        self.assertRaisesRegex(TypeError, "must be a list", self.client.produce_batch, "t", "abc")
        self.assertRaisesRegex(TypeError, "name or key", self.client.get, "n", 7)
        self.assertRaisesRegex(TypeError, "seconds", self.client.put, "n", "k", "v", ttl="1h")
        self.assertRaisesRegex(ValueError, "latest", self.client.consume, "t", "g", start="end")
        self.assertRaisesRegex(ValueError, "size", self.client.batches, "t", "g", 0)
        self.assertRaisesRegex(ValueError, "max_unfinished", self.client.consume, "t", "g", max_unfinished=0)
        self.assertRaisesRegex(ValueError, "auto_done=False", self.client.consume("t", "g").done, [])
        self.assertRaisesRegex(ValueError, "forbidden", self.client.request, "GET", "/", headers={"A": "1\r\nB: 2"})
        self.assertRaisesRegex(ayder.ServerError, "400", self.client.work, "t", "no name", print)
        self.assertRaisesRegex(ayder.ServerError, "unknown_topic", next, self.client.follow("none"))
        with ayder.Client(SERVER) as client:
            self.assertRaisesRegex(ayder.UnavailableError, "certificate", client.get, "a", "b")

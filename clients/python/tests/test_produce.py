"""Sessions, deadlines and producers, against a server that each test answers. frameworks_test.go starts it."""

import asyncio
import json
import logging
import os
import pickle
import socket
import threading
import time
import tracemalloc
import unittest
from base64 import b64decode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import SimpleQueue
from typing import Any, NamedTuple
from unittest.mock import patch
from urllib.parse import parse_qsl

import ayder
from ayder._compression import Bandwidth, compress
from ayder._io import Asyncio
from ayder._rows import encode, line_sizes, pack, to_lines
from ayder._window import Window

STORED = {"partition": 0, "first_offset": 7, "count": 1, "sealed": False, "batch_id": 1, "duplicate": False}
LINE_BYTES = len('{"value_b64":"YQ=="}\n')


class Asked(NamedTuple):
    query: dict[str, str]
    header: str | None
    body: bytes
    response: SimpleQueue[bytes]

    @property
    def key(self) -> list[str]:
        return self.query["idempotency_key"].split(".")

    @property
    def values(self) -> str:
        return "".join(b64decode(json.loads(line)["value_b64"]).decode() for line in self.body.splitlines())

    def answer(self, status: int = 200, **fields: object) -> Asked:
        body = STORED | fields if status == 200 else fields
        self.response.put(b"HTTP/1.0 %d \r\n\r\n%s" % (status, json.dumps(body).encode()))
        return self

    def offer(self) -> Asked:
        head = b"HTTP/1.0 200 \r\nAccept-Post: application/vnd.ayder.batch\r\n\r\n"
        self.response.put(head + json.dumps(STORED).encode())
        return self

    def lose(self) -> Asked:
        self.response.put(b"")
        return self


class Scripted(unittest.TestCase):
    def setUp(self) -> None:
        asked = self.asked = SimpleQueue[Asked]()
        all_asked: list[Asked] = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                query = dict(parse_qsl(self.path.partition("?")[2]))
                all_asked.append(one := Asked(query, self.headers["Ayder-Session"], body, SimpleQueue()))
                asked.put(one)
                with suppress(OSError):
                    self.wfile.write(one.response.get())

            def do_GET(self) -> None:
                self.do_POST()

        def end() -> None:
            for one in all_asked:
                one.answer(403)
            server.shutdown()

        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        self.url = f"http://127.0.0.1:{server.server_port}"
        self.threads = self.enterContext(ThreadPoolExecutor())
        self.client = self.enterContext(ayder.Client(self.url, timeout=120, retry_for=120))
        self.addCleanup(end)

    def next(self) -> Asked:
        return self.asked.get(timeout=120)

    def connect_async(self) -> ayder.AsyncClient:
        return ayder.AsyncClient(self.url, timeout=120, retry_for=120)


class SessionTest(Scripted):
    def produce(self, **options: Any) -> Any:
        return self.threads.submit(self.client.produce, "t", "x", **options)

    def once(self) -> Asked:
        call, asked = self.produce(), self.next().answer()
        call.result()
        return asked

    def test_calls_in_a_row_share_a_session_however_they_end(self) -> None:
        first = self.once()
        self.assertRegex(first.query["idempotency_key"], r"^[A-Z2-7]{13}\.1\.[A-Z2-7]{8}$")
        call, batch = self.threads.submit(self.client.produce_batch, "t", ["a"]), self.next().answer(403)
        self.assertRaises(ayder.ServerError, call.result)
        other, atomic = self.threads.submit(self.client.atomic, []), self.next().answer()
        other.result()
        calls = [first, batch, atomic]
        self.assertEqual([(c.key[:2], c.header) for c in calls], [([first.key[0], n], "first") for n in "123"])
        self.assertEqual(len({c.key[2] for c in calls}), 3)

    def test_calls_at_once_have_their_own_sessions_and_few_are_kept(self) -> None:
        with patch("ayder._sessions.IDLE_SESSIONS_MAX", 2):
            self.client = self.enterContext(ayder.Client(self.url, timeout=120))
        for numbers in ("111", "122"):
            calls = [self.produce() for _ in range(3)]
            asked = [self.next() for _ in calls]
            self.assertEqual(len({one.answer().key[0] for one in asked}), 3)
            self.assertEqual(sorted(one.key[1] for one in asked), [*numbers])
            for call in calls:
                call.result()

    def test_a_retry_tells_the_age_of_the_first_attempt_in_doubt(self) -> None:
        wall, began = [0.0], time.monotonic()
        self.enterContext(patch("ayder._transport.time", lambda: wall[0]))
        call, refused = self.produce(), self.next()
        wall[0] = 100
        refused.answer(503, error="no_leader")
        lost = self.next()
        wall[0] = 300
        lost.lose()
        second = self.next()
        wall[0] = 500
        second.answer(503, error="no_leader")
        third = self.next()
        wall[0] = 0  # Now the monotonic clock's difference is the larger one.
        third.lose()
        last = self.next().answer(duplicate=True)
        self.assertEqual((call.result(), call.result().duplicate), ((0, 7), False))
        attempts = [refused, lost, second, third]
        self.assertEqual([one.header for one in attempts], ["first", "first", "retry_ms=200000", "retry_ms=400000"])
        self.assertTrue(0 < int(str(last.header).removeprefix("retry_ms=")) <= (time.monotonic() - began) * 1000 + 1)
        self.assertEqual([one.key for one in attempts], [last.key] * 4)

    def test_the_programs_key_gets_no_header_and_the_servers_word(self) -> None:
        call = self.produce(idempotency_key="a.1")
        attempts = [self.next().lose(), self.next().answer(duplicate=True)]
        self.assertEqual([(one.key, one.header) for one in attempts], [(["a", "1"], None)] * 2)
        self.assertTrue(call.result().duplicate)

    def test_a_rocket_topic_gets_neither_key_nor_header(self) -> None:
        call = self.produce()
        self.next().answer(400, error="needs_sealed")
        plain = self.next().answer()
        self.assertEqual((call.result(), plain.header, plain.query.get("idempotency_key")), ((0, 7), None, None))

    def test_a_retry_that_cannot_be_judged_is_uncertain_and_ends_its_session(self) -> None:
        call, lost = self.produce(), self.next().lose()
        self.next().answer(409, error="uncertain")
        self.assertRaisesRegex(ayder.UncertainError, "409 uncertain", call.result)
        self.assertNotEqual(self.once().key[0], lost.key[0])

    def test_a_session_that_a_clone_uses_is_replaced_once(self) -> None:
        call, cloned = self.produce(), self.next().answer(409, error="uncertain")
        fresh = self.next().answer()
        self.assertEqual((call.result(), fresh.key[1], fresh.header, fresh.body), ((0, 7), "1", "first", cloned.body))
        call = self.produce()
        reused, last = (self.next().answer(409, error="uncertain") for _ in range(2))
        self.assertRaisesRegex(ayder.ServerError, "409 uncertain", call.result)
        self.assertEqual(reused.key[:2], [fresh.key[0], "2"])
        self.assertEqual(len({one.key[0] for one in (cloned, fresh, last, self.once())}), 4)

    def test_a_cancelled_call_gives_its_session_back(self) -> None:
        async def cancel_two() -> None:
            async with self.connect_async() as client:
                for _ in range(2):
                    call = asyncio.create_task(client.produce("t", "x"))
                    keys.append((await asyncio.to_thread(self.next)).key[:2])
                    call.cancel()
                    await asyncio.wait([call])

        keys: list[list[str]] = []
        asyncio.run(cancel_two())
        self.assertEqual(keys[1], [keys[0][0], "2"])


class RefusalTest(Scripted):
    def test_a_lasting_gateway_error_warns_and_then_ends_a_consumer_as_itself(self) -> None:
        reading, ahead = self.threads.submit(lambda: list(self.client.consume("t", "g"))), [0]
        with patch("ayder._transport.monotonic", lambda: time.monotonic() + ahead[0]), self.assertLogs("ayder", "WARN"):
            self.next().answer(500)
            second, ahead[0] = self.next(), 120
            second.answer(500)
            self.assertRaises(ayder.ServerError, reading.result, 120)


class PoolTest(Scripted):
    def setUp(self) -> None:
        """Leaves three idle connections."""
        self.enterContext(patch.object(BaseHTTPRequestHandler, "protocol_version", "HTTP/1.1"))
        self.enterContext(patch("ayder._http.SPARE_SECONDS_MAX", 600))
        super().setUp()
        self.idle = self.client._calls._transport.routes.given.servers[0]._idle
        self.calls_at_once(3)
        self.assertEqual(len(self.idle), 3)

    def calls_at_once(self, count: int) -> None:
        calls = [self.threads.submit(self.client.request, "GET", "/") for _ in range(count)]
        for asked in [self.next() for _ in calls]:
            asked.response.put(b"HTTP/1.1 200 \r\nContent-Length: 0\r\n\r\n")
        for call in calls:
            call.result()

    def test_spare_connections_are_closed(self) -> None:
        with patch("ayder._http.SPARE_SECONDS_MAX", 0):
            self.calls_at_once(1)
        self.assertEqual(len(self.idle), 1)

    def test_one_dead_connection_drops_the_idle_ones(self) -> None:
        with patch("ayder._http.Connection.read_head", side_effect=TimeoutError):
            self.assertRaises(ayder.UncertainError, self.client.request, "POST", "/")
        self.assertEqual(self.idle, [])
        self.next()


class DeadlineTest(Scripted):
    def failures(self, servers: str, method: str, *args: object) -> list[BaseException]:
        """Returns the error of each client. A machine too slow to get to the server in time is given more."""

        async def awaited(deadline: float) -> None:
            async with ayder.AsyncClient(servers, timeout=600, retry_for=600) as client:
                await getattr(client, method)(*args, deadline=deadline)

        def blocking(deadline: float) -> None:
            with ayder.Client(servers, timeout=600, retry_for=600) as client:
                getattr(client, method)(*args, deadline=deadline)

        def failure(call: Callable[[float], None], deadline: float = 0.02) -> BaseException:
            error = self.threads.submit(call, deadline).exception(timeout=120)
            assert error
            early = "no server was reached" in str(error) or "no connection in time" in str(error)
            return failure(call, deadline * 4) if early and deadline < 20 else error

        return [failure(blocking), failure(lambda deadline: asyncio.run(awaited(deadline)))]

    def test_a_server_that_is_down(self) -> None:
        unheard = self.enterContext(socket.socket())
        unheard.bind(("127.0.0.1", 0))
        calls: dict[str, list[object]] = {
            "produce": ["t", "x"],
            "produce_batch": ["t", ["x"]],
            "atomic": [[]],
            "get": ["n", "k"],
            "put": ["n", "k", "v"],
            "delete": ["n", "k"],
            "create_topic": ["t"],
            "describe_topic": ["t"],
            "check_offset": ["t", 0, 0, "history"],
            "request": ["POST", "/"],
        }
        for method, args in calls.items():
            for error in self.failures(f"127.0.0.1:{unheard.getsockname()[1]}", method, *args):
                self.assertIsInstance(error, ayder.UnavailableError)
                self.assertIn("no server is available before the deadline", str(error))
                self.assertIsInstance(error.__cause__, ConnectionRefusedError)

    def test_a_server_that_is_slow(self) -> None:
        for kind, call in ((ayder.UnavailableError, ("get", "n", "k")), (ayder.UncertainError, ("produce", "t", "x"))):
            for error in self.failures(self.url, *call):
                self.assertIsInstance(error, kind)
                self.assertIn("the server is too slow for the deadline", str(error))
                self.assertIsInstance(error.__cause__, TimeoutError)

    def test_nothing_is_sent_after_it(self) -> None:
        with patch("ayder._http.Server.connect") as connect:
            self.assertRaisesRegex(ayder.UnavailableError, "deadline", self.client.produce, "t", "x", deadline=0)
        connect.assert_not_called()
        self.assertRaisesRegex(TypeError, "seconds", self.client.get, "n", "k", deadline="1s")
        self.assertRaisesRegex(ValueError, "seconds", self.client.get, "n", "k", deadline=float("nan"))

    def test_it_ends_the_search_for_a_leader(self) -> None:
        self.enterContext(patch.multiple("ayder._cluster", PROBE_SECONDS=600, ASK_SECONDS_MAX=600))
        call = self.threads.submit(self.enterContext(ayder.Client([self.url] * 2)).get, "n", "k", deadline=0.02)
        self.assertRaisesRegex(ayder.UnavailableError, "no server was reached", call.result, 120)

    def test_it_ends_the_resolution_of_a_name(self) -> None:
        def hang(*_: object, flags: int = 0, **__: object) -> None:
            if not flags:
                over.wait()
            raise socket.gaierror

        over = threading.Event()
        self.addCleanup(over.set)
        self.enterContext(patch("socket.getaddrinfo", hang))
        call = self.threads.submit(self.client.get, "n", "k", deadline=0.02)
        self.assertRaisesRegex(ayder.UnavailableError, "before the deadline", call.result, 120)


class FormatTest(Scripted):
    def produce(self, value: bytes = b"x") -> Any:
        return self.threads.submit(self.client.produce, "t", value)

    def once(self, value: bytes = b"x") -> Asked:
        call, asked = self.produce(value), self.next().offer()
        call.result()
        return asked

    def test_a_refused_binary_batch_goes_again_as_lines_with_its_key(self) -> None:
        for status, code in (400, "bad_parameter"), (415, "x"), (413, "x"), (400, ""):
            self.client = self.enterContext(ayder.Client(self.url, timeout=120, retry_for=120))
            self.assertEqual(self.once().values, "x")
            call = self.threads.submit(self.client.produce_batch, "t", ["x", "y"])
            asked = [self.next().answer(status, error=code), self.next().offer()]
            call.result()
            self.assertEqual([one.query.get("format") for one in asked], ["batch", None])
            self.assertEqual((asked[1].key, asked[1].values), (asked[0].key, "xy"))
            self.assertEqual(self.once().values, "x")
            with patch("ayder._format.monotonic", lambda: time.monotonic() + 60):
                self.assertIn("format", self.once().query)

    def test_an_uncertain_batch_goes_again_as_lines_unless_those_are_too_large(self) -> None:
        self.once()
        call = self.produce(bytes(100))
        asked = [self.next().lose(), self.next().answer(413, error="body_too_large"), self.next().offer()]
        call.result()
        self.assertEqual([one.query.get("format") for one in asked], ["batch", None, "batch"])
        for retry in asked[1:]:
            self.assertEqual(retry.key, asked[0].key)
            self.assertIn("retry_ms", retry.header or "")

    def test_a_batch_is_lines_by_the_setting_or_without_retries(self) -> None:
        clients = [
            ayder.Client(self.url, timeout=120, plain_text=True),
            ayder.Client(self.url, timeout=120, retry_for=0),
        ]
        with patch.dict("os.environ", AYDER_PLAIN_TEXT="1"):
            clients.append(ayder.Client(self.url, timeout=120))
        self.client._calls._transport.rocket_topics.add("t")
        for client in self.client, *map(self.enterContext, clients):
            self.client = client
            self.assertEqual([self.once().query.get("format") for _ in range(2)], [None, None])

    def test_a_refusal_of_the_message_keeps_the_format(self) -> None:
        self.once()
        for status, code, attempts in (400, "bad_ndjson", 2), (403, "forbidden", 1), (413, "too_large", 1):
            call = self.produce(bytes(100))
            for _ in range(attempts):
                self.next().answer(status, error=code)
            self.assertRaisesRegex(ayder.ServerError, code, call.result, 120)
            self.assertIn("format", self.once().query)

    def test_a_batch_holds_as_many_tiny_messages_as_lines_and_keeps_to_batch_bytes(self) -> None:
        self.once()
        for count, form in (20, None), (2000, "batch"):
            producer = self.client.producer("t", in_flight=1, batch_bytes=count * LINE_BYTES)
            producer.send("a")
            first = self.next()
            for _ in range(count):
                producer.send("a")
            first.offer()
            full = self.next().offer()
            producer.flush(deadline=60)
            self.assertLessEqual(len(full.body), count * LINE_BYTES)
            self.assertEqual(full.query.get("format"), form)

    def test_a_message_counts_as_much_as_its_line(self) -> None:
        for message in (
            encode(None, "k", None, None),
            encode("a", None, None, 1),
            encode("a", None, None, None, 0),
            encode("a", "k", None, 1, 1_700_000_000_123),
            encode("a", None, dict.fromkeys("abcdef", "1"), None),
            encode("", None, {"имя": "", "a-rather-long-name": "12"}, None),
        ):
            line = to_lines(pack([message])) + b"\n"
            with self.subTest(line):
                self.assertEqual(line_sizes([message]), (len(line),))

    def test_a_link_is_slow_only_after_several_slow_transfers(self) -> None:
        def after(*transfers: tuple[int, float, int]) -> bool:
            for size, seconds, beside in transfers:
                now[0] += seconds
                bandwidth.note(size, seconds, beside)
            return bandwidth.is_low

        bandwidth, now = Bandwidth(), [0.0]
        self.enterContext(patch("ayder._compression.monotonic", lambda: now[0]))
        slow, shared, small = (10**6, 0.1, 0), (10**6, 0.1, 10**7), (100, 1, 0)
        self.assertFalse(after(slow, slow, shared, slow, slow, small))
        self.assertTrue(after(slow, shared))
        self.assertFalse(after(*[small] * 30))

    def test_a_slow_link_gets_compressed_what_shrinks(self) -> None:
        self.enterContext(patch.multiple("ayder._compression", LATENCY_SECONDS=-1, SLOW_SECONDS=0))
        values = [bytes(50_000)] * 4 + [bytes(1000), os.urandom(5000), os.urandom(50_000)]
        self.assertEqual([i for i, value in enumerate(values) if len(self.once(value).body) < len(value)], [3])

    def test_an_event_loop_compresses_only_a_sample_itself(self) -> None:
        def shrink(data: bytes, **_: int) -> bytes:
            on_loop[len(data)] = threading.current_thread() is threading.main_thread()
            return b"z"

        on_loop: dict[int, bool] = {}
        with patch("zlib.compress", shrink), patch("ayder._compression._zstd", lambda: None):
            asyncio.run(compress(Asyncio(), bytes(50_000)))
        self.assertEqual(on_loop, {4096: True, 50_000: False})


class ProducerTest(Scripted):
    def begin(self, **options: Any) -> tuple[ayder.Producer, Asked]:
        """Returns a producer whose first batch is under way."""
        producer = self.client.producer("t", **{"in_flight": 1, **options})
        producer.send("a")
        return producer, self.next()

    def test_it_holds_one_batch_more_than_may_be_under_way(self) -> None:
        producer, first = self.begin(batch_bytes=2 * LINE_BYTES, partition=2)
        for value in "bcd":
            producer.send(value, deadline=0)
        self.assertRaisesRegex(ayder.UnavailableError, "not sent", producer.send, "x", deadline=0.01)
        self.assertRaises(ayder.UncertainError, producer.flush, deadline=0)
        waiting = self.threads.submit(producer.send, "e" * 99)
        self.assertTrue(self.asked.empty())
        first.answer()
        second, third = self.next().answer(), self.next().answer()
        waiting.result()
        closing, last = self.threads.submit(producer.close), self.next()
        self.assertFalse(closing.done())
        last.answer()
        closing.result()
        self.assertEqual([one.values for one in (first, second, third, last)], ["a", "bc", "d", "e" * 99])
        self.assertEqual((third.query["partition"], third.key[:2]), ("2", [first.key[0], "3"]))
        self.assertRaises(ayder.ClosedError, producer.send, "f")

    def test_tiny_messages_take_less_memory_than_their_lines_would_as_strings(self) -> None:
        producer, first = self.begin(batch_bytes=200_000)
        count = 0
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        with suppress(ayder.UnavailableError):
            while True:
                producer.send(f"{count:08}", deadline=0)
                count += 1
        self.assertLess(tracemalloc.get_traced_memory()[0] / count, 76)  # Each Python needs more for such a string.
        first.answer()
        self.next().answer()
        self.next().answer()

    def test_a_batch_has_no_more_messages_than_a_server_takes(self) -> None:
        self.enterContext(patch("ayder._window.BATCH_MESSAGES_MAX", 1))
        producer, first = self.begin()
        producer.send("b")
        producer.send("c")
        first.answer()
        self.assertEqual([self.next().answer().values for _ in range(2)], ["b", "c"])

    def send_each(self, producer: ayder.Producer, values: str) -> list[Asked]:
        """Returns a batch for each of the values, which are all under way."""
        asked = []
        for value in values:
            producer.send(value)
            asked.append(self.next())
        return asked

    def test_each_batch_names_the_one_before_and_all_share_one_thread(self) -> None:
        before = set(threading.enumerate())
        producer = self.client.producer("t", in_flight=3)
        a, b, c = self.send_each(producer, "abc")
        self.assertEqual([thread.name for thread in set(threading.enumerate()) - before].count("ayder"), 1)
        self.enterContext(patch("ayder._window.Window._note_round_trip"))  # The test's pauses would slow it.
        submitted = producer.submit("d")
        self.assertRaises(ayder.UncertainError, submitted.result, deadline=0.01)
        self.assertTrue(self.asked.empty())
        c.answer()
        a.answer()
        d = self.next().answer()
        self.assertFalse(submitted.done())
        b.answer()
        self.assertEqual(submitted.result(), (0, 7))
        keys = [one.query["idempotency_key"] for one in (a, b, c)]
        self.assertEqual([one.query.get("after") for one in (a, b, c, d)], [None, *keys])
        self.assertEqual(len({one.key[0] for one in (a, b, c, d)}), 4)

    def test_after_a_failed_attempt_the_oldest_goes_first_and_all_keep_their_keys(self) -> None:
        producer = self.client.producer("t")
        a, b = self.send_each(producer, "ab")
        a.lose()
        again = [self.next().answer(), self.next().answer()]
        producer.flush()
        self.assertEqual([(one.key, one.query.get("after")) for one in again], [(a.key, None), (b.key, None)])
        self.assertRegex(f"{again[0].header} {again[1].header}", r"^retry_ms=\d+ retry_ms=\d+$")

    def test_an_old_server_stops_the_producer_which_hands_its_messages_back(self) -> None:
        failures: list[ayder.Failure] = []
        producer = self.client.producer("t", on_failure=failures.append)
        _, b = self.send_each(producer, "ab")
        b.answer(400, error="unknown_parameter")
        self.assertRaisesRegex(ayder.StoppedError, "needs a server of version 0.8.0 or newer", producer.close)
        self.assertEqual([failure.message.value for failure in failures], [b"a", b"b"])

    def test_behind_a_proxy_that_drops_the_session_batches_go_one_at_a_time(self) -> None:
        producer = self.client.producer("t")
        a, b = self.send_each(producer, "ab")
        b.answer(400, error="bad_parameter")
        a.answer()
        b = self.next()
        producer.send("c")
        self.assertRaises(ayder.UncertainError, producer.flush, deadline=0.02)
        self.assertTrue(self.asked.empty())
        self.assertEqual(
            [(one.values, one.query.get("after")) for one in (b.answer(), self.next().answer())],
            [("b", None), ("c", None)],
        )

    def test_a_rocket_topic_gets_no_key_and_no_second_attempt(self) -> None:
        failures: list[ayder.Failure] = []
        producer, first = self.begin(in_flight=2, on_failure=failures.append)
        first.answer(400, error="needs_sealed")
        plain = self.next()
        producer.send("b")
        plain.lose()
        last = self.next().answer()
        producer.flush()
        self.assertEqual((last.values, last.query.keys() & {"after", "idempotency_key"}), ("b", set()))
        self.assertEqual([(f.message.value, type(f.error)) for f in failures], [(b"a", ayder.UncertainError)])

    def test_a_refused_message_fails_alone_and_its_handler_may_send(self) -> None:
        def on_failure(failure: ayder.Failure) -> None:
            failures.append(failure)
            producer.send("e")
            producer.flush()
            raise KeyError

        failures: list[ayder.Failure] = []
        producer, asked = self.begin(on_failure=on_failure)
        sent = ayder.Message(b"X", key=b"k", headers={"h": b"\xff"}, delay=1.5, ts_ms=1_700_000_000_123)
        b, refused, d = producer.submit("b"), producer.submit(**vars(sent)), producer.submit("d")
        stored = ""
        with self.assertLogs("ayder", "ERROR"):
            while not (stored := stored + asked.answer().values).endswith("e"):
                while "X" in (asked := self.next()).values:
                    asked.answer(413, error="body_too_large")
            producer.close()
        self.assertEqual((stored, b.result(), d.result()), ("abde", (0, 7), (0, 7)))
        with self.assertRaisesRegex(ayder.Failure, "413") as raised:
            refused.result()
        self.assertEqual((failures, raised.exception.message), ([raised.exception], sent))

    def test_an_outage_stops_it_only_if_a_call_fails_and_there_is_no_handler(self) -> None:
        unheard = self.enterContext(socket.socket())
        unheard.bind(("127.0.0.1", 0))
        client = self.enterContext(ayder.Client(f"127.0.0.1:{unheard.getsockname()[1]}", retry_for=0))
        failures: list[ayder.Failure] = []
        handled = client.producer("t", in_flight=1, batch_bytes=1, on_failure=failures.append)
        plain = client.producer("t")
        with patch("ayder._window.OUTAGE_WARN_SECONDS", 0), self.assertLogs("ayder", "WARNING") as logs:
            plain.send("a")
            while not logs.output:
                time.sleep(0.01)
            self.assertIn("keeps its messages", logs.output[0])
            plain.send("b")
            with self.assertRaisesRegex(ayder.UnavailableError, "has stopped: no server is available") as raised:
                plain.flush()
            for value in "cd":
                handled.send(value)
            self.assertRaisesRegex(ayder.UnavailableError, "^the message is not sent", handled.send, "x")
            self.assertRaisesRegex(ayder.UncertainError, "^the messages may", handled.flush)
            self.assertEqual(failures, [])
            self.assertRaises(ayder.StoppedError, handled.close)
            client.close()
        assert isinstance(raised.exception, ayder.StoppedError)
        back = [(f.message.value, type(f.error)) for f in raised.exception.failures + failures]
        self.assertEqual(back, [(value, ayder.NotSentError) for value in (b"a", b"b", b"c", b"d")])

    def test_a_long_outage_leaves_no_doubt_behind_a_batch_that_it_has_refused(self) -> None:
        producer = self.client.producer("t")
        a, _ = self.send_each(producer, "ab")
        with patch("ayder._transport.time", lambda: time.time() + 3600):
            a.answer(503, error="no_leader")
            self.assertEqual([self.next().answer().values for _ in range(2)], ["a", "b"])
            producer.flush()

    def test_a_batch_is_uncertain_once_its_key_may_be_forgotten(self) -> None:
        async def on_failure(failure: ayder.Failure) -> None:
            failures.append(failure)

        async def send() -> None:
            async with self.connect_async() as client, client.producer("t", on_failure=on_failure) as producer:
                for value in "ab":
                    await producer.send(value)
                    asked.append(await asyncio.to_thread(self.next))
                with patch("ayder._transport.time", lambda: time.time() + 3600):
                    asked[0].lose()
                    await producer.flush()

        failures: list[ayder.Failure] = []
        asked: list[Asked] = []
        asyncio.run(send())
        self.assertEqual([type(f.error) for f in failures], [ayder.UncertainError] * 2)
        self.assertTrue(self.asked.empty())

    def test_a_flush_does_not_wait_for_later_messages(self) -> None:
        async def flush() -> None:
            async with self.connect_async() as client, client.producer("t", in_flight=1) as producer:
                await producer.send("a")
                flushing = asyncio.create_task(producer.flush())
                first = await asyncio.to_thread(self.next)
                await producer.send("b")
                await producer.send("c")
                first.answer()
                await flushing
                self.assertEqual((await asyncio.to_thread(self.next)).answer().values, "bc")

        asyncio.run(flush())

    def test_sends_of_tasks_keep_their_order_while_they_wait(self) -> None:
        async def gather() -> None:
            async with (
                self.connect_async() as client,
                client.producer("t", in_flight=1, batch_bytes=LINE_BYTES) as producer,
            ):
                sends = [asyncio.create_task(producer.send(value)) for value in ["a", "large", "b", "x", *"cdefghij"]]
                first = await asyncio.to_thread(self.next)
                sends.pop(3).cancel()
                with self.assertRaisesRegex(ayder.UnavailableError, "not sent"):
                    await producer.send("y", deadline=0)
                values = first.answer().values
                while len(values) < len("alargebcdefghij"):
                    values += (await asyncio.to_thread(self.next)).answer().values
                await asyncio.gather(*sends)
            self.assertEqual(values, "alargebcdefghij")

        asyncio.run(gather())

    def test_a_send_that_interrupts_another_is_counted_for_the_flush(self) -> None:
        class Interrupting(int):
            """The product with this size stands for a signal handler, which sends."""

            def __rmul__(self, other: int) -> int:
                while interruptions:
                    producer.send(interruptions.pop())
                return other * int(self)

        interruptions: list[str] = []
        producer, first = self.begin(batch_bytes=Interrupting(1000))
        producer.send("b")
        interruptions.append("c")
        producer.send("d")
        first.answer()
        self.assertEqual(self.next().answer().values, "bcd")
        producer.flush()
        producer.send("e")
        self.assertRaises(ayder.UncertainError, producer.flush, deadline=0)
        self.next().answer()

    def test_a_close_just_after_the_last_batch_is_no_failure(self) -> None:
        def end_and_close(window: Window, batch: Any) -> None:
            end(window, batch)
            window._transport.io.closed.set()
            closed.set()

        end, closed = Window._end, threading.Event()
        self.enterContext(patch.object(Window, "_end", end_and_close))
        producer, first = self.begin()
        first.answer()
        closed.wait(120)
        producer.flush()

    def test_an_idle_producer_has_no_thread(self) -> None:
        before = set(threading.enumerate())
        producer, first = self.begin()
        (own,) = (thread for thread in set(threading.enumerate()) - before if thread.name == "ayder")
        first.answer()
        own.join(120)
        self.assertFalse(own.is_alive())
        producer.flush(deadline=0)

    def test_a_failure_stops_it_and_reaches_every_call(self) -> None:
        with self.assertLogs("ayder", "ERROR"):
            producer, first = self.begin(batch_bytes=1)
            producer.send("b")
            waiting = self.threads.submit(producer.send, "c")
            first.answer(403, error="forbidden")
            for call in (waiting.result, producer.flush, producer.close):
                self.assertRaisesRegex(ayder.ServerError, "forbidden", call)
            self.client.close()
        self.assertTrue(self.asked.empty())

    def test_a_stop_hands_back_what_is_not_stored(self) -> None:
        for status, kind, errors in (
            (403, ayder.ServerError, [ayder.ServerError, ayder.NotSentError]),
            (500, ayder.UncertainError, [ayder.UncertainError] * 2),
        ):
            with self.assertLogs("ayder", "ERROR"), ayder.Client(self.url, timeout=120) as client:
                producer = client.producer("t")
                self.send_each(producer, "a")[0].answer()
                producer.flush()
                self.send_each(producer, "bc")[0].answer(status, error="no")
                with self.assertRaisesRegex(kind, "^the producer has stopped: .*hands back 2") as raised:
                    producer.flush()
            error = pickle.loads(pickle.dumps(raised.exception))
            self.assertEqual((error.stored, str(error)), (1, str(raised.exception)))
            self.assertEqual(
                [(f.message.value, type(f.error)) for f in error.failures], [*zip([b"b", b"c"], errors, strict=True)]
            )

    def test_the_clients_close_flushes_and_raises_what_nobody_has_heard(self) -> None:
        with self.assertLogs("ayder", "ERROR"):
            producer, first = self.begin()
            producer.send("b")
            closing = self.threads.submit(self.client.close)
            first.answer()
            self.assertEqual(self.next().answer(403, error="forbidden").values, "b")
            self.assertRaisesRegex(ayder.ServerError, "forbidden", closing.result)
        self.assertRaises(ayder.ClosedError, self.client.producer("t").send, "c")

    def test_a_shutdown_has_one_deadline_and_hands_the_rest_back(self) -> None:
        failures: list[ayder.Failure] = []
        client = ayder.Client(self.url, timeout=600, retry_for=600, shutdown_timeout=300)
        for value in "ab":
            self.send_each(client.producer("t", on_failure=failures.append), value)
        with self.assertLogs("ayder", "ERROR"), patch("ayder._calls.monotonic", lambda: time.monotonic() - 300):
            self.assertRaises(ayder.StoppedError, self.threads.submit(client.close).result, 120)
        self.assertEqual([type(f.error) for f in failures], [ayder.UncertainError] * 2)

    def test_a_shutdown_late_in_an_outage_gets_the_whole_retry_time(self) -> None:
        failures: list[ayder.Failure] = []
        _, first = self.begin(on_failure=failures.append)
        with patch("ayder._window.monotonic", lambda: time.monotonic() - 120):
            first.answer(503, error="starting")
            second = self.next()
        closing = self.threads.submit(self.client.close)
        while not self.client._calls._transport.closing.is_set:
            time.sleep(0.001)
        second.answer(503, error="starting")
        self.next().answer()
        closing.result(60)
        self.assertEqual(failures, [])

    def test_the_end_of_a_burst_waits_for_no_response(self) -> None:
        for batch in self.send_each(self.client.producer("t", batch_bytes=LINE_BYTES + 1), "abcd"):
            batch.answer()

    def test_the_end_of_a_burst_waits_for_no_question_about_the_quota(self) -> None:
        producer = self.client.producer("t", batch_bytes=LINE_BYTES + 1)
        a, b = self.send_each(producer, "ab")
        a.answer(durable=True)
        while producer._sender._producing.window.stored == 0:
            time.sleep(0.001)
        [c] = self.send_each(producer, "c")
        b.answer()
        self.assertEqual(c.answer().values, "c")

    def test_a_stalled_pipeline_is_called_back(self) -> None:
        producer = self.client.producer("t", batch_bytes=LINE_BYTES)
        a, b, *_ = self.send_each(producer, "abcde")
        with patch("ayder._pipelining.Pipelining.stall_after", 0):
            a.answer()
            window = producer._sender._producing.window
            while len(window._under_way()) > 1:
                time.sleep(0.001)
        b.answer()
        self.assertEqual(sorted(self.next().answer().values for _ in range(3)), [*"cde"])

    def test_a_block_that_fails_is_flushed_and_keeps_its_exception(self) -> None:
        with self.assertLogs("ayder", "ERROR"):
            producer, first = self.begin()
            with self.assertRaises(KeyError), producer:
                first.answer(403)
                raise KeyError
            self.client.close()

    def test_an_event_loop_that_ends_stops_it_aloud(self) -> None:
        async def send(producer: ayder.AsyncProducer) -> None:
            await producer.send("a")
            await asyncio.to_thread(self.next)

        cancelled, suspended = (self.connect_async().producer("t") for _ in range(2))
        with self.assertLogs("ayder", "ERROR") as logs, asyncio.Runner() as stopped:
            asyncio.run(send(cancelled))
            stopped.run(send(suspended))
            for producer in (cancelled, suspended):
                self.assertRaisesRegex(ayder.UncertainError, "flushed", asyncio.run, producer.flush())
        self.assertEqual(len(logs.output), 2)

    def test_a_task_that_is_cancelled_before_it_has_begun_stops_it_aloud(self) -> None:
        async def cancel() -> None:
            async with self.connect_async().producer("t") as producer:
                await producer.send("a")
                for task in asyncio.all_tasks() - {asyncio.current_task()}:
                    task.cancel()

        with self.assertLogs("ayder", "ERROR"):
            self.assertRaisesRegex(ayder.ClosedError, "cancelled", asyncio.run, cancel())

    def test_it_sends_by_itself_when_no_thread_can_be_started(self) -> None:
        answered = self.threads.submit(lambda: self.next().answer())
        with patch("ayder._io.Threads.start", side_effect=RuntimeError), self.client.producer("t") as producer:
            producer.send("a")
        self.assertEqual(answered.result().values, "a")

    def test_its_thread_calls_the_handler_when_no_other_can_be_started(self) -> None:
        failures = SimpleQueue[ayder.Failure]()
        _, first = self.begin(on_failure=failures.put)
        with patch("ayder._io.Threads.start", side_effect=RuntimeError):
            first.answer(403)
            self.assertEqual(failures.get(timeout=120).message.value, b"a")

    def test_a_log_handler_may_wait_for_it_during_a_retry(self) -> None:
        class Ship(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                producer.send("c")

        producer, first = self.begin(batch_bytes=1)
        producer.send("b")
        with self.assertLogs("ayder", "INFO"):
            logging.getLogger("ayder").addHandler(Ship())
            first.lose()
            self.assertEqual([self.next().answer().values for _ in range(3)], [*"abc"])

    def test_mistakes_fail_at_once_and_do_not_stop_it(self) -> None:
        self.assertRaisesRegex(ValueError, "empty", self.client.producer, "")
        self.assertRaisesRegex(ValueError, "in_flight", self.client.producer, "t", in_flight=0)
        self.assertRaisesRegex(TypeError, "on_failure", self.client.producer, "t", on_failure=[])
        with self.client.producer("t") as producer:
            self.assertRaisesRegex(TypeError, "a value must", producer.send, 7)

"""Runs against scripted servers, for responses that a healthy Ayder does not give. frameworks_test.go starts it."""

import asyncio
import io
import json
import logging
import socket
import struct
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import redirect_stderr, suppress
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import cycle, islice, takewhile
from queue import SimpleQueue
from typing import Any, NamedTuple
from unittest.mock import patch
from urllib.parse import parse_qsl

import ayder

Script = Callable[[str], bytes | None]  # It answers the head of a request. Then the connection is closed.
JOINED = {"generation": 1, "heartbeat_ms": 60000}
JOB = {"partition": 0, "offset": 0, "ts_ms": 1, "attempt": 1, "receipt": "r", "id": "i"}
OLD_SERVER = "needs a server of version 0.8.0 or newer"


def is_ack(head: str) -> bool:
    return "/ack?" in head or "&ack=" in head


def response(status: int, body: object) -> bytes:
    return b"HTTP/1.1 %d \r\nConnection: close\r\n\r\n%s" % (status, json.dumps(body).encode())


def page(value: str) -> bytes:
    place = {"topic": "t", "partition": 0}
    messages = [{**place, "offset": 0, "ts_ms": 1, "value": value}]
    ends = [{**place, "next_offset": 1}]
    return response(200, {**JOINED, "messages": messages, "partitions": ends, "revoked": [], "truncated": False})


class WireTest(unittest.TestCase):
    def setUp(self) -> None:
        self.heads: list[str] = []

    def listen(self, script: Script, reads_body: bool = True) -> str:
        def serve() -> None:
            with suppress(OSError):
                while True:
                    with listener.accept()[0] as conn, suppress(ConnectionError), conn.makefile("rb") as request:
                        head = b"".join(takewhile(lambda line: line != b"\r\n", request)).decode()
                        if reads_body:
                            request.read(int(head.rpartition("Content-Length:")[2] or 0))
                        self.heads.append(head)
                        conn.sendall(script(head) or b"")

        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        threading.Thread(target=serve, daemon=True).start()
        return f"http://127.0.0.1:{listener.getsockname()[1]}"

    def connect(self, script: Script, path: str = "", reads_body: bool = True) -> ayder.Client:
        return self.enterContext(ayder.Client(self.listen(script, reads_body) + path, timeout=120, retry_for=0))

    def test_every_way_to_end_a_body(self) -> None:
        for raw in (
            b"HTTP/1.0 200 OK\r\n\r\n[1, 2]",
            b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length:6\r\n\r\n[1, 2]",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\n[1\r\n4\r\n, 2]\r\n0\r\nA: b\r\n\r\n",
        ):
            for size in (1, 1000):
                with patch("ayder._http.READ_BYTES", size):
                    self.assertEqual(self.connect(lambda _: raw).request("GET", "/"), [1, 2])  # noqa: B023
        long = b'HTTP/1.1 200 OK\r\nContent-Length: 300002\r\n\r\n"%s"' % (b"abc" * 100000)
        self.assertEqual(self.connect(lambda _: long).request("GET", "/"), "abc" * 100000)
        client = self.connect(lambda _: b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n")
        self.assertIsNone(client.request("HEAD", "/"))

    def test_a_broken_response_leaves_a_write_uncertain(self) -> None:
        for raw in (
            b"",
            b"SSH-2.0\r\n\r\n",
            b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n1",
            b"HTTP/1.1 200 OK\r\nContent-Length: 99999\r\n\r\n1",
            b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n1",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n1\r\n",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
        ):
            self.assertRaises(ayder.UncertainError, self.connect(lambda _: raw).request, "POST", "/")  # noqa: B023

    def test_a_write_that_has_not_left_whole_is_not_uncertain(self) -> None:
        huge = bytes(32 << 20)
        self.assertRaises(ayder.UnavailableError, self.connect(lambda _: None, reads_body=False).put, "n", "k", huge)
        client = self.connect(lambda _: b"HTTP/1.1 413 \r\nContent-Length: 0\r\n\r\n", reads_body=False)
        self.assertRaisesRegex(ayder.ServerError, "413", client.put, "n", "k", huge)
        with patch("socket.socket", side_effect=OSError(24, "Too many open files")):
            self.assertRaisesRegex(ayder.UnavailableError, "open files", client.put, "n", "k", "v")

    def accepting(self, valid: list[str]) -> str:
        return self.listen(lambda head: response(200 if f"Bearer {valid[0]}\r" in head else 401, {}))

    def tokens_sent(self) -> str:
        heads, self.heads = self.heads, []
        return " ".join(head.partition("Bearer ")[2].split()[0] for head in heads)

    def test_a_refused_token_is_replaced_once(self) -> None:
        valid, given = ["a"], iter(["a\n", "b", "b", "x", "y"])
        client = self.enterContext(ayder.Client(self.accepting(valid), token=given.__next__, timeout=120, retry_for=0))
        for valid[0] in "aab":
            client.request("POST", "/")
        self.assertEqual(self.tokens_sent(), "a a a b")
        valid[0] = "c"
        for sent in ("b", "b x"):
            self.assertRaisesRegex(ayder.ServerError, "401", client.request, "POST", "/")
            self.assertEqual(self.tokens_sent(), sent)

    def test_a_token_function_that_fails_or_hangs(self) -> None:
        valid, given = ["a"], SimpleQueue[str]()
        self.addCleanup(given.put, "late")
        client = self.enterContext(ayder.Client(self.accepting(valid), token=given.get, timeout=120, retry_for=0))
        given.put("")
        self.assertRaisesRegex(ayder.UnavailableError, "^cannot get a token.*empty", client.request, "POST", "/")
        given.put("a")
        client.request("POST", "/")
        with patch("ayder._tokens.TOKEN_SECONDS", 0), self.assertLogs("ayder") as logs:
            client.request("POST", "/")  # The function hangs.
            given.put("")
            while not logs.output:
                time.sleep(0.01)
        self.assertRegex(logs.output[0], "going on with the last token")
        self.assertEqual(self.tokens_sent(), "a a")
        waiting = self.enterContext(ayder.Client(self.accepting(valid), token=given.get, timeout=120))
        self.assertRaises(ayder.UnavailableError, waiting.request, "POST", "/", deadline=0.01)
        given.put("late")

    def test_a_token_function_may_be_async_and_is_retried(self) -> None:
        given = iter(["", "a", "", "b"])

        async def token() -> str:
            return next(given)

        async def main() -> None:
            async with ayder.AsyncClient(self.accepting(["b"]), token=token, timeout=120, retry_for=120) as client:
                await client.request("POST", "/")

        asyncio.run(main())
        self.assertEqual(self.tokens_sent(), "a b")
        self.assertRaises(TypeError, ayder.Client, "localhost", token=token)

    def test_the_path_of_a_url_is_kept(self) -> None:
        self.connect(lambda _: response(200, {"cas": 1}), path="/ayder/").put("n", "k", "v")
        self.assertRegex(self.heads[0], "^PUT /ayder/kv/n/k ")

    def test_a_url_that_has_not_named_its_cluster_gets_no_call(self) -> None:
        follower = self.listen(lambda head: response(503 if "/leader" in head else 200, {"cluster": "a"}))
        stranger = self.listen(lambda head: None if "/routes" in head else response(200, {"cluster": "other"}))
        routes = {
            "routes": [{"prefix": "n", "cluster": "a"}],
            "clusters": [{"name": "a", "urls": [stranger, follower]}],
        }
        client = self.connect(lambda _: response(200, routes).replace(b"\r\n", b"\r\nAyder-Cluster: a\r\n", 1))
        while (answer := client.request("GET", "/kv/n/k")) == routes:
            pass
        self.assertEqual(answer, {"cluster": "a"})

    def test_a_run_to_the_end_commits_past_deleted_messages(self) -> None:
        """Partition 1 is that of another member, which waits for this one in the same way."""

        def answer(head: str) -> bytes:
            if sum("/poll" in earlier for earlier in self.heads) > 3:
                return response(400, {"error": "waits_for_ever"})
            lag = 0 if any("/commit" in earlier for earlier in self.heads) else 2
            own = {"topic": "t", "partition": 0, "next_offset": 3, "lag": lag}
            partitions = [own, {**own, "partition": 1}] if "whole_topics" in head else [own]
            rest = {"messages": [], "revoked": [], "truncated": False}
            return response(200, {**JOINED, "partitions": partitions, **rest})

        self.assertEqual(list(self.connect(answer).consume("t", "g", until_end=True, auto_commit=False)), [])

    def test_a_run_to_the_end_refuses_a_description_that_is_cut_short(self) -> None:
        client = self.connect(lambda _: response(200, {**JOINED, "partitions": [], "truncated": True}))
        self.assertRaisesRegex(ayder.AyderError, "too many partitions", list, client.consume("t", "g", until_end=True))

    def test_a_rate_limit_only_slows_a_worker(self) -> None:
        limited = response(429, {"error": "rate_limited"})
        job, none = response(200, {"messages": [JOB]}), response(200, {"messages": []})
        answers = [limited, job, limited, none, response(403, {})]
        client = self.connect(lambda _: answers.pop(0))
        self.assertRaisesRegex(ayder.ServerError, "403", client.work, "t", "g", lambda _: None)
        self.assertEqual(sum(map(is_ack, self.heads)), 2)

    def test_a_worker_acknowledges_with_its_next_take(self) -> None:
        job = response(200, {"messages": [JOB]})
        answers = [job, job, response(200, {"messages": []}), response(403, {})]
        client = self.connect(lambda _: answers.pop(0))
        self.assertRaisesRegex(ayder.ServerError, "403", client.work, "t", "g", lambda _: None)
        self.assertEqual([i for i, head in enumerate(self.heads) if "&ack=r&linger_ms=100" in head], [1, 2])

    def test_a_worker_warns_of_a_limit_without_flooding(self) -> None:
        def warnings_at(limit: str) -> list[str]:
            job, none = (response(200, {"messages": jobs, "limited": limit}) for jobs in ([JOB], []))
            answers = [job, none, none, none, none, response(403, {})]  # The second is for the acknowledgement.
            client = self.connect(lambda _: answers.pop(0))
            with self.assertLogs("ayder", "WARNING") as logs:
                self.assertRaisesRegex(ayder.ServerError, "403", client.work, "t", "g", lambda _: None)
            return [record.getMessage() for record in logs.records]

        full = "the queue group g of t has reached its limit job_memory, so jobs may be held back"
        self.assertEqual(warnings_at("job_memory"), [full])
        with patch("ayder._queue.WARN_SECONDS", 0):
            self.assertEqual(warnings_at("job_memory"), [full] * 3)
            self.assertEqual(warnings_at("max_in_flight"), [full.replace("job_memory", "max_in_flight")])
            self.assertEqual(warnings_at("paused"), ["the queue group g of t is paused, so jobs may be held back"])

    def test_a_verdict_that_is_not_heard_is_logged(self) -> None:
        client = self.connect(lambda head: None if is_ack(head) else response(200, {"messages": [JOB]}))
        with self.assertLogs("ayder", "WARNING") as logs:
            self.assertRaises(ayder.UnavailableError, client.work, "t", "g", lambda _: None)
        self.assertIn("t/0/0 may run again", logs.output[0])

    def test_a_lease_is_renewed_until_its_verdict_is_heard(self) -> None:
        def limited(head: str) -> bytes:
            if "/take" in head and not is_ack(head):
                return response(200, {"messages": [JOB]}) if len(self.heads) == 1 else response(403, {})
            renewed = "/extend" in "".join(self.heads).partition("&ack=")[2]
            return response(200, {"messages": []}) if renewed else response(429, {"error": "rate_limited"})

        client = self.connect(limited)
        self.assertRaisesRegex(ayder.ServerError, "403", client.work, "t", "g", lambda _: None, lease=0.1)

    def test_a_log_handlers_failure_is_not_that_of_the_call(self) -> None:
        class Ship(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                client.produce("log", record.getMessage())

        answers = [None, response(403, {}), response(200, {"partition": 0, "first_offset": 7})]
        client = self.enterContext(ayder.Client(self.listen(lambda _: answers.pop(0)), timeout=120, retry_for=120))
        with self.assertLogs("ayder", "INFO"), redirect_stderr(io.StringIO()) as stderr:
            logging.getLogger("ayder").addHandler(Ship())
            self.assertEqual(client.produce("t", "x").offset, 7)
        self.assertIn("403", stderr.getvalue())

    def test_a_lease_is_renewed_when_no_thread_can_be_started(self) -> None:
        def handler(_: ayder.Job) -> None:
            with patch("threading.Thread.start", side_effect=RuntimeError):
                for _beat in range(2):  # The first may have had its thread already.
                    renewed.clear()
                    renewed.wait()

        def script(head: str) -> bytes:
            if "/extend" in head:
                renewed.set()
            return response(403, {}) if is_ack(head) else response(200, {"messages": [JOB]})

        renewed = threading.Event()
        with self.assertLogs("ayder", "WARNING"):
            self.assertRaisesRegex(ayder.ServerError, "403", self.connect(script).work, "t", "g", handler, lease=0.1)

    def test_ctrl_c_during_a_workers_start_leaves_no_job_running(self) -> None:
        def start_slowly(thread: threading.Thread) -> None:
            start(thread)
            if threading.current_thread() is threading.main_thread():
                running.wait(0.3)  # On a busy machine, the new thread can get far before its starter goes on.
                raise KeyboardInterrupt

        def handler(_: ayder.Job) -> None:
            running.set()
            returned.wait(1)

        start, running, returned = threading.Thread.start, threading.Event(), threading.Event()
        client = self.connect(lambda _: response(200, {"messages": [JOB]}))
        self.addCleanup(returned.set)
        with patch("threading.Thread.start", start_slowly):
            self.assertRaises(KeyboardInterrupt, client.work, "t", "g", handler)
        self.assertEqual(sum(map(is_ack, self.heads)), int(running.is_set()))

    def test_the_handlers_of_two_workers_may_both_close_the_client(self) -> None:
        def handler(_: ayder.Job) -> None:
            both.wait()
            client.close()

        both, client = threading.Barrier(2), self.connect(lambda _: response(200, {"messages": [JOB]}))
        with patch("ayder._calls.PROBE_SECONDS", 0), ThreadPoolExecutor() as threads:
            list(threads.map(lambda topic: client.work(topic, "g", handler), "ab"))
        self.assertEqual(sum(map(is_ack, self.heads)), 2)

    def test_heartbeats_outlast_a_page_that_is_not_json(self) -> None:
        def script(head: str) -> bytes:
            if "/heartbeat" in head and busy.is_set():
                beats.release()
                return b"HTTP/1.0 200 OK\r\n\r\n" + next(bodies)
            return page("a") if "/poll" in head else response(200, JOINED)

        bodies = cycle([b"<h1>Back soon</h1>", b"", b"{}"])
        busy, beats = threading.Event(), threading.Semaphore(0)
        with self.connect(script).consume("t", "g", session=0.2) as records:
            next(records)
            busy.set()
            for _ in range(4):
                self.assertTrue(beats.acquire(timeout=30))

    def test_a_job_that_has_acknowledged_itself_is_not_said_to_run_again(self) -> None:
        def handler(job: ayder.Job) -> None:
            client.atomic([ayder.op.ack(job)])
            self.enterContext(patch("ayder._queue.monotonic", lambda: time.monotonic() + 900))

        done, stale = {"batch_id": 1, "duplicate": False}, {"error": "stale_receipt"}
        answers = [response(200, {"messages": [JOB]}), response(200, done), response(409, stale), response(403, {})]
        client = self.connect(lambda _: answers.pop(0))
        with self.assertNoLogs("ayder", "WARNING"):
            self.assertRaisesRegex(ayder.ServerError, "403", client.work, "t", "g", handler, lease=600)

    def test_a_lease_is_renewed_after_an_atomic_write_that_was_a_duplicate(self) -> None:
        def handler(job: ayder.Job) -> None:
            client.atomic([ayder.op.ack(job)], idempotency_key="of another job")
            renewals.extend(renewed.acquire(timeout=10) for _ in range(2))

        def script(head: str) -> bytes:
            if "/extend" in head:
                renewed.release()
            done = {"messages": [JOB], "batch_id": 1, "duplicate": True}
            return response(403, {}) if is_ack(head) else response(200, done)

        renewals: list[bool] = []
        renewed, client = threading.Semaphore(0), self.connect(script)
        with self.assertLogs("ayder", "WARNING"):
            self.assertRaisesRegex(ayder.ServerError, "403", client.work, "t", "g", handler, lease=0.1)
        self.assertEqual(renewals, [True, True])

    def test_the_refusal_of_an_old_server_is_explained(self) -> None:
        def read(client: ayder.Client) -> object:
            return list(client.consume("t", "g", session=300))

        def old(refuses: str, code: str, head: str) -> bytes:
            if refuses in head:
                return refused(400, code)
            return page("a") if "/poll" in head else response(200, {**JOINED, "messages": [JOB]})

        cases: list[tuple[str, str, Callable[[ayder.Client], object]]] = [
            ("/join", "unknown_field", read),
            ("after=start", "unknown_parameter", read),
            ("POST /broker/groups/g/poll", "method_not_allowed", read),
            ("linger_ms", "unknown_parameter", read),
            ("/commit", "unknown_field", read),
            ("ack=", "unknown_parameter", lambda client: client.work("t", "g", lambda _: None)),
            ("history=", "unknown_parameter", lambda client: client.check_offset("t", 0, 1, "h")),
        ]
        for refuses, code, call in cases:
            with self.subTest(refuses), patch("ayder._errors._logger"):
                with self.assertRaisesRegex(ayder.AyderError, OLD_SERVER) as raised:
                    call(self.connect(partial(old, refuses, code)))
                self.assertIn(code, str(raised.exception.__cause__))
        client = self.connect(lambda _: refused(400, "unknown_parameter"))
        self.assertRaises(ayder.ServerError, client.request, "GET", "/?mistyped=1")

    def test_a_job_of_an_old_server_goes_back(self) -> None:
        job, handled = {name: value for name, value in JOB.items() if name != "id"}, list[ayder.Job]()
        client = self.connect(lambda _: response(200, {"messages": [job]}))
        self.assertRaisesRegex(ayder.AyderError, OLD_SERVER, client.work, "t", "g", handled.append)
        self.assertEqual((handled, len(self.heads), "/release" in self.heads[1]), ([], 2, True))


class Asked(NamedTuple):
    query: dict[str, str]
    offsets: list[int]
    answer: Callable[[bytes], None]


def binary(offsets: list[int], end: int, **fields: object) -> bytes:
    """Returns a page of partition 0, whose values are all x."""
    rest = {**JOINED, "partitions": [{"topic": "t", "partition": 0, "count": len(offsets), "next_offset": end}]}
    table = b"".join(struct.pack("<QQIIII", offset, 1, 0, 1, 0, 0) for offset in offsets)
    body = struct.pack("<II", len(offsets), len(offsets)) + b"x" * len(offsets) + table
    head = b"HTTP/1.0 200 OK\r\nContent-Type: application/vnd.ayder.page\r\n\r\n"
    return head + body + json.dumps(rest | {"truncated": False} | fields).encode()


class Unfinished(bytes):
    """A piece of a response that goes on."""


STREAM = b"HTTP/1.0 200 OK\r\nContent-Type: application/vnd.ayder.pages\r\n\r\n"


def frame(sent_ms: int, whole: bytes) -> bytes:
    body = whole.partition(b"\r\n\r\n")[2]
    return struct.pack("<II", len(body), sent_ms) + body


def refused(status: int, code: str) -> bytes:
    return response(status, {"error": code})


class MemberTest(unittest.TestCase):
    """The test answers each poll and commit by itself, while the member's loop runs on another thread."""

    def setUp(self) -> None:
        asked = self.asked = {"poll": SimpleQueue[Asked](), "commit": SimpleQueue[Asked]()}
        unanswered: list[SimpleQueue[bytes]] = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                path, _, query = self.path.partition("?")
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "{}")
                unanswered.append(answer := SimpleQueue[bytes]())
                if queue := asked.get(path.rpartition("/")[2]):
                    queue.put(Asked(dict(parse_qsl(query)), [o["offset"] for o in body.get("offsets", ())], answer.put))
                else:
                    answer.put(response(200, JOINED))
                with suppress(ConnectionError):
                    while isinstance(piece := answer.get(), Unfinished):
                        self.wfile.write(piece)
                    self.wfile.write(piece)

            do_GET = do_POST  # noqa: N815

        def end() -> None:
            asked.clear()  # The last commit succeeds.
            self.client.close()
            for answer in unanswered:
                answer.put(b"")

        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        self.enterContext(patch("ayder._committer.COMMIT_SECONDS", 0.001))
        self.enterContext(patch("ayder._feed.STALE_SECONDS", 600))
        self.threads = self.enterContext(ThreadPoolExecutor())
        self.client = ayder.Client(f"127.0.0.1:{server.server_port}", timeout=120, retry_for=0)
        self.addCleanup(end)

    def take(self, items: Any, count: int) -> Any:
        return self.threads.submit(lambda: list(islice(iter(partial(next, items, None), None), count)))

    def expect(self, verb: str, offsets: list[int], **query: str | None) -> Asked:
        asked = self.asked[verb].get(timeout=120)
        self.assertEqual((asked.offsets, {name: asked.query.get(name) for name in query}), (offsets, query))
        return asked

    def test_a_series_is_fetched_ahead_and_begun_again_behind_what_was_read(self) -> None:
        records = self.client.consume("t", "g", session=300, auto_commit=False)
        first = self.take(records, 1)
        self.expect("poll", [], after="start").answer(binary([0, 1], 2, page="a", truncated=True))
        first.result()
        self.expect("poll", [], after="a").answer(refused(409, "page_unknown"))
        rest = self.take(records, 2)
        self.expect("poll", [2], after="start").answer(binary([2], 3, page="b"))
        self.assertEqual([r.offset for r in rest.result()], [1, 2])

    def test_a_partition_is_handed_over_only_after_a_commit_that_does_not_linger(self) -> None:
        self.enterContext(patch("ayder._committer.COMMIT_SECONDS", 600))
        self.take(self.client.consume("t", "g", session=300), 9)
        revoked = [{"topic": "t", "partition": 1}]
        self.expect("poll", []).answer(binary([0], 1, page="z"))
        self.expect("poll", []).answer(binary([1, 2], 3, page="a", truncated=True, generation=2, revoked=revoked))
        self.expect("commit", [1], linger_ms=None).answer(response(200, {}))
        self.expect("poll", [], after="start", generation="2")

    def test_a_failed_commit_ends_a_poll_that_waits(self) -> None:
        loop = self.take(self.client.consume("t", "g", session=300), 9)
        self.expect("poll", []).answer(binary([0], 1, page="a"))
        self.expect("poll", [], after="a")
        self.expect("commit", [1], linger_ms="100").answer(refused(403, "forbidden"))
        self.expect("commit", [1], linger_ms=None).answer(response(200, {}))  # It tries again as it leaves.
        self.assertRaisesRegex(ayder.ServerError, "forbidden", loop.result)

    def test_a_commit_that_was_overtaken_has_not_failed(self) -> None:
        records = self.client.consume("t", "g", session=300)
        self.take(records, 9)
        self.expect("poll", []).answer(binary([0], 1, page="a"))
        waiting, overtaken = self.expect("poll", []), self.expect("commit", [1], linger_ms="100")
        own = self.threads.submit(records.commit)
        self.expect("commit", [1], linger_ms=None).answer(response(200, {}))
        own.result()
        waiting.answer(binary([1], 2, page="b"))
        self.expect("poll", [], after="b")
        with self.assertNoLogs("ayder", "WARNING"):
            overtaken.answer(refused(409, "fenced"))
            self.expect("commit", [2], linger_ms="100").answer(response(200, {}))

    def test_the_end_of_a_page_is_committed_once_and_only_after_its_messages(self) -> None:
        batches = self.client.batches("t", "g", 1, session=300)
        self.take(batches, 9)
        self.expect("poll", []).answer(binary([0, 3], 7, page="a"))
        self.expect("commit", [1]).answer(response(200, {}))
        waiting = self.expect("poll", [], after="a")
        self.expect("commit", [7], linger_ms=None).answer(response(200, {}))
        waiting.answer(binary([], 7, page="b"))
        self.expect("poll", [], after="b").answer(binary([], 9, page="c"))
        self.expect("commit", [9]).answer(response(200, {}))

    def stream(self, items: Any) -> Asked:
        """Returns the first request for a stream."""
        self.loop = self.take(items, 2)
        self.expect("poll", [], stream_ms=None).answer(binary([], 0, page="a"))
        return self.expect("poll", [], after="a", stream_ms="100")

    def test_pages_of_a_stream_are_yielded_as_they_come_and_a_broken_one_just_ends(self) -> None:
        self.enterContext(patch("ayder._feed.LATE_SECONDS", 600))
        records = self.client.consume("t", "g", session=300, auto_commit=False)
        asked = self.stream(records)
        body = STREAM + frame(0, binary([0], 1, page="b")) + frame(60, binary([1], 2, page="c"))
        for start in range(0, len(body), 50):
            asked.answer(Unfinished(body[start : start + 50]))
        self.assertEqual([r.offset for r in self.loop.result()], [0, 1])
        self.take(records, 1)
        asked.answer(frame(70, binary([2], 3, page="d"))[:-1])
        self.expect("poll", [], after="c", stream_ms="400")

    def test_a_stream_that_comes_all_at_once_is_followed_by_polls(self) -> None:
        asked = self.stream(self.client.consume("t", "g", session=300, auto_commit=False))
        asked.answer(STREAM + frame(0, binary([], 0, page="b")) + frame(900_000, binary([], 0, page="c")))
        self.expect("poll", [], after="c", stream_ms=None)

    def test_a_batch_is_due_in_the_middle_of_a_stream(self) -> None:
        asked = self.stream(self.client.batches("t", "g", 9, 0.01, session=300))
        for offset in (0, 1):
            asked.answer(Unfinished(STREAM * (1 - offset) + frame(0, binary([offset], offset + 1, page="b"))))
            if not offset:
                self.expect("commit", [1]).answer(response(200, {}))
        self.assertEqual([len(batch) for batch in self.loop.result()], [1, 1])

    def test_the_rest_of_a_stale_page_is_read_again_at_the_programs_pace(self) -> None:
        self.enterContext(patch("ayder._feed.STALE_SECONDS", 0))
        self.enterContext(patch("ayder._pace.PACE_SECONDS", 1e-9))
        self.take(self.client.consume("t", "g", session=300, auto_commit=False), 9)
        self.expect("poll", [], limit="1000").answer(binary([0, 1, 2], 3))
        self.expect("poll", [1], after="start", limit="1")

    def test_a_page_that_is_cut_short_yields_nothing(self) -> None:
        for kept in (2, 20):
            loop = self.take(self.client.consume("t", "g", session=300), 9)
            head, gap, body = binary([0], 1).partition(b"\r\n\r\n")
            self.expect("poll", []).answer(head + gap + body[:kept])
            self.expect("poll", []).answer(page("a")[:-1])  # Its retry in JSON fails too.
            self.assertRaises(ValueError, loop.result)

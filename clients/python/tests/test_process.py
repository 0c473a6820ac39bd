"""The blocking client in whole programs: on threads, in handlers, and at the exit. frameworks_test.go starts it."""

import os
import subprocess
import sys
import unittest
from textwrap import dedent

import ayder

SERVER = os.environ["AYDER_SERVER"]
PRELUDE = f"""
import atexit, logging, os, signal, threading, ayder
def connect(): return ayder.Client({SERVER!r}, token="dev", timeout=120)
"""


class ProcessTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(ayder.Client(SERVER, token="dev", timeout=120))

    def output(self, program: str) -> list[str]:
        done = subprocess.run(
            [sys.executable, "-W", "error", "-c", PRELUDE + dedent(program)],
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout.split()

    def rest(self, topic: str) -> list[str]:
        self.assertEqual(self.client.request("GET", f"/broker/groups/{topic}")["members"], [])
        return [record.text for record in self.client.consume(topic, topic, until_end=True)]

    def test_a_worker_outlives_the_main_thread_and_its_log_is_produced(self) -> None:
        self.client.produce("threaded", "a")
        self.client.request("PUT", "/broker/queues/threaded/g", {"backoff_ms": 1})
        self.output("""
            class Ship(logging.Handler):
                def emit(self, record): client.produce("log", record.getMessage())
            def handle(job):
                threading.main_thread().join()
                if job.attempt == 1: raise ValueError
                client.close()
            client = connect()
            logging.getLogger().addHandler(Ship())
            threading.Thread(target=client.work, args=("threaded", "g", handle)).start()
        """)
        self.assertEqual(self.client.request("GET", "/broker/queues/threaded/g")["totals"]["acked"], 1)
        self.assertIn("has failed in attempt 1", next(self.client.follow("log")).text)

    def test_a_log_handler_that_fails_does_not_feed_itself(self) -> None:
        shipped = self.output("""
            import socket
            class Ship(logging.Handler):
                def emit(self, record): print(client.produce("retries", "x", partition=0).offset)
            def flaky(*args):
                if failures: raise failures.pop()
                return real(*args)
            client, failures = connect(), [OSError("no")] * 3
            real, socket.socket = socket.socket, flaky
            logging.basicConfig(level=logging.INFO, handlers=[Ship()])
            client.get("n", "k")
        """)
        self.assertEqual(shipped, ["0"])

    def test_a_dropped_client_keeps_no_file_and_no_thread(self) -> None:
        before, after, threads = self.output("""
            import gc
            gc.disable()
            print(len(os.listdir("/dev/fd")))
            for _ in range(5): connect().produce("dropped", "x")
            print(len(os.listdir("/dev/fd")), threading.active_count())
        """)
        self.assertEqual((after, threads), (before, "1"))

    def test_at_the_exit_a_consumer_leaves_and_calls_still_work(self) -> None:
        self.client.produce_batch("exit", ["a", "b"], partition=0)
        self.output("""
            client = connect()
            atexit.register(client.produce, "exit", "c", partition=0)
            records = client.consume("exit", "exit", session=300)
            next(records), next(records)
        """)
        self.assertEqual(self.rest("exit"), ["b", "c"])

    def test_a_signal_handler_may_close_the_client(self) -> None:
        self.client.produce("signalled", "a")
        self.output("""
            signal.signal(signal.SIGTERM, lambda *_: client.close())
            client = connect()
            for record in client.consume("signalled", "signalled", session=300):
                threading.Timer(0.05, os.kill, (os.getpid(), signal.SIGTERM)).start()
            client = connect()
            client.work("signalled", "g", lambda _: os.kill(os.getpid(), signal.SIGTERM))
        """)
        self.assertEqual(self.client.request("GET", "/broker/groups/signalled")["members"], [])
        self.assertEqual(self.client.request("GET", "/broker/queues/signalled/g")["totals"]["acked"], 1)

    def test_a_child_leaves_its_parents_iterators_alone(self) -> None:
        self.client.produce_batch("forked", ["a"] * 3, partition=0)
        got = self.output("""
            import warnings
            warnings.simplefilter("ignore", DeprecationWarning)
            client, ayder._member.STEP_SECONDS = connect(), 600
            records, followed = client.consume("forked", "forked", session=300), client.follow("forked")
            next(records), next(records), next(followed), next(followed), next(followed)
            if not os.fork():
                client.produce("forked", "b", partition=0)
                try: next(records)
                except ayder.AyderError: raise SystemExit(print("refused"))
            os.wait()
            print(next(records).text, next(records).text, next(followed).text)
        """)
        self.assertEqual(got, ["refused", "a", "b", "b"])

    def values(self, topic: str) -> list[str]:
        return [record.text for record in self.client.consume(topic, topic, until_end=True)]

    def test_a_producer_is_flushed_at_the_exit_and_after_it(self) -> None:
        self.output("""
            connect().producer("unflushed", partition=0).send("a")
            producer = connect().producer("unflushed-too", partition=0, batch_bytes=1)
            for value in "abc": producer.send(value)
            atexit.unregister(ayder._blocking._end_loops)
            atexit.register(producer.send, "d")  # as if it had been registered before the import
            atexit.register(ayder._blocking._end_loops)
        """)
        self.assertEqual((self.values("unflushed"), self.values("unflushed-too")), (["a"], [*"abcd"]))

    def test_a_producers_error_is_logged_before_the_exit(self) -> None:
        logged = self.output("""
            import sys, warnings
            warnings.simplefilter("ignore", ResourceWarning)  # The client is left open.
            logging.basicConfig(stream=sys.stdout)
            connect().producer("no name").send("a")
        """)
        self.assertIn("has stopped, and messages since its last flush may be lost: 400", " ".join(logged))

    def test_a_producer_on_a_stopped_event_loop_is_logged_at_the_exit(self) -> None:
        logged = self.output(f"""
            import asyncio, sys
            logging.basicConfig(stream=sys.stdout)
            loop, producer = asyncio.new_event_loop(), ayder.AsyncClient({SERVER!r}, token="dev").producer("stopped")
            loop.run_until_complete(producer.send("a"))
            ayder._blocking._end_loops()
            sys.stdout.flush()
            os._exit(0)
        """)
        self.assertIn("the event loop has ended before the producer was flushed", " ".join(logged))

    def test_each_process_stores_what_it_has_sent_itself(self) -> None:
        self.output("""
            import multiprocessing, warnings
            warnings.simplefilter("ignore", DeprecationWarning)
            def held(*args):
                if os.getpid() == parent: forked.wait()
                return take(*args)
            parent, forked, take = os.getpid(), threading.Event(), ayder._window.Window._cut
            ayder._window.Window._cut = held
            producer = connect().producer("inherited", partition=0)
            producer.send("parent")
            if not os.fork(): raise SystemExit(producer.send("child"))
            os.wait()
            process = multiprocessing.get_context("fork").Process(target=producer.send, args=["process"])
            process.start()
            process.join()
            forked.set()
        """)
        self.assertEqual(self.values("inherited"), ["child", "process", "parent"])

    def test_a_child_has_its_own_sessions(self) -> None:
        keys = self.output("""
            def told(session):
                print(key := next_key(session), flush=True)
                return key
            next_key, ayder._sessions.Session.next_key = ayder._sessions.Session.next_key, told
            client = connect()
            client.produce("sessions", "a", partition=0)
            if not os.fork(): raise SystemExit(client.produce("sessions", "b", partition=0).duplicate)
            os.wait()
            client.produce("sessions", "c", partition=0)
        """)
        before, child, after = (key.split(".")[:2] for key in keys)
        self.assertEqual((after, child[1]), ([before[0], "2"], "1"))
        self.assertNotEqual(child[0], before[0])
        self.assertEqual(self.values("sessions"), [*"abc"])

    def test_a_signal_handler_may_flush_in_the_middle_of_a_send(self) -> None:
        self.output("""
            def interrupted(call):
                def wrapper(*args):
                    if not handling.locked():
                        with handling: signal.raise_signal(signal.SIGTERM)
                    return call(*args)
                return wrapper
            handling, producer = threading.Lock(), connect().producer("interrupted", partition=0)
            signal.signal(signal.SIGTERM, lambda *_: producer.flush())
            ayder._window.Window.add = interrupted(ayder._window.Window.add)
            ayder._io.Threads.start = interrupted(ayder._io.Threads.start)
            for value in "abc": producer.send(value)
        """)
        self.assertEqual(self.values("interrupted"), [*"abc"])

"""The Python part of test/clients/members_test.go, which explains each misbehaviour and judges the output."""

import asyncio
import os
import signal
import sys
import threading
import time
from contextlib import suppress
from typing import Any

import ayder

language, name, server, topic = sys.argv[1:]
GROUP = f"of-{topic}"
COMMON: Any = {"session": 300}
TO_END: Any = {**COMMON, "until_end": True}
POOL: Any = {**COMMON, "auto_done": False, "max_unfinished": 5}
KEEP: Any = {**TO_END, "auto_done": False, "hand_over": 0.1}


class LucklessError(Exception):
    pass


def done(*records: ayder.Record) -> None:
    sys.stdout.write("".join(f"done {record.text}\n" for record in records))


class Blocking:
    client = ayder.Client(server, token=os.environ["AYDER_TOKEN"], timeout=300)

    def throw(self) -> None:
        batches, seen = self.client.batches(topic, GROUP, 5, 60, **TO_END), 0
        for _ in range(2):
            with suppress(LucklessError):
                for batch in batches:
                    if (seen := seen + 1) == 2:
                        raise LucklessError
                    done(*batch)

    def break_often(self) -> None:
        records, seen = self.client.consume(topic, GROUP, **TO_END), 4
        while seen == 4:
            seen = 0
            for record in records:
                if (seen := seen + 1) == 4:
                    break
                done(record)

    def cancel(self) -> None:
        """Ctrl-C cancels a blocking loop. It comes only once the last record is committed, and so was asked past."""

        def interrupt() -> None:
            while self.client.request("GET", f"/broker/groups/{GROUP}")["lag"]:
                time.sleep(0.02)
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)

        with suppress(KeyboardInterrupt):
            for record in self.client.consume(topic, GROUP, **COMMON):
                done(record)
                if record.offset == 4:
                    threading.Thread(target=interrupt).start()

    def pool(self) -> None:
        def handle(record: ayder.Record) -> None:
            if record.offset == 7:
                for _ in range(11):
                    others.acquire()
                records.fail(LucklessError())
            else:
                done(record)
                records.done(record)
                others.release()

        records, others = self.client.consume(topic, GROUP, **POOL), threading.Semaphore(0)
        with suppress(LucklessError):
            for record in records:
                threading.Thread(target=handle, args=[record]).start()
            sys.exit("the loop has ended without the error")

    def keep(self) -> None:
        records, kept = self.client.consume(topic, GROUP, **KEEP), list[ayder.Record]()
        for record in records:
            kept.insert(0, record)
            if len(kept) == 4:
                done(*kept)
                records.done(kept)
                kept = []

    def slow(self) -> None:
        for record in self.client.consume(topic, GROUP, **TO_END):
            time.sleep(2.1 if record.offset == 1 else 0)
            done(record)

    def buffered(self) -> None:
        for record in (records := self.client.consume(topic, GROUP, **COMMON)):
            if record.text == "end":
                records.commit()
                break
            done(record)

    def backlog(self) -> None:
        for record in self.client.consume([topic, f"{topic}-quiet"], GROUP, **COMMON):
            if record.topic != topic:
                print("quiet")
                break
            if record.offset == 1000:
                self.client.produce(f"{topic}-quiet", "")
            time.sleep(0.001)
            done(record)


class Asyncio:
    """Nothing here is closed, so each member has to leave by itself."""

    client = ayder.AsyncClient(server, token=os.environ["AYDER_TOKEN"], timeout=300)

    async def throw(self) -> None:
        batches, seen = self.client.batches(topic, GROUP, 5, 60, **TO_END), 0
        for _ in range(2):
            with suppress(LucklessError):
                async for batch in batches:
                    if (seen := seen + 1) == 2:
                        raise LucklessError
                    done(*batch)

    async def break_often(self) -> None:
        records, seen = self.client.consume(topic, GROUP, **TO_END), 4
        while seen == 4:
            seen = 0
            async for record in records:
                if (seen := seen + 1) == 4:
                    break
                done(record)

    async def cancel(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as timeout:
                async for record in self.client.consume(topic, GROUP, **COMMON):
                    done(record)
                    if record.offset == 4:
                        timeout.reschedule(asyncio.get_running_loop().time() + 0.02)

    async def pool(self) -> None:
        async def handle(record: ayder.Record) -> None:
            if record.offset == 7:
                for _ in range(11):
                    await others.acquire()
                records.fail(LucklessError())
            else:
                done(record)
                records.done(record)
                others.release()

        records, others, tasks = self.client.consume(topic, GROUP, **POOL), asyncio.Semaphore(0), []
        with suppress(LucklessError):
            async for record in records:
                tasks.append(asyncio.create_task(handle(record)))
            sys.exit("the loop has ended without the error")

    async def keep(self) -> None:
        records, kept = self.client.consume(topic, GROUP, **KEEP), list[ayder.Record]()
        async for record in records:
            kept.insert(0, record)
            if len(kept) == 4:
                done(*kept)
                records.done(kept)
                kept = []

    async def slow(self) -> None:
        async for record in self.client.consume(topic, GROUP, **TO_END):
            await asyncio.sleep(2.1 if record.offset == 1 else 0)
            done(record)

    async def buffered(self) -> None:
        async for record in (records := self.client.consume(topic, GROUP, **COMMON)):
            if record.text == "end":
                await records.commit()
                break
            done(record)

    async def backlog(self) -> None:
        async for record in self.client.consume([topic, f"{topic}-quiet"], GROUP, **COMMON):
            if record.topic != topic:
                print("quiet")
                break
            if record.offset == 1000:
                await self.client.produce(f"{topic}-quiet", "")
            await asyncio.sleep(0.001)
            done(record)


method = "break_often" if name == "break" else name
if language == "asyncio":
    asyncio.run(getattr(Asyncio(), method)())
else:
    getattr(Blocking(), method)()

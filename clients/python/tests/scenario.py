"""The Python part of test/clients/scenario_test.go, which explains the commands and judges the output."""

import asyncio
import math
import os
import sys
import threading
from collections.abc import AsyncIterator
from contextlib import suppress
from time import monotonic
from urllib.request import Request, urlopen

import ayder

topic = sys.argv[-1]
group_name = f"of-{topic}"
pauses: list[float] = []
stopped = asyncio.Event()


async def produce(client: ayder.AsyncClient) -> None:
    n = 0
    while not stopped.is_set():
        start = monotonic()
        await client.produce(topic, str(n), key=str(n % 16))
        pauses.append(monotonic() - start)
        print("produced", n)
        n += 1
        await asyncio.sleep(0.01)
    print("stopped", n)


async def show(label: str, records: AsyncIterator[ayder.Record]) -> None:
    async for record in records:
        print(label, record.text)


async def run_job(job: ayder.Job) -> None:
    print("worked", job.text)


async def main(servers: str, refusing: str, absent: str) -> None:
    for server in (refusing, absent):
        async with ayder.AsyncClient(server, retry_for=0.2) as client:
            try:
                await client.produce(topic, "x")
            except ayder.ServerError as error:
                print("refused", error.code)
            except ayder.UnavailableError as error:
                print("unavailable", error)

    async with (
        ayder.AsyncClient(servers, token="dev", timeout=600, retry_for=math.inf) as client,
        asyncio.TaskGroup() as group,
    ):
        tasks = [
            group.create_task(produce(client)),
            group.create_task(show("followed", client.follow(topic))),
            group.create_task(show("consumed first", client.consume(topic, group_name, session=120))),
            group.create_task(client.work(topic, "workers", run_job, concurrency=4, lease=1)),
        ]
        while command := (await asyncio.to_thread(sys.stdin.readline)).strip():
            if command == "join":
                tasks.append(group.create_task(show("consumed second", client.consume(topic, group_name, session=120))))
            elif command == "pause":
                print("pause", round(max(pauses, default=0) * 1000))
                pauses.clear()
            else:
                stopped.set()
        for task in tasks:
            task.cancel()


def number(record: ayder.Record) -> str:
    return record.text.partition(" ")[0]


def sink(client: ayder.Client) -> None:
    for failing in (1, None):
        with suppress(ConnectionError):
            for n, batch in enumerate(client.batches(topic, group_name, size=5, wait=60, until_end=True)):
                print("failed" if n == failing else "stored", *map(number, batch))
                if n == failing:
                    raise ConnectionError("the database is down")


def handle_all(client: ayder.Client, spin_seconds: float = 0) -> None:
    for record in client.consume(topic, group_name, session=1, until_end=True):
        end = monotonic() + spin_seconds
        while monotonic() < end:
            pass
        print("handled", number(record))


def limited(client: ayder.Client) -> None:
    def close_when_input_ends() -> None:
        sys.stdin.read()
        client.close()

    threading.Thread(target=close_when_input_ends, daemon=True).start()
    client.work(topic, "workers", lambda job: sys.stdout.write(f"worked {number(job)}\n"), concurrency=16)


def atomic(client: ayder.Client) -> None:
    while True:
        with client.consume(topic, group_name, until_end=True) as records:
            if not (record := next(records, None)):
                return
            client.atomic([ayder.op.commit(group_name, record)])
            print("booked", number(record))


def latest(client: ayder.Client) -> None:
    for record in client.consume(topic, group_name, start="latest", until_end=True):
        print("handled", number(record))
    client.produce_batch(topic, ["3", "4"])
    with client.consume(topic, group_name, start="latest", auto_commit=False, member="named") as records:
        print("handled", number(next(records)))
        records.commit()
    for record in client.consume(topic, group_name, until_end=True):
        print("handled", number(record))


def pattern(client: ayder.Client, server: str) -> None:
    added, matching = topic + ".new", ayder.Pattern(topic + "*,-*.dlq")

    def fill(*values: str) -> None:
        client.create_topic(added, partitions=1)
        client.produce_batch(added, values)

    with client.consume(matching, group_name, auto_commit=False) as records:
        for record in records:
            print("handled", record.text)
            if record.text == "1":
                fill("2", "3")
            elif record.text == "3":
                url = f"{server}/broker/topics/{added}"
                urlopen(Request(url, method="DELETE", headers={"Authorization": "Bearer dev"})).close()
                fill("4")
            elif record.text == "4":
                records.commit()
                break
    fill("5")
    for record in client.consume(matching, group_name, until_end=True):
        print("handled", record.text)


def step(name: str, server: str) -> None:
    with ayder.Client(server, token=os.environ["AYDER_TOKEN"], retry_for=0.5 if name == "limited" else 30) as client:
        if name in ("compute", "slow"):
            handle_all(client, spin_seconds=0.25 if name == "compute" else 0)
        elif name == "pattern":
            pattern(client, server)
        else:
            {"sink": sink, "limited": limited, "atomic": atomic, "latest": latest}[name](client)


if sys.argv[1] == "step":
    step(*sys.argv[2:4])
else:
    asyncio.run(main(*sys.argv[1:4]))

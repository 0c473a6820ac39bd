"""The Python part of test/clients/scenario_test.go, which explains the commands and judges the output."""

import asyncio
import math
import sys
from collections.abc import AsyncIterator
from time import monotonic

import ayder

servers, refusing, absent, topic = sys.argv[1:]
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


async def main() -> None:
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


asyncio.run(main())

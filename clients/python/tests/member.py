"""The Python part of test/clients/kills_test.go, which explains the arguments and judges the output."""

import asyncio
import sys

import ayder

way, server, topic = sys.argv[-3:]
GROUP, SESSION, BATCH_SIZE, BATCH_WAIT = f"of-{topic}", 300, 5, 0.01
each_page = way == "pages"


def shown(data: bytes | None) -> str:
    return "none" if data is None else f"x{data.hex()}"


def describe(record: ayder.Record) -> str:
    if way != "fields":
        return f"{record.partition} {record.offset}\n"
    headers = "".join(f" {name}={shown(value)}" for name, value in sorted(record.headers.items()))
    return f"got {record.offset} {record.ts_ms} {shown(record.key)} {shown(record.value)}{headers}\n"


def is_stuck(records: list[ayder.Record]) -> bool:
    stuck = any(record.value == b"stuck" for record in records)
    if stuck:
        print("stuck", file=sys.stderr)
    return stuck


def handle(records: list[ayder.Record]) -> None:
    if is_stuck(records):
        sys.stdin.read()
    sys.stdout.write("".join(map(describe, records)))


async def handle_async(records: list[ayder.Record]) -> None:
    if is_stuck(records):
        await asyncio.to_thread(sys.stdin.read)
    sys.stdout.write("".join(map(describe, records)))


def main() -> None:
    with ayder.Client(server, token="dev", timeout=SESSION) as client:
        if way == "batches":
            for batch in client.batches(topic, GROUP, member="m", session=SESSION, size=BATCH_SIZE, wait=BATCH_WAIT):
                handle(batch)
        else:
            for record in client.consume(topic, GROUP, member="m", session=SESSION, commit_each_page=each_page):
                handle([record])


async def main_async() -> None:
    async with ayder.AsyncClient(server, token="dev", timeout=SESSION) as client:
        if way == "batches":
            batches = client.batches(topic, GROUP, member="m", session=SESSION, size=BATCH_SIZE, wait=BATCH_WAIT)
            async for batch in batches:
                await handle_async(batch)
        else:
            async for record in client.consume(topic, GROUP, member="m", session=SESSION, commit_each_page=each_page):
                await handle_async([record])


if sys.argv[1] == "asyncio":
    asyncio.run(main_async())
else:
    main()

"""The Python part of test/clients/producers_test.go, which explains the commands and judges the output."""

import asyncio
import logging
import sys
from contextlib import suppress
from inspect import isawaitable
from typing import Any

import ayder

language, servers, topic, mode = sys.argv[1:]
pending: dict[int, Any] = {}


def say(*words: object) -> None:
    sys.stdout.write(" ".join(map(str, words)) + "\n")


def take_back(failure: ayder.Failure) -> None:
    how = "uncertain" if isinstance(failure.error, ayder.UncertainError) else getattr(failure.error, "code", "unsent")
    say("back", int(failure.message.value or ""), how)


async def result(of_call: Any) -> Any:
    """Lets the same program drive both clients."""
    return await of_call if isawaitable(of_call) else of_call


async def submit(producer: Any, number: int, size: int = 0) -> None:
    try:
        pending[number] = await result(producer.submit(str(number).ljust(size), key=str(number % 16)))
    except ayder.AyderError:
        say("rejected", number)


async def flush(producer: Any) -> str:
    stopped = None
    try:
        await result(producer.flush())
    except ayder.StoppedError as error:
        stopped = error
    except ayder.AyderError:
        return "failed"
    for number, submission in pending.items():
        with suppress(ayder.Failure):
            say("stored", number, *await result(submission.result()))
    pending.clear()
    for failure in stopped.failures if stopped else ():
        take_back(failure)
    return "stopped" if stopped else "ok"


async def main() -> None:
    kind = ayder.AsyncClient if language == "asyncio" else ayder.Client
    client = kind(servers, token=lambda: "dev", wait_for_token=True, retry_for=1)
    producer: Any = client.producer(topic, batch_bytes=2000, on_failure=take_back if mode == "handler" else None)
    while line := await asyncio.to_thread(sys.stdin.readline):
        match line.split():
            case ["send", start, end]:
                for number in range(int(start), int(end)):
                    await submit(producer, number)
                say("sent")
            case ["huge", huge]:
                await submit(producer, int(huge), 100_000)
                say("sent")
            case ["flush"]:
                say("flush", await flush(producer))
    with suppress(ayder.StoppedError):
        await result(producer.close())


logging.basicConfig(stream=sys.stdout, format="warning %(message)r")
asyncio.run(main())

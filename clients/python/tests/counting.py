"""Makes the increments that increment_test.go asks for, with the blocking client or under asyncio."""

import asyncio
import os
import sys

import ayder


def increment(key: str, by: int, ttl: float | None, own: str | None) -> int:
    if sys.argv[1] == "asyncio":
        return asyncio.run(async_client.increment("n", key, by, ttl=ttl, idempotency_key=own))
    return client.increment("n", key, by, ttl=ttl, idempotency_key=own)


client = ayder.Client(os.environ["AYDER_SERVER"], token="dev", timeout=120, retry_for=120)
async_client = ayder.AsyncClient(os.environ["AYDER_SERVER"], token="dev", timeout=120, retry_for=120)
for line in sys.stdin:
    key, by, seconds, own = line.rstrip("\n").split(",")
    try:
        print("result", increment(key, int(by), int(seconds) or None, own or None))
    except ayder.AyderError as error:
        print("result", error)

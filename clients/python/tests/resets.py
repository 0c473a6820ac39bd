"""Reads the topic t in the way that its argument names. resets_test.go restores the server meanwhile."""

import os
import sys
from collections.abc import Callable, Iterable

import ayder

client = ayder.Client(os.environ["AYDER_SERVER"], token="dev", timeout=120, retry_for=120)


def on_reset(reset: ayder.Reset) -> None:
    print("got", reset.reason, reset.from_offset, reset.to_offset)


def show(records: Iterable[ayder.Record]) -> ayder.Record:
    for record in records:
        print("got", record.text)
        if record.text == "wait":
            input()
    return record


def attempt(call: Callable[[], object]) -> None:
    try:
        call()
    except ayder.ServerError as error:
        print("got", error.code)


match sys.argv[1]:
    case "follow":
        show(client.follow("t", on_reset=on_reset))
    case "saved":
        cursor = next(client.follow("t")).cursor
        print("got cursor")
        input()
        attempt(lambda: show(client.follow("t", cursor=cursor, on_reset=on_reset)))
        attempt(lambda: show(client.follow("t", cursor=cursor)))
    case "group" | "manual":
        show(client.consume("t", "g", session=300, auto_commit=sys.argv[1] == "group", on_reset=on_reset))
    case "late":
        followed = next(client.follow("t"))
        records = client.consume("t", "g", session=300, auto_commit=False, until_end=True, on_reset=on_reset)
        last = show(records)
        print("got", client.check_offset("t", 0, last.offset + 1, last.history) or "valid")
        input()
        attempt(records.commit)
        attempt(lambda: client.atomic([ayder.op.commit("g", last)]))
        attempt(lambda: client.atomic([ayder.op.commit("g", followed)]))
        if reset := client.check_offset("t", 0, last.offset + 1, last.history):
            on_reset(reset)

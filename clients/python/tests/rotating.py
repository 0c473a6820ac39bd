"""Produces, reads, works and watches with the token in a file. tokens_test.go replaces that meanwhile."""

import os
import sys
from collections.abc import Callable, Iterable
from itertools import count, islice
from pathlib import Path
from threading import Thread

import ayder

client = ayder.Client(os.environ["AYDER_SERVER"], token=Path(sys.argv[1]).read_text, timeout=120, retry_for=120)


def say(*words: object) -> None:
    sys.stdout.write(" ".join(map(str, words)) + "\n")


def show(name: str, records: Iterable[ayder.Record]) -> None:
    for record in records:
        say(name, record.text)


def watch() -> None:
    for change in client.watch("n"):
        say("watch", change.kind)


def or_exit(loop: Callable[[], object]) -> None:
    try:
        loop()
    except ayder.AyderError as error:
        print(repr(error), file=sys.stderr)
        os._exit(1)


for each in (
    lambda: show("member", client.consume("t", "g", session=300)),
    lambda: show("follow", client.follow("t")),
    lambda: client.work("t", "q", lambda job: say("job", job.text), lease=300),
    watch,
):
    Thread(target=or_exit, args=[each], daemon=True).start()

numbers = count()
with client.producer("t", batch_bytes=100) as producer:
    for line in sys.stdin:
        for number in islice(numbers, int(line)):
            producer.send(str(number))
        client.put("n", "k", line)

"""This is group/main.go with a release's library for Python."""

import json
import sys
import time

import ayder


def report(**line: object) -> None:
    print(json.dumps(line), flush=True)
    if not sys.stdin.readline():
        sys.exit()


servers, group, *topics = sys.argv[1:]
client = ayder.Client(servers.split(","), token="dev")
while True:
    try:
        for r in client.consume(topics, group):
            report(topic=r.topic, partition=r.partition, offset=r.offset, value=r.text)
    except ayder.AyderError as error:
        report(error=str(error))
    time.sleep(0.05)

"""Copies one topic to another.

    python3 relay.py FROM TO

A batch is committed only when its copies are stored, so after a failure or a kill the next run repeats it.
"""

import os
import sys
from contextlib import suppress

import ayder

if len(sys.argv) != 3:
    sys.exit(__doc__)
with (
    suppress(KeyboardInterrupt),
    ayder.Client(os.getenv("AYDER_SERVER", "127.0.0.1:1109"), token=os.getenv("AYDER_TOKEN", "dev")) as client,
    client.producer(sys.argv[2]) as producer,
):
    for batch in client.batches(sys.argv[1], "relay", size=500, wait=0.01):
        for record in batch:
            producer.send(record.value, key=record.key, headers=record.headers)
        producer.flush()

"""Copies a topic into an SQLite table, with one transaction for many rows.

    python3 sink.py events.db           # until Ctrl-C
    python3 sink.py events.db --once    # what is there, as from cron
    curl -u :dev localhost:1109/broker/topics/events/produce -d '{"page":"/home"}'

A batch is committed only after its transaction. If that fails or the program is killed, the whole batch comes again,
and the table's key drops the rows that it already has.
"""

import os
import sqlite3
import sys
from contextlib import closing, suppress

import ayder

SCHEMA = """
CREATE TABLE IF NOT EXISTS events (
    part INTEGER, position INTEGER, ts_ms INTEGER, key BLOB, value BLOB, PRIMARY KEY (part, position)
)
"""
INSERT = "INSERT INTO events VALUES (?, ?, ?, ?, ?) ON CONFLICT (part, position) DO NOTHING"

if not sys.argv[1:] or sys.argv[2:] not in ([], ["--once"]):
    sys.exit(__doc__)
with (
    suppress(KeyboardInterrupt),
    closing(sqlite3.connect(sys.argv[1])) as db,
    ayder.Client(os.getenv("AYDER_SERVER", "127.0.0.1:1109"), token=os.getenv("AYDER_TOKEN", "dev")) as client,
):
    db.execute(SCHEMA)
    for batch in client.batches("events", "sink", size=500, wait=1, until_end="--once" in sys.argv):
        with db:
            db.executemany(INSERT, [(r.partition, r.offset, r.ts_ms, r.key, r.value) for r in batch])
        print("stored", len(batch))

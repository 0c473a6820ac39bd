"""Copies a topic into an SQLite table, with one transaction for many rows.

    python3 sink.py events.db           # until Ctrl-C
    python3 sink.py events.db --once    # what is there, as from cron
    curl -u :dev localhost:1109/broker/topics/events/produce -d '{"page":"/home"}'

A batch is committed only after its transaction. If that fails or the program is killed, the whole batch comes again,
and the table's key drops the rows that it already has.

After a restore of the server, or in a topic that was made anew, other messages get offsets that the table has already.
The stored history shows that. The old rows then stay, but without a position.
"""

import os
import sqlite3
import sys
from contextlib import closing, suppress

import ayder

SCHEMA = """
CREATE TABLE IF NOT EXISTS events (
    part INTEGER, position INTEGER, ts_ms INTEGER, history TEXT, key BLOB, value BLOB, UNIQUE (part, position)
)
"""
INSERT = "INSERT INTO events VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (part, position) DO NOTHING"
END = "SELECT coalesce(max(position) + 1, 0), history FROM events WHERE part = ?"
CLEAR_POSITIONS = "UPDATE events SET position = NULL WHERE part = ? AND position >= ?"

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
            for part, first in {r.partition: r.offset for r in reversed(batch)}.items():
                end, history = db.execute(END, [part]).fetchone()
                if first < end and (reset := client.check_offset("events", part, end, history)):
                    db.execute(CLEAR_POSITIONS, (part, reset.to_offset))
            db.executemany(INSERT, [(r.partition, r.offset, r.ts_ms, r.history, r.key, r.value) for r in batch])
        print("stored", len(batch))

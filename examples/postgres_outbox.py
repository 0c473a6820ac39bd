"""Moves the rows of PostgreSQL's table outbox into topics, exactly once. docs/guide/postgresql.md has the table.

    PGDATABASE=shop python3 postgres_outbox.py NAME

NAME stands for the database: all copies that serve it need the same one, and no other database may have it.

It marks a batch of rows with a random id, stores their messages and that id in one atomic write, and deletes the rows
once Ayder shows the id. It remembers no row's id, because a transaction that commits late brings lower ones. Nor does
it rely on an idempotency key, which could expire while the program is down.
"""

import os
import sys
import time
from contextlib import suppress
from typing import Any
from uuid import uuid4

import psycopg

import ayder

# An atomic write has at most 1,000 operations and must fit into a request, so a batch ends after about a megabyte.
MARK = """
UPDATE outbox SET batch = %s WHERE id IN (
    SELECT id FROM (
        SELECT id, sum(size) OVER (ORDER BY id) - size AS bytes_before
        FROM (SELECT id, octet_length(concat(key, value)) AS size FROM outbox ORDER BY id LIMIT 500) oldest
    ) sized WHERE bytes_before < 1000000
)
"""
MARKED = """
SELECT batch, topic, key, value::text, floor(extract(epoch FROM created_at) * 1000)::bigint, id
FROM outbox WHERE batch IS NOT NULL ORDER BY id
"""


def next_batch(db: psycopg.Connection, name: str, stored: str | None) -> list[tuple[Any, ...]]:
    """Deletes the batch that is stored. Only one is marked at a time, so all copies get the same rows."""
    with db.transaction():
        db.execute("SELECT pg_advisory_xact_lock('outbox'::regclass::bigint)")
        db.execute("DELETE FROM outbox WHERE batch = %s", [stored])
        if rows := db.execute(MARKED).fetchall():
            return rows
        db.execute(MARK, [f"{name} {uuid4()}"])
        return db.execute(MARKED).fetchall()


def move_batch(db: psycopg.Connection, client: ayder.Client, name: str) -> bool:
    """Returns whether there was one."""
    # The key is read before the rows. So if another copy stores them first, the cas no longer matches.
    last = client.get("outbox", name)
    rows = next_batch(db, name, last.text if last else None)
    if not rows:
        return False
    batch = rows[0][0]
    if (owner := batch.rpartition(" ")[0]) != name:  # Only that name's key shows whether the batch is stored.
        sys.exit(f"this outbox has a batch under the name {owner}, so run the program with that name")
    ops = [ayder.op.put("outbox", name, batch, cas=last.cas if last else 0, history=last and last.history)]
    for _, topic, key, value, ts_ms, _ in rows:
        ops.append(ayder.op.produce(topic, ayder.Message(value, key=key, ts_ms=ts_ms)))
    try:
        client.atomic(ops)
    except ayder.CasMismatchError, ayder.UncertainError:
        pass  # The next read of the key tells what has happened.
    except ayder.ServerError as error:
        if index := error.details.get("index"):
            sys.exit(f"Ayder refuses the outbox row with the id {rows[index - 1][-1]}: {error}")
        raise
    return True


if len(sys.argv) != 2:
    sys.exit(__doc__)
with (
    suppress(KeyboardInterrupt),
    psycopg.connect(autocommit=True, client_encoding="utf8") as db,
    ayder.Client(os.getenv("AYDER_SERVER", "127.0.0.1:1109"), token=os.getenv("AYDER_TOKEN", "dev")) as client,
):
    db.isolation_level = psycopg.IsolationLevel.READ_COMMITTED  # A copy must see what was done while it waited.
    db.execute("SET idle_in_transaction_session_timeout = '1min'")  # A frozen copy must not keep the lock.
    while True:
        if not move_batch(db, client, sys.argv[1]):
            time.sleep(0.2)

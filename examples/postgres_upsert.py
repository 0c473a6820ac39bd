"""Keeps a PostgreSQL table equal to a live table, or to another compacted topic of JSON objects.

    PGDATABASE=shop python3 postgres_upsert.py TOPIC TABLE

The table's primary key is the text column _key, for the message's key. Each field needs a column of its name.
The rows and the cursor change in one transaction, so a kill loses nothing, and copies of the program take turns.
To refill the table, delete its row in ayder_cursors. docs/guide/postgresql.md has the tables.
"""

import json
import os
import sys
import time
from contextlib import suppress
from urllib.parse import urlencode

import psycopg
from psycopg import sql

import ayder


def write(db: psycopg.Connection, table: str, rows: dict[str, str | None]) -> None:
    """PostgreSQL parses the JSON, so that no number is rounded on the way. None deletes a row."""
    names = [column.name for column in db.execute(t"SELECT * FROM {table:i} LIMIT 0").description or ()]
    for key, value in rows.items():
        if value and (unknown := json.loads(value).keys() - names):  # A misspelt column would silently stay NULL.
            sys.exit(f"{table} has no column for the fields {sorted(unknown)} of the key {key}, only {names}")
    updates = sql.SQL(", ").join([t"{name:i} = excluded.{name:i}" for name in names])
    db.execute(t"DELETE FROM {table:i} WHERE _key = ANY({[key for key in rows if rows[key] is None]})")
    db.execute(t"""
        INSERT INTO {table:i}
        SELECT r.* FROM unnest({list(rows)}::text[], {list(rows.values())}::jsonb[]) AS m(key, value),
            jsonb_populate_record(NULL::{table:i}, m.value || jsonb_build_object('_key', m.key)) AS r
        WHERE m.value IS NOT NULL
        ON CONFLICT (_key) DO UPDATE SET {updates:q}
    """)


def catch_up(db: psycopg.Connection, client: ayder.Client, topic: ayder.Topic, table: str, cursor: str | None) -> str:
    """Copies what follows the cursor, up to where the topic ended when it was described. It returns the new cursor."""
    while True:
        start = urlencode({"cursor": cursor} if cursor else {"offset": "earliest"})
        page = client.request("GET", f"/broker/consume/{topic.name}/postgres?{start}&limit=1000&consistency=leader")
        if messages := page["messages"]:
            write(db, table, {message["key"]: message["value"] for message in messages})
        cursor, reached = str(page["cursor"]), page["next_offsets"]
        if not page["truncated"] or all(reached[str(p.partition)] >= p.next_offset for p in topic.partitions):
            return cursor


def sync(db: psycopg.Connection, client: ayder.Client, name: str, table: str) -> None:
    db.execute(t"INSERT INTO ayder_cursors (target, synced_at) VALUES ({table}, now()) ON CONFLICT DO NOTHING")
    [(cursor, last_file)] = db.execute(t"SELECT cursor, filenode FROM ayder_cursors WHERE target = {table} FOR UPDATE")
    [(file,)] = db.execute(t"SELECT pg_relation_filenode(quote_ident({table})::regclass)")
    if file != last_file:  # The table was truncated, or dropped and created again.
        cursor = None
    topic = client.describe_topic(name)
    if not topic.compact:
        sys.exit(f"{name} is not a compacted topic")
    try:
        cursor = cursor and catch_up(db, client, topic, table, cursor)
    except ayder.ServerError as error:
        if error.code != "cursor_gone":  # That follows a restore, or the topic is a new one.
            raise
        cursor = None
    [(away,)] = db.execute(t"SELECT clock_timestamp() - synced_at FROM ayder_cursors WHERE target = {table}")
    # After a long time away, compaction may have removed a tombstone that was never read.
    if not cursor or away.total_seconds() * 1000 > topic.details["compaction"]["tombstone_ms"] / 2:
        db.execute(t"DELETE FROM {table:i} WHERE _key IS NOT NULL")  # This fails if TABLE names an unrelated table.
        cursor = catch_up(db, client, topic, table, None)
    db.execute(t"""
        UPDATE ayder_cursors SET cursor = {cursor}, filenode = {file}, synced_at = now() WHERE target = {table}
    """)


if len(sys.argv) != 3:
    sys.exit(__doc__)
with (
    suppress(KeyboardInterrupt),
    psycopg.connect(autocommit=True, client_encoding="utf8") as db,
    ayder.Client(os.getenv("AYDER_SERVER", "127.0.0.1:1109"), token=os.getenv("AYDER_TOKEN", "dev")) as client,
):
    db.isolation_level = psycopg.IsolationLevel.READ_COMMITTED  # A copy must see what was done while it waited.
    db.execute("SET idle_in_transaction_session_timeout = '1min'")  # A frozen copy must not keep the lock.
    while True:
        with db.transaction():
            sync(db, client, sys.argv[1], sys.argv[2])
        time.sleep(0.5)

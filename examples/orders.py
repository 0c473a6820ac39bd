"""Books each order exactly once into SQLite, even if it is killed at any moment.

    python3 orders.py shop.db
    curl -u :dev localhost:1109/broker/topics/orders/produce -d '{"customer":"ann","cents":1200}'

A group delivers at least once. Storing the offset in the same transaction as the booking makes a repeat harmless.
The history beside it tells a repeat from a new order that has got the same offset after a restore of the server.
"""

import json
import os
import sqlite3
import sys
from contextlib import suppress

import ayder

SCHEMA = """
CREATE TABLE IF NOT EXISTS totals (customer TEXT PRIMARY KEY, cents INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS positions (part INTEGER PRIMARY KEY, booked INTEGER NOT NULL, history TEXT);
"""
ADVANCE = """
INSERT INTO positions VALUES (?, ?, ?)
ON CONFLICT (part) DO UPDATE SET booked = excluded.booked, history = excluded.history WHERE booked < excluded.booked
"""
AHEAD = "SELECT booked + 1, history FROM positions WHERE part = ? AND booked >= ?"
GO_BACK = "UPDATE positions SET booked = ? - 1 WHERE part = ?"
BOOK = """
INSERT INTO totals VALUES (?, ?)
ON CONFLICT (customer) DO UPDATE SET cents = cents + excluded.cents
"""


def parse(value: bytes | None) -> tuple[str, int] | None:
    with suppress(ValueError, RecursionError):
        match json.loads((value or b"").decode()):
            case {"customer": str(customer), "cents": int(cents)} if customer.isprintable() and abs(cents) < 10**12:
                return customer, cents
    return None


db = sqlite3.connect(sys.argv[1])
db.executescript(SCHEMA)
with ayder.Client(os.getenv("AYDER_SERVER", "127.0.0.1:1109"), token=os.getenv("AYDER_TOKEN", "dev")) as client:
    # After a crash, the next run gets the partitions when this one's session has ended.
    for record in client.consume("orders", "bookkeeping", session=2):
        if not (order := parse(record.value)):  # An exception would bring the same message back at every start.
            print(f"not an order at {record.partition}/{record.offset}: {record.value!r:.200}")
            continue
        with db:
            ahead = db.execute(AHEAD, (record.partition, record.offset)).fetchone()
            if ahead and (reset := client.check_offset("orders", record.partition, *ahead)):
                db.execute(GO_BACK, (reset.to_offset, record.partition))
            is_new = db.execute(ADVANCE, (record.partition, record.offset, record.history)).rowcount == 1
            if is_new:
                db.execute(BOOK, order)
        print("booked" if is_new else "skipped", record.text)

"""Runs each line of the input, a statement as a JSON string, in DuckDB. Prints its rows and CPU time as a line."""

import datetime
import json
import sys
import time

import duckdb


def as_in_ayder(value: object) -> object:
    """Converts what JSON has no type for."""
    if isinstance(value, datetime.datetime):
        return value.isoformat() + "Z"
    if isinstance(value, datetime.date):
        return value.isoformat()
    return float(value)


connection = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
connection.execute("SET enable_progress_bar = false; SET TimeZone = 'UTC'")
for line in sys.stdin:
    statement = json.loads(line)
    began = time.process_time_ns()
    rows = connection.execute(statement).fetchall()
    used = time.process_time_ns() - began
    names = [column[0] for column in connection.description]
    named = [dict(zip(names, row, strict=True)) for row in rows]
    print(json.dumps({"ns": used, "rows": named}, default=as_in_ayder), flush=True)

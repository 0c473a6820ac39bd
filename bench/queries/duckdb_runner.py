"""Runs each line of the input in DuckDB, and prints its rows and CPU time as a line of JSON."""

import json
import sys
import time

import duckdb

connection = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
connection.execute("SET enable_progress_bar = false")
for statement in sys.stdin:
    began = time.process_time_ns()
    rows = connection.execute(statement).fetchall()
    used = time.process_time_ns() - began
    names = [column[0] for column in connection.description]
    print(json.dumps({"ns": used, "rows": [dict(zip(names, row, strict=True)) for row in rows]}), flush=True)

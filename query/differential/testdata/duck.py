"""Runs statements in DuckDB for the tests beside it: a line of JSON in, a line of JSON out."""

import json
import re
import sys
from datetime import datetime, timedelta
from decimal import Decimal

import duckdb


def plain(value: object) -> object:
    """Gives a value as SQLite has it, but every number as exact text in a list."""
    if isinstance(value, datetime):
        value -= datetime(1970, 1, 1)
    if isinstance(value, timedelta):
        value = Decimal(value // timedelta(microseconds=1)) / 1000
    if isinstance(value, bool):
        value = int(value)
    return value if value is None or isinstance(value, str) else [str(value)]


def main() -> None:
    db = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False, "enable_external_access": False})
    db.execute("SET TimeZone = 'UTC'; SET ieee_floating_point_ops = false; SET error_on_division_by_zero = false")
    db.execute("PRAGMA disable_optimizer")  # it drops the LIMIT of some outer joins
    for line in sys.stdin:
        request = json.loads(line, parse_float=Decimal)
        params = {n: request["params"][int(n) - 1] for n in re.findall(r"\$(\d+)", request["sql"])}
        try:
            rows = db.execute(request["sql"], params).fetchall()
            print(json.dumps({"rows": [[plain(value) for value in row] for row in rows]}), flush=True)
        except duckdb.Error as error:
            print(json.dumps({"error": str(error)}), flush=True)


main()

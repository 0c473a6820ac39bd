"""A statement of SQL as a call, and its result."""

import json
import logging
import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from numbers import Integral
from typing import Any

from ._errors import AyderError, ServerError, log, old_server
from ._transport import Call, Transport
from ._values import to_ms

Param = bool | int | float | Decimal | str | datetime | date | timedelta | None

# It matches only statements that change nothing. One that it misses, as behind a nested comment, gets fewer retries.
BEGINS_AS_QUERY = re.compile(r"([\s(]|--[^\r\n]*[\r\n]|/\*[^*]*[^*/]\*/)*(select|with)\b", re.IGNORECASE | re.ASCII)


@dataclass
class SQLStats:
    """Counts the messages of a query."""

    scanned: int = 0
    matched: int = 0
    skipped: int = 0  # They do not decode, or lack a time that is needed.
    missing: dict[str, int] = field(default_factory=dict)  # By column, those that lack it.
    unusable: dict[str, int] = field(default_factory=dict)  # By expression, how often a value's type did not fit.
    missed: dict[str, int] = field(default_factory=dict)  # By the name of a JOIN TABLE, how often it had no row.
    tombstones: int = 0  # They have no value, and are in no row.


@dataclass
class SQLResult:
    """Has the rows of a SELECT, over which it iterates, or the `pipeline` that was created, replaced or dropped.

    A whole number is an int and any other a Decimal, so that none is rounded. A time is text for fromisoformat().
    """

    columns: list[str] = field(default_factory=list)
    rows: list[dict[str, Any]] = field(default_factory=list)
    stats: SQLStats = field(default_factory=SQLStats)
    warnings: list[str] = field(default_factory=list)
    truncated_by: str | None = None  # The server's limit that has ended the query early, such as "time" or "memory".
    pipeline: str | None = None

    def __iter__(self) -> Iterator[dict[str, Any]]:
        return iter(self.rows)


class SQLError(ServerError):
    """A statement was refused for what it has at `line` and `column`, which count from 1."""

    def __init__(self, status: int, details: dict[str, Any]) -> None:
        super().__init__(status, details)
        self.line: int = details["line"]
        self.column: int = details["column"]


class TruncatedError(AyderError):
    """A limit of the server has ended a query early. `result.truncated_by` names it."""

    def __init__(self, result: SQLResult, message: str = "") -> None:
        super().__init__(result, message)
        self.result = result
        self._why = message.partition(". For an incomplete result")[0]

    def __str__(self) -> str:
        why = self._why or f"the result is truncated by the server's {self.result.truncated_by} limit; narrow the query"
        return f"{why}. For an incomplete result, pass allow_truncated=True"


async def run_sql(
    transport: Transport, statement: str, params: Sequence[Param], time_limit: float, partial: bool, until: float
) -> SQLResult:
    if not time_limit > 0:
        raise ValueError("time_limit must be a positive number of seconds")
    body, reads = _body(statement, params), bool(BEGINS_AS_QUERY.match(statement))
    query = {"consistency": "leader", "timeout_ms": to_ms(time_limit), "partial": "true" if partial else None}
    call = Call("POST", "/broker/sql", query, body, wait=time_limit, idempotent=reads, write=not reads)
    call.deadline, call.parse_float, call.may_break_off = until, Decimal, True
    try:
        got = await transport.do(call)
    except ServerError as error:
        if error.code == "not_found":
            raise old_server(error) from error
        if error.code == "truncated_result":
            result = SQLResult(truncated_by=error.details.get("truncated_by"))
            raise TruncatedError(result, error.details["message"]) from None
        if "line" in error.details and "column" in error.details:
            raise SQLError(error.status, error.details) from None
        raise
    if "rows" not in got:
        return SQLResult(pipeline=got["name"])
    stats = SQLStats(**{name: n for name, n in got["stats"].items() if name in SQLStats.__dataclass_fields__})
    if deleted := got.get("deleted_topics"):
        got["warnings"].append(f"topics were deleted during the query: {', '.join(deleted)}")
    for warning in got["warnings"]:
        log(logging.WARNING, "SQL: %s", warning)
    return SQLResult(got["columns"], got["rows"], stats, got["warnings"], got.get("truncated_by"))


def _body(statement: str, params: Sequence[Param]) -> bytes:
    if not isinstance(statement, str):
        raise TypeError(f"a statement must be str, not {type(statement).__name__}")
    if isinstance(params, str | bytes) or not isinstance(params, Sequence):
        raise TypeError(f"params must be a list, not {type(params).__name__}")
    values = ",".join(_to_json(value, f"the parameter ${i}") for i, value in enumerate(params, 1))
    return f'{{"sql":{json.dumps(statement)},"params":[{values}]}}'.encode()


def _to_json(value: object, what: str) -> str:
    match value:
        case float() | Decimal() if not math.isfinite(value):
            raise ValueError(f"{what} must be a finite number, not {value}")
        case None | bool() | float() | str():
            return json.dumps(value)
        case Integral():
            return str(int(value))
        case Decimal():
            return format(value, "f")  # With an exponent, the server would take it for a double.
        case datetime() if value.utcoffset() is None:
            raise ValueError(f"{what} needs a time zone, as in datetime.now(UTC)")
        case datetime():
            return json.dumps(value.astimezone(UTC).isoformat())
        case date():
            return json.dumps(value.isoformat())
        case timedelta():
            return f'"{value // timedelta(microseconds=1)} microseconds"'
    raise TypeError(f"{what} must be None, a bool, a number, str or a time, not {type(value).__name__}")

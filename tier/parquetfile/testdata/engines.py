"""Checks that DuckDB, pyarrow and fastparquet find the rows of each NAME.json of a directory in its NAME.parquet."""

import base64
import json
import sys
from pathlib import Path
from typing import Any

import duckdb
import pandas as pd
import pyarrow as pa
import pyarrow.dataset as ds
import pyarrow.parquet as pq

TIME = "TIMESTAMP WITH TIME ZONE"
TYPES = {
    "partition": ("INTEGER", "int32"),
    "offset": ("BIGINT", "int64"),
    "timestamp": (TIME, "timestamp[ms, tz=UTC]"),
    "key": ("BLOB", "binary"),
    "value": ("BLOB", "binary"),
    "headers": (
        'STRUCT("name" VARCHAR, "value" BLOB)[]',
        "list<element: struct<name: string not null, value: binary not null> not null>",
    ),
    "stored_at": (TIME, "timestamp[ms, tz=UTC]"),
    "idempotency_key": ("BLOB", "binary"),
    "deliver_at": (TIME, "timestamp[ms, tz=UTC]"),
    "flags": ("INTEGER", "int32"),
    "exact": ("BLOB", "binary"),
}
COMPARED = list(TYPES)[:-1]

db = duckdb.connect(config={"autoinstall_known_extensions": False})


def plain(v: Any) -> Any:
    if isinstance(v, bytes):
        return base64.b64encode(v).decode()
    if isinstance(v, dict):
        return plain(list(v.values()))
    if isinstance(v, list | tuple):
        return [plain(item) for item in v]
    return v


def same(what: str, got: list[Any], want: list[Any]) -> None:
    for g, w in zip(got, want, strict=True):
        assert g == w, f"{what}: got {g}, want {w}"


def check_rows(file: Path) -> None:
    want = json.loads(file.with_suffix(".json").read_text())
    described = db.sql(f"DESCRIBE FROM '{file}'").fetchall()
    same("DuckDB's types", [c[:2] for c in described], [(name, t[0]) for name, t in TYPES.items()])
    select = ", ".join(f'epoch_ms("{c}")' if TYPES[c][0] == TIME else f'"{c}"' for c in COMPARED)
    same(f"DuckDB, {file.name}", plain(db.sql(f"SELECT {select} FROM '{file}'").fetchall()), want)
    for i, c in enumerate(COMPARED):  # wrong statistics would hide rows
        nulls = db.sql(f"""SELECT count(*) FROM '{file}' WHERE "{c}" IS NULL""").fetchall()[0]
        assert nulls == (sum(row[i] is None for row in want),), (file.name, c, nulls)

    table = pq.read_table(file)
    table.validate(full=True)
    same("pyarrow's types", [(f.name, str(f.type)) for f in table.schema], [(n, t[1]) for n, t in TYPES.items()])
    columns = [table[c].cast(pa.int64()) if TYPES[c][0] == TIME else table[c] for c in COMPARED]
    same(f"pyarrow, {file.name}", plain(list(zip(*(c.to_pylist() for c in columns), strict=True))), want)

    frame = pd.read_parquet(file, engine="fastparquet")
    for i, c in enumerate(COMPARED):
        if c != "headers":  # it cannot read a list of structs
            values = frame[c].values.astype("datetime64[ms]").view("int64") if TYPES[c][0] == TIME else frame[c]
            got = [None if null else v for v, null in zip(values.tolist(), frame[c].isna(), strict=True)]
            same(f"fastparquet, {file.name}, {c}", plain(got), [row[i] for row in want])

    metadata, first = pq.read_metadata(file), 0
    for group in map(metadata.row_group, range(metadata.num_row_groups)):
        rows, first = want[first : first + group.num_rows], first + group.num_rows
        for chunk in map(group.column, range(group.num_columns)):
            s = chunk.statistics
            if chunk.physical_type == "BYTE_ARRAY":
                assert not s.has_min_max, chunk
            elif numbers := [n for row in rows if (n := row[COMPARED.index(chunk.path_in_schema)]) is not None]:
                assert (s.min_raw, s.max_raw) == (min(numbers), max(numbers)), chunk


def check_pruning(file: Path) -> None:
    """Destroys all row groups but the last, so that a query works only if it skips them."""
    metadata = pq.read_metadata(file)
    last = metadata.row_group(metadata.num_row_groups - 1)
    start, data = last.column(0).data_page_offset, file.read_bytes()
    assert metadata.num_row_groups > 1
    file.write_bytes(data[:4] + b"\xff" * (start - 4) + data[start:])
    want = json.loads(file.with_suffix(".json").read_text())
    for c in ("offset", "timestamp", "stored_at"):
        i = COMPARED.index(c)
        bound = want[-1][i]
        count = sum(row[i] >= bound for row in want)
        literal = f"make_timestamptz({bound * 1000})" if TYPES[c][0] == TIME else bound
        assert len(db.sql(f"""SELECT value FROM '{file}' WHERE "{c}" >= {literal}""").fetchall()) == count, c
        dataset = ds.dataset(file)
        newest = ds.field(c) >= pa.scalar(bound, dataset.schema.field(c).type)
        assert dataset.to_table(filter=newest).num_rows == count, c


directory = Path(sys.argv[1])
for name in ("empty", "odd", "random", "ordered", "jumping"):
    check_rows(directory / f"{name}.parquet")
check_pruning(directory / "ordered.parquet")

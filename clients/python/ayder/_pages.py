"""What a poll returns, and how its messages become records."""

import json
import struct
import sys
from array import array
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from io import BytesIO
from itertools import accumulate, islice, repeat
from typing import Any, NamedTuple

from ._values import Record, bytes_field, headers_in

BINARY_TYPE = "application/vnd.ayder.page"
HEAD = struct.Struct("<II")  # It has the number of messages, and the size of their keys, values and extras.
ROW = struct.Struct("<QQIIII")  # It has the offset, the time, those three sizes, and the flags.
HAS_KEY, IS_NULL = 1, 2

Place = tuple[str, int]  # It is a topic and a partition.
Row = tuple[int, int, bytes | None, bytes | None, dict[str, bytes]]  # These are offset, ts_ms, key, value and headers.


class Offset(NamedTuple):
    """The next offset to read, with the history of the page that it came from."""

    offset: int
    history: str | None = None


Offsets = dict[Place, Offset]
NO_OFFSET = Offset(0)


class Part(NamedTuple):
    """What a page says about one partition."""

    place: Place
    messages: int
    first: int  # This is the offset of its first message, or else its end.
    end: Offset
    committed: int
    skips: bool  # It ends beyond its last message, as it can in a compacted topic.


class Page:
    """Its records are made when they are asked for, so that they do not pile up for the garbage collector."""

    def __init__(self, fields: Any, offsets: Sequence[int], rows: Iterator[Row]) -> None:
        """`fields` are the JSON of the page. The messages come in the order of its partitions, which have a count."""
        self.fields = fields
        self.size = len(offsets)
        self.taken = 0  # Whoever takes from `records` counts them here.
        self.parts: list[Part] = []
        self._offsets = offsets
        self._starts = list(accumulate((entry["count"] for entry in fields["partitions"]), initial=0))
        if self._starts[-1] != self.size:
            raise ValueError("the page has other messages than its partitions say")
        for entry, start in zip(fields["partitions"], self._starts, strict=False):
            count, end = entry["count"], Offset(entry["next_offset"], entry.get("history"))
            first = offsets[start] if count else end.offset
            skips = not count or offsets[start + count - 1] + 1 < end.offset
            self.parts.append(Part(place_of(entry), count, first, end, entry.get("committed_offset") or 0, skips))
        self.records = _records(self.parts, rows)

    def between(self, start: int, stop: int) -> Offsets:
        """Returns the offsets that a commit of the records from `start` up to `stop` has."""
        reached: Offsets = {}
        while start < stop:
            index = bisect_right(self._starts, start) - 1
            part, start = self.parts[index], min(self._starts[index + 1], stop)
            reached[part.place] = Offset(self._offsets[start - 1] + 1, part.end.history)
        return reached


def empty_page() -> Page:
    return Page({"partitions": []}, (), iter(()))


def place_of(fields: Any) -> Place:
    return fields["topic"], fields["partition"]


def offset_list(offsets: Offsets) -> list[dict[str, object]]:
    return [
        {"topic": topic, "partition": number, "offset": offset, **({"history": history} if history else {})}
        for (topic, number), (offset, history) in offsets.items()
    ]


def json_page(body: bytes) -> Page:
    fields = json.loads(body)
    by_place = defaultdict[Place, list[Any]](list)
    for message in fields["messages"]:
        by_place[place_of(message)].append(message)
    messages: list[Any] = []
    for entry in fields["partitions"]:
        own = by_place.pop(place_of(entry), ())
        entry["count"] = len(own)
        messages += own
    if by_place:
        raise ValueError("the page has other messages than its partitions say")
    return Page(fields, [message["offset"] for message in messages], map(_json_row, messages))


def _json_row(message: Any) -> Row:
    return (
        message["offset"],
        message["ts_ms"],
        bytes_field(message, "key"),
        bytes_field(message, "value"),
        headers_in(message),
    )


def binary_page(body: bytes) -> Page:
    count, size = HEAD.unpack_from(body) if len(body) >= HEAD.size else (0, 0)
    begin = HEAD.size + size
    fields = json.loads(body[begin + count * ROW.size :])  # So a page that is cut short raises ValueError.
    table = body[begin : begin + count * ROW.size]
    longs, ints = array("Q", table), array("I", table)
    if sys.byteorder == "big":
        longs.byteswap()
        ints.byteswap()
    data = BytesIO(body)
    data.seek(HEAD.size)
    offsets = longs[::4]
    kinds = longs[3::4]  # Each has the size of the extra, and the flags.
    if not count or ints[6] or ints[7] & IS_NULL or kinds != kinds[:1] * count:
        return Page(fields, offsets, _mixed_rows(table, data))
    # The usual page is decoded without a line of Python for each message. zip reads a key and its value in turn.
    keys = map(data.read, ints[4::8]) if ints[7] & HAS_KEY else repeat(None)
    headers = map(dict[str, bytes].copy, repeat({}))
    return Page(fields, offsets, zip(offsets, longs[1::4], keys, map(data.read, ints[5::8]), headers, strict=False))


def _mixed_rows(table: bytes, data: BytesIO) -> Iterator[Row]:
    read = data.read
    for offset, ts_ms, key_size, value_size, extra_size, flags in ROW.iter_unpack(table):
        key = read(key_size) if flags & HAS_KEY else None
        value = None if flags & IS_NULL else read(value_size)
        yield offset, ts_ms, key, value, headers_in(json.loads(read(extra_size))) if extra_size else {}


class _Draft:
    """It becomes a Record once its fields are set. The constructor of a frozen class takes five times as long."""


def _records(parts: list[Part], rows: Iterator[Row]) -> Iterator[Record]:
    for (topic, partition), count, _, (_, history), _, _ in parts:
        for offset, ts_ms, key, value, headers in islice(rows, count):
            record: Any = _Draft()
            record.topic = topic
            record.partition = partition
            record.offset = offset
            record.ts_ms = ts_ms
            record.key = key
            record.value = value
            record.headers = headers
            record.cursor = None
            record.history = history
            record.__class__ = Record
            yield record

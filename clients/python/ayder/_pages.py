"""What a poll returns, and how its messages become records."""

import json
import sys
from array import array
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from io import BytesIO
from itertools import accumulate, repeat
from time import monotonic
from typing import Any, NamedTuple

from ._rows import BINARY_EXTRA, HAS_KEY, HEAD, IS_NULL, ROW, header_pairs
from ._values import Record, RecordSlots, bytes_field, headers_in

BINARY_TYPE = "application/vnd.ayder.page"

Place = tuple[str, int]  # It is a topic and a partition.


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


class Columns(NamedTuple):
    """A page's messages. Each is read in the order of these fields."""

    offsets: Sequence[int]
    times: Iterable[int]
    keys: Iterable[bytes | None]
    values: Iterable[bytes | None]
    headers: Iterable[dict[str, bytes] | None]


class Deadline:
    """Another thread may move it."""

    def __init__(self, at: float) -> None:
        self.at = at


class Page:
    """Its records are made when they are taken, so that they do not pile up for the garbage collector."""

    def __init__(self, fields: Any, columns: Columns, is_binary: bool) -> None:
        """`fields` are the JSON of the page. The messages come in the order of its partitions, which have a count."""
        self.fields, self.is_binary = fields, is_binary
        self.generation: int = fields["generation"]
        self.truncated: bool = fields["truncated"]
        self.revoked = set(map(place_of, fields.get("revoked", ())))
        self.token: str | None = fields.get("page")  # The next poll names it, if the server keeps a series.
        self.continues = False  # It goes on in a series, so it lists only the partitions that have moved.
        self.added = set[Place]()  # These are new to the series that it goes on in.
        self.arrived_at = 0.0
        self.size = len(columns.offsets)
        self.taken = 0
        self.parts: list[Part] = []
        self._offsets = offsets = columns.offsets
        self._unread: list[Iterator[Any]] = list(map(iter, columns))
        self._starts = list(accumulate((entry["count"] for entry in fields["partitions"]), initial=0))
        if self._starts[-1] != self.size:
            raise ValueError("the page has other messages than its partitions say")
        for entry, start in zip(fields["partitions"], self._starts, strict=False):
            count, end = entry["count"], Offset(entry["next_offset"], entry.get("history"))
            first = offsets[start] if count else end.offset
            self.parts.append(Part(place_of(entry), count, first, end, entry.get("committed_offset") or 0))
            if "added" in entry:
                self.added.add(place_of(entry))

    @property
    def left(self) -> int:
        return self.size - self.taken

    def take(self, deadline: Deadline) -> Iterator[Record]:
        """Yields the next record, and more until the deadline. All that a single record costs is spent here."""
        while self.taken < self.size:
            index = bisect_right(self._starts, self.taken) - 1
            (topic, partition), history = self.parts[index].place, self.parts[index].end.history
            counts = range(self.taken + 1, self._starts[index + 1] + 1)
            for self.taken, offset, ts_ms, key, value, headers in zip(counts, *self._unread, strict=False):  # noqa: B020
                record: Any = RecordSlots()
                record.topic = topic
                record.partition = partition
                record.offset = offset
                record.ts_ms = ts_ms
                record.key = key
                record.value = value
                record.headers = headers or {}
                record.cursor = None
                record.history = history
                record.__class__ = Record
                yield record
                if monotonic() > deadline.at:
                    return

    def between(self, start: int, stop: int) -> Offsets:
        """Returns the offsets that a commit of the records from `start` up to `stop` has."""
        reached: Offsets = {}
        while start < stop:
            index = bisect_right(self._starts, start) - 1
            part, start = self.parts[index], min(self._starts[index + 1], stop)
            reached[part.place] = Offset(self._offsets[start - 1] + 1, part.end.history)
        return reached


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
    offsets, times = [m["offset"] for m in messages], (m["ts_ms"] for m in messages)
    keys, values = map(bytes_field, messages, repeat("key")), map(bytes_field, messages, repeat("value"))
    return Page(fields, Columns(offsets, times, keys, values, map(headers_in, messages)), is_binary=False)


def binary_page(body: bytes) -> Page:
    count, size = HEAD.unpack_from(body) if len(body) >= HEAD.size else (0, 0)
    begin = HEAD.size + size
    end = begin + count * ROW.size
    fields = json.loads(body[end:])  # So a page that is cut short raises ValueError.
    longs, ints = array("Q", body[begin:end]), array("I", body[begin:end])
    if sys.byteorder == "big":
        longs.byteswap()
        ints.byteswap()
    key_sizes, value_sizes, extra_sizes, flags = ints[4::8], ints[5::8], ints[6::8], ints[7::8]
    if sum(key_sizes) + sum(value_sizes) + sum(extra_sizes) != size:
        raise ValueError("the sizes in the page do not add up")
    data = BytesIO(body)
    data.seek(HEAD.size)
    read = data.read
    # A column in which all messages are alike takes no line of Python for each of them.
    keys: Iterable[bytes | None]
    values: Iterable[bytes | None]
    if count and _is_all(flags, flags[0]) and not flags[0] & IS_NULL:
        keys, values = map(read, key_sizes) if flags[0] & HAS_KEY else repeat(None), map(read, value_sizes)
    else:
        keys = (read(size) if flag & HAS_KEY else None for size, flag in zip(key_sizes, flags, strict=True))
        values = (None if flag & IS_NULL else read(size) for size, flag in zip(value_sizes, flags, strict=True))
    headers = _headers(map(read, extra_sizes), flags)
    columns = Columns(longs[::4], longs[1::4], keys, values, repeat(None) if _is_all(extra_sizes, 0) else headers)
    return Page(fields, columns, is_binary=True)


def _headers(extras: Iterable[bytes], all_flags: Iterable[int]) -> Iterator[dict[str, bytes] | None]:
    """Messages often differ only in the value of their last header, such as a trace id. That is then all to decode."""
    start, name, size, value_at, last_flags, headers = b"", "", -1, 0, 0, dict[str, bytes]()
    for extra, flags in zip(extras, all_flags, strict=True):
        if len(extra) == size and flags == last_flags and extra[:value_at] == start:
            headers[name] = extra[value_at:]
            yield headers.copy()
        elif not flags & BINARY_EXTRA:  # A proxy may drop the parameter of Accept that asks for binary ones.
            yield headers_in(json.loads(extra.decode())) if extra else None
        elif pairs := header_pairs(extra, flags):
            name, value_at = pairs[-1][0], len(extra) - len(pairs[-1][1])
            start, size, last_flags, headers = extra[:value_at], len(extra), flags, dict(pairs)
            yield headers.copy()
        else:
            yield None


def _is_all(column: array[int], value: int) -> bool:
    return column == array("I", [value]) * len(column)

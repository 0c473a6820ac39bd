"""The binary layout of batches and pages: a head, each message's key, value and extra, and then a row for each."""

import json
import struct
from binascii import b2a_base64
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from operator import itemgetter

from ._values import Message, checked_ts_ms, to_base64, to_bytes, to_ms

HEAD = struct.Struct("<II")  # It has the number of messages, and the size of their keys, values and extras.
ROW = struct.Struct("<8xQIIII")  # After the offset come the time, those three sizes and the flags.
TIME_AT, FLAGS_AT = 8, 28
DELAY = TIME = struct.Struct("<Q")
HEADER = struct.Struct("<HI")  # It has the sizes of the name and the value that follow.
HAS_KEY, IS_NULL, BINARY_EXTRA, HAS_DELIVERY_TIME, HAS_DELAY, SERVER_TIME = 1, 2, 4, 8, 16, 32
USUAL_FLAGS = BINARY_EXTRA | SERVER_TIME
NAME_BYTES_MAX, DELAY_MS_MAX = 2**16 - 1, 2**63 - 1  # The layout holds no more. The server refuses much less.
# JSON needs these around the parts of a message.
LINE_BYTES, NULL_LINE_BYTES, KEY_BYTES, DELAY_BYTES, TIME_BYTES, HEADERS_BYTES, PAIR_BYTES = 17, 14, 13, 12, 9, 17, 6

# An encoded message is the size of its line, the end of its row, and its data. Limits count that size, so that they
# hold in plain text too. It is one object because a full producer can queue half a million. For the same
# reason, only a message with a time of its own has that, before its data.
Encoded = bytes
PREFIX, LINE_SIZE = struct.Struct("<IIIII"), struct.Struct("<I")
ROW_START = bytes(ROW.size - (PREFIX.size - LINE_SIZE.size))
Pairs = list[tuple[str, bytes]]


def encode(
    value: bytes | str | None,
    key: bytes | str | None,
    headers: Mapping[str, bytes | str] | None,
    delay: float | None,
    ts_ms: int | None = None,
) -> Encoded:
    flags, key_size, extra = USUAL_FLAGS, 0, b""
    if value is None:
        data, value_size, size, flags = b"", 0, NULL_LINE_BYTES, flags | IS_NULL
    else:
        data = value if type(value) is bytes else to_bytes(value)
        value_size = len(data)
        size = LINE_BYTES + (value_size + 2) // 3 * 4
    if key is not None:
        key = key if type(key) is bytes else to_bytes(key, "a key")
        data, key_size, flags = key + data, len(key), flags | HAS_KEY
        size += KEY_BYTES + (key_size + 2) // 3 * 4
    if ts_ms is not None:
        ts_ms, flags = checked_ts_ms(ts_ms), flags & ~SERVER_TIME
        data = TIME.pack(ts_ms) + data
        size += TIME_BYTES + len(str(ts_ms))
    if delay:
        delay_ms = max(0, min(to_ms(delay) or 0, DELAY_MS_MAX))
        extra, flags = DELAY.pack(delay_ms), flags | HAS_DELAY
        size += DELAY_BYTES + len(str(delay_ms))
    if headers:
        if not hasattr(headers, "items"):
            raise TypeError("headers must be a dict whose keys are str")
        for name, given in headers.items():
            content = given.encode() if type(given) is str else to_bytes(given, f"the header {name}")
            start, pair_size = _header_start(name, len(content))
            extra += start + content
            size += pair_size
        size += HEADERS_BYTES
    if extra:
        data += extra
    return PREFIX.pack(size, key_size, value_size, len(extra), flags) + data


@lru_cache(256)
def _header_start(name: str, value_size: int) -> tuple[bytes, int]:
    """Also returns the header's size in a line. Half of a surrogate pair is replaced, as the server does in JSON."""
    if not isinstance(name, str):
        raise TypeError("headers must be a dict whose keys are str")
    encoded = name.encode("utf-16", "surrogatepass").decode("utf-16", "replace").encode()[:NAME_BYTES_MAX]
    pair_size = PAIR_BYTES + len(json.dumps(name)) + (value_size + 2) // 3 * 4
    return HEADER.pack(len(encoded), value_size) + encoded, pair_size


def line_sizes(messages: Sequence[Encoded]) -> tuple[int, ...]:
    return struct.unpack(f"<{len(messages)}I", b"".join(map(itemgetter(slice(LINE_SIZE.size)), messages)))


def pack(messages: Sequence[Encoded]) -> bytes:
    """There must be at least one."""
    data = list(map(itemgetter(slice(PREFIX.size, None)), messages))
    rows = bytearray(ROW_START)
    rows += ROW_START.join(map(itemgetter(slice(LINE_SIZE.size, PREFIX.size)), messages))
    if min(all_flags := rows[FLAGS_AT :: ROW.size]) < SERVER_TIME:  # It is the highest flag.
        for i, flags in enumerate(all_flags):
            if not flags & SERVER_TIME:
                at = i * ROW.size + TIME_AT
                rows[at : at + TIME.size], data[i] = data[i][: TIME.size], data[i][TIME.size :]
    return b"".join([HEAD.pack(len(data), sum(map(len, data))), *data, rows])


def split(batch: bytes, sizes: Iterable[int]) -> Iterator[Encoded]:
    """Undoes `pack`."""
    at = HEAD.size
    for (ts_ms, *lengths, flags), size in zip(_rows_of(batch), sizes, strict=True):
        time = b"" if flags & SERVER_TIME else TIME.pack(ts_ms)
        yield PREFIX.pack(size, *lengths, flags) + time + batch[at : (at := at + sum(lengths))]


def _rows_of(batch: bytes) -> Iterator[tuple[int, ...]]:
    return ROW.iter_unpack(batch[HEAD.size + HEAD.unpack_from(batch)[1] :])


def header_pairs(extra: bytes, flags: int) -> Pairs:
    pairs = []
    at = DELAY.size if flags & (HAS_DELIVERY_TIME | HAS_DELAY) else 0
    while at < len(extra):
        name_size, value_size = HEADER.unpack_from(extra, at)
        middle = at + HEADER.size + name_size
        at = middle + value_size
        pairs.append((extra[middle - name_size : middle].decode("utf-8", "replace"), extra[middle:at]))
    return pairs


def _unpack(batch: bytes) -> Iterator[tuple[bytes | None, bytes | None, Pairs, int, int | None]]:
    """Yields each message's value, key, headers, delay in milliseconds and timestamp."""
    at = HEAD.size
    for ts_ms, key_size, value_size, extra_size, flags in _rows_of(batch):
        key = batch[at : (at := at + key_size)] if flags & HAS_KEY else None
        value = None if flags & IS_NULL else batch[at : (at := at + value_size)]
        delay_ms = DELAY.unpack_from(batch, at)[0] if flags & HAS_DELAY else 0
        headers = header_pairs(batch[at : (at := at + extra_size)], flags) if extra_size else []
        yield value, key, headers, delay_ms, None if flags & SERVER_TIME else ts_ms


def messages_in(batch: bytes) -> Iterator[Message]:
    for value, key, headers, delay_ms, ts_ms in _unpack(batch):
        yield Message(value, key=key, headers=dict(headers) or None, delay=delay_ms / 1000 or None, ts_ms=ts_ms)


def to_lines(batch: bytes) -> bytes:
    """Returns the same messages as NDJSON, which every server takes."""
    lines = []
    for value, key, headers, delay_ms, ts_ms in _unpack(batch):
        line = b'{"null":true' if value is None else b'{"value_b64":"%s"' % b2a_base64(value, newline=False)
        if key is not None:
            line += b',"key_b64":"%s"' % b2a_base64(key, newline=False)
        if headers:
            pairs = ",".join([f'[{json.dumps(name)},"{to_base64(data)}"]' for name, data in headers])
            line += b',"header_pairs":[%s]' % pairs.encode()
        if delay_ms:
            line += b',"delay_ms":%d' % delay_ms
        if ts_ms is not None:
            line += b',"ts_ms":%d' % ts_ms
        lines.append(line)
    return b"}\n".join(lines) + b"}"

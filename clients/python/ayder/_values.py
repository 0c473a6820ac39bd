"""What calls take and return, and how it is written in JSON."""

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any, Literal, NamedTuple


@dataclass(frozen=True)
class Message:
    """A message to produce. The value None is a tombstone. Queue groups hold it back for `delay` seconds."""

    value: bytes | str | None
    _: KW_ONLY
    key: bytes | str | None = None
    headers: Mapping[str, bytes | str] | None = None
    delay: float | None = None


class Position(NamedTuple):
    """Where a message is stored."""

    partition: int
    offset: int


@dataclass(frozen=True, kw_only=True)
class Record:
    """A stored message. Of a repeated header it has the last value. Only `follow` sets `cursor`."""

    topic: str
    partition: int
    offset: int
    ts_ms: int
    key: bytes | None
    value: bytes | None
    headers: dict[str, bytes]
    cursor: str | None = None

    @property
    def text(self) -> str:
        """The value as UTF-8, and empty for a tombstone."""
        return (self.value or b"").decode()


@dataclass(frozen=True, kw_only=True)
class Job(Record):
    """A message that a worker has leased. Attempts count from 1."""

    attempt: int
    group: str = ""
    receipt: str = ""


class Outcome(NamedTuple):
    """What `atomic` has done. A duplicate has no results, and otherwise each has the server's fields."""

    batch_id: int
    duplicate: bool
    results: list[dict[str, Any]]


class Entry(NamedTuple):
    """A key's value, and the cas with which to change it."""

    value: bytes
    cas: int


@dataclass(frozen=True)
class Change:
    """An event of a watch. At "reset", forget all keys: a "put" for each one follows, and then "synced"."""

    kind: Literal["put", "delete", "expire", "reset", "synced"]
    key: bytes
    value: bytes | None
    cas: int


def to_bytes(data: bytes | str) -> bytes:
    return data.encode() if isinstance(data, str) else bytes(memoryview(data))


def to_ms(seconds: float | None) -> int | None:
    """Never rounds to 0, which can mean "forever"."""
    return None if seconds is None else round(seconds * 1000) or int(seconds > 0)


def to_base64(data: bytes | str) -> str:
    return b64encode(to_bytes(data)).decode()


def envelope(message: Message) -> bytes:
    return json.dumps(envelope_fields(message)).encode()


def envelope_fields(message: Message) -> dict[str, object]:
    line: dict[str, object] = {"null": True} if message.value is None else {"value_b64": to_base64(message.value)}
    if message.key is not None:
        line["key_b64"] = to_base64(message.key)
    if message.headers:
        line["header_pairs"] = [(name, to_base64(value)) for name, value in message.headers.items()]
    if message.delay:
        line["delay_ms"] = to_ms(message.delay)
    return line


def bytes_field(fields: dict[str, Any], name: str) -> bytes | None:
    """Reads a field that comes as text, or in base64 if it is not UTF-8."""
    if (encoded := fields.get(name + "_b64")) is not None:
        return b64decode(encoded)
    return None if fields.get(name) is None else to_bytes(fields[name])


def record_fields(topic: str, fields: dict[str, Any]) -> dict[str, Any]:
    """Makes the arguments of Record from its JSON."""
    headers = {name: b64decode(value) for name, value in fields.get("header_pairs", ())} or {
        name.removesuffix("_b64"): b64decode(value) if name.endswith("_b64") else value.encode()
        for name, value in fields.get("headers", {}).items()
    }
    numbers = {name: fields[name] for name in ("partition", "offset", "ts_ms")}
    key, value = bytes_field(fields, "key"), bytes_field(fields, "value")
    return {"topic": topic, "key": key, "value": value, "headers": headers, **numbers}

"""What calls take and return, and how it is written in JSON."""

import dataclasses
import json
import operator
from base64 import b64decode
from binascii import b2a_base64
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from types import MemberDescriptorType, NoneType
from typing import Any, Literal, NamedTuple

SHOWN_LENGTH_MAX = 200
RESET_CAUSES = {
    "restored": "the log was restored to an earlier state",
    "recreated": "the topic was made anew, or a second restore has undone the first",
    "deleted": "unread messages were deleted",
    "repaired": "unread messages were lost in a repair",
    "rewound": "the group's offset has gone back",
}


@dataclass(frozen=True)
class Message:
    """A message to produce. The value None is a tombstone. Queue groups hold it back for `delay` seconds.

    `ts_ms` is its timestamp, in milliseconds since 1970. By default that is when the server stores it.
    """

    value: bytes | str | None
    _: KW_ONLY
    key: bytes | str | None = None
    headers: Mapping[str, bytes | str] | None = None
    delay: float | None = None
    ts_ms: int | None = None


class Position(NamedTuple):
    """Where a message is stored."""

    partition: int
    offset: int

    @property
    def duplicate(self) -> bool:
        """The program's idempotency key was known, so this is where the message of that key's first use is.

        After a lost response, that use may have been this call's own first attempt. Without a key it is never set.
        """
        return False


class DuplicatePosition(Position):
    """Programs unpack and compare positions, so `duplicate` is no item of them."""

    __slots__ = ()

    @property
    def duplicate(self) -> bool:
        return True

    def __repr__(self) -> str:
        return repr(Position(*self))


class RecordSlots:
    """A Record that is not frozen yet. Setting its fields and then its class takes a tenth of the constructor's time.

    Slots take a quarter off that again. The methods here make up for the dict that a record therefore lacks.
    """

    __slots__ = ("__weakref__", "cursor", "headers", "history", "key", "offset", "partition", "topic", "ts_ms", "value")

    def __init_subclass__(cls, **options: Any) -> None:
        """A subclass that has a dict keeps all fields there, where vars(), copy and pickle look for them."""
        super().__init_subclass__(**options)
        for name in RecordSlots.__slots__ if cls.__dictoffset__ else ():
            if isinstance(slot := getattr(cls, name), MemberDescriptorType) and slot.__objclass__ is RecordSlots:
                setattr(cls, name, None if name in ("cursor", "history") else dataclasses.MISSING)

    def __getstate__(self) -> dict[str, Any]:
        return vars(self).copy()

    def __setstate__(self, state: dict[str, Any]) -> None:
        for name, value in state.items():
            object.__setattr__(self, name, value)

    __dict__: Any = property(lambda self: {each.name: getattr(self, each.name) for each in dataclasses.fields(self)})


@dataclass(frozen=True, kw_only=True, repr=False)
class Record(RecordSlots):
    """A stored message. Of a repeated header it has the last value. Only `follow` sets `cursor`.

    `history` names the log that the offset belongs to: store it with the offset, for `check_offset`. It is opaque, and
    may differ when a message is read again. Jobs have none.
    """

    __slots__ = ()

    topic: str
    partition: int
    offset: int
    ts_ms: int
    key: bytes | None
    value: bytes | None
    headers: dict[str, bytes]
    cursor: str | None = field(default_factory=NoneType)  # A plain default would hide the slot.
    history: str | None = field(default_factory=NoneType, compare=False)

    @property
    def text(self) -> str:
        """The value as UTF-8, and empty for a tombstone."""
        return (self.value or b"").decode()

    @property
    def key_text(self) -> str:
        """The key as UTF-8, and empty without one."""
        return (self.key or b"").decode()

    @property
    def headers_text(self) -> dict[str, str]:
        """The headers as UTF-8. Other bytes are replaced, so that one binary header hides no other."""
        return {name: value.decode(errors="replace") for name, value in self.headers.items()}

    def json(self) -> Any:
        """The value as JSON, and None for a tombstone."""
        return None if self.value is None else json.loads(self.value)

    def to_dict(self) -> dict[str, Any]:
        """The record for json.dumps, in the server's form: bytes that are not UTF-8 are in base64, as NAME_b64."""
        headers = dict(_text_field(name, value) for name, value in self.headers.items())
        place = {"topic": self.topic, "partition": self.partition, "offset": self.offset, "ts_ms": self.ts_ms}
        return place | dict([_text_field("key", self.key), _text_field("value", self.value), ("headers", headers)])

    def __repr__(self) -> str:
        """It leaves out what is absent, and cuts a long value short."""
        shown = {"key": self.key, "value": self.value, "headers": self.headers or None}
        parts = [f"{name}={_brief(value)}" for name, value in shown.items() if value is not None or name == "value"]
        return f"<{type(self).__name__} {self.topic}/{self.partition}/{self.offset} {' '.join(parts)}>"


@dataclass(frozen=True, kw_only=True, repr=False)
class Job(Record):
    """A message that a worker has leased. Attempts count from 1."""

    __slots__ = ("__dict__", "_id")  # Programs turn a job's fields into rows, so the id is none of them.

    attempt: int
    group: str = ""
    receipt: str = ""

    @property
    def id(self) -> str:
        """The key by which to drop repeats: it is the same in every attempt, and no other message has it.

        Partition and offset are no such key, because a restore uses them again. In a job that the program has made,
        it consists of those.
        """
        return getattr(self, "_id", None) or f"{self.topic}/{self.partition}/{self.offset}"

    def __getstate__(self) -> dict[str, Any]:
        return super().__getstate__() | {"_id": getattr(self, "_id", None)}

    def __repr__(self) -> str:
        return f"{super().__repr__()[:-1]} attempt={self.attempt}>"


@dataclass(frozen=True)
class Reset:
    """A reader that was at `from_offset` goes on at `to_offset`. The reason is one of these:

    restored: the log went back to `to_offset`, and other messages get the offsets from there on.
    recreated: the position is of another topic, or of a restore that was undone. `to_offset` is the earliest.
    deleted, repaired: retention or a deletion, or a repair, took the messages in between.
    rewound: the group's offset went back, and the log is not known to have changed.

    After the first two, a member goes on at its group's offset, which need not be `to_offset`.
    """

    topic: str
    partition: int
    reason: str
    from_offset: int
    to_offset: int

    def __str__(self) -> str:
        effect = f"reading goes on at offset {self.to_offset} instead of {self.from_offset}"
        if self.reason in ("restored", "recreated"):
            effect = f"offsets from {self.to_offset} on may now have other messages"
            effect += f"; the reader was at {self.from_offset}"
        return f"{self.topic}/{self.partition}: {RESET_CAUSES.get(self.reason, self.reason)}, so {effect}"


class Outcome(NamedTuple):
    """What `atomic` has done. A duplicate has no results, and otherwise each has the server's fields."""

    batch_id: int
    duplicate: bool
    results: list[dict[str, Any]]


class _ValueAndCas(NamedTuple):
    value: bytes
    cas: int


class Entry(_ValueAndCas):
    """A key's value, and the cas with which to change it."""

    history: str | None = None  # To pass along with the cas. Programs unpack an entry, so this is no item of it.

    @property
    def text(self) -> str:
        """The value as UTF-8."""
        return self.value.decode()

    def json(self) -> Any:
        """The value as JSON."""
        return json.loads(self.value)


@dataclass(frozen=True)
class Change:
    """An event of a watch. At "reset", forget all keys: a "put" for each one follows, and then "synced"."""

    kind: Literal["put", "delete", "expire", "reset", "synced"]
    key: bytes
    value: bytes | None
    cas: int

    @property
    def text(self) -> str:
        """The value as UTF-8, and empty without one."""
        return (self.value or b"").decode()

    @property
    def key_text(self) -> str:
        """The key as UTF-8."""
        return self.key.decode()

    def json(self) -> Any:
        """The value as JSON, and None without one."""
        return None if self.value is None else json.loads(self.value)


class Partition(NamedTuple):
    """A partition's messages are those from `earliest_offset` up to, but without, `next_offset`."""

    partition: int
    earliest_offset: int
    next_offset: int
    messages: int
    bytes: int


@dataclass(frozen=True)
class Topic:
    """What `describe_topic` has found. A limit of 0 is none, and `details` is the whole response."""

    name: str
    partitions: list[Partition]
    mode: Literal["sealed", "rocket"]
    compact: bool
    ttl: float
    max_bytes: int
    details: dict[str, Any] = field(repr=False)


def to_bytes(data: bytes | str, what: str = "a value") -> bytes:
    if isinstance(data, str):
        return data.encode()
    try:
        return data if isinstance(data, bytes) else bytes(memoryview(data))
    except TypeError:
        hint = "json.dumps" if isinstance(data, dict | list | tuple) else "str"
        raise TypeError(f"{what} must be bytes or str, not {type(data).__name__}: convert it with {hint}()") from None


def to_ms(seconds: float | None) -> int | None:
    """Never rounds to 0, which can mean "forever"."""
    try:
        return None if seconds is None else round(seconds * 1000) or int(seconds > 0)
    except TypeError:
        raise TypeError(f"a time must be a number of seconds, not {type(seconds).__name__}") from None


def checked_ts_ms(ts_ms: int) -> int:
    """Refuses a float, which is most likely the seconds of time.time()."""
    try:
        ts_ms = operator.index(ts_ms)
    except TypeError:
        raise TypeError(f"ts_ms must be an int of milliseconds since 1970, not {type(ts_ms).__name__}") from None
    if not 0 <= ts_ms < 2**63:
        raise ValueError(f"ts_ms must be from 0 to 2**63 - 1, not {ts_ms}")
    return ts_ms


def to_base64(data: bytes | str, what: str = "a value") -> str:
    return b2a_base64(data if type(data) is bytes else to_bytes(data, what), newline=False).decode()


def to_message(message: Message | bytes | str) -> Message:
    return message if isinstance(message, Message) else Message(to_bytes(message, "a message that is no Message"))


def positions_in(stored: Any, count: int, position: type[Position] = Position) -> list[Position]:
    """Reads the response to a batch of so many messages."""
    if "offsets" in stored:
        return list(map(position, stored["partitions"], stored["offsets"], strict=False))
    return [position(stored["partition"], stored["first_offset"] + i) for i in range(count)]


def envelope_fields(message: Message) -> dict[str, object]:
    line: dict[str, object] = {"null": True} if message.value is None else {"value_b64": to_base64(message.value)}
    if message.key is not None:
        line["key_b64"] = to_base64(message.key, "a key")
    if headers := message.headers:
        if not hasattr(headers, "items") or not all(isinstance(name, str) for name in headers):
            raise TypeError("headers must be a dict whose keys are str")
        line["header_pairs"] = [(name, to_base64(value, f"the header {name}")) for name, value in headers.items()]
    if message.delay:
        line["delay_ms"] = to_ms(message.delay)
    if message.ts_ms is not None:
        line["ts_ms"] = checked_ts_ms(message.ts_ms)
    return line


def bytes_field(fields: dict[str, Any], name: str) -> bytes | None:
    """Reads a field that comes as text, or in base64 if it is not UTF-8."""
    if (encoded := fields.get(name + "_b64")) is not None:
        return b64decode(encoded)
    text: str | None = fields.get(name)
    return None if text is None else text.encode()


def record_fields(topic: str, fields: dict[str, Any]) -> dict[str, Any]:
    """Makes the arguments of Record from its JSON."""
    return {
        "topic": topic,
        "partition": fields["partition"],
        "offset": fields["offset"],
        "ts_ms": fields["ts_ms"],
        "key": bytes_field(fields, "key"),
        "value": bytes_field(fields, "value"),
        "headers": headers_in(fields),
    }


def headers_in(fields: dict[str, Any]) -> dict[str, bytes]:
    if "headers" not in fields and "header_pairs" not in fields:
        return {}
    return {name: b64decode(value) for name, value in fields.get("header_pairs", ())} or {
        name.removesuffix("_b64"): b64decode(value) if name.endswith("_b64") else value.encode()
        for name, value in fields.get("headers", {}).items()
    }


def _text_field(name: str, data: bytes | None) -> tuple[str, object]:
    try:
        return name, None if data is None else data.decode()
    except UnicodeDecodeError:
        return name + "_b64", to_base64(data or b"")


def _brief(value: object) -> str:
    if isinstance(value, bytes):
        with suppress(UnicodeDecodeError):
            value = value.decode()
    text = repr(value)
    return text if len(text) <= SHOWN_LENGTH_MAX else text[:SHOWN_LENGTH_MAX] + "..."

"""The operations of `atomic`. Each is plain JSON data, so a dict with any of the server's fields works too."""

from typing import Any

from ._values import Job, Message, Record, envelope_fields, to_base64, to_message, to_ms

__all__ = ["Op", "ack", "check", "commit", "delete", "produce", "put"]

Op = dict[str, dict[str, Any]]


def produce(
    topic: str, message: Message | bytes | str, *, partition: int | None = None, expected_offset: int | None = None
) -> Op:
    """Stores a message."""
    fields = envelope_fields(to_message(message))
    return {"produce": {"topic": topic, "partition": partition, "expected_offset": expected_offset, **fields}}


def put(
    namespace: str,
    key: bytes | str,
    value: bytes | str,
    *,
    cas: int | None = None,
    history: str | None = None,
    ttl: float | None = None,
) -> Op:
    """Sets a key. With `cas`, the key must have that one, or for 0 must not exist."""
    return {"put": {**_key(namespace, key, cas, history), "value_b64": to_base64(value), "ttl_ms": to_ms(ttl)}}


def delete(namespace: str, key: bytes | str, *, cas: int | None = None, history: str | None = None) -> Op:
    """Deletes a key if it exists."""
    return {"delete": _key(namespace, key, cas, history)}


def check(namespace: str, key: bytes | str, cas: int, *, history: str | None = None) -> Op:
    """Requires that a key has this cas, or for 0 that it does not exist."""
    return {"check": _key(namespace, key, cas, history)}


def commit(group: str, record: Record) -> Op:
    """Moves a group's offset past a record. It is refused with diverged if that is no longer in the log's history."""
    position = {"partition": record.partition, "offset": record.offset + 1}
    history = {"history": record.history} if record.history else {}
    return {"commit": {"topic": record.topic, "group": group, **position, **history}}


def ack(job: Job) -> Op:
    """Finishes a job, unless it is no longer this worker's. So the other operations take effect once for each job."""
    return {"ack": {"topic": job.topic, "group": job.group, "receipt": job.receipt}}


def _key(namespace: str, key: bytes | str, cas: int | None, history: str | None) -> dict[str, Any]:
    fields = {"namespace": namespace, "key_b64": to_base64(key, "a key"), "cas": cas}
    return {**fields, "history": history} if history else fields

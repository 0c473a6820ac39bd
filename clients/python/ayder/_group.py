"""A member of a consumer group."""

import asyncio
import json
import uuid
from collections.abc import AsyncGenerator, Iterator
from contextlib import suppress
from time import monotonic
from typing import Any
from urllib.parse import quote

from ._cluster import cancel
from ._errors import AyderError, ServerError
from ._transport import CLEANUP_SECONDS, POLL_SECONDS, Call, Transport, log, path_of
from ._values import Record, record_fields, to_ms

PARTITIONS_LOST = ("fenced", "unknown_member", "unknown_topic", "unknown_partition")


class Member:
    def __init__(self, transport: Transport, topics: list[str], group: str, session: float) -> None:
        self._transport, self._topics, self._session = transport, topics, session
        self._path = path_of("broker", "groups", group)
        self._headers = {"Ayder-Topic": quote(topics[0])} if topics else {}  # The group lives in its topics' cluster.
        self._id = uuid.uuid4().hex  # An id of its own makes a join safe to repeat.
        self._generation: int | None = None  # None: it has to join.
        self._handled: dict[tuple[str, int], int] = {}  # These offsets are not committed yet.
        self._owner_until = 0.0  # After this, the page's partitions may be another member's.

    async def messages(self) -> AsyncGenerator[Record, None]:
        try:
            while True:
                heartbeats = []
                try:
                    page = await self._poll()
                    heartbeats.append(asyncio.create_task(self._keep_alive(page["heartbeat_ms"])))
                    for record in self._deliver(page):
                        yield record
                    await self._commit()  # It needs heartbeats too, as when it waits for a rate limit.
                except ServerError as error:
                    if error.code not in PARTITIONS_LOST:
                        raise
                    log.warning("joining the group again: %s", error)
                    self._generation, self._handled = None, {}
                finally:
                    await cancel(*heartbeats)
        finally:
            await self._leave()

    def _deliver(self, page: Any) -> Iterator[Record]:
        for fields in page["messages"]:
            if monotonic() > self._owner_until:
                return
            yield Record(**record_fields(fields["topic"], fields))
            self._handled[fields["topic"], fields["partition"]] = fields["offset"] + 1
        for p in page["partitions"]:  # A page can end beyond its last message, as in a compacted topic.
            if p["next_offset"] > (p["committed_offset"] or 0):
                self._handled[p["topic"], p["partition"]] = p["next_offset"]

    async def _poll(self) -> Any:
        if self._generation is None:
            joined = await self._post("join", topics=self._topics, session_ms=to_ms(self._session))
            self._generation = joined["generation"]
        self._owner_until, wait = monotonic() + self._session, min(POLL_SECONDS, self._session / 3)
        query = {"member": self._id, "generation": self._generation, "wait_ms": to_ms(wait)}
        page = await self._transport.do(Call("GET", self._path + "/poll", query, headers=self._headers, wait=wait))
        self._generation = page["generation"]
        return page

    async def _keep_alive(self, every_ms: int) -> None:
        """Heartbeats name no generation, so they release no partition whose message is still being handled."""
        while True:
            await asyncio.sleep(every_ms / 1000)
            sent_at = monotonic()
            try:
                state = await self._post("heartbeat")
            except AyderError:  # The page ends here, and the next poll finds out what is wrong.
                self._owner_until = 0
            else:
                self._owner_until = sent_at + self._session if state["generation"] == self._generation else 0

    async def _commit(self) -> None:
        if self._handled:
            offsets = [{"topic": t, "partition": p, "offset": offset} for (t, p), offset in self._handled.items()]
            await self._post("commit", generation=self._generation, offsets=offsets)
            self._handled = {}

    async def _leave(self) -> None:
        """If this fails, the session runs out and the uncommitted messages come again."""
        with suppress(AyderError, TimeoutError):
            async with asyncio.timeout(CLEANUP_SECONDS):
                with suppress(ServerError):
                    await self._commit()
                await self._post("leave")
        if self._handled:
            log.warning("the last commit was not confirmed, so handled messages may come again")

    async def _post(self, verb: str, **fields: object) -> Any:
        body = json.dumps({"member": self._id, **fields}).encode()
        return await self._transport.do(Call("POST", f"{self._path}/{verb}", body=body, headers=self._headers))

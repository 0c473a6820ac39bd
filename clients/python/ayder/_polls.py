"""A member's polls: their series, the one that is sent ahead, and the size of their pages."""

import json
import math
from collections.abc import Callable
from time import monotonic
from typing import NamedTuple

from ._errors import ServerError
from ._io import Signal
from ._pages import BINARY_TYPE, Offsets, Page, binary_page, json_page, offset_list
from ._transport import Budget, Call, Request, Transport
from ._values import to_ms

PAGE_MESSAGES_MAX = 16384
OLD_PAGE_MESSAGES_MAX = 1000  # Of the servers that have no series, the oldest refuse a higher limit.
PAGE_BYTES_MIN, PAGE_BYTES_FIRST, PAGE_BYTES_MAX = 8 << 10, 32 << 10, 2 << 20
FEATURE_RETRY_SECONDS = 60  # A server may have been upgraded after this long.


class Feature:
    """Something that older servers refuse."""

    def __init__(self) -> None:
        self._retry_at = -math.inf

    @property
    def works(self) -> bool:
        return monotonic() >= self._retry_at

    def refused(self) -> None:
        self._retry_at = monotonic() + FEATURE_RETRY_SECONDS


class Poll(NamedTuple):
    """What a member asks for."""

    generation: int  # Naming it hands over the partitions that it has revoked.
    held: Callable[[], Offsets]  # The member has read up to here without a commit. Only a series' first poll asks.
    limit: int
    wait: float
    stop: Signal


class Answer(NamedTuple):
    page: Page
    whole: bool  # It lists all of the member's partitions, and not only those that have moved.
    sent_at: float


class Poller:
    """Each page goes on behind the one before, until `restart`.

    A poll ahead needs no thread, which would have to wait for the interpreter's lock at every read. Its request is
    sent early, and its response stays in the socket until the member wants it.
    """

    def __init__(self, transport: Transport, call: Call, member: str, session: float, budget: Budget) -> None:
        self.reading_on = Feature()  # A poll can go on behind what is not committed.
        self._transport, self._budget = transport, budget
        self._path, self._member = call.path, member
        self._headers = {**call.headers, "Accept": f"{BINARY_TYPE}, application/json;q=0.9"}
        self._series = Feature()
        self._token: str | None = None  # It names the last page of the series.
        self._ahead: list[Request] = []  # It has one at most. Of two threads that pop it, only one gets it.
        self._page_bytes, self._page_seconds = PAGE_BYTES_FIRST, min(session / 4, 1)

    async def send_ahead(self, poll: Poll) -> None:
        if not self._ahead and self.reading_on.works:
            request = self._request(poll)
            await request.send()
            self._ahead.append(request)

    def drop_ahead(self) -> None:
        if request := self._pop_ahead():
            request.abandon()

    def restart(self) -> None:
        """The next page goes on behind what the member holds."""
        self._token = None
        self.drop_ahead()

    async def fetch(self, poll: Poll) -> Answer | None:
        """Returns None if the server wants to be asked in another way, which the next poll does."""
        ahead = self._pop_ahead()
        request = ahead or self._request(poll)
        call = request.call
        try:
            body = await request.finish()
        except ServerError as error:
            if error.code in ("unknown_parameter", "bad_parameter") and call.query["after"]:
                self._series.refused()
            elif error.status == 405 and call.body:
                self.reading_on.refused()
            elif error.code != "page_unknown" or not self._token:
                raise
            self._token = None
            return None
        # The time of a poll ahead includes the program's work, so a slow program leaves no large page unread for long.
        self._fit_pages(len(body), monotonic() - (request.sent_at if ahead and not call.wait else request.answered_at))
        page = binary_page(body) if request.content_type.startswith(BINARY_TYPE) else json_page(body)
        answer = Answer(page, not self._token, request.sent_at)
        self._token = page.fields.get("page")
        return answer

    def _pop_ahead(self) -> Request | None:
        try:
            return self._ahead.pop()
        except IndexError:
            return None

    def _request(self, poll: Poll) -> Request:
        after = self._token or ("start" if self._series.works else None)
        query = {
            "member": self._member,
            "generation": poll.generation,
            "wait_ms": to_ms(poll.wait),
            "limit": min(poll.limit, PAGE_MESSAGES_MAX if after else OLD_PAGE_MESSAGES_MAX),
            "max_bytes": self._page_bytes,
            "after": after,
        }
        call = Call("GET", self._path, query, b"", self._headers, poll.wait, stop=poll.stop, budget=self._budget)
        call.fetches = True
        if not self._token and (held := poll.held()):
            call.method, call.body = "POST", json.dumps({"offsets": offset_list(held)}).encode()
        return Request(self._transport, call)

    def _fit_pages(self, size: int, seconds: float) -> None:
        """Heartbeats share the line with the pages, so one page may only take a part of the session."""
        if size >= self._page_bytes / 2:
            fitting = size / max(seconds, 1e-6) * self._page_seconds
            self._page_bytes = int(max(PAGE_BYTES_MIN, min(fitting, 4 * self._page_bytes, PAGE_BYTES_MAX)))

"""Whether a client's requests are limited.

Pipelining small batches would multiply them, and a daily quota gives no sign until it is used up, so the client asks.
"""

import json
import math
from collections.abc import Mapping
from functools import partial
from time import monotonic

from ._io import IO, BackgroundTask
from ._routes import Routes

QUOTA_SECONDS = 600  # A client asks for its token's limits at most this often.


class Quota:
    """Threads share it without a lock, so at worst two ask."""

    def __init__(self, io: IO, routes: Routes, headers: Mapping[str, str], timeout: float) -> None:
        self._io, self._routes, self._headers, self._timeout = io, routes, headers, timeout
        self._limited, self._checked_at = False, -math.inf

    def saves_requests(self, topic: str, may_ask: bool) -> bool:
        """Tells whether a batch that is not full should wait for those before it.

        A producer may ask only once it has stored something, so that a short program spends no request on that.
        """
        if may_ask and monotonic() - self._checked_at >= QUOTA_SECONDS:
            self.note(self._limited or self._checked_at == -math.inf)  # It is limited until the first answer.
            BackgroundTask(self._io).start(0, partial(self._ask, topic))
        return self._limited

    def note(self, limited: bool) -> None:
        self._limited, self._checked_at = limited, monotonic()

    async def _ask(self, topic: str) -> None:
        to = self._routes.find("", {}, topic)
        server = await (to.way() if to else self._routes.given).choose(self._io.closed, math.inf)
        try:
            status, body = await server.get("/broker/token", self._headers, self._timeout)
            self.note(status == 429 or any(limit in json.loads(body)["limits"] for limit in ("rate=", "daily=")))
        except OSError, ValueError, LookupError, TypeError:  # It has no limits, or a gateway passes on only produces.
            self.note(False)

"""What older servers refuse."""

import math
from time import monotonic

from ._errors import ServerError

UPGRADE_SECONDS = 60  # A server may have been upgraded after this long.


class Fallback:
    """A time in which requests leave a parameter out."""

    def __init__(self) -> None:
        self._until = -math.inf

    @property
    def active(self) -> bool:
        return monotonic() < self._until

    def begin(self, seconds: float = UPGRADE_SECONDS) -> None:
        self._until = monotonic() + seconds

    def begin_after(self, refusal: ServerError) -> bool:
        """Tells whether the refusal may be of that parameter. The request is then worth making without it."""
        if refused := refusal.code == "unknown_parameter" and not self.active:
            self.begin()
        return refused

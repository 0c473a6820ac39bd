"""One iterator of a consumer."""

import math
from asyncio import CancelledError
from collections.abc import Callable

from ._io import Signal
from ._pages import Deadline


class Loop(Deadline):
    """It runs in a `with` block, and takes records from a page until its deadline."""

    def __init__(self, of_next: bool = False) -> None:
        super().__init__(-math.inf)
        self.of_next = of_next  # It has no body that could fail, so any later loop asks for more in its place.
        self.broken = False  # An error such as Ctrl-C has arisen in it, perhaps halfway through a record of its page.
        self.ended = Signal()
        self.iterator: Callable[[], object] = lambda: None  # It is weak. asyncio closes a dropped one only later.

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, *_: object) -> None:
        self.broken = kind not in (None, GeneratorExit, CancelledError)
        self.end()

    @property
    def is_open(self) -> bool:
        """The program may ask it for more."""
        return not self.ended.is_set and (self.of_next or self.iterator() is not None)

    def end(self) -> None:
        """It never waits, so a finalizer may call it."""
        self.at = -math.inf
        self.ended.set()

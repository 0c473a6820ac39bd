"""One iterator of a consumer: how it has ended, and whether its body is still running."""

import gc
import math
import sys
from collections.abc import Callable
from itertools import chain, islice
from operator import countOf
from time import monotonic
from types import CodeType, FrameType
from typing import Any

from ._frames import Instruction, active_handlers, callers, extent, is_in_statement, starts_loop
from ._io import Signal
from ._pages import Deadline

DROPS_AT_ONCE = sys.implementation.name == "cpython"  # Elsewhere the iterator of a failed loop stays alive for a while.


class Loop(Deadline):
    """It runs in a `with` block, and takes records from a page until its deadline.

    Only an iterator that is first asked by the statement that made it, as by `for`, has a body.
    """

    def __init__(self, made_in: FrameType | None = None, last: "Loop | None" = None) -> None:
        super().__init__(-math.inf)
        self.of_next = made_in is None  # It has no body that could fail, so any later loop asks for more in its place.
        self.begun = False
        self.advanced = False  # It has asked for a second record or batch.
        self.broken = False  # An error such as Ctrl-C has arisen in it, perhaps halfway through a record of its page.
        self.used_up = False  # It belongs to an islice that was asked for more than it has.
        self.inner: Loop | None = None  # This loop in its body has got its current record.
        self.ended, self.ended_at = Signal(), -math.inf
        self.iterator: Callable[[], Any] = lambda: None  # It is weak, because a loop ends when its iterator is dropped.
        self._made_at: Instruction | None = (made_in.f_code, made_in.f_lasti) if made_in else None
        self.is_for: bool = bool(self._made_at and starts_loop(*self._made_at))  # No wrapper has its iterator.
        self._frame: tuple[int, CodeType] | None = None  # A reference would keep the program's variables alive.
        self._asked_at = 0  # This is an offset in that frame's code.
        self._handlers: set[tuple[int, int]] | None = None  # An inner loop began in these `try` or `with` blocks.
        self._handling: int = id(sys.exception())
        # The same expression or an `except` block has made it, so the last loop has failed although it is still alive.
        self._is_retry = bool(
            last and last.iterator() and (last._made_at == self._made_at or last._handling != self._handling)
        )
        self.retries_inner: bool = bool(last and last.inner and last.inner._made_at == self._made_at)
        self.watched_slice: int | None = None  # Only with this does it set `used_up`.

    def __enter__(self) -> None:
        if self._made_at and (asking := sys._getframe(1).f_back) and is_in_statement(asking, *self._made_at):
            self._frame, self._asked_at = (id(asking), asking.f_code), asking.f_lasti

    def __exit__(self, kind: object, *_: object) -> None:
        self.broken = kind not in (None, GeneratorExit)
        if kind is GeneratorExit and self.watched_slice:
            # A used-up islice drops its iterator, and is then still alive. After a failure both go together.
            # This is one call into C, so no other thread runs while the list holds its half-built objects.
            self.used_up = countOf(map(id, chain.from_iterable(map(gc.get_objects, [None]))), self.watched_slice) > 0
        self.end()

    def find_slice(self) -> int | None:
        """Returns the id of the islice that alone owns its iterator. That takes a walk of the heap."""
        if self.is_for or not DROPS_AT_ONCE or sys.getrefcount(self.iterator()) != 2:
            return None
        return next((id(o) for o in gc.get_referrers(self.iterator()) if type(o) is islice), None)

    def lend(self, inner: "Loop") -> None:
        """Notes that an inner loop gets its record. The consumer then decides whether the next request finishes it."""
        self.inner, self.at = None if inner.of_next else inner, -math.inf
        if inner._handlers is None:
            inner._handlers = active_handlers()

    def may_have_been_caught(self) -> bool:
        """Tells whether the program has left a block that could catch an exception of this inner loop."""
        return bool(self._handlers and self._handlers - active_handlers())

    def end(self) -> None:
        """It never waits, so a finalizer may call it."""
        if not self.ended.is_set:
            self.at, self.ended_at = -math.inf, monotonic()
            self.ended.set()

    def calling_frame(self) -> FrameType | None:
        """Returns the frame that has its body, if it is alive and the call comes from there."""
        if not (self._frame and self.iterator()) or self.ended.is_set:
            return None
        return next((frame for frame in callers() if (id(frame), frame.f_code) == self._frame), None)

    def is_nested_in(self, outer: "Loop") -> bool:
        if self._is_retry or not (DROPS_AT_ONCE and (frame := outer.calling_frame())):
            return False
        # The iterator of a plain `for` goes when that ends. A wrapper such as enumerate() may be kept for longer.
        return outer.is_for or frame.f_lasti in extent(frame.f_code, outer._asked_at)

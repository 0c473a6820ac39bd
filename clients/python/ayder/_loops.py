"""A consumer's iterators, and which of them next() advances."""

import gc
import math
import sys
from collections.abc import Callable
from itertools import islice
from time import monotonic
from types import FrameType
from typing import Generic, TypeVar
from weakref import ref

from ._io import Signal
from ._pages import Deadline

G = TypeVar("G")  # It is a generator, plain or asynchronous.


class Loop(Deadline):
    """One iterator of a consumer, which runs in a `with` block. It takes records from a page until its deadline.

    One that is first asked in the line that has made it, as by `for`, is in no variable. It goes when that statement
    ends or fails, unless a traceback keeps its frame. So while it is alive and that frame runs, its body does.
    """

    def __init__(self, made_in: FrameType | None = None) -> None:
        super().__init__(-math.inf)
        self.of_next = made_in is None  # It has no body that could fail, so any later loop asks for more in its place.
        self.begun = False
        self.broken = False  # An error such as Ctrl-C has arisen in it, perhaps halfway through a record of its page.
        self.ended, self.ended_at = Signal(), -math.inf
        self._made_at = _line_of(made_in)
        self._frame_id: int | None = None  # A reference to the frame would keep the program's variables alive.
        self.iterator: Callable[[], object] = lambda: None
        self.used_up = False  # It belongs to an islice that was asked for more than it has. See `watch_slice`.
        self._slices: set[int] = set()

    def __enter__(self) -> None:
        if (asking := sys._getframe(1).f_back) and _line_of(asking) == self._made_at:
            self._frame_id = id(asking)

    def __exit__(self, kind: object, *_: object) -> None:
        self.broken = kind not in (None, GeneratorExit)
        if self._slices and not self.broken:
            self.used_up = any(id(o) in self._slices for o in gc.get_objects() if type(o) is islice)
        self.end()

    def watch_slice(self) -> None:
        """An islice drops its iterator when it is used up, and is then still alive. After a failure both go together.

        Telling these apart takes two walks of the heap, so it is only for loops that would otherwise never get on.
        """
        self._slices = {id(o) for o in gc.get_referrers(self.iterator()) if type(o) is islice}

    def end(self) -> None:
        """It never waits, so a finalizer may call it."""
        if not self.ended.is_set:
            self.at, self.ended_at = -math.inf, monotonic()
            self.ended.set()

    def is_around_caller(self) -> bool:
        """Tells whether the call comes from its body, if its iterator is alive."""
        frame: FrameType | None = sys._getframe()
        while frame and id(frame) != self._frame_id:
            frame = frame.f_back
        return bool(frame) and not self.ended.is_set


class Iterators(Generic[G]):
    """It keeps only that of next() alive, because a loop ends when its iterator is dropped."""

    def __init__(self, run_loop: Callable[[Loop], G]) -> None:
        self._run_loop = run_loop
        self._latest: tuple[Loop, ref[G]] | None = None
        self._begin_own()

    def new(self) -> G:
        """Is for __iter__ or __aiter__."""
        items = self._run_loop(loop := Loop(made_in=sys._getframe(1).f_back))
        self._latest = loop, ref(items)
        loop.iterator = self._latest[1]
        return items

    def for_next(self) -> G:
        """Returns that of the `for` whose body calls. All other calls of next() are one loop together."""
        if self._latest and (items := self._latest[1]()) and self._latest[0].is_around_caller():
            return items
        if self._own_loop.ended.is_set:
            self._begin_own()
        return self.own

    def _begin_own(self) -> None:
        self._own_loop = Loop()
        self.own = self._run_loop(self._own_loop)


def _line_of(frame: FrameType | None) -> tuple[str, int] | None:
    return (frame.f_code.co_filename, frame.f_lineno) if frame else None

"""One iterator of a consumer: how it has ended, and whether its body is still running."""

import math
import sys
from collections.abc import Callable
from opcode import opmap
from time import monotonic
from types import CodeType, FrameType
from typing import Any

from ._io import Signal
from ._pages import Deadline
from ._slices import is_alive, slice_of

DROPS_AT_ONCE = sys.implementation.name == "cpython"  # Elsewhere the iterator of a failed loop stays alive for a while.
LOOP_STARTS = {opmap["GET_ITER"], opmap["GET_AITER"]}
STATEMENT_ENDS = {code for name, code in opmap.items() if name.startswith(("STORE_", "POP_TOP"))}


class Loop(Deadline):
    """It runs in a `with` block, and takes records from a page until its deadline.

    An iterator that is first asked by the statement that made it, as by `for`, is in no variable. It goes when that
    statement ends or fails, unless a traceback keeps its frame. So its body runs while it and that frame do.
    """

    def __init__(self, made_in: FrameType | None = None, last: "Loop | None" = None) -> None:
        super().__init__(-math.inf)
        self.of_next = made_in is None  # It has no body that could fail, so any later loop asks for more in its place.
        self.begun = False
        self.advanced = False  # It has asked for a second record or batch.
        self.broken = False  # An error such as Ctrl-C has arisen in it, perhaps halfway through a record of its page.
        self.used_up_at: float | None = None  # A used-up islice lasts until the next loop, so the member stays.
        self.ended, self.ended_at = Signal(), -math.inf
        self.iterator: Callable[[], Any] = lambda: None  # It is weak, because a loop ends when its iterator is dropped.
        self._made_at: tuple[CodeType, int] | None = (made_in.f_code, made_in.f_lasti) if made_in else None
        self._frame: tuple[int, CodeType] | None = None  # A reference would keep the program's variables alive.
        self._handling: int = id(sys.exception())
        # The same expression or an `except` block has made it, so the last loop has failed although it is still alive.
        self._is_retry = bool(
            last and last.iterator() and (last._made_at == self._made_at or last._handling != self._handling)
        )
        self._slice: int | None = None

    def __enter__(self) -> None:
        if self._made_at and (asking := sys._getframe(1).f_back):
            self._slice = slice_of(self.iterator) if DROPS_AT_ONCE else None
            if _is_in_statement(asking, *self._made_at):
                self._frame = id(asking), asking.f_code

    def __exit__(self, kind: object, *_: object) -> None:
        self.broken = kind not in (None, GeneratorExit)
        if kind is GeneratorExit and self._slice and is_alive(self._slice):
            self.used_up_at = monotonic()
        else:
            self.end()

    def end(self) -> None:
        """It never waits, so a finalizer may call it."""
        if not self.ended.is_set:
            self.at, self.ended_at = -math.inf, monotonic()
            self.ended.set()

    def is_around_caller(self) -> bool:
        """Tells whether the call comes from its body."""
        frame = sys._getframe() if self._frame and self.iterator() and not self.ended.is_set else None
        while frame and (id(frame), frame.f_code) != self._frame:
            frame = frame.f_back
        return bool(frame)

    def is_nested_in(self, outer: "Loop") -> bool:
        return DROPS_AT_ONCE and not self._is_retry and outer.is_around_caller()


def _is_in_statement(frame: FrameType, code: CodeType, start: int) -> bool:
    if frame.f_code is not code:  # A comprehension may have a frame of its own.
        use = next((op for op in code.co_code[start::2] if op in LOOP_STARTS or op in STATEMENT_ENDS), None)
        return use in LOOP_STARTS and frame.f_code.co_varnames[:1] == (".0",) and frame.f_code in code.co_consts
    return start <= frame.f_lasti and STATEMENT_ENDS.isdisjoint(code.co_code[start : frame.f_lasti : 2])

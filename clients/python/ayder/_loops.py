"""One iterator of a consumer: how it has ended, and whether its body is still running."""

import gc
import math
import sys
from collections.abc import Callable
from itertools import chain, islice
from opcode import opmap
from operator import countOf
from time import monotonic
from types import AsyncGeneratorType, CodeType, FrameType
from typing import Any

from ._io import Signal
from ._pages import Deadline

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
        self.used_up = False  # It belongs to an islice that was asked for more than it has. See `watch_slice`.
        self.inner: tuple[Loop, object] | None = None  # The latest loop in its body, and the last record that one got.
        self.ended, self.ended_at = Signal(), -math.inf
        self.iterator: Callable[[], Any] = lambda: None  # It is weak, because a loop ends when its iterator is dropped.
        self._made_at: tuple[CodeType, int] | None = (made_in.f_code, made_in.f_lasti) if made_in else None
        self._frame: tuple[int, CodeType] | None = None  # A reference would keep the program's variables alive.
        self._handling: int = id(sys.exception())
        # The same expression or an `except` block has made it, so the last loop has failed although it is still alive.
        self._is_retry = bool(
            last and last.iterator() and (last._made_at == self._made_at or last._handling != self._handling)
        )
        self._first_owners = 0  # With fewer, its `for` has let go, and only a call such as closing() has kept it.
        self._slice: int | None = None

    def __enter__(self) -> None:
        if self._made_at and (asking := sys._getframe(1).f_back) and _is_in_statement(asking, *self._made_at):
            self._frame = id(asking), asking.f_code
            self._first_owners = self._owners() - isinstance(self.iterator(), AsyncGeneratorType)  # An await holds one.

    def __exit__(self, kind: object, *_: object) -> None:
        self.broken = kind not in (None, GeneratorExit)
        if kind is GeneratorExit and self._slice:
            # This is one call into C, so no other thread runs while the list holds its half-built objects.
            self.used_up = countOf(map(id, chain.from_iterable(map(gc.get_objects, [None]))), self._slice) > 0
        self.end()

    def watch_slice(self) -> None:
        """An islice drops its iterator when it is used up, and is then still alive. After a failure both go together.

        Telling these apart takes two walks of the heap, so it is only for loops that might otherwise make no progress.
        """
        if self._owners() == 1:
            self._slice = next((id(o) for o in gc.get_referrers(self.iterator()) if type(o) is islice), None)

    def lend(self, item: object, inner: "Loop") -> None:
        self.inner = inner, item[-1] if isinstance(item, list) else item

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
        is_held = DROPS_AT_ONCE and outer._owners() >= outer._first_owners
        return is_held and not self._is_retry and outer.is_around_caller()

    def _owners(self) -> int:
        return sys.getrefcount(self.iterator()) - 1 if DROPS_AT_ONCE else 0


def _is_in_statement(frame: FrameType, code: CodeType, start: int) -> bool:
    if frame.f_code is not code:  # A comprehension may have a frame of its own.
        use = next((op for op in code.co_code[start::2] if op in LOOP_STARTS or op in STATEMENT_ENDS), None)
        return use in LOOP_STARTS and frame.f_code.co_varnames[:1] == (".0",) and frame.f_code in code.co_consts
    return start <= frame.f_lasti and STATEMENT_ENDS.isdisjoint(code.co_code[start : frame.f_lasti : 2])

"""Which statements of the program are running. Python tells an iterator nothing of that, so this reads the bytecode."""

import dis
import sys
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType, FrameType

LOOP_STARTS = {dis.opmap["GET_ITER"], dis.opmap["GET_AITER"]}
STATEMENT_ENDS = {code for name, code in dis.opmap.items() if name.startswith(("STORE_", "POP_TOP"))}

Instruction = tuple[CodeType, int]


def callers() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe(1)
    while frame := frame and frame.f_back:
        yield frame


def starts_loop(code: CodeType, offset: int) -> bool:
    return code.co_code[offset] in LOOP_STARTS


def is_in_statement(frame: FrameType, code: CodeType, start: int) -> bool:
    if frame.f_code is not code:  # A comprehension may have a frame of its own.
        use = next((op for op in code.co_code[start::2] if op in LOOP_STARTS or op in STATEMENT_ENDS), None)
        return use in LOOP_STARTS and frame.f_code.co_varnames[:1] == (".0",) and frame.f_code in code.co_consts
    return start <= frame.f_lasti and STATEMENT_ENDS.isdisjoint(code.co_code[start : frame.f_lasti : 2])


@lru_cache(256)
def extent(code: CodeType, offset: int) -> range:
    """Returns the offsets of the `for` whose head is at an offset, or else only that offset."""
    *_, head = (op for op in dis.get_instructions(code) if op.offset <= offset)
    return range(head.offset, head.argval if head.opname == "FOR_ITER" else offset + 1)


def active_handlers() -> set[tuple[int, int]]:
    """Identifies each `try` and `with` block that the call is in."""
    return {(id(f.f_code), handler) for f in callers() for handler in _handlers(f.f_code, f.f_lasti)}


@lru_cache(256)
def _handlers(code: CodeType, offset: int) -> tuple[int, ...]:
    for entry in getattr(dis.Bytecode(code), "exception_entries", ()):
        if entry.start <= offset < entry.end:
            can_catch = dis.opname[code.co_code[entry.target]] == "PUSH_EXC_INFO"  # The others only clean up.
            return ((entry.target,) if can_catch else ()) + _handlers(code, entry.target)
    return ()

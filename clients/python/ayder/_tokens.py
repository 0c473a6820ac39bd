"""The client's token, which a function of the program may replace."""

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable
from inspect import isawaitable
from time import monotonic, time

from ._errors import log
from ._io import IO, Asyncio, Signal, Task

TOKEN_SECONDS = 60  # A client in use asks the program for its token this often.
GRACE_SECONDS = 0.1  # Calls then wait this long, before they go on with the last one.
PRINTABLE = re.compile(r"[ -~]+")

TokenSource = str | Callable[[], str | Awaitable[str]]


class NoTokenError(OSError):
    """An attempt was not sent. It is an OSError, because it is retried like a server that is down."""


def headers_with(token: str) -> dict[str, str]:
    """Under --compat=c some refusals would have the status 200."""
    return {"Ayder-Compat": "off", "Authorization": f"Bearer {token}"} if token else {"Ayder-Compat": "off"}


class Question:
    """One call of the program's function."""

    def __init__(self) -> None:
        self.began, self.done = monotonic(), Signal()
        self.task: Task | None = None
        self.token = ""
        self.error: BaseException = TimeoutError("the token function has not returned in time")


class Tokens:
    """Calls share one question. It takes no lock, so at worst two threads each ask."""

    def __init__(self, io: IO, source: TokenSource, timeout: float, waits: bool) -> None:
        self._io, self._timeout, self._waits = io, timeout, waits
        self._function = source if callable(source) else None
        self._last = "" if callable(source) else source
        self._asked_at: float | None = None  # It is None without a token that works. A sleep counts, as for the token.
        self._pending: Question | None = None
        self.headers = headers_with(self._last)  # The client's own questions keep these, so they change in place.
        self.may_be_late = False  # A refused token may yet be renewed. If none has worked, the setup is likely wrong.

    async def get(self, stop: Signal, deadline: float) -> str:
        """Returns the token for an attempt, or raises NoTokenError."""
        if not self._function or (self._asked_at is not None and 0 <= time() - self._asked_at < TOKEN_SECONDS):
            return self._last
        question = self._pending
        if not question or (question.task and not question.task.running) or self._is_late(question):
            question = await self._ask(self._function)
        spare = self._last if self._asked_at is not None else ""
        until = min(question.began + (GRACE_SECONDS if spare else self._timeout), deadline)
        await self._io.wait(question.done, stop, seconds=until - monotonic())
        if token := question.token or spare:
            return token
        raise NoTokenError(f"cannot get a token: {question.error!r}") from question.error

    def note_accepted(self) -> None:
        self.may_be_late = self._waits and bool(self._function)

    def reject(self, token: str) -> None:
        """Notes that a server has refused a token. A question from before that could bring the same one again."""
        if token == self._last and self._asked_at is not None:
            self._asked_at = self._pending = None

    def _is_late(self, question: Question) -> bool:
        """A thread cannot be ended, so it is only left behind."""
        if late := monotonic() - question.began >= self._timeout:
            self._finish(question)
        return late

    async def _ask(self, function: Callable[[], str | Awaitable[str]]) -> Question:
        async def answer() -> None:
            try:
                question.token = _cleaned(await self._call(function))
            except Exception as error:
                question.error = error
            self._finish(question)

        self._pending = question = Question()
        try:
            question.task = self._io.start(answer)
        except RuntimeError:  # There is no thread for it, as when the interpreter ends.
            await answer()
        return question

    async def _call(self, function: Callable[[], str | Awaitable[str]]) -> object:
        result = function()
        if isawaitable(result) and isinstance(self._io, Asyncio):
            async with asyncio.timeout(self._timeout):
                return await result
        return result

    def _finish(self, question: Question) -> None:
        keeps = False
        if self._pending is question:
            keeps = not question.token and self._asked_at is not None
            if question.token or keeps:
                self._last = question.token or self._last
                self.headers |= headers_with(self._last)
                self._asked_at = time()
            self._pending = None
        question.done.set()
        if keeps:
            log(logging.WARNING, "going on with the last token: cannot get a token: %r", question.error)


def _cleaned(token: object) -> str:
    """An empty token is what a file has while it is being rewritten."""
    if not isinstance(token, str):
        raise TypeError(f"the token function must return a str, not {type(token).__name__}")
    if not PRINTABLE.fullmatch(token := token.removeprefix("\ufeff").strip()):
        raise ValueError("the token is empty, or has a character that HTTP forbids")
    return token

"""The idempotency keys that the library makes.

A key is SESSION.NUMBER.RANDOM. A session has one call at a time, and a server remembers only its last one. So the
server's memory grows with the calls that run at once, and not with all calls.
"""

import os
from collections import deque

IDLE_SESSIONS_MAX = 4096
_TO_BASE32 = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567" * 8


class Session:
    def __init__(self) -> None:
        self._name, self._number = _random_text(13), 0

    def next_key(self) -> str:
        """A cloned machine has the same sessions. The random part keeps its calls from passing for duplicates."""
        self._number += 1
        return f"{self._name}.{self._number}.{_random_text(8)}"


class Sessions:
    """The idle sessions, as a stack so that few are in use. Threads share it without a lock."""

    def __init__(self) -> None:
        self._idle = deque[Session](maxlen=IDLE_SESSIONS_MAX)

    def take(self) -> Session:
        try:
            return self._idle.pop()
        except IndexError:
            return Session()

    def give_back(self, session: Session) -> None:
        self._idle.append(session)


def _random_text(length: int) -> str:
    return os.urandom(length).translate(_TO_BASE32).decode()

"""How much a feed may ask for."""

PACE_SECONDS = 0.5  # A response has what the program handles in this time.
PAGE_MESSAGES = 1000
BINARY_PAGE_MESSAGES = 16384
PAGE_BYTES_MIN, PAGE_BYTES_FIRST, PAGE_BYTES_MAX = 8 << 10, 32 << 10, 4 << 20
GROWTH = 4  # A response is at most this many times as large, or as long, as the one before.


class Pace:
    """The messages that the program handles, and the bytes that the line carries, in good time. The loop owns it."""

    def __init__(self, session: float, least: int, most: int) -> None:
        self._least = least  # A batch may take as long however small it is, so the limit stays above its size.
        self._most = most
        self._line_seconds = min(session / 4, 1)  # Heartbeats queue behind a page that is under way.
        self._handled, self._busy = 0, 0.0  # These count since the limit was set.
        self.max_bytes = PAGE_BYTES_FIRST
        self._set_limit(PAGE_MESSAGES)

    def note(self, messages: int, seconds: float) -> None:
        """Is told how long the program has taken for some messages. A quick one may only be between two pauses."""
        self._handled += messages
        self._busy += seconds
        if self._busy >= PACE_SECONDS or self._handled >= self.limit:
            self._set_limit(min(self._handled * PACE_SECONDS / max(self._busy, 1e-9), GROWTH * self.limit))
            self._handled, self._busy = 0, 0

    def measure(self, size: int, seconds: float, is_stream: bool) -> None:
        """Is told how long a body has taken. A stream waits for messages, so it does not show that the line is slow."""
        if size >= self.max_bytes / 2 or seconds > self._line_seconds:  # A short page shows no spare speed.
            fitting = size * self._line_seconds / max(seconds, 1e-9)
            least = self.max_bytes if is_stream else PAGE_BYTES_MIN
            self.max_bytes = int(max(least, min(fitting, GROWTH * self.max_bytes, PAGE_BYTES_MAX)))

    def _set_limit(self, messages: float) -> None:
        self.limit = int(min(max(messages, self._least), self._most))

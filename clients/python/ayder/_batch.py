"""The messages of one request of a producer, and each message's outcome."""

from enum import Enum, auto
from functools import cached_property
from typing import Any

from ._errors import Failure
from ._io import Signal
from ._rows import Encoded, line_sizes, messages_in, pack, split
from ._sessions import Session
from ._transport import Doubt
from ._values import Position, positions_in


class Result:
    """What has become of a message that was submitted."""

    __slots__ = ("outcome",)

    def __init__(self) -> None:
        self.outcome: Position | Failure | None = None


class Submitted(Encoded):
    """A message and its result are one object, so that no signal handler can come between them."""

    result: Result


class State(Enum):
    """Where a batch is in the table of docs/decisions/0043."""

    WAITING = auto()
    UNDER_WAY = auto()
    STORED = auto()  # It ends once it is the oldest.
    FAILED = auto()  # Only the oldest can.
    ENDED = auto()


class Batch:
    """Its window's task owns it. Once it has ended, nothing changes it."""

    def __init__(self, start: int) -> None:
        self.start = start  # Its producer had accepted so many bytes before it.
        self.body, self.count = b"", 0
        self.size = 0  # Its messages count as so many bytes.
        self._sizes: tuple[int, ...] = ()
        self.state = State.WAITING
        self.left_at = 0.0
        self.call_back = Signal()  # This ends its attempts, while it is under way.
        self.error: Exception | None = None
        self.session: Session | None = None  # It has none until it leaves, and in a rocket topic.
        self.key: str | None = None
        self.doubt = Doubt()
        self.new_session = False  # It has left one that somebody else uses.
        self._results: dict[int, Result] = {}  # By the number of their message.
        self._positions: list[Position] = []

    @property
    def end(self) -> int:
        return self.start + self.size

    def fill(self, messages: list[Encoded], with_results: bool) -> None:
        self._sizes = line_sizes(messages)
        self.body, self.count, self.size = pack(messages), len(messages), sum(self._sizes)
        if with_results:
            self._results = {i: each.result for i, each in enumerate(messages) if isinstance(each, Submitted)}

    def halves(self) -> list[Batch]:
        """Returns two new batches with its messages."""
        count, messages = self.count // 2, list(split(self.body, self._sizes))
        front = Batch(self.start)
        front.fill(messages[:count], with_results=False)
        front._results = {i: result for i, result in self._results.items() if i < count}
        back = Batch(front.end)
        back.fill(messages[count:], with_results=False)
        back._results = {i - count: result for i, result in self._results.items() if i >= count}
        return [front, back]

    def read_positions(self, stored: Any) -> None:
        if self._results:
            self._positions = positions_in(stored, self.count)

    def set_outcomes(self) -> None:
        for i, result in self._results.items():
            result.outcome = self.failures[i] if self.state is State.FAILED else self._positions[i]

    @cached_property
    def failures(self) -> list[Failure]:
        """They are decoded from the body, so that a producer need not keep each message twice."""
        assert self.error
        return [Failure(message, self.error) for message in messages_in(self.body)]

"""What a member has yielded and not committed."""

import threading
from collections.abc import Iterable

from ._pages import Offsets, Page, Place


class Progress:
    """What was yielded last is *current*, and all before it is *handled*. Any thread may commit either."""

    def __init__(self) -> None:
        self.confirmations = 0
        self._lock = threading.RLock()  # A signal handler may close the member while its thread is in here.
        self._handled: Offsets = {}
        self._current: Offsets = {}
        self._page: Page | None = None  # The loop yields its records one by one, and only counts them.
        self._seen = 0  # The offsets above cover this many of them.

    def follow(self, page: Page) -> None:
        """Until `finish`, each record that is taken from the page is current, and makes the one before handled."""
        with self._lock:
            self._seen = page.taken
            self._page = page

    def hold(self, batch: Offsets) -> None:
        with self._lock:
            self._current = batch

    def finish(self) -> None:
        """Takes all that was yielded as handled."""
        with self._lock:
            self._catch_up()
            self._handled.update(self._current)
            self._current, self._page = {}, None

    def add(self, offsets: Offsets) -> None:
        """Takes offsets as handled that have no messages before them."""
        with self._lock:
            self._handled.update(offsets)

    def has_handled(self) -> bool:
        with self._lock:
            self._catch_up()
            return bool(self._handled)

    def handled(self) -> Offsets:
        with self._lock:
            self._catch_up()
            return self._handled.copy()

    def yielded(self) -> Offsets:
        with self._lock:
            self._catch_up()
            return self._handled | self._current

    def confirm(self, committed: Offsets) -> None:
        with self._lock:
            self.confirmations += 1
            for place, at in committed.items():
                for held in (self._handled, self._current):
                    if held.get(place, at).offset <= at.offset:
                        held.pop(place, None)

    def forget(self, places: Iterable[Place]) -> list[Place]:
        """Returns those of the places in which something was handled."""
        with self._lock:
            return [place for place in places if self._handled.pop(place, None)]

    def _catch_up(self) -> None:
        if (page := self._page) and (taken := page.taken) > self._seen:
            self._handled.update(self._current | page.between(self._seen, taken - 1))
            self._current, self._seen = page.between(taken - 1, taken), taken

"""How many of a producer's batches may be in flight, and when one that is not full may leave.

It affects only latency and load: order and retries are the window's business. It reads no clock. Go and TypeScript have
the same type. client/testdata/pipelining.txt tests all three, and names the test that needs each rule.
"""

import math

IN_FLIGHT_FIRST = 3  # So many batches that are not full may leave until a round trip is known,
IN_FLIGHT_LATE = 2  # and so many while the oldest is late.
LATE_FACTOR = 2  # Above this multiple of the fastest round trip, batches wait for each other at the server.
SLOW_FACTOR = 4  # This one is more than a new connection's handshakes explain.
TURN_SECONDS_MIN = 0.001  # Batches that are not full are this far apart, so that a near server gets large ones,
TURN_BYTES = 16 << 10  # and that again for so many bytes of the one before, so that a busy producer's compress well,
TURNS_MAX = 4  # up to so many times.


class Pipelining:
    """It has no slow start, because each new connection already has TCP's. Times are in seconds."""

    def __init__(self, in_flight_max: int, batch_bytes: int, timeout: float) -> None:
        self._in_flight_max, self._batch_bytes = in_flight_max, batch_bytes
        self._slow_min = max(1, timeout / 10)  # A hiccup of a near server is not slow.
        self.limit = in_flight_max  # So many of the oldest batches may leave.
        self._slowed = 0  # By so many, a batch that is not full stays below in_flight_max.
        self._sent_at = -math.inf
        self._round_trip = self._fastest = 0.0  # The second is of the recent ones, and zero until one is known.

    def delay(self, now: float, ahead: int, oldest_sent_at: float, bytes_before: int) -> float:
        """Returns how much longer a batch that is not full should fill, or infinity to wait for a response.

        It is within the limit, behind so many others, of which the last has `bytes_before`. Sending it early only helps
        while the server keeps up.
        """
        limit = self._in_flight_max - self._slowed
        if not self.ends_burst(bytes_before):
            if not self._fastest:
                limit = min(limit, IN_FLIGHT_FIRST)
            elif now - oldest_sent_at > LATE_FACTOR * self._fastest:
                limit = min(limit, IN_FLIGHT_LATE)
        if ahead >= limit:
            return math.inf
        turns = min(1 + bytes_before // TURN_BYTES, TURNS_MAX)
        turn = max(turns * TURN_SECONDS_MIN, self._round_trip / self._in_flight_max)
        return max(self._sent_at + turn - now, 0)

    def ends_burst(self, bytes_before: int) -> bool:
        """Tells whether a batch follows a large one. Holding it back would add a round trip to the whole burst."""
        return bytes_before > self._batch_bytes / 2

    @property
    def stall_after(self) -> float:
        """After so long without any response, the pipeline counts as failed."""
        return 2 * self._slow_after

    @property
    def _slow_after(self) -> float:
        """Distance does not explain a longer round trip, so the server or the bandwidth is the bottleneck."""
        return max(self._slow_min, SLOW_FACTOR * self._fastest)

    def sent(self, now: float) -> None:
        self._sent_at = now

    def measured(self, took: float, sent_as_oldest: bool) -> None:
        """Is told the round trip of a batch that was stored without a retry.

        While those are late, as when each batch takes a commit of its own, fewer and larger batches are stored sooner.
        """
        rise = 9 / 8 if sent_as_oldest else 1  # With a faster one, a slow server would pass for a distant one.
        self._round_trip, self._fastest = took, min(self._fastest * rise or took, took)
        slowed = self._slowed + (1 if took > LATE_FACTOR * self._fastest else -1)
        self._slowed = max(0, min(slowed, self._in_flight_max - 1))

    def stored(self, took: float) -> None:
        """Is told that the oldest batch has ended, so long after it left.

        Halving keeps a link with little bandwidth from stalling again and again.
        """
        limit = self.limit // 2 if took > self._slow_after else self.limit + 1
        self.limit = max(1, min(limit, self._in_flight_max))

    def failed(self) -> None:
        """Is told of a failed attempt or a stall."""
        self.limit = 1

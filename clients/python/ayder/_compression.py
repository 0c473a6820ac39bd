"""Compression of batches and pages, and when it pays."""

import math
import zlib
from contextlib import suppress
from functools import cache, partial
from importlib import import_module
from time import monotonic
from typing import Any

from ._format import UndecodableError
from ._io import IO

COMPRESSED_BYTES_MIN = 4 << 10  # This is also the size of a sample.
SHRUNK_SHARE_MAX = 3 / 4  # A smaller saving is not worth the time for decompressing.
INLINE_BYTES_MAX = 32 << 10  # More would hold up an event loop for longer than a thread takes to start.
FAST_BYTES_PER_SECOND = 25e6  # A faster link carries plain bytes about as soon as gzip and gunzip are done.
LATENCY_SECONDS = 0.005  # A near server may take this long besides, as for its fsync.
SLOW_TRANSFERS, SLOW_SECONDS = 3, 0.1  # So many in a row, over this time, are more than a hitch.
COMPRESS_SECONDS = 30  # Compression may hide that a link is slow. After this time, plain transfers test it again.
GZIP_MAGIC, ZSTD_MAGIC = b"\x1f\x8b\x08", b"\x28\xb5\x2f\xfd"  # As the count of a page, either would be too high.
GZIP_WBITS = 31


class Bandwidth:
    """Finds out whether one direction of a link is slow. Threads share it without a lock: a race spoils one sample."""

    def __init__(self) -> None:
        self.transferred = 0
        self._slow_count, self._slow_since, self._until = 0, 0.0, -math.inf

    @property
    def is_low(self) -> bool:
        return monotonic() < self._until

    def note(self, size: int, seconds: float, beside: int = 0) -> None:
        """Is told of a transfer, and how much others have carried `beside` it. Both count expanded bytes."""
        self.transferred += size
        if size < COMPRESSED_BYTES_MIN:
            return
        now, is_slow = monotonic(), seconds > LATENCY_SECONDS + (size + beside) / FAST_BYTES_PER_SECOND
        self._slow_count = self._slow_count + 1 if is_slow else 0
        if self._slow_count == 1:
            self._slow_since = now
        if self._slow_count >= SLOW_TRANSFERS and now - self._slow_since >= SLOW_SECONDS:
            self._until = now + COMPRESS_SECONDS


@cache
def _zstd() -> Any:
    """A Python that was built without libzstd lacks it."""
    with suppress(ImportError):
        return import_module("compression.zstd")
    return None


def codec() -> str:
    return "zstd" if _zstd() else "gzip"


async def compress(io: IO, data: bytes) -> bytes | None:
    """Returns None unless it saves a quarter. A sample tells that cheaply of random bytes."""
    shrink = partial(_zstd().compress, level=1) if _zstd() else partial(zlib.compress, level=3, wbits=GZIP_WBITS)
    if len(data) < COMPRESSED_BYTES_MIN:
        return None
    if len(data) <= INLINE_BYTES_MAX:
        packed: bytes = shrink(data)
    elif len(shrink(data[:COMPRESSED_BYTES_MIN])) > COMPRESSED_BYTES_MIN * SHRUNK_SHARE_MAX:
        return None
    else:
        packed = await io.compute(partial(shrink, data))
    return packed if len(packed) <= len(data) * SHRUNK_SHARE_MAX else None


async def expand(io: IO, page: bytes) -> bytes:
    """Returns a plain page as it is."""
    if not page.startswith((GZIP_MAGIC, ZSTD_MAGIC)):
        return page
    try:
        grow = partial(zlib.decompress, wbits=GZIP_WBITS) if page.startswith(GZIP_MAGIC) else _zstd().decompress
        return grow(page) if len(page) <= INLINE_BYTES_MAX else await io.compute(partial(grow, page))
    except Exception as error:
        raise UndecodableError(f"a compressed page is damaged: {error}") from error

"""The form in which a batch is sent: binary once the server has offered that, and otherwise NDJSON."""

from functools import cached_property
from time import monotonic, process_time

from ._classify import may_have_effect
from ._compression import Bandwidth, codec, compress
from ._errors import ServerError
from ._format import Format, Trial
from ._io import IO
from ._rows import HEAD, to_lines

BATCH_TYPE = "application/vnd.ayder.batch"


class Uploads:
    """What a client has learned from its batches."""

    def __init__(self, io: IO, plain_text: bool) -> None:
        self.io, self.bandwidth = io, Bandwidth()
        self.offered = False  # A gateway or a mock that makes no offer gets only lines.
        self.format = Format("batches", plain_text)

    @property
    def binary(self) -> bool:
        return self.offered and self.format.allows_binary


class Upload(Trial):
    """The body of one call. Its attempts may differ in form, because deduplication looks only at the key."""

    def __init__(self, uploads: Uploads, batch: bytes, bytes_max: float) -> None:
        super().__init__(uploads.format)
        self._uploads, self._batch = uploads, batch
        self._bytes_max = bytes_max  # Its lines fit into this. Tiny messages take more in binary, unless compressed.
        self._cautious = False  # The current attempt is lines only as a precaution.
        self._too_large = False  # Those lines were, so the call goes on in binary.
        self._size, self._began, self._cpu, self._transferred = 0, 0.0, 0.0, 0  # These are of the current attempt.

    @cached_property
    def _lines(self) -> bytes:
        return to_lines(self._batch)

    async def prepare(self, risky: bool) -> tuple[str | None, dict[str, str], bytes]:
        """Returns the parameter `format`, the headers and the body of the next attempt. A risky one has no retry."""
        uploads = self._uploads
        possible, packed = uploads.binary and not self._refused, None
        self._cautious = possible and not self._too_large and (risky or bool(self._cause))
        binary = possible and not self._cautious
        if binary and (uploads.bandwidth.is_low or len(self._batch) > self._bytes_max):
            packed = await compress(uploads.io, self._batch)
        binary = self._begin_attempt(binary and len(packed or self._batch) <= self._bytes_max)
        body, headers = self._batch if binary else self._lines, dict[str, str]()
        self._size = len(body)
        if binary and packed:
            body, headers["Content-Encoding"] = packed, codec()
        self._began, self._cpu, self._transferred = monotonic(), process_time(), uploads.bandwidth.transferred
        return "batch" if binary else None, headers, body

    def note_stored(self, accept_post: str) -> None:
        uploads, bandwidth = self._uploads, self._uploads.bandwidth
        seconds = monotonic() - self._began
        # A busy program keeps the response from being read. One that is always busy may still have a slow link.
        waited = max(seconds - (process_time() - self._cpu), seconds / 4)
        bandwidth.note(self._size, waited, bandwidth.transferred - self._transferred)
        uploads.offered = BATCH_TYPE in accept_post

    def changes_format(self, error: OSError | ServerError, connected: bool) -> bool:
        if self._cautious and isinstance(error, ServerError) and error.status == 413 and not may_have_effect(error):
            self._too_large = len(self._batch) < len(self._lines)
            return self._too_large
        return super().changes_format(error, connected)

    def _may_refuse_format(self, error: ServerError) -> bool:
        if error.status == 413:  # Many short messages are smaller as lines.
            return HEAD.unpack_from(self._batch)[0] > 1 and len(self._lines) < len(self._batch)
        return error.status == 400 or super()._may_refuse_format(error)  # So the server refuses an altered batch.

"""The form in which a batch is sent: binary once the server has offered that, and otherwise NDJSON."""

from functools import cached_property
from time import monotonic, process_time

from ._classify import is_gateway_error, may_have_effect
from ._compression import Bandwidth, codec, compress
from ._errors import ServerError
from ._fallback import Fallback
from ._io import IO
from ._rows import HEAD, to_lines

BATCH_TYPE = "application/vnd.ayder.batch"
FIREWALL_STATUSES = (400, 403, 406, 422)  # With these, gateways refuse a body for its content.
FORMAT_CODES = ("unknown_parameter", "bad_parameter", "bad_ndjson", "bad_gzip")  # A proxy can cause the last two.


class Uploads:
    """What a client has learned from its batches."""

    def __init__(self, io: IO) -> None:
        self.io, self.bandwidth = io, Bandwidth()
        self.offered = False
        self.only_lines = Fallback()  # An old follower relays a new leader's offer, and yet refuses binary batches.

    @property
    def binary(self) -> bool:
        return self.offered and not self.only_lines.active


class Upload:
    """The body of one call. Its attempts may differ in form, because deduplication looks only at the key."""

    def __init__(self, uploads: Uploads, batch: bytes, bytes_max: float) -> None:
        self._uploads, self._batch = uploads, batch
        self._bytes_max = bytes_max  # Its lines fit into this. Tiny messages take more in binary, unless compressed.
        self._binary = self._refused = False
        self._size, self._began, self._cpu, self._transferred = 0, 0.0, 0.0, 0  # These are of the current attempt.

    @cached_property
    def _lines(self) -> bytes:
        return to_lines(self._batch)

    async def prepare(self) -> tuple[str | None, dict[str, str], bytes]:
        """Returns the parameter `format`, the headers and the body of the next attempt."""
        uploads = self._uploads
        binary, packed = uploads.binary and not self._refused, None
        if binary and (uploads.bandwidth.is_low or len(self._batch) > self._bytes_max):
            packed = await compress(uploads.io, self._batch)
        self._binary = binary and len(packed or self._batch) <= self._bytes_max
        body, headers = self._batch if self._binary else self._lines, dict[str, str]()
        self._size = len(body)
        if self._binary and packed:
            body, headers["Content-Encoding"] = packed, codec()
        self._began, self._cpu, self._transferred = monotonic(), process_time(), uploads.bandwidth.transferred
        return "batch" if self._binary else None, headers, body

    def note_stored(self, accept_post: str) -> None:
        uploads, bandwidth = self._uploads, self._uploads.bandwidth
        seconds = monotonic() - self._began
        # A busy program keeps the response from being read. One that is always busy may still have a slow link.
        waited = max(seconds - (process_time() - self._cpu), seconds / 4)
        bandwidth.note(self._size, waited, bandwidth.transferred - self._transferred)
        uploads.offered = BATCH_TYPE in accept_post
        if self._refused:
            uploads.only_lines.begin()

    def falls_back(self, error: OSError | ServerError) -> bool:
        """Tells whether an attempt has stored nothing, and the next could succeed as NDJSON."""
        if not (self._binary and isinstance(error, ServerError)) or may_have_effect(error):
            return False
        if error.status == 413:  # Many short messages are smaller as lines.
            self._refused = HEAD.unpack_from(self._batch)[0] > 1 and len(self._lines) < len(self._batch)
        else:
            by_gateway = is_gateway_error(error) and error.status in FIREWALL_STATUSES
            self._refused = by_gateway or error.status == 415 or error.code in FORMAT_CODES
        return self._refused

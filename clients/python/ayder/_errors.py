"""What a call can raise, and what it logs."""

import json
import logging
import traceback
from contextvars import ContextVar
from typing import Any

_logger = logging.getLogger("ayder")
_logging = ContextVar("ayder is logging", default=False)


class AyderError(Exception):
    """A call has failed."""


class ServerError(AyderError):
    """A server has refused. `code` is stable, and `details` is the whole response."""

    def __init__(self, status: int, details: dict[str, Any]) -> None:
        super().__init__(status, details)
        self.status = status
        self.code: str = details.get("error", "")
        self.details = details

    def __str__(self) -> str:
        return f"{self.status} {self.code}: {self.details.get('message', '')}"


class CasMismatchError(ServerError):
    """The key has another cas, and is unchanged."""


class UnavailableError(AyderError):
    """No server has accepted the call in the time for retries."""


class UncertainError(AyderError):
    """A write may or may not have taken effect. `__cause__` is the last failure."""


class ClosedError(AyderError):
    """The client or consumer was closed, and the call has written nothing."""


class Reject(Exception):  # noqa: N818 - it is a verdict
    """Raised by a job's handler to make the job a dead letter at once."""


def refusal(status: int, body: bytes) -> ServerError:
    """Reads an error response, which may be a proxy's page."""
    try:
        details = json.loads(body)
    except ValueError:
        details = None
    if not isinstance(details, dict):
        details = {"message": body[:200].decode(errors="replace")}
    return (CasMismatchError if details.get("error") == "cas_mismatch" else ServerError)(status, details)


def log(level: int, message: str, *args: object, exc_info: bool = False) -> None:
    """A log handler may use a client. What that would log is dropped, or one failure would never end."""
    if not _logging.get():
        before = _logging.set(True)
        try:
            _logger.log(level, message, *args, exc_info=exc_info, stacklevel=2)
        except Exception:  # It would pass for the outcome of the call that logs, or end a worker.
            traceback.print_exc()
        finally:
            _logging.reset(before)

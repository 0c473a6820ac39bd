"""What a call can raise, and what it logs."""

import json
import logging
import traceback
from contextvars import ContextVar
from typing import Any

from ._values import Message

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


class NotSentError(AyderError):
    """A message is certainly not stored, because its producer has stopped first."""


class Failure(AyderError):  # noqa: N818 - it is an outcome, which handlers get too
    """A message that a producer has accepted and given up. It is not stored, unless `error` is an UncertainError.

    The message's value, key and headers are bytes.
    """

    def __init__(self, message: Message, error: Exception) -> None:
        super().__init__(message, error)
        self.message, self.error = message, error

    def __str__(self) -> str:
        return str(self.error)


class StoppedError(AyderError):
    """A producer has stopped for good. It is also an error of the kind of its `__cause__`, such as a ServerError.

    If a message may be stored, it is an UncertainError instead. The producer's first `stored` messages all are.
    `failures` has the accepted messages that were refused, not sent or are uncertain, unless on_failure gets them.
    """

    stored: int
    failures: list[Failure]
    _why: str

    def __str__(self) -> str:
        back = f"; it hands back {len(self.failures)} of its messages" if self.failures else ""
        return f"the producer has stopped: {self._why}{back}"


class StoppedServerError(StoppedError, ServerError):
    pass


class StoppedUnavailableError(StoppedError, UnavailableError):
    pass


class StoppedUncertainError(StoppedError, UncertainError):
    pass


class StoppedClosedError(StoppedError, ClosedError):
    pass


class StoppedValueError(StoppedError, ValueError):
    pass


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


def old_server(cause: ServerError | str) -> AyderError:
    """Returns the error for a server that refuses or lacks something on which the library relies."""
    error = AyderError(f"this library needs a server of version 0.8.0 or newer: {cause}")
    error.__cause__ = cause if isinstance(cause, ServerError) else None
    return error


def stopped(cause: Exception, uncertain: bool, stored: int, failures: list[Failure]) -> StoppedError:
    """Returns an error that is still caught where its cause is."""
    kinds: dict[type[Exception], type[StoppedError]] = {
        ServerError: StoppedServerError,
        UnavailableError: StoppedUnavailableError,
        UncertainError: StoppedUncertainError,
        ClosedError: StoppedClosedError,
        ValueError: StoppedValueError,
    }
    kind, why = next((kinds[base] for base in type(cause).__mro__ if base in kinds), StoppedError), str(cause)
    if uncertain and kind is not StoppedUncertainError:
        kind, why = StoppedUncertainError, f"{why}; a batch may or may not be stored"
    error = kind(*cause.args)
    error.stored, error.failures, error._why, error.__cause__ = stored, failures, why, cause
    return error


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

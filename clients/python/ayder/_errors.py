"""What a call can raise."""

import json
from typing import Any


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

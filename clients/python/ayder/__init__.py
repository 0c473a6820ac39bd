"""Client for Ayder, the durable event log. Client blocks, and AsyncClient is for asyncio."""

from . import op
from ._blocking import Client
from ._client import AsyncClient
from ._errors import AyderError, CasMismatchError, Reject, ServerError, UnavailableError, UncertainError
from ._values import Change, Entry, Job, Message, Outcome, Position, Record

__all__ = [
    "AsyncClient",
    "AyderError",
    "CasMismatchError",
    "Change",
    "Client",
    "Entry",
    "Job",
    "Message",
    "Outcome",
    "Position",
    "Record",
    "Reject",
    "ServerError",
    "UnavailableError",
    "UncertainError",
    "op",
]

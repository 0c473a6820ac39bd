"""Client for Ayder, the durable event log. Client blocks, and AsyncClient is for asyncio."""

from . import op
from ._async import AsyncClient, AsyncConsumer, AsyncProducer
from ._blocking import Client, Consumer, Producer
from ._errors import AyderError, CasMismatchError, ClosedError, Reject, ServerError, UnavailableError, UncertainError
from ._values import Change, Entry, Job, Message, Outcome, Partition, Position, Record, Reset, Topic

__all__ = [
    "AsyncClient",
    "AsyncConsumer",
    "AsyncProducer",
    "AyderError",
    "CasMismatchError",
    "Change",
    "Client",
    "ClosedError",
    "Consumer",
    "Entry",
    "Job",
    "Message",
    "Outcome",
    "Partition",
    "Position",
    "Producer",
    "Record",
    "Reject",
    "Reset",
    "ServerError",
    "Topic",
    "UnavailableError",
    "UncertainError",
    "op",
]

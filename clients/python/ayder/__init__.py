"""Client for Ayder, the durable event log. Client blocks, and AsyncClient is for asyncio."""

from . import op
from ._async import AsyncClient, AsyncConsumer, AsyncProducer
from ._blocking import Client, Consumer, Producer, Submission
from ._errors import (
    AyderError,
    CasMismatchError,
    ClosedError,
    Failure,
    NotSentError,
    Reject,
    ServerError,
    StoppedError,
    UnavailableError,
    UncertainError,
)
from ._membership import Pattern
from ._producer import AsyncSubmission
from ._sql import SQLError, SQLResult, SQLStats, TruncatedError
from ._values import Change, Entry, Job, Message, Outcome, Partition, Position, Record, Reset, Topic

__all__ = [
    "AsyncClient",
    "AsyncConsumer",
    "AsyncProducer",
    "AsyncSubmission",
    "AyderError",
    "CasMismatchError",
    "Change",
    "Client",
    "ClosedError",
    "Consumer",
    "Entry",
    "Failure",
    "Job",
    "Message",
    "NotSentError",
    "Outcome",
    "Partition",
    "Pattern",
    "Position",
    "Producer",
    "Record",
    "Reject",
    "Reset",
    "SQLError",
    "SQLResult",
    "SQLStats",
    "ServerError",
    "StoppedError",
    "Submission",
    "Topic",
    "TruncatedError",
    "UnavailableError",
    "UncertainError",
    "op",
]

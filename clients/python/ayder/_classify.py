"""The table "Which errors are retried" of docs/reference/libraries.md. All libraries have the same."""

import re

from ._errors import ServerError, UnavailableError

RETRIED = (307, 429, 502, 503, 504)  # These are retried for every call.
WITHOUT_EFFECT = (
    "no_leader",
    "overloaded",
    "starting",
    "node_removed",
    "not_upgraded",
    "leader_without_tls",
    "cluster_unreachable",
    "routes_differ",
    "out_of_order",
)
CODE = re.compile(r"[a-z0-9_]+")


def is_gateway_error(error: BaseException | None) -> bool:
    """Tells whether a response cannot be Ayder's. Some gateways also send JSON with a field "error"."""
    if not isinstance(error, ServerError):
        return False
    return not (isinstance(error.code, str) and CODE.fullmatch(error.code)) or error.status == 499 or error.status > 507


def failed_on_the_way(error: ServerError) -> bool:
    """Tells whether a response is a timeout or a gateway's failure, and so no verdict on the request."""
    return error.status == 408 or (error.status >= 499 and is_gateway_error(error))


def may_be_permanent(error: BaseException) -> bool:
    """Tells whether an error is retried although it need not be an outage.

    The token may be revoked, or a gateway may never take this request. So even a producer, or a task whose other calls
    succeed, stops after the retry time, and the program gets the refusal itself.
    """
    if not isinstance(error, ServerError) or error.status in RETRIED:
        return False
    return error.status == 401 or failed_on_the_way(error)


def is_outage(error: BaseException | None) -> bool:
    """Tells whether a call has ended only because its time for retries was over."""
    return isinstance(error, UnavailableError) or (isinstance(error, ServerError) and failed_on_the_way(error))


def may_have_effect(error: ServerError) -> bool:
    if error.details.get("uncertain"):  # A batch can be refused halfway with any code.
        return True
    if error.status == 503:
        return error.code not in WITHOUT_EFFECT
    return error.status in (500, 502, 504) or (failed_on_the_way(error) and is_gateway_error(error))

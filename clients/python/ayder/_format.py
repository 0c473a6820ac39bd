"""When batches and pages go as plain text, because a gateway does not pass their binary form.

All libraries have the same rules, and test/clients/format_test.go has the cases:

- If a binary attempt is refused, or its page does not decode, it is repeated as text at once.
- If its outcome is unknown, the usual retries are text.
- If text then succeeds, the client warns once, and stays with text for a while. An outage also leaves an outcome
  unknown, so that has to happen twice in a row.
"""

import math
import os
from time import monotonic

from ._classify import is_gateway_error, may_have_effect
from ._errors import ServerError

PLAIN_TEXT_VARIABLE = "AYDER_PLAIN_TEXT"  # It is `plain_text` for a program that cannot be changed.
TEXT_SECONDS = 60  # The binary form is tried again after this long.


class UndecodableError(ConnectionError):
    """A page has arrived whole, but altered."""


class Format:
    """What a client has learned about its batches or its pages. A race among threads costs an attempt."""

    def __init__(self, what: str, plain_text: bool) -> None:
        self.what = what
        self.suspect = False  # Text has succeeded where binary had failed, and binary has not succeeded since.
        self.text_until = -math.inf
        self.warned = False
        self._plain_text = plain_text or os.environ.get(PLAIN_TEXT_VARIABLE, "") not in ("", "0", "false")

    @property
    def allows_binary(self) -> bool:
        return not self._plain_text and monotonic() >= self.text_until


class Trial:
    """The format of one call across its attempts."""

    def __init__(self, learned: Format) -> None:
        self.binary = False  # The current attempt is.
        self._learned = learned
        self._retest = False  # The last binary attempt began while the format was suspect.
        self._cause = ""  # That has failed so,
        self._refused = False  # and it was no outage.

    def choose(self) -> bool:
        """Tells whether the next attempt is binary."""
        return self._begin_attempt(self._learned.allows_binary and not self._cause)

    def changes_format(self, error: OSError | ServerError, connected: bool) -> bool:
        """Is told of a failed attempt, and tells whether the call goes again at once, in the other format."""
        if not self.binary:
            return False
        if isinstance(error, ServerError):
            uncertain = may_have_effect(error)
            self._refused = not uncertain and self._may_refuse_format(error)
        else:
            uncertain, self._refused = connected, isinstance(error, UndecodableError)
        if uncertain or self._refused:
            self._cause, self.binary = str(error) or "no response in time", False
        return self._refused

    def succeeded(self) -> str | None:
        """Returns a warning, if one is due."""
        learned = self._learned
        if self.binary or self._cause:
            learned.suspect = not self.binary
        if self.binary or not (self._cause and (self._refused or self._retest)):
            return None
        learned.text_until = monotonic() + TEXT_SECONDS
        if learned.warned:
            return None
        learned.warned = True
        return (
            f"binary {learned.what} do not get through, so the client falls back to plain text "
            f"({PLAIN_TEXT_VARIABLE}=1 keeps it there): {self._cause}"
        )

    def _begin_attempt(self, binary: bool) -> bool:
        self.binary = binary
        if binary:
            self._retest = self._learned.suspect
        return binary

    def _may_refuse_format(self, error: ServerError) -> bool:
        """Tells whether the same call could succeed as text. If it does not, it ends with the same error."""
        by_gateway = is_gateway_error(error) and error.status >= 400 and error.status not in (401, 413, 429)
        return by_gateway or error.status in (406, 415, 422)

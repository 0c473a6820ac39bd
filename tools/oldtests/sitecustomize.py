"""Python loads this at its start. It has unittest expect a failure of each test that skips.txt lists."""

import os
import signal
import sys

HANG_SECONDS = 5  # A listed test may wait for ever for the old behaviour.

if "unittest" in sys.orig_argv:
    import unittest

    run_unlisted = unittest.TestCase.run

    def run(self: unittest.TestCase, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        if self._testMethodName not in os.environ["OLDTESTS_SKIPS"].split("\n"):
            return run_unlisted(self, result)
        unittest.expectedFailure(getattr(type(self), self._testMethodName))
        signal.signal(signal.SIGALRM, lambda *_: self.fail("it hangs"))
        signal.alarm(HANG_SECONDS)
        try:
            return run_unlisted(self, result)
        finally:
            signal.alarm(0)

    unittest.TestCase.run = run  # type: ignore[method-assign]

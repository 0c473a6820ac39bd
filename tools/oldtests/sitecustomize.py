"""Python loads this at its start. It has unittest expect a failure of each test that skips.txt lists."""

import builtins
import os
import signal
import sys

# A test may wait for ever for the old behaviour. It then fails by name, and the others still run.
LISTED_SECONDS, UNLISTED_SECONDS = 5, 60

if "unittest" in sys.orig_argv:
    import unittest
    from types import SimpleNamespace
    from typing import Any

    import_strictly = builtins.__import__

    def import_leniently(name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> Any:
        """A private name that is gone becomes None, so that it fails the tests that use it and not their whole file."""
        if not (fromlist and name.startswith("ayder._") and (globals or {}).get("__name__", "").startswith("test_")):
            return import_strictly(name, globals, locals, fromlist, level)
        try:
            module = import_strictly(name, globals, locals, fromlist, level)
        except ModuleNotFoundError:
            module = None
        return SimpleNamespace(**{member: getattr(module, member, None) for member in fromlist})

    builtins.__import__ = import_leniently

    # Tests patch these, also in setUp, where no listed failure helps. They are gone, so the patch does nothing.
    import ayder._consumer
    import ayder._member

    vars(ayder._member)["GRACE_SECONDS"] = vars(ayder._consumer)["STUCK_LOOPS"] = None
    run_plainly = unittest.TestCase.run

    def run(self: unittest.TestCase, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        if listed := self._testMethodName in os.environ["OLDTESTS_SKIPS"].split("\n"):
            test = getattr(self, self._testMethodName)

            def test_and_clean_up() -> None:
                """After a failure, the cleanup may hang too."""
                try:
                    test()
                finally:
                    self.doCleanups()

            setattr(self, self._testMethodName, unittest.expectedFailure(test_and_clean_up))
        signal.signal(signal.SIGALRM, lambda *_: self.fail("it hangs"))
        seconds = LISTED_SECONDS if listed else UNLISTED_SECONDS
        signal.setitimer(signal.ITIMER_REAL, seconds, seconds)
        try:
            return run_plainly(self, result)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)

    unittest.TestCase.run = run  # type: ignore[method-assign]

"""Runs the scenarios that the pipelining policies of all three libraries share."""

import os
import unittest
from pathlib import Path

from ayder._pipelining import Pipelining


class PipeliningTest(unittest.TestCase):
    def test_scenarios(self) -> None:
        text = Path(os.environ["AYDER_SRC"], "client/testdata/pipelining.txt").read_text()
        for number, line in enumerate(text.splitlines(), 1):
            where = f"line {number}: {line}"
            match line.split():
                case [] | ["#", *_]:
                    pass
                case ["new", in_flight, timeout]:
                    policy = Pipelining(int(in_flight), 1000, seconds(timeout))
                case ["sent", now]:
                    policy.sent(seconds(now))
                case ["measured", took, place]:
                    policy.measured(seconds(took), place == "oldest")
                case ["stored", took]:
                    policy.stored(seconds(took))
                case ["failed"]:
                    policy.failed()
                case ["limit", "=", want]:
                    self.assertEqual(policy.limit, int(want), where)
                case ["stall", "=", want]:
                    self.assertAlmostEqual(policy.stall_after, seconds(want), msg=where)
                case ["delay", now, ahead, oldest_sent_at, bytes_before, "=", want]:
                    delay = policy.delay(seconds(now), int(ahead), seconds(oldest_sent_at), int(bytes_before))
                    self.assertAlmostEqual(delay, seconds(want), msg=where)
                case _:
                    self.fail(f"unknown step in {where}")


def seconds(ms: str) -> float:
    return float(ms) / 1000

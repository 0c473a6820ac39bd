"""Runs against the server of test/clients/sql_test.go, where a word in a statement chooses a fault."""

import asyncio
import os
import pickle
import unittest
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any

import ayder

SERVER = os.environ["AYDER_SERVER"]


class SQLTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(ayder.Client(SERVER, token="dev", timeout=120, retry_for=120))

    def test_numbers_are_exact(self) -> None:
        before = datetime.fromisoformat("2024-03-10T09:30+01:00")
        result = self.client.sql("SELECT id, price FROM sales WHERE at < $1", [before])
        self.assertEqual(list(result), [{"id": 9007199254740993, "price": Decimal("1234567890.123456789012")}])
        self.assertEqual((result.columns, result.stats.scanned, result.stats.matched), (["id", "price"], 2, 1))

    def test_parameters(self) -> None:
        for param in (
            2**70,
            Decimal("1234567890.123456789012"),
            Decimal("1.234567890123456789E-7"),
            "it's",
            True,
            None,
        ):
            self.assertEqual(self.client.sql("SELECT $1 AS v FROM sales", [param]).rows[0]["v"], param)
        statement = "SELECT epoch(INTERVAL $1) AS s FROM sales WHERE at > $2"
        self.assertEqual(self.client.sql(statement, (timedelta(seconds=1.5), date(2024, 3, 10))).rows[0]["s"], 1.5)
        wrong: list[Any] = [
            [float("nan")],
            [Decimal("inf")],
            [datetime.fromisoformat("2024-03-10")],
            [b""],
            "a",
            {1: 1},
        ]
        for params in wrong:
            with self.assertRaisesRegex((TypeError, ValueError), "param"):
                self.client.sql("SELECT $1 FROM sales", params)

    def test_warnings_are_logged(self) -> None:
        with self.assertLogs("ayder", "WARNING") as logs:
            result = self.client.sql("SELECT prize FROM sales")
        self.assertEqual(logs.output, [f"WARNING:ayder:SQL: {result.warnings[0]}"])
        self.assertEqual(result.stats.missing, {"prize": 2})

    def test_errors(self) -> None:
        with self.assertRaises(ayder.SQLError) as raised:
            self.client.sql("SELECT id\nFROM sails")
        error = pickle.loads(pickle.dumps(raised.exception))
        self.assertEqual((error.code, error.line, error.column), ("unknown_topic", 2, 6))
        self.assertRaises(ValueError, self.client.sql, "SELECT id FROM sales", time_limit=0)
        self.assertRaisesRegex(ayder.AyderError, "0.8.0 or newer", self.client.sql, "SELECT old_server FROM sales")

    def test_truncated_result_is_an_error_unless_allowed(self) -> None:
        with self.assertLogs("ayder", "WARNING"):  # It also says that a topic was deleted.
            for word in "cut_short", "breaks_off", "cut_short AS by_old":
                with self.assertRaisesRegex(ayder.TruncatedError, "time limit.*allow_truncated=True$") as raised:
                    self.client.sql(f"SELECT {word} FROM sales")
                self.assertEqual(pickle.loads(pickle.dumps(raised.exception)).result.truncated_by, "time")
            result = self.client.sql("SELECT cut_short FROM sales", time_limit=60, allow_truncated=True)
        self.assertEqual((result.rows, result.truncated_by), ([{"ms": 60000}], "time"))

    def test_time_limit_outlasts_the_timeout(self) -> None:
        with ayder.Client(SERVER, token="dev", timeout=0.5, retry_for=20) as client:
            self.assertEqual(len(client.sql("SELECT id AS slow FROM sales").rows), 2)

    def test_only_queries_are_repeated(self) -> None:
        self.assertEqual(len(self.client.sql("-- lost\n/* once */ select id FROM sales").rows), 2)
        made = self.client.sql("CREATE PIPELINE p INTO big AS SELECT id FROM sales WHERE price > $1", [1])
        self.assertEqual(made.pipeline, "p")
        self.assertRaises(ayder.UncertainError, self.client.sql, "/* /*/ SELECT */ lost */ DROP PIPELINE p")
        self.assertRaisesRegex(ayder.ServerError, "unknown_pipeline", self.client.sql, "DROP PIPELINE p")

    def test_async(self) -> None:
        async def count() -> ayder.SQLResult:
            async with ayder.AsyncClient(SERVER, token="dev", timeout=120) as client:
                return await client.sql("SELECT count(*) AS n FROM sales")

        self.assertEqual(asyncio.run(count()).rows, [{"n": 2}])

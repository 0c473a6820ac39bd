"""Prints the records of a pattern, and waits for a line at one that says so. fleet_test.go changes the topics."""

import os
import sys

import ayder

client = ayder.Client(os.environ["AYDER_SERVER"], token=os.environ["AYDER_TOKEN"], timeout=120, retry_for=120)
for record in client.consume(ayder.Pattern("*"), "g", session=1.5, until_end="UNTIL_END" in os.environ):
    print("got", record.text)
    if record.text == "wait":
        sys.stdin.readline()

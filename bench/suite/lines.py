"""Writes each line of the input with the Python client's default settings, and prints its offset."""

import sys

import ayder

with ayder.Client(sys.argv[1], token="dev") as client:
    for line in sys.stdin:
        print(client.produce(sys.argv[2], line.rstrip("\n")).offset, flush=True)

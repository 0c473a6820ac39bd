"""The Python member of new_topics.py."""

import sys

import ayder

client = ayder.Client(f"http://{sys.argv[1]}", token="dev")
for record in client.consume(ayder.Pattern("t.*"), "python", start="latest"):
    print(record.text, flush=True)

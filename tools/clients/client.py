"""The Python client of run.py."""
import os
import sys
from pathlib import Path

import requests

session = requests.Session()
session.headers["Authorization"] = "Bearer " + os.environ["AYDER_TOKEN"]
for line in sys.stdin:
    method, url, file = line.split()
    answer = session.request(method, url, data=Path(file).read_bytes() if method == "POST" else None)
    if answer.status_code != 200:
        sys.exit(f"{url}: {answer.status_code} {answer.text}")
    if method == "GET":
        Path(file).write_bytes(answer.content)

#!/bin/sh
# Usage, in an empty directory: generate_python.sh DOCUMENT URL TOKEN
set -eu
python3 -m venv venv
venv/bin/pip -q install --no-compile openapi-python-client==0.29.1
echo 'post_hooks: []' >config.yaml
venv/bin/openapi-python-client generate --path "$1" --meta none --config config.yaml
venv/bin/python - "$2" "$3" <<'PYTHON'
import io
import sys

from ayder_client import AuthenticatedClient
from ayder_client.api.messages import consume_partition, produce, produce_lines
from ayder_client.types import File

client = AuthenticatedClient(sys.argv[1], token=sys.argv[2])
assert produce.sync("t", client=client, partition=0, ts_ms=1700000000000, body=File(io.BytesIO(b"\xff\0"))).ok
assert produce_lines.sync("t", client=client, partition=0, body=File(io.BytesIO(b"7\n"))).ok
first, second = consume_partition.sync("t", "g", 0, client=client).messages
print(first.value_b64, first.ts_ms, second.value)
PYTHON

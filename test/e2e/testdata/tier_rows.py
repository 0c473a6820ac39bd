"""Prints what DuckDB finds in a tiered topic's folder on S3: its files' number and size, then each row in order."""

import json
import os
import sys
import tempfile

import duckdb
from pyarrow import fs

# DuckDB would have to download its extension for S3, so pyarrow lists and fetches the objects.
bucket = fs.S3FileSystem(
    access_key=os.environ["AWS_ACCESS_KEY_ID"],
    secret_key=os.environ["AWS_SECRET_ACCESS_KEY"],
    endpoint_override=os.environ["AWS_ENDPOINT_URL"],
    region="us-east-1",
)
copy = tempfile.TemporaryDirectory()
folder = copy.name
fs.copy_files(sys.argv[1].removeprefix("s3://").rstrip("/"), folder, source_filesystem=bucket)

db = duckdb.connect(config={"autoinstall_known_extensions": False})
[(files, size)] = db.execute("SELECT count(*), sum(size) FROM read_blob(?)", [f"{folder}/**"]).fetchall()
print(json.dumps({"files": files, "bytes": size}))

ROWS = """
SELECT to_json({
    'partition': partition, 'offset': "offset", 'ts_ms': epoch_ms(timestamp),
    'key_b64': base64(key), 'value_b64': base64(value),
    'headers': map_from_entries([(h.name, decode(h.value)) FOR h IN headers])
})
FROM read_parquet(?) ORDER BY partition, "offset"
"""
for (row,) in db.execute(ROWS, [f"{folder}/*/*.parquet"]).fetchall():
    print(row)

"""Prints what DuckDB finds in a tiered topic's folder on S3: its files' number and size, then each row in order."""

import json
import os
import sys
import sysconfig

import duckdb

db = duckdb.connect(config={"autoinstall_known_extensions": False})
extensions = f"{sysconfig.get_path('purelib')}/duckdb_extension_httpfs/extensions"
db.load_extension(f"{extensions}/v{duckdb.__version__}/httpfs.duckdb_extension")
db.execute(
    "CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, ENDPOINT ?, URL_STYLE 'path', USE_SSL false)",
    [
        os.environ["AWS_ACCESS_KEY_ID"],
        os.environ["AWS_SECRET_ACCESS_KEY"],
        os.environ["AWS_ENDPOINT_URL"].removeprefix("http://"),
    ],
)
folder = sys.argv[1].rstrip("/")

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

"""Posts each message of a topic to a URL, eight at a time.

    python3 pool.py TOPIC URL

After a failure or a kill, the next run repeats what was not done.
"""

import os
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from threading import Semaphore
from urllib.request import urlopen

import ayder

if len(sys.argv) != 3:
    sys.exit(__doc__)
topic, url = sys.argv[1:]
client = ayder.Client(os.getenv("AYDER_SERVER", "127.0.0.1:1109"), token=os.getenv("AYDER_TOKEN", "dev"))
consumer = client.consume(topic, "pool", auto_done=False)
slots = Semaphore(8)  # No record waits in the pool's queue, so a hand-over or a stop is quick.


def post(record: ayder.Record) -> None:
    try:
        urlopen(url, record.value or b"", timeout=20).close()
    except Exception as error:
        consumer.fail(error)  # The loop raises it.
    else:
        consumer.done(record)
    finally:
        slots.release()


with suppress(KeyboardInterrupt), client, ThreadPoolExecutor(8) as pool:
    for record in consumer:
        slots.acquire()
        pool.submit(post, record)

"""Sends welcome mails in the background. Start any number of workers.

python3 jobs.py work
python3 jobs.py add ann@example.com busy@example.com nobody
"""

import math
import os
import sys
from contextlib import suppress

import ayder


def send_mail(job: ayder.Job) -> None:
    """A job can run more than once. Its id is a key by which a mail service can drop repeats."""
    if "@" not in job.text:
        raise ayder.Reject("not an address")  # It goes to the topic signups.mail.dead.
    if job.text.startswith("busy") and job.attempt == 1:
        raise ConnectionError("the mailbox is busy")  # It comes again after a backoff.
    print(f"welcomed {job.text} in attempt {job.attempt}")


servers, token = os.getenv("AYDER_SERVER", "127.0.0.1:1109"), os.getenv("AYDER_TOKEN", "dev")
match sys.argv[1:]:
    case ["add", *addresses]:
        with ayder.Client(servers, token=token) as client:
            for address in addresses:
                client.produce("signups", address, delay=0.5, idempotency_key=f"welcome-{address}")
    case ["work"]:
        # The worker outlasts any outage, and at Ctrl-C it finishes the jobs that are running.
        with ayder.Client(servers, token=token, retry_for=math.inf) as client, suppress(KeyboardInterrupt):
            client.work("signups", "mail", send_mail, concurrency=4)
    case _:
        sys.exit(__doc__)

"""The twin of bench/goclients/backlog, which explains the arguments, and fills the topic that this reads."""

import asyncio
import json
import os
import sys
import time

way, address, topic = sys.argv[1:4]
count, group, seconds = int(sys.argv[4]), sys.argv[5], float(sys.argv[6])
CLOCK_EVERY = 1024
NATS_ACK_EVERY, NATS_AHEAD = 1000, 10_000
taken = 0
began = cpu = 0.0


def take(value):
    """Checks that each message comes once and in order. It ends the program at the last one, or when the time is up."""
    global taken, began, cpu
    if value != b"%064d" % taken:
        print(f"message {taken} is {value}", file=sys.stderr, flush=True)
        os._exit(1)
    if not taken:
        began, cpu = time.perf_counter(), time.process_time()
    taken += 1
    if taken == count or (not taken % CLOCK_EVERY and time.perf_counter() > began + seconds):
        spent = {"seconds": time.perf_counter() - began, "cpu": time.process_time() - cpu}
        print(json.dumps({"load": "backlog", "messages": taken - 1} | spent), flush=True)
        os._exit(0)


def with_ayder():
    import ayder

    with ayder.Client(address, token="dev") as client:
        for record in client.consume(topic, group):
            take(record.value)


def with_kafka():
    from confluent_kafka import Consumer

    # By default it would pause for a second whenever it has fetched enough.
    reading = {"auto.offset.reset": "earliest", "fetch.queue.backoff.ms": 10}
    consumer = Consumer({"bootstrap.servers": address, "group.id": group} | reading)
    consumer.subscribe([topic])
    while True:
        for message in consumer.consume(1000, 0.1):
            take(message.value())


async def with_nats():
    import nats
    from nats.js.api import AckPolicy, ConsumerConfig

    async def handle(message):
        take(message.data)
        if not taken % NATS_ACK_EVERY:
            await message.ack()

    stream = (await nats.connect(address)).jetstream(timeout=60)
    config = ConsumerConfig(ack_policy=AckPolicy.ALL, max_ack_pending=2 * NATS_AHEAD)
    await stream.subscribe(topic, durable=group, cb=handle, manual_ack=True, config=config)
    await asyncio.Event().wait()


if way == "nats":
    asyncio.run(with_nats())
else:
    {"ayder": with_ayder, "kafka": with_kafka}[way]()

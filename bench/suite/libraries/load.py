"""The Python side of part_libraries.go, which explains the arguments and the output. load.mjs is its twin."""

import asyncio
import json
import sys
import time

way, address, topic = sys.argv[1:4]
size, warmup, duration = int(sys.argv[4]), float(sys.argv[5]), float(sys.argv[6])


def numbered(number):
    return b"%064d" % number


class Meter:
    def __init__(self):
        self.began, self.cpu = time.perf_counter(), time.process_time()

    def report(self, load, messages):
        seconds, cpu = time.perf_counter() - self.began, time.process_time() - self.cpu
        print(json.dumps({"load": load, "messages": messages, "seconds": seconds, "cpu": cpu}))


class Tally:
    """Makes the messages, checks that each comes once and in order, and measures all that follow the warm-up."""

    def __init__(self):
        self.produced = self.consumed = self.warm = 0
        self.meter = None

    def batches(self):
        for seconds in warmup, duration:
            self.warm, meter = self.produced, Meter()
            while self.produced == self.warm or time.perf_counter() < meter.began + seconds:
                yield [numbered(self.produced + i) for i in range(size)]
                self.produced += size
        meter.report("produce", self.produced - self.warm)

    def count(self, values):
        if self.meter is None and self.consumed >= self.warm:
            self.meter, self.warm = Meter(), self.consumed
        for value in values:
            if value != numbered(self.consumed):
                sys.exit(f"message {self.consumed} is {value}")
            self.consumed += 1

    def finish(self):
        if self.consumed != self.produced:
            sys.exit(f"{self.consumed} of {self.produced} messages have come")
        if self.meter:
            self.meter.report("consume", self.consumed - self.warm)


def with_ayder(tally):
    import ayder

    with ayder.Client(address, token="dev") as client:
        client.request("POST", "/broker/topics", {"name": topic, "partitions": 1})
        if size == 1:
            for (value,) in tally.batches():
                client.produce(topic, value)
            for record in client.consume(topic, topic):
                tally.count([record.value])
                if tally.consumed == tally.produced:
                    break
        else:
            for values in tally.batches():
                client.produce_batch(topic, [ayder.Message(value) for value in values])
            for batch in client.batches(topic, topic, size=size, until_end=True):
                tally.count([record.value for record in batch])
        tally.finish()


async def with_nats(tally):
    import nats
    from nats.js.api import AckPolicy, ConsumerConfig

    connection = await nats.connect(address)
    stream = connection.jetstream(timeout=60)
    await stream.add_stream(name=topic, subjects=[topic], allow_atomic=way == "nats-atomic")
    for values in tally.batches():
        if way == "nats":
            await asyncio.gather(*[await stream.publish_async(topic, value) for value in values])
            continue
        batch = {"Nats-Batch-Id": str(tally.produced)}
        for number, value in enumerate(values[:-1], 1):
            await connection.publish(topic, value, headers=batch | {"Nats-Batch-Sequence": str(number)})
        last = batch | {"Nats-Batch-Sequence": str(size), "Nats-Batch-Commit": "1"}
        await stream.publish(topic, values[-1], headers=last)
    consumer = await stream.pull_subscribe(topic, topic, config=ConsumerConfig(ack_policy=AckPolicy.ALL))
    while tally.consumed < tally.produced:
        batch = await consumer.fetch(size, timeout=60)
        tally.count([message.data for message in batch])
        await batch[-1].ack_sync(60)
    tally.finish()
    await connection.close()


if way.startswith("nats"):
    asyncio.run(with_nats(Tally()))
else:
    with_ayder(Tally())

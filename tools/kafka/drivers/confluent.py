"""Drives confluent-kafka, which is librdkafka. See ../doc.go."""
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic)

command, addr, topic, last = sys.argv[1:]
base = {"bootstrap.servers": addr}


def text(data):
    return "null" if data is None else data.decode()


def result(futures):
    return next(iter(futures.values())).result()


def member(group):
    c = Consumer({**base, "group.id": group, "auto.offset.reset": "earliest", "session.timeout.ms": 6000,
                  "heartbeat.interval.ms": 500, "auto.commit.interval.ms": 500,
                  "partition.assignment.strategy": "cooperative-sticky"})
    c.subscribe([topic])
    while True:
        m = c.poll(0.2)
        if m is not None and not m.error():
            print(text(m.value()), flush=True)


def write(time_ms: int) -> None:
    for k, codec in enumerate(["none", "gzip", "snappy", "lz4", "zstd"]):
        p = Producer({**base, "compression.type": codec, "enable.idempotence": True, "linger.ms": 60000})
        p.list_topics(topic)  # or the first record may go in a batch of its own
        for i in range(20):
            n = 20 * k + i
            value = None if i == 2 else "" if i == 3 else f"v{n}" + "x" * 100
            p.produce(topic, value, None if i == 1 else f"k{n}", partition=0, timestamp=time_ms + n,
                      headers=[("h", "a"), ("h", "b")])
        p.flush()


def basics(time_ms):
    admin = AdminClient(base)
    result(admin.create_topics([NewTopic(topic, 1, 1)]))
    write(time_ms)
    c = Consumer({**base, "group.id": topic, "enable.auto.commit": False, "check.crcs": True})
    c.assign([TopicPartition(topic, 0, 0)])
    for m in c.consume(100, 60):
        headers = [f"{name}={text(value)}" for name, value in m.headers()]
        print(m.offset(), m.timestamp()[1], text(m.key()), text(m.value()), *headers, sep="|")
    print("time", c.offsets_for_times([TopicPartition(topic, 0, time_ms + 31)])[0].offset)

    result(admin.create_partitions([NewPartitions(topic, 3)]))
    print("partitions", len(admin.list_topics(topic).topics[topic].partitions))
    entry = ConfigEntry("retention.ms", "3600000", incremental_operation=AlterConfigOpType.SET)
    result(admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=[entry])]))
    print("retention", result(admin.describe_configs([ConfigResource("topic", topic)]))["retention.ms"].value)
    print("start", result(admin.delete_records([TopicPartition(topic, 0, 5)])).low_watermark)
    c.close()
    result(admin.delete_topics([topic]))
    print("listed", str(topic in admin.list_topics().topics).lower())


if command == "member":
    member(last)
elif command == "write":
    write(int(last))
elif command == "transaction":
    Producer({**base, "transactional.id": "t"}).init_transactions(5)
else:
    basics(int(last))

"""Drives kafka-python. See ../doc.go."""
import sys

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic

command, addr, topic, last = sys.argv[1:]


def text(data):
    return "null" if data is None else data.decode()


def member(group):
    for m in KafkaConsumer(topic, bootstrap_servers=addr, group_id=group, auto_offset_reset="earliest",
                           session_timeout_ms=6000, heartbeat_interval_ms=500, auto_commit_interval_ms=500):
        print(text(m.value), flush=True)


def basics(time_ms):
    admin = KafkaAdminClient(bootstrap_servers=addr)
    admin.create_topics([NewTopic(topic, 1, 1)])
    for k, codec in enumerate([None, "gzip", "snappy", "lz4", "zstd"]):
        p = KafkaProducer(bootstrap_servers=addr, compression_type=codec)
        for i in range(20):
            n = 20 * k + i
            value = None if i == 2 else b"" if i == 3 else b"v%d" % n + b"x" * 100
            p.send(topic, value=value, key=None if i == 1 else b"k%d" % n, partition=0, timestamp_ms=time_ms + n,
                   headers=[("h", b"a"), ("h", b"b")])
        p.flush()
        p.close()
    c, first = KafkaConsumer(bootstrap_servers=addr), TopicPartition(topic, 0)
    c.assign([first])
    c.seek(first, 0)
    for _, m in zip(range(100), c):
        headers = [f"{name}={text(value)}" for name, value in m.headers]
        print(m.offset, m.timestamp, text(m.key), text(m.value), *headers, sep="|")
    print("time", c.offsets_for_times({first: time_ms + 31})[first].offset)

    admin.create_partitions({topic: NewPartitions(3)})
    print("partitions", len(admin.describe_topics([topic])[0]["partitions"]))
    admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {"retention.ms": "3600000"})])
    described = admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
    print("retention", described["topic"][topic]["retention.ms"]["value"])
    admin.delete_records({first: 5})
    print("start", c.beginning_offsets([first])[first])
    c.close()
    admin.delete_topics([topic])
    print("listed", str(topic in admin.list_topics()).lower())


if command == "member":
    member(last)
else:
    basics(int(last))

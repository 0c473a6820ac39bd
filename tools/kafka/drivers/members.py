"""Runs members of groups with librdkafka, each on a thread, as a test tells it to. See ../members_test.go."""
import socket
import sys
import threading

from confluent_kafka import Consumer, ShareConsumer

test = socket.create_connection((sys.argv[2], int(sys.argv[3])))
lock = threading.Lock()
running = set()


def say(*words):
    with lock:
        test.sendall((" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def consume(name, config, topics):
    def tell(what):
        return lambda _, partitions: [say(name, what, f"{p.topic}/{p.partition}") for p in partitions]

    c = Consumer({"auto.offset.reset": "earliest", **config, "auto.commit.interval.ms": 500})
    c.subscribe(topics, on_assign=tell("assigned"), on_revoke=tell("revoked"), on_lost=tell("lost"))
    while name in running:
        m = c.poll(0.1)
        if m is not None and m.error():
            say(name, "error", m.error())
        elif m is not None:
            say(name, "read", f"{m.topic()}/{m.partition()}", m.value().decode())
    c.close()


def share(name, config, topics):
    del config["group.protocol"]
    c = ShareConsumer(config)
    c.subscribe(topics)
    while name in running:
        c.poll(0.1)


def run(name, config):
    try:
        (share if config["group.protocol"] == "share" else consume)(name, config, config.pop("topics").split(","))
    except Exception as e:
        say(name, "error", e)
    say(name, "left")


for line in test.makefile():
    command, member, *settings = line.split()
    if command == "leave":
        running.discard(member)
    else:
        running.add(member)
        threading.Thread(target=run, args=(member, dict(s.split("=") for s in settings))).start()

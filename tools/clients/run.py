#!/usr/bin/env python3
"""Sends messages to a running cluster with ordinary HTTP clients, and compares what they read back.

curl, Python, Node, Go and Java each talk to the leader, to a follower, and through nginx and HAProxy as they are set up
in deploy/balancer. What is not installed is skipped. The token is AYDER_TOKEN, or dev; it must be an admin's.

Every client reads lines of "METHOD URL FILE": it posts the file, or gets the URL into it.
"""
import argparse
import base64
import contextlib
import importlib.util
import json
import os
import random
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
BALANCERS = HERE.parent.parent / "deploy" / "balancer"
TOKEN = os.environ.setdefault("AYDER_TOKEN", "dev")
LARGEST = 200 << 10
PAGE = 50  # so many of the largest messages fit into one answer


def make_messages(count):
    """The empty message, one with every byte value, and random ones from 1 byte to LARGEST."""
    rng = random.Random(1)
    sizes = [round(LARGEST ** (i / (count - 3))) for i in range(count - 2)]
    rng.shuffle(sizes)
    return [b"", bytes(range(256))] + [rng.randbytes(size) for size in sizes]


def call(method, url):
    request = urllib.request.Request(url, method=method, headers={"Authorization": "Bearer " + TOKEN})
    try:
        with urllib.request.urlopen(request, timeout=60):
            return True
    except OSError:
        return False


def installed(name, found=None):
    if not (found := shutil.which(name) if found is None else found):
        print(f"{name}: not installed, skipped")
    return found


def clients(scratch):
    if installed("curl"):
        yield "curl", ["sh", HERE / "client.sh"]
    if installed("Python's requests", bool(importlib.util.find_spec("requests"))):
        yield "python", [sys.executable, HERE / "client.py"]
    if installed("node"):
        yield "node", ["node", HERE / "client.mjs"]
    if installed("go"):
        subprocess.run(["go", "build", "-o", scratch / "client", "client.go"], cwd=HERE, check=True)
        yield "go", [scratch / "client"]
    if installed("javac"):
        subprocess.run(["javac", "-d", scratch, HERE / "Client.java"], check=True)
        yield "java", ["java", "-cp", scratch, "Client"]


def nginx(config, scratch):
    paths = "".join(f"{kind}_temp_path {scratch};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    config = config.replace("/var/log/nginx", str(scratch))
    config = f"daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; {paths}\n{config} }}"
    return config, ["nginx", "-e", "stderr", "-p", scratch, "-c"]


def haproxy(config, _):
    return "global\n    maxconn 100\n" + config, ["haproxy", "-q", "-db", "-f"]


@contextlib.contextmanager
def balancer(prepare, file, nodes, scratch):
    """Runs a balancer in front of the nodes, and gives its address."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        address = "%s:%d" % probe.getsockname()
    actual = dict(zip(("7001", "8001", "9001", "8080"), nodes + [address]))
    config = re.sub(r"127\.0\.0\.1:(7001|8001|9001|8080)", lambda example: actual[example[1]], (BALANCERS / file).read_text())
    config, command = prepare(config, scratch)
    (scratch / file).write_text(config)
    with subprocess.Popen(command + [scratch / file]) as process:
        try:
            deadline = time.time() + 60
            while not call("GET", f"http://{address}/health"):
                if process.poll() is not None or time.time() > deadline:
                    sys.exit(f"{command[0]} did not start")
                time.sleep(0.05)
            yield address
        finally:
            process.kill()


def trial(name, command, routes, messages, scratch):
    """Has one client send and read the messages by every route. Returns whether all came back as they were sent."""
    topics = {route: f"clients-{os.getpid()}-{name}-{route}" for route in routes}
    pages, jobs = range(0, len(messages) + 1, PAGE), []
    for route, topic in topics.items():
        url = f"http://{routes[route]}/broker"
        jobs += [f"POST {url}/topics/{topic}/produce?partition=0 {i}.bin\n" for i in range(len(messages))]
        query = f"consistency=leader&encoding=b64&max_bytes={16 << 20}&limit={PAGE}"
        jobs += [f"GET {url}/consume/{topic}/g/0?{query}&offset={at} {route}-{at}.json\n" for at in pages]
    if subprocess.run(command, input="".join(jobs), text=True, cwd=scratch).returncode != 0:
        print(f"{name:8}FAILED")
        return False
    good = True
    for route, topic in topics.items():
        got = []
        for at in pages:
            page = scratch / f"{route}-{at}.json"
            got += [base64.b64decode(m["value_b64"]) for m in json.loads(page.read_text())["messages"]]
            page.unlink()
        good &= got == messages
        print(f"{name:8}{route:10}{len(got)} messages, {'identical' if got == messages else 'DIFFERENT'}")
        call("DELETE", f"http://{routes['leader']}/broker/topics/{topic}")
    return good


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("nodes", nargs=3, metavar="HOST:PORT")
    parser.add_argument("--messages", type=int, default=1000)
    args = parser.parse_args()
    if args.messages < 4:
        parser.error("--messages must be at least 4")
    os.environ.update(PATH=os.environ["PATH"] + ":/usr/sbin", no_proxy="*")
    leader = next((node for node in args.nodes if call("GET", f"http://{node}/leader")), None)
    if not leader:
        sys.exit("none of these nodes leads")
    routes = {"leader": leader, "follower": next(node for node in args.nodes if node != leader)}
    messages = make_messages(args.messages)
    with contextlib.ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for i, message in enumerate(messages):
            (scratch / f"{i}.bin").write_bytes(message)
        for name, prepare, file in ("nginx", nginx, "nginx.conf"), ("haproxy", haproxy, "haproxy.cfg"):
            if installed(name):
                routes[name] = stack.enter_context(balancer(prepare, file, args.nodes, scratch))
        results = [trial(name, command, routes, messages, scratch) for name, command in clients(scratch)]
    sys.exit(0 if results and all(results) else 1)


if __name__ == "__main__":
    main()

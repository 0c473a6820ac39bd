"""Hosts with a round trip between them, and disks that take time. It needs root, gcc and libfuse3-dev."""

import os
import shutil
import subprocess
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent


@dataclass(frozen=True)
class Host:
    address: str
    namespace: str = ""  # its file; without one, it is this machine

    @property
    def enter(self) -> tuple[str, ...]:
        """The words that run a command on it."""
        return ("nsenter", f"--net={self.namespace}") if self.namespace else ()


@dataclass(frozen=True)
class Disk:
    latency_ms: float
    per_second: float = 0  # operations; 0 sets no limit
    mb_per_second: int = 0  # likewise


def run(*command: str | Path) -> str:
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode != 0:
        raise OSError(f"{' '.join(map(str, command))} has failed: {done.stderr or done.stdout}")
    return done.stdout.strip()


class Rig(ExitStack):
    """Undoes all that it has made when it is closed."""

    def __init__(self) -> None:
        super().__init__()
        self.root = Path(tempfile.mkdtemp(prefix="cloud."))
        self.callback(shutil.rmtree, self.root)

    def start(self, *command: str | Path, env: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
        with tempfile.NamedTemporaryFile(dir=self.root, suffix=".log", delete=False) as log:
            process = self.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, env=env))
        self.callback(process.kill)
        return process

    def device(self, name: str, *arguments: str | Path) -> subprocess.Popen[bytes]:
        """Starts a C program of this directory. It stands for hardware, so it must not wait for a core."""
        program = self.root / name
        if not program.exists():
            run("gcc", "-std=c23", "-O2", "-o", program, HERE / f"{name}.c", "-lfuse3")
        return self.start("chrt", "-f", "10", program, *arguments)

    def hosts(self, round_trips_ms: list[float]) -> list[Host]:
        """These reach only each other. Between two of them, the longer of their round trips holds."""
        names = ["cloud-" + os.urandom(4).hex() for _ in round_trips_ms]
        for name in names:
            run("ip", "netns", "add", name)
            self.callback(run, "ip", "netns", "del", name)
            run("ip", "-n", name, "link", "set", "lo", "up")
        wire = self.device("wire", *(f"{ms * 500:.0f}:{name}" for ms, name in zip(round_trips_ms, names, strict=True)))
        if not wire.stdout or not wire.stdout.readline():
            raise OSError("wire could not make its devices: it needs /dev/net/tun, and real-time priority")
        hosts = [Host(f"10.77.0.{i + 1}", f"/run/netns/{name}") for i, name in enumerate(names)]
        for name, host in zip(names, hosts, strict=True):
            run("ip", "-n", name, "addr", "add", f"{host.address}/24", "dev", "wire")
            run("ip", "-n", name, "link", "set", "wire", "up", "mtu", "9000", "txqueuelen", "5000")
        return hosts

    def directory(self, disk: Disk | None) -> Path:
        """Returns one on a new ext4 in memory, or without a Disk on the machine's own."""
        folder = Path(tempfile.mkdtemp(dir=self.root))
        if disk is None:
            return folder
        image = folder.with_suffix(".image")
        image.touch()
        spacing_us = 1e6 / disk.per_second if disk.per_second else 0
        limits = (int(disk.latency_ms * 1000), int(spacing_us), disk.mb_per_second)
        server = self.device("disk", *map(str, limits), image)
        while not image.stat().st_size:
            if server.poll() is not None:
                raise OSError("disk could not mount its file: it needs /dev/fuse, and real-time priority")
            time.sleep(0.05)
        self.callback(run, "umount", "--lazy", image)
        device = run("losetup", "--find", "--show", "--direct-io=on", image)
        self.callback(run, "losetup", "--detach", device)
        cache = Path("/sys/block", Path(device).name, "queue/write_cache")
        self.callback(cache.write_text, "write back")  # The setting outlasts the device's use.
        cache.write_text("write through")
        run("mkfs.ext4", "-q", "-N", "8192", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=1", device)
        run("mount", device, folder)
        self.callback(unmount, folder)
        return folder


def unmount(folder: Path) -> None:
    """A killed server's ring holds its files for a moment."""
    for _ in range(100):
        if subprocess.run(["umount", folder], check=False, stderr=subprocess.DEVNULL).returncode == 0:
            return
        time.sleep(0.1)
    run("umount", "--lazy", folder)

"""Makes hosts and disks for bench/suite, and removes them when its input ends, however the suite has ended.

It prints a line of JSON with the hosts. For each line of input it then makes a disk, and prints its directory.
"""

import argparse
import json
import signal
import sys

from rig import Disk, Rig


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("disk_ms", type=float)
    parser.add_argument("iops", type=float)
    parser.add_argument("round_trips_ms", type=float, nargs="+", help="one for each host")
    parser.add_argument("--mb", type=int, default=0, help="a disk's MB a second")
    o = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("zones.py was told to end"))
    try:
        with Rig() as rig:
            print(json.dumps([vars(host) for host in rig.hosts(o.round_trips_ms)]), flush=True)
            for _ in sys.stdin:
                print(json.dumps(str(rig.directory(Disk(o.disk_ms, o.iops, o.mb)))), flush=True)
    except OSError as error:
        sys.exit(f"zones.py needs root, gcc and libfuse3-dev: {error}")


if __name__ == "__main__":
    main()

#!/bin/sh
# Makes tzdata.tar.gz from a release of Python's package tzdata, such as 2026.6 for IANA's 2026f. See go doc.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m pip -q install --no-compile --target "$work" "tzdata==$1"
grep -vx Factory "$work/tzdata/zones" | LC_ALL=C sort |
	tar -C "$work/tzdata/zoneinfo" --format=ustar --mtime=@0 --owner=0 --group=0 --numeric-owner --mode=644 -cf - -T - |
	gzip -9n >tzdata.tar.gz
grep IANA_VERSION "$work/tzdata/__init__.py"

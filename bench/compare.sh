#!/bin/sh
# Compares builds of ayder with the first one named, in alternating rounds, and prints the report.
#
#   bench/compare.sh OLD NEW [MORE…]                  1, 64 and 400 connections, one node and three
#   PARTS=compare3 bench/compare.sh OLD NEW           three nodes only (compare: one node only)
#   PARTS="tails tails3" bench/compare.sh OLD NEW     p99 and p99.9 at 5, 20 and 50 k/s, alone and beside queries
#   PARTS="housekeeping housekeeping3" ROUNDS=2 DUR=5m bench/compare.sh OLD NEW    the tail of a server that lives
#   PARTS=retention bench/compare.sh OLD NEW          the highest rate while segments are removed
#   PARTS=costs3 ROUNDS=7 bench/compare.sh OLD NEW    CPU time, context switches and rates of three nodes ÷ the floor
#   WRK= bench/compare.sh OLD NEW                     with ayder-bench as the client instead of wrk
#
# The variables of bench/run.sh apply. To compare settings, name a script that sets them and ends in `exec ayder "$@"`.
set -eu
[ $# -ge 2 ] || { echo "usage: bench/compare.sh OLD NEW [MORE…]" >&2; exit 2; }
COMPARE=
for build; do
	[ -x "$build" ] || { echo "$build is not a program" >&2; exit 2; }
	AYDER=$(realpath "$build")
	COMPARE="$COMPARE $AYDER"
done
cd "$(dirname "$0")/.."
export AYDER COMPARE PEERS=floor PARTS="${PARTS:-compare compare3}" OUT="${OUT:-bench/out/compare}"
export ROUNDS="${ROUNDS:-5}" DUR="${DUR:-2s}" PAUSE="${PAUSE:-0s}"
rm -f "$OUT/report.md" "$OUT/run.json"
status=0
bench/run.sh || status=$?
cat "$OUT/report.md"
exit $status

#!/bin/sh
# Replaces BENCHMARKS.md, bench/pictures and bench/results with a run of bench/run.sh. Published parts that the run
# lacks stay, except comparisons of builds, and the page says where they are from.
#
#   bench/publish.sh [DIR]           the run in DIR (default: OUT, or bench/out)
#   bench/publish.sh bench/results   the published run again, after a change to bench/suite/page.tmpl
#   bench/publish.sh -add [DIR]      a few parts, as an addition to the published run
set -eu
refuse() {
	echo "$1" >&2
	exit 1
}
add=
[ "${1:-}" != -add ] || { add=1 && shift; }
[ $# -le 1 ] || refuse "usage: bench/publish.sh [-add] [DIR]"
run=${1:+$(realpath "$1")}
cd "$(dirname "$0")/.."
run=${run:-$(realpath "${OUT:-bench/out}")}
[ -f "$run/run.json" ] && [ -f "$run/report.md" ] || refuse "$run holds no run: start bench/run.sh first"
grep -Eq '^- ayder: .*[0-9a-f]{40}' "$run/report.md" && ! grep -q '^- ayder: .*dirty' "$run/report.md" ||
	refuse "the server was not built from a commit: commit your changes, run make build, and measure again"

new=$(mktemp -d)
trap 'rm -rf "$new"' EXIT
mkdir "$new/pictures" "$new/results"
if [ "$add" ]; then
	go run ./bench/suite -from bench/results/run.json -out "$new/results" -add "$run/run.json"
else
	go run ./bench/suite -from "$run/run.json" -out "$new/results" -keep bench/results/run.json
fi
mv "$new/results/page.md" "$new/page"
mv "$new/results/"*.svg "$new/pictures"

rm -rf bench/pictures bench/results
cp -r "$new/pictures" "$new/results" bench/
cp "$new/page" BENCHMARKS.md
! grep -E '\*\*failed\*\*|\| not measured \|' BENCHMARKS.md bench/results/report.md >&2 || echo "these gaps are published with the rest" >&2
echo "wrote BENCHMARKS.md"

#!/bin/sh
# Replaces BENCHMARKS.md, bench/pictures and the raw figures in bench/results with one run of bench/run.sh.
#
#   bench/publish.sh [DIR]     the run in DIR (default: OUT, or bench/out)
#
# The page is bench/preface.md, the run's report, and what stands below "Measured separately" now, except for sections
# that the report has too. The raw figures of those sections lie in bench/results/separate, and stay.
set -eu
refuse() {
	echo "$1" >&2
	exit 1
}
[ $# -le 1 ] || refuse "usage: bench/publish.sh [DIR]"
run=${1:+$(realpath "$1")}
cd "$(dirname "$0")/.."
run=${run:-${OUT:-bench/out}}
report=$run/report.md

for file in "$report" "$run/raw.json" "$run/facts.json"; do
	[ -f "$file" ] || refuse "$file is missing: run bench/run.sh first"
done
grep -q '^- commit: ' "$report" && ! grep -q '^- commit: .*-dirty$' "$report" ||
	refuse "the run is not of a commit: commit your changes and measure again"
pictures=$(sed -n 's/^!\[.*](\(.*\.svg\))$/\1/p' "$report")
[ -n "$pictures" ] || refuse "the run has no picture, and ayder does not build without one: add the part open"
! grep '^\*\*Failed:' "$report" >&2 || echo "these failures are published with the rest" >&2

new=$(mktemp -d)
trap 'rm -rf "$new"' EXIT
for picture in $pictures; do
	cp "$run/$picture" "$new"
done
{
	cat bench/preface.md
	echo
	sed -e '1s/^#/##/' -e 's|](\([^/)]*\.svg\))|](bench/pictures/\1)|' "$report"
	echo
	awk 'NR == FNR { if (/^## /) measured["#" $0]; next }
		$0 == "## Measured separately" { separate = 1 }
		/^###? / { replaced = $0 in measured }
		separate && !replaced' "$report" BENCHMARKS.md
} | cat -s >"$new/page"

rm -f bench/pictures/*.svg bench/results/*.json
cp "$new"/*.svg bench/pictures/
cp "$run/raw.json" "$run/facts.json" bench/results/
cp "$new/page" BENCHMARKS.md
echo "wrote BENCHMARKS.md"

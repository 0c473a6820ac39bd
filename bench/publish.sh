#!/bin/sh
# Publishes a run of bench/run.sh. It replaces BENCHMARKS.md, bench/features.md, bench/pictures and bench/results as a
# whole, and the table in README.md. A run that lacks one of the default parts is refused.
#
#   bench/publish.sh [DIR]           the run in DIR (default: OUT, or bench/out)
#   AMEND=1 bench/publish.sh [DIR]   only its parts, which must be of BENCHMARKS.md; the page says where they are from
#   bench/publish.sh bench/results   the published run again, after a change to the pages' text in bench/suite
set -eu
[ $# -le 1 ] || {
	echo "usage: bench/publish.sh [DIR]" >&2
	exit 2
}
run=${1:+$(realpath "$1")}
cd "$(dirname "$0")/.."
exec go run ./bench/suite -publish "${run:-${OUT:-bench/out}}/run.json" -out . ${AMEND:+-amend}

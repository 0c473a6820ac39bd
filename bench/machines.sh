#!/bin/sh
# Measures the latency of synced writes on four Linux machines that ssh reaches without a question. At each rate, three
# nodes with housekeeping take writes by the clock on 400 connections, and name the causes of the slow ones. Then the
# floor takes the same writes. So far this script has only been run on loopback.
#
#   bench/machines.sh NODE1 NODE2 NODE3 CLIENT
#
# A node is its IPv4 address, or DESTINATION=ADDRESS if ssh knows it by another name than the others do. The client is a
# destination. Use a private network: nothing is encrypted, and the floor accepts anybody's writes. The programs and
# their data go into a new directory on each machine, which is removed in the end.
#
#   DIR       where that directory is made, on the disk to be measured (the home directory)
#   PORT      the first of three ports that the nodes open (7100)
#   RATES     writes a second (1000 10000 25000 50000)
#   DUR       at each rate (100s); p99.999 needs a million writes
#   SIZE      bytes of a message (1024); the leader sends twice what it receives, which at 50000 fills a gigabit line
#   KEYS      idempotency keys that the nodes remember (1000000)
#   OUT       where each run's .hgrm file goes, for bench/plot (bench/out/machines)
#   SSH       the command, with its options (ssh)
#   BIN       a directory with ayder, ayder-bench and floor for those machines (built here, for this processor)
#   NODE_FLAGS  further flags of ayder
set -eu
[ $# -eq 4 ] || { echo "usage: bench/machines.sh NODE1 NODE2 NODE3 CLIENT" >&2; exit 2; }
root=$(cd "$(dirname "$0")/.." && pwd)
OUT=${OUT:-$root/bench/out/machines}
KEYS=${KEYS:-1000000}
mkdir -p "$OUT"
if [ -z "${BIN:-}" ]; then
	BIN=$root/bench/out/machines
	mkdir -p "$BIN"
	CGO_ENABLED=0 go build -C "$root" -o "$BIN/" ./cmd/ayder ./bench/ayder-bench
	cc -std=c23 -O2 -static -o "$BIN/floor" "$root/bench/floor/floor.c"
fi
raft_port=${PORT:-7100}
http_port=$((raft_port + 1)) floor_port=$((raft_port + 2))
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
dir=${DIR:-.}/ayder-bench-$(od -An -N4 -tx1 /dev/urandom | tr -d ' \n')
machines="$*"

# Machines go by their numbers, 1 to 4. Each has a directory of its own, even if two are the same machine.
machine() { echo "$machines" | cut -d ' ' -f "$1"; }
address() { machine "$1" | sed 's/.*[=@]//'; }
anywhere() { ${SSH:-ssh} "$(machine "$1" | sed 's/=.*//')" "$2"; }
on() { anywhere "$1" "cd '$dir-$1' || exit; $2"; }
addresses() { echo "$(address 1):$1,$(address 2):$1,$(address 3):$1"; }

start() { on "$1" "nohup $2 >log 2>&1 & echo \$! >pid" </dev/null; }

stop() {
	for n in 1 2 3; do
		on "$n" '[ ! -f pid ] || { kill -KILL $(cat pid) 2>/dev/null; rm pid log; }' </dev/null || true
	done
}

finish() {
	status=$?
	for n in 1 2 3; do
		[ $status -eq 0 ] || on "$n" '[ ! -f log ] || tail -n 5 log' </dev/null >&2 || true
	done
	stop
	for n in 1 2 3 4; do
		anywhere "$n" "rm -rf '$dir-$n'" </dev/null || echo "$dir-$n is left on $(machine "$n")" >&2
	done
}
trap finish EXIT
trap 'exit 130' INT TERM HUP

for n in 1 2 3 4; do
	anywhere "$n" "mkdir -m 700 '$dir-$n'" </dev/null
	for program in $([ "$n" -lt 4 ] && echo ayder floor || echo ayder-bench); do
		on "$n" "cat >$program && chmod +x $program" <"$BIN/$program"
	done
done

ask() { on 1 "AYDER_TOKEN=\$(cat tokens) ./ayder $* --server $(addresses "$http_port")" </dev/null; }
load() { on 4 "./ayder-bench -allow-errors -size ${SIZE:-1024} -d ${DUR:-100s} $*" </dev/null; }
load_ayder() { load -addr "$(addresses "$http_port")" -token "$token" "$@"; }

# measure NAME RATE COMMAND…
measure() {
	file=$1-$2.hgrm per_second=$2
	shift 2
	"$@" -c 400 -rate "$per_second" -hgrm "$file"
	on 4 "cat $file" </dev/null >"$OUT/$file"
}

# The flags and topics are those of withBusy in bench/suite.
start_ayder() {
	members=n1:$(address 1):$raft_port:3,n2:$(address 2):$raft_port:2,n3:$(address 3):$raft_port:1
	for n in 1 2 3; do
		echo "$token" | on "$n" "mkdir backup && cat >tokens"
		start "$n" "./ayder serve --data-dir data --listen $(address "$n"):$http_port --bearer-tokens-file tokens \
			--ha-enabled --ha-node-id n$n --ha-nodes $members $([ "$n" -gt 1 ] || echo --ha-bootstrap-leader) \
			--compress-after 20s --backup-to \"\$PWD/backup\" \
			--idempotency-window 24h --idempotency-keys $((KEYS / 3)) ${NODE_FLAGS:-}"
	done
	for n in 1 2 3; do
		on "$n" "AYDER_TOKEN=\$(cat tokens) ./ayder cluster wait-ready --server $(address "$n"):$http_port" </dev/null
	done
	ask topic create bench --partitions 3
	ask topic create state --partitions 1 --compact
	ask topic retention bench --partition 0 --max-bytes 32MiB
	ask topic retention bench --partition 1 --max-bytes 32MiB
	load_ayder -partitions 3 -idempotent -size 8 -pipeline 16 -warmup 0s -n "$KEYS"
}

# The floor's leader connects to its followers only once, so they start first.
start_floor() {
	await='for i in $(seq 600); do grep -qs listening log && exit; kill -0 $(cat pid) || exit; sleep 0.1; done; exit 1'
	for n in 3 2 1; do
		role=follower followers=
		[ "$n" -gt 1 ] || role=leader followers="$(address 2):$floor_port $(address 3):$floor_port"
		start "$n" "./floor $role $(address "$n"):$floor_port floor.data 128 $followers"
		on "$n" "$await" </dev/null
	done
}

for rate in ${RATES:-1000 10000 25000 50000}; do
	start_ayder >/dev/null
	since=$(on 1 'date -u +%Y-%m-%dT%H:%M:%SZ' </dev/null)
	load_ayder -topic state -spread keys -keys 10000 -rate $(((rate + 9) / 10)) >/dev/null &
	measure ayder "$rate" load_ayder -partitions 3 -idempotent
	wait $!
	echo
	ask doctor --since "$since" -o table || true # it exits with 1 if it has found a problem
	stop
	for n in 1 2 3; do
		on "$n" "rm -rf data backup" </dev/null
	done

	start_floor
	echo
	measure floor "$rate" load -addr "$(addresses "$floor_port")" -target floor
	echo
	stop
done

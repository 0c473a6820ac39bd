#!/bin/sh
# Searches the highest fixed rate at which three nodes keep p99 under 10 ms on 400 connections, for ayder and then for
# the floor, on four Linux machines that ssh reaches without a question.
#
#   bench/machines.sh NODE1 NODE2 NODE3 CLIENT
#
# A node is its IPv4 address, or DESTINATION=ADDRESS if ssh knows it by another name than the others do. The client is a
# destination. Use a private network: nothing is encrypted, and the floor accepts anybody's writes. The programs and
# their data go into a new directory on each machine, which is removed in the end.
#
#   DIR       where that directory is made, on the disk to be measured (the home directory)
#   PORT      the first of three ports that the nodes open (7100)
#   DUR       of each of a search's seven tries (10s); P99 is the limit (10ms)
#   SSH       the command, with its options (ssh)
#   BIN       a directory with ayder, ayder-bench and floor for those machines (built here, for this processor)
#   NODE_FLAGS  further flags of ayder
set -eu
[ $# -eq 4 ] || { echo "usage: bench/machines.sh NODE1 NODE2 NODE3 CLIENT" >&2; exit 2; }
if [ -z "${BIN:-}" ]; then
	root=$(cd "$(dirname "$0")/.." && pwd)
	BIN=$root/bench/out/machines
	mkdir -p "$BIN"
	CGO_ENABLED=0 go build -C "$root" -o "$BIN/" ./cmd/ayder ./bench/ayder-bench
	cc -O2 -static -o "$BIN/floor" "$root/bench/floor/floor.c"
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

search() { on 4 "./ayder-bench -c 400 -p99 ${P99:-10ms} -d ${DUR:-10s} $*" </dev/null; }

members=n1:$(address 1):$raft_port:3,n2:$(address 2):$raft_port:2,n3:$(address 3):$raft_port:1
for n in 1 2 3; do
	echo "$token" | on "$n" "cat >tokens"
	start "$n" "./ayder serve --data-dir data --listen $(address "$n"):$http_port --bearer-tokens-file tokens \
		--ha-enabled --ha-node-id n$n --ha-nodes $members $([ "$n" -gt 1 ] || echo --ha-bootstrap-leader) ${NODE_FLAGS:-}"
done
for n in 1 2 3; do
	on "$n" "AYDER_TOKEN=\$(cat tokens) ./ayder cluster wait-ready --server http://$(address "$n"):$http_port" </dev/null >/dev/null
done
search -addr "$(addresses "$http_port")" -token "$token"
stop

# The floor's leader connects to its followers only once, so they start first.
for n in 3 2 1; do
	role=follower followers=
	[ "$n" -gt 1 ] || role=leader followers="$(address 2):$floor_port $(address 3):$floor_port"
	start "$n" "./floor $role $(address "$n"):$floor_port floor.data 128 $followers"
	on "$n" 'for i in $(seq 600); do grep -qs listening log && exit; kill -0 $(cat pid) || exit; sleep 0.1; done; exit 1' </dev/null
done
echo
search -addr "$(addresses "$floor_port")" -target floor

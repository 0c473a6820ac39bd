#!/bin/sh
# Builds the tools and peers, and measures. `make bench` runs this, and bench/publish.sh publishes the result.
#
#   bench/run.sh                                             all that is published, in about an hour on two cores
#   QUICK=1 bench/run.sh                                     a trial of all that, published only into OUT/trial
#   ROUNDS=3 DUR=5s PARTS="produce cluster" bench/run.sh     some parts
#
# Results are saved after each part. A later run with the same programs and OUT replaces only the parts that it
# measures. With other programs it starts anew, and the earlier run.json becomes run.json.old.
#
#   PARTS     by default those of BENCHMARKS.md:
#               single writes: http tail produce cluster
#               realistic traffic: shapes (or clients)
#               on emulated disks, as root and with libfuse3-dev: load zones
#               failovers, as root: pauses
#             and then those of bench/features.md:
#               libraries queues push links restart scale
#               with MinIO, from the PATH or from bin/minio, where .ci/run installs it: backup
#             only in the report: delivery overlap kafka kafka3 writes writes3 batches
#             for the builds of COMPARE: compare compare3 tails tails3 retention costs3
#               with a DUR of some minutes: housekeeping housekeeping3
#   EXTRAS    if set, adds evio, busy polling, mTLS and write concerns
#   ROUNDS    rounds (as planned in bench/suite/parts.go)
#   DUR       the length of a measurement (1s; wrk takes whole seconds); http takes 60 times as long, load 15,
#             zones and delivery 5, tail 4, and shapes 3
#   REPEAT_FOR  each part's time for repeating measurements that the host has disturbed (1m)
#   WARMUP    before a measurement (300ms), PAUSE after it (50ms)
#   CALM      how long a cluster's files must be unchanged before it is measured (200ms)
#   MESSAGES  of the part restart (8000000)
#   KILLS     of leaders in the part pauses, and as many cuts (6)
#   SHRINK    divides the numbers of keys, topics, jobs and records (1)
#   OUT       where page.md, features.md, report.md, run.json, charts and logs go, and data meanwhile (bench/out)
#   BIN       where tools and peers are built (bench/out/bin); a peer that is there already is used as it is
#   AYDER     the server (bin/ayder, which `make build` leaves; built here if missing)
#   COMPARE   builds of ayder to compare with the first of them, separated by blanks; see bench/compare.sh
#   NODE_FLAGS  further flags of those builds and of ayder's clusters
#   WRK       wrk (the one in the PATH; empty: none)
#   PEERS     those to look for or build (redis nats kafka floor)
#             Kafka needs Maven and Java 25
#   KAFKA_WARMUP  after so long Kafka is measured even if its JIT compilers are still busy (200s; at most 60s in
#             the part libraries); load and shapes warm it up for half as long
#   REDIS, NATS, KAFKA (its jars)  to use instead of those that are found or built
#
# A peer that is not available is left out with a message.
set -eu
cd "$(dirname "$0")/.."
if [ -n "${QUICK:-}" ]; then
	: "${OUT:=bench/out/quick}" "${ROUNDS:=1}" "${DUR:=50ms}" "${WARMUP:=20ms}" "${CALM:=0s}" "${SHRINK:=100}"
	: "${MESSAGES:=80000}" "${KILLS:=1}" "${KAFKA_WARMUP:=1s}" "${REPEAT_FOR:=1s}"
fi
OUT=${OUT:-bench/out}
BIN=${BIN:-bench/out/bin}
AYDER=${AYDER:-bin/ayder}
WRK=${WRK-$(command -v wrk || true)}
mkdir -p "$BIN"
BIN=$(cd "$BIN" && pwd)

get_redis() {
	REDIS=${REDIS:-$(command -v redis-server || command -v "$BIN/redis-server")}
}

get_nats() {
	[ -x "${NATS:-$BIN/nats-server}" ] ||
		go build -modfile=bench/peers/peers.mod -o "$BIN/nats-server" github.com/nats-io/nats-server/v2 || return
	NATS=${NATS:-$BIN/nats-server}
}

get_kafka() {
	[ -z "${KAFKA:-}" ] || return 0
	if [ ! -d "$BIN/kafka" ]; then
		mvn -q -B -f bench/peers/kafka/pom.xml dependency:copy-dependencies -DoutputDirectory="$BIN/kafka.tmp" || return
		mv "$BIN/kafka.tmp" "$BIN/kafka"
	fi
	KAFKA=$BIN/kafka
}

get_libraries() {
	rm -rf "$BIN/libraries"
	clients/install.sh || return
	bin/clients/bin/pip install -q --target "$BIN/libraries" ./clients/python || return
	npm install --silent --no-audit --install-links --prefix "$BIN/libraries" "$PWD/clients/typescript" || return
	cp bench/suite/lines.py bench/suite/lines.mjs "$BIN/libraries"
}

# The part libraries also has the clients of NATS and Kafka.
get_library_loads() {
	get_libraries || return
	to=$BIN/libraries
	bin/clients/bin/pip install -q --target "$to" -r bench/suite/libraries/requirements.txt || return
	cp bench/suite/libraries/package.json "$BIN" || return
	npm install --silent --no-audit --ignore-scripts --prefix "$BIN" || return # Node also looks in the directory above.
	go build -C bench/goclients -buildvcs=false -o "$to/" ./backlog || return
	cp bench/suite/libraries/load.* bench/suite/libraries/backlog.* "$to"
}

get_floor() {
	cc -std=c23 -O2 -o "$BIN/floor" bench/floor/floor.c || return
	FLOOR=$BIN/floor
}

[ -x "$AYDER" ] || go build -o "$AYDER" ./cmd/ayder
go build -buildvcs=false -o "$BIN/" ./bench/ayder-bench ./bench/suite ./bench/scale ./bench/queues ./bench/links
parts=" ${PARTS:-pauses libraries produce backup} " # Of the default parts, only these need more.
case $parts in
*" zones "* | *" overlap "* | *" delivery "* | *" load "* | *" shapes "* | *" clients "* | *" pauses "*)
	go build -C bench/goclients -buildvcs=false -o "$BIN/" ./delivery ./shapes ./lines
	;;
esac
case $parts in
*" libraries "*) get_library_loads ;;
*" pauses "*) get_libraries ;;
esac || echo "the Python and TypeScript clients are left out" >&2
case $parts in
*" produce "* | *" cluster "*) [ -n "$WRK" ] || echo "wrk is not available and is left out" >&2 ;;
esac
case $parts in
*" backup "*)
	[ -x bin/minio/bin/minio ] || command -v minio >/dev/null || echo "minio is not available and is left out" >&2
	;;
esac
for peer in ${PEERS-redis nats kafka floor}; do
	"get_$peer" || echo "$peer is not available and is left out" >&2
done

set -- "$BIN/suite" -out "$OUT" ${PARTS:+-parts "$PARTS"} ${ROUNDS:+-rounds "$ROUNDS"} ${DUR:+-d "$DUR"} \
	${EXTRAS:+-extras} ${SHRINK:+-shrink "$SHRINK"} -tools "$BIN" ${REPEAT_FOR:+-repeat-for "$REPEAT_FOR"} \
	${WARMUP:+-warmup "$WARMUP"} ${PAUSE:+-pause "$PAUSE"} ${CALM:+-calm "$CALM"} \
	${MESSAGES:+-messages "$MESSAGES"} ${KILLS:+-kills "$KILLS"} \
	-ayder "$AYDER" -compare "${COMPARE:-}" -node-flags "${NODE_FLAGS:-}" -bench "$BIN/ayder-bench" -wrk "$WRK" \
	-kafka "${KAFKA:-}" ${KAFKA_WARMUP:+-kafka-warmup "$KAFKA_WARMUP"} \
	-redis "${REDIS:-}" -nats "${NATS:-}" -floor "${FLOOR:-}"
[ -n "${QUICK:-}" ] || exec "$@"
"$@" -quick
[ -z "${PARTS:-}" ] || exit 0
mkdir -p "$OUT/trial"
cp README.md "$OUT/trial"
exec "$BIN/suite" -quick -publish "$OUT/run.json" -out "$OUT/trial"

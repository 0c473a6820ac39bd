#!/bin/sh
# Builds what bench/suite compares and runs it; `make bench` ends here.
#
#   ROUNDS=3 DUR=5s PARTS="produce open" bench/run.sh
#
#   PARTS     one node: produce async open ndjson consume loops live query idle restart kafka
#             three nodes: cluster leader failover rejoin idle3 kafka3
#             with COMPARE: compare compare3 tails tails3 (default: all)
#   ROUNDS    interleaved rounds (3)
#   DUR       of one measurement (5s; wrk rounds up to whole seconds), WARMUP before it (1s), PAUSE after it (300ms)
#   CALM      how long a cluster's files must be unchanged before it is measured (1s)
#   MESSAGES  of the parts restart and rejoin (8000000), QUERY_MESSAGES of the part query (1000000)
#   LEADER_D  how long the part leader lasts (60s), KILLS of the part failover (20)
#   REJOIN_MESSAGES  that a follower misses in the part rejoin (1000000)
#   OUT       where report.md, raw.json, facts.json, pictures and logs go, and data while it runs (bench/out)
#   BIN       where tools and peers are built (bench/out/bin); a peer that is there already is used as it is
#   AYDER     the server (bin/ayder, which `make build` leaves; built here if missing)
#   COMPARE   builds of ayder to compare with the first of them, separated by blanks; see bench/compare.sh
#   NODE_FLAGS  further flags of those builds and of ayder's clusters
#   WRK       wrk (the one in the PATH; empty: none)
#   PEERS     those to look for or build (redis nats etcd kafka floor); Kafka needs Maven and Java 17 or later
#   KAFKA_WARMUP  after so long Kafka is measured even if its JIT compilers are still busy (5m)
#   FLOOR_C   source of the floor program (../shared/floor/floor.c)
#   REDIS, NATS, ETCD  programs to use instead of redis-server from the PATH and those built from bench/peers
#
# A peer that cannot be had is left out with a message.
set -eu
cd "$(dirname "$0")/.."
OUT=${OUT:-bench/out}
BIN=${BIN:-bench/out/bin}
AYDER=${AYDER:-bin/ayder}
WRK=${WRK-$(command -v wrk || true)}
mkdir -p "$BIN"
BIN=$(cd "$BIN" && pwd)

get_redis() {
	REDIS=${REDIS:-$(command -v redis-server)}
}

get_nats() {
	[ -x "${NATS:-$BIN/nats-server}" ] ||
		go build -modfile=bench/peers/peers.mod -o "$BIN/nats-server" github.com/nats-io/nats-server/v2 || return
	NATS=${NATS:-$BIN/nats-server}
}

# etcd is a module of its own, which names the server as a tool.
get_etcd() {
	go build -C bench/peers/etcd -o "$BIN/etcd-bench" . || return
	[ -x "${ETCD:-$BIN/etcd}" ] || go build -C bench/peers/etcd -o "$BIN/etcd" go.etcd.io/etcd/server/v3 || return
	ETCD=${ETCD:-$BIN/etcd}
	ETCD_BENCH=$BIN/etcd-bench
}

get_kafka() {
	if [ ! -d "$BIN/kafka" ]; then
		mvn -q -B -f bench/peers/kafka/pom.xml dependency:copy-dependencies -DoutputDirectory="$BIN/kafka.tmp" || return
		mv "$BIN/kafka.tmp" "$BIN/kafka"
	fi
	KAFKA=$BIN/kafka
}

get_floor() {
	[ -x "$BIN/floor" ] || cc -w -O2 -pthread -o "$BIN/floor" "${FLOOR_C:-../shared/floor/floor.c}" || return
	FLOOR=$BIN/floor
}

[ -x "$AYDER" ] || go build -o "$AYDER" ./cmd/ayder
go build -buildvcs=false -o "$BIN/" ./bench/ayder-bench ./bench/live ./bench/nethttp ./bench/plot ./bench/suite \
	./tools/certs
for peer in ${PEERS-redis nats etcd kafka floor}; do
	"get_$peer" || echo "$peer cannot be had and is left out" >&2
done

exec "$BIN/suite" -out "$OUT" ${PARTS:+-parts "$PARTS"} -rounds "${ROUNDS:-3}" -d "${DUR:-5s}" \
	${WARMUP:+-warmup "$WARMUP"} ${PAUSE:+-pause "$PAUSE"} ${CALM:+-calm "$CALM"} \
	${MESSAGES:+-messages "$MESSAGES"} ${QUERY_MESSAGES:+-query-messages "$QUERY_MESSAGES"} \
	${LEADER_D:+-leader-d "$LEADER_D"} ${KILLS:+-kills "$KILLS"} \
	${REJOIN_MESSAGES:+-rejoin-messages "$REJOIN_MESSAGES"} \
	-ayder "$AYDER" -compare "${COMPARE:-}" -node-flags "${NODE_FLAGS:-}" -bench "$BIN/ayder-bench" -wrk "$WRK" \
	-live "$BIN/live" -nethttp "$BIN/nethttp" -plot "$BIN/plot" -certs "$BIN/certs" \
	-kafka "${KAFKA:-}" ${KAFKA_WARMUP:+-kafka-warmup "$KAFKA_WARMUP"} \
	-redis "${REDIS:-}" -nats "${NATS:-}" -floor "${FLOOR:-}" -etcd "${ETCD:-}" -etcd-bench "${ETCD_BENCH:-}"

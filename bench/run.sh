#!/bin/sh
# Builds the tools and peers, and measures. `make bench` runs this, and bench/publish.sh publishes the result.
#
#   bench/run.sh                                             BENCHMARKS.md, in about 55 minutes on two cores
#   ROUNDS=3 DUR=5s PARTS="produce cluster" bench/run.sh     some parts
#
# Results are saved after each part. A later run with the same programs and OUT replaces only the parts that it
# measures. With other programs it starts anew, and the earlier run.json becomes run.json.old.
#
#   PARTS     of BENCHMARKS.md, which are the default:
#               at a fixed rate: latency latency3 (Ayder), peers peers3 (the floor, NATS and Redis)
#               throughput: produce cluster iggy, and with Kafka's latency: kafka kafka3
#               bytes: writes writes3 batches
#               three nodes in network namespaces, as root: pauses
#             of bench/features.md:
#               queues backlog push refuse atomic appends readers streams import library libraries clients leave
#               compaction history links restart pages cold tls keyed keyed3 scale neighbours
#               with MinIO, from the PATH or where .ci/run installs it: backup restore
#               as root: catchup, and with FUSE: routes
#             against 0.2.0, or COMPARE: compare compare3 tails tails3 collector
#             others: clients3 retention costs3 fetches, and with a DUR of some minutes: housekeeping housekeeping3
#             "limits" stands for writes writes3 pages cold tls keyed keyed3
#   EXTRAS    if set, adds evio, busy polling, mTLS and write concerns
#   ROUNDS    rounds (as planned in bench/suite/parts.go)
#   DUR       the length of a measurement (1s; wrk takes whole seconds)
#   WARMUP    before a measurement (300ms), PAUSE after it (50ms)
#   CALM      how long a cluster's files must be unchanged before it is measured (200ms)
#   MESSAGES  of the part restart (8000000)
#   KILLS     of leaders in the part pauses, and as many cuts (6)
#   STORE_MIB  the larger store of the part catchup (5120), GAP_MIB what a follower misses there (200)
#   EVENTS    for the part history, which needs it: https://data.gharchive.org/2015-01-01-15.json.gz, unpacked
#   SHRINK    divides the numbers of writes at a fixed rate, and of topics, jobs, streams and records; it multiplies the
#             bandwidth in the part routes (1)
#   OUT       where page.md, report.md, run.json, the charts and logs go, and data while it runs (bench/out)
#   BIN       where tools and peers are built (bench/out/bin); a peer that is there already is used as it is
#   AYDER     the server (bin/ayder, which `make build` leaves; built here if missing)
#   COMPARE   builds of ayder to compare with the first of them, separated by blanks; see bench/compare.sh
#   NODE_FLAGS  further flags of those builds and of ayder's clusters
#   WRK       wrk (the one in the PATH; empty: none)
#   PEERS     those to look for or build (redis nats etcd kafka floor, and release or reference if a part needs it)
#             Kafka needs Maven and Java 17 or later; the reference server of Durable Streams needs npm
#   KAFKA_WARMUP  after so long Kafka is measured even if its JIT compilers are still busy (200s)
#   IGGY      iggy-server 0.8, which is not built here; without it, Apache Iggy is left out
#   RELEASE (0.2.0), REDIS, NATS, ETCD, KAFKA (its jars)  to use instead of those that are found or built
#
# A peer that is not available is left out with a message.
set -eu
cd "$(dirname "$0")/.."
OUT=${OUT:-bench/out}
BIN=${BIN:-bench/out/bin}
AYDER=${AYDER:-bin/ayder}
WRK=${WRK-$(command -v wrk || true)}
mkdir -p "$BIN"
BIN=$(cd "$BIN" && pwd)

get_release() {
	if [ ! -x "${RELEASE:=$BIN/ayder-eede8f5}" ]; then
		source=$(mktemp -d)
		git clone -q . "$source" && git -C "$source" checkout -q eede8f5 && make -s -C "$source" build &&
			mv "$source/bin/ayder" "$RELEASE"
		rm -rf "$source"
	fi
	[ -x "$RELEASE" ] && COMPARE=${COMPARE:-$RELEASE $AYDER}
}

get_reference() {
	[ -d tools/streams/node_modules/@durable-streams/server ] ||
		(cd tools/streams && npm ci --include=dev --no-audit --no-fund --loglevel=error) || return
	REFERENCE=tools/streams/reference.mjs
}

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

# The part libraries also has the Python library of 0.3.0, and the clients of NATS and Kafka.
get_library_loads() {
	get_libraries || return
	to=$BIN/libraries
	mkdir "$to/source"
	git archive 6448af8 clients/python | tar -xC "$to/source" || return
	bin/clients/bin/pip install -q --target "$to/0.3.0" "$to/source/clients/python" || return
	bin/clients/bin/pip install -q --target "$to" -r bench/suite/libraries/requirements.txt || return
	cp bench/suite/libraries/package.json "$BIN" || return
	npm install --silent --no-audit --ignore-scripts --prefix "$BIN" || return # Node also looks in the directory above.
	go build -C bench/backlog -buildvcs=false -o "$to/" . || return
	cp bench/suite/libraries/load.* bench/suite/libraries/backlog.* "$to"
	cp bench/suite/libraries/load.py "$to/0.3.0"
}

get_floor() {
	cc -O2 -o "$BIN/floor" bench/floor/floor.c || return
	FLOOR=$BIN/floor
}

[ -x "$AYDER" ] || go build -o "$AYDER" ./cmd/ayder
go build -buildvcs=false -o "$BIN/" ./bench/ayder-bench ./bench/suite \
	./bench/scale ./bench/queues ./bench/links ./bench/streams
parts=" ${PARTS:-pauses} " # of the page's parts, only this one needs more
case $parts in
*" clients"* | *" pauses "* | *" library "* | *" atomic "* | *" leave "*)
	go build -C bench/kafka -buildvcs=false -o "$BIN/kafka-clients" .
	;;
esac
case $parts in
*" libraries "*) get_library_loads ;;
*" pauses "*) get_libraries ;;
esac || echo "the Python and TypeScript clients are left out" >&2
case $parts in *" routes "*) go build -C bench/slowdisk -buildvcs=false -o "$BIN/slowdisk" . ;; esac
peers="redis nats etcd kafka floor"
case $parts in *" compare"* | *" tails"* | *" collector "* | *" history "*) peers="$peers release" ;; esac
case $parts in *" appends "* | *" readers "*) peers="$peers reference" ;; esac
for peer in ${PEERS-$peers}; do
	"get_$peer" || echo "$peer is not available and is left out" >&2
done

exec "$BIN/suite" -out "$OUT" ${PARTS:+-parts "$PARTS"} ${ROUNDS:+-rounds "$ROUNDS"} ${DUR:+-d "$DUR"} \
	${EXTRAS:+-extras} ${SHRINK:+-shrink "$SHRINK"} -tools "$BIN" -reference "${REFERENCE:-}" \
	${WARMUP:+-warmup "$WARMUP"} ${PAUSE:+-pause "$PAUSE"} ${CALM:+-calm "$CALM"} \
	${MESSAGES:+-messages "$MESSAGES"} ${EVENTS:+-events "$EVENTS"} \
	${KILLS:+-kills "$KILLS"} \
	${STORE_MIB:+-store-mib "$STORE_MIB"} ${GAP_MIB:+-gap-mib "$GAP_MIB"} \
	-ayder "$AYDER" -compare "${COMPARE:-}" -node-flags "${NODE_FLAGS:-}" -bench "$BIN/ayder-bench" -wrk "$WRK" \
	-kafka "${KAFKA:-}" ${KAFKA_WARMUP:+-kafka-warmup "$KAFKA_WARMUP"} \
	-iggy "${IGGY:-}" \
	-redis "${REDIS:-}" -nats "${NATS:-}" -floor "${FLOOR:-}" -etcd "${ETCD:-}" -etcd-bench "${ETCD_BENCH:-}"

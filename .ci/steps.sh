# The steps of .ci/run, which reads this file and explains the three kinds. Step NAME is the function step_NAME.
# Budgets are seconds of CPU time with a warm build cache. Two cores have 1,800 in a quarter of an hour, but tests also
# wait, so the regular steps' budgets must add up to no more than 1,300.

regular test 200
regular slow 250
regular race 220
regular simulation 130
regular compat 40
regular build 20
regular lint 50

extra modules 60
extra sqlite 30
extra duckdb 130
extra manual 100
extra damage 60
extra more-seeds 50
extra new-seeds 170
extra releases 100
extra old-tests 300
extra s3 90
extra postgres 80
extra routed 150
extra console 70
extra clients 70
extra generated 120
extra streams 50
extra senders 50
extra kafka 170
extra arm64 200
extra packages 160
extra bench 250
extra planted-faults 120
extra slow-rest 1100
extra slow-plain 500
extra invariants 90
extra giouring 80
extra race-rest 2700

release long 3600
release long-race 2400
release fuzz 900
release planted-seeds 2400

# The slow tests of these packages, and those with these words in their names, have extra steps of their own. The
# other steps leave them out.
readonly own_step_packages='^ayder/(api/internal/console|test/(clients|compat|manual)|tools/(damagetest|senders|streams))$'
readonly own_step_tests='RealS3|RealPostgreSQL|SQLEngines|OldRelease|LibrariesRunPrograms'

# The slow tests of these packages are too many for the step slow. It has those that protect acknowledged writes where
# the simulation cannot, in real processes and on real disks, those that protect the only copy of evicted messages,
# and the main ones of access control and backups.
readonly costly_when_slow='^ayder/((api|backup/archive|kafka|test/(integration|e2e)|tier/remote)$|bench|cmd|query|tools)'
readonly slow_files=(
	api/{atomic_round,auth,leader_changes}_test.go
	backup/archive/{archive,faults}_test.go
	tier/remote/read_test.go
	tools/{crashtest,histcheck}/*_test.go
	test/e2e/{check,cluster,failing_disk_linux,kill,tier,tier_check}_test.go
	test/integration/{cluster_{failover,membership},evicted_readers,holes_install}_test.go
)

# Nor can the step race have all tests of these packages. It has those whose subject is what goroutines and loops share.
# A package with no file in raced_files mostly computes, and only the step race-rest builds it.
readonly costly_to_race=(
	ayder/{aof,api,backup/archive,broker/eval,client,engine,kafka,test/integration,tier,tier/remote}
	ayder/{api/{coding,durable,ops},internal/congestion,query,query/sql,tier/parquetfile}
	ayder/server/{config,internal/compact}
)
readonly raced_files=(
	aof/{background,group_write,loops_linux,lowmemory,prefault,prepared_append,reader,thread}_test.go
	aof/{thread_ring_linux,throttled,truncate,zeros}_test.go
	api/{affinity,atomic_round,barrier,call,eventstream,forward_{cluster,loop},longpoll,loops,members,merge}_test.go
	api/{order,ownwrites,produce,queues_waits,relay,term,uploads}_test.go
	backup/archive/{archive,upload}_test.go
	broker/eval/{pipeline,pool,pool_aside,query_memory,scan_ahead,sql_stream,table_rows}_test.go
	client/{committer,feed,giveup,member,producer,progress,queue,retry,routes,session,token,window}_test.go
	engine/{checkpoint,kv,retention,rocket,topic_change}_test.go
	kafka/{consumers,deposed,failover,fetch_{prefetch,session},groups,produce,stop}_test.go
	test/integration/{atomic,cluster_failover,compress,connections,erase,feed,group_members,push,shards,stop}_test.go
	tier/{evict,evicted_read,queue,repair_workers,upload,watch}_test.go
	tier/remote/{cost,line,read}_test.go
)

# Releases use giouring. The tag invariants recompiles most of the tree anyway, so the two share one build.
readonly checked_build=(-tags 'invariants,giouring' -ldflags=-checklinkname=0)

# fill_caches does ahead of time what the steps race, build and lint would have to compile and to analyze. .ci/run gives
# it the time in which tests wait, and ends it before the step lint. Nothing depends on its result, and it may be ended
# at any moment, so it must write nothing into the tree.
fill_caches() {
	go list -export -deps -test -race -tags invariants ./{aof,api,broker,engine,kafka,raftlog,test/integration}
	CGO_ENABLED=0 go list -export -deps -tags giouring ./cmd/ayder
	make --keep-going lint
}

# client_tools installs the tools of the client libraries, and then runs its arguments. Only a machine that lacks their
# languages goes without: on any other, an installation that fails is a fault.
client_tools() {
	need client_languages || return 0
	clients/install.sh && "$@"
}

step_lint() {
	local status=0
	make lint || status=1
	client_tools clients/lint.sh || status=1
	return $status
}

step_build() { make build && bin/ayder version && make cross; }

# This is README's command, without the checks of vet, which the step lint has. Results come from go's cache where
# nothing that a test has read has changed.
step_test() { AYDER_TEST_LOOPS=1 go_test test -vet=off ./...; }

# The slow tests run once, where they find most: with invariants, giouring and four loops. The servers that they start
# are built the same way.
step_slow() {
	local tests
	tests=$(slow_share chosen) || return
	echo "this step has $(wc -l <<<"$tests") slow tests; the step slow-rest has $(slow_share resting | wc -l)"
	AYDER_TEST_LOOPS=4 AYDER_BUILD_FLAGS="${checked_build[*]}" slow_tests slow "$tests" "${checked_build[@]}"
}

step_race() {
	echo "the step race-rest has the slow tests, and the rest of the costliest packages"
	local tests packages status=0
	tests=$(tests_in "${raced_files[@]}") || return
	packages=$(dirname "${raced_files[@]/#/ayder/}" | uniq | xargs)
	RACED=$packages raced -run "$(exactly "$tests")" || status=1
	EXCEPT="${costly_to_race[*]}" raced || status=1
	return $status
}

# Its seeds are fixed, so a commit passes or fails on every machine. They are one turn of the themes.
step_simulation() { make simulate SIM='-seeds 1-24'; }

step_modules() { make lint-rest; }

step_compat() { all_tests -skip "$own_step_tests" ./test/compat; }

step_sqlite() { make sqlite; }

# It also has more statements as pipelines than the step sqlite has time for.
step_duckdb() {
	need install_duckdb
	AYDER_TEST_ALL=1 make sqlite TESTFLAGS="-count=1 -v -run 'DuckDB|Pipelines'"
}

step_manual() {
	need install_kubernetes
	need install_parquet
	all_tests -skip RealPostgreSQL ./test/manual
}

step_damage() { all_tests ./tools/damagetest; }

# The second turn of the themes, which has the one large run.
step_more-seeds() { make simulate SIM='-run "Random|Property" -seeds 25-48'; }

step_new-seeds() { make simulate SIM='-run "Random|Property" -seeds new -twice'; }

step_releases() {
	client_tools || return
	need whole_history
	tests_named 'OldRelease|LibrariesRunPrograms'
}

step_old-tests() {
	need whole_history || return 0
	client_tools go run ./tools/oldtests
}

step_s3() {
	need conda_forge minio minio minio-server
	need conda_forge seaweedfs weed seaweedfs
	need install_parquet
	tests_named 'RealS3|SQLEngines'
}

step_postgres() {
	need debian pg_ctlcluster:postgresql
	client_tools tests_named RealPostgreSQL
}

step_routed() { AYDER_TEST_ROUTED=1 all_tests ./api; }

step_console() {
	need install_browser
	need install_axe
	all_tests ./api/internal/console
}

step_clients() {
	need install_browser
	client_tools || return
	all_tests -skip "$own_step_tests" ./test/clients
}

step_generated() {
	need debian mvn:maven javac:default-jdk-headless
	AYDER_TEST_LONG=1 all_tests -run GeneratedClients ./api
}

step_streams() {
	need install_browser
	need install_streams
	all_tests ./tools/streams
}

step_senders() {
	need install_senders
	all_tests ./tools/senders
}

step_kafka() {
	need install_kafka
	AYDER_TEST_ALL=1 make kafka
}

step_arm64() {
	need debian qemu-aarch64-static:qemu-user-static
	AYDER_TEST_ALL=1 make arm64
}

step_packages() {
	need debian buildah
	need namespaces
	AYDER_TEST_LONG=1 all_tests ./tools/release
}

step_bench() {
	need namespaces
	need install_fuse
	AYDER_TEST_LONG=1 all_tests ./bench/... && go test -C bench/goclients -count=1 ./...
}

step_planted-faults() {
	need namespaces
	AYDER_TEST_LONG=1 all_tests -p 1 -run Caught ./tools/crashtest ./test/integration
}

step_slow-rest() {
	local tests
	tests=$(slow_share resting) || return
	AYDER_TEST_LOOPS=4 slow_tests slow-rest "$tests" -count=1 "${checked_build[@]}"
}

# Some slow tests measure what invariants would spoil, and a single loop takes other paths than four.
step_slow-plain() {
	local tests
	tests=$(slow_skips) || return
	AYDER_TEST_LOOPS=1 slow_tests slow-plain "$tests"
}

# The race detector leaves out bulky tests and pure computation, so they get invariants and four loops here.
step_invariants() {
	AYDER_TEST_LOOPS=4 go_test invariants -vet=off "${checked_build[@]}" \
		./api ./query/schema ./internal/fileformat ./test/integration
}

step_giouring() { AYDER_TEST_ALL=1 CGO_ENABLED=0 make giouring; }

# It repeats the few minutes of the step race, because a list of all other tests would be too long for one argument.
step_race-rest() { AYDER_TEST_ALL=1 TEST_MAX=60m raced -skip "$own_step_tests"; }

step_long() {
	need debian pg_ctlcluster:postgresql # for Debezium
	need install_duckdb
	AYDER_TEST_LONG=1 all_tests ./... && AYDER_TEST_LONG=1 make sqlite kafka
}

# Races take time to show, so the soak test runs in its long form.
step_long-race() { AYDER_TEST_ALL=1 RACED=./... raced && AYDER_TEST_LONG=1 RACED=./tools/soak raced; }

step_planted-seeds() { make simulate SIM=-planted; }

step_fuzz() { make fuzz FUZZTIME=3s; }

gotestsum() { go tool -modfile=tools/lint.mod gotestsum "$@"; }

# go_test NAME ARGUMENT... runs go test, keeps its events under that name, and passes on its summary lines. It leaves
# out the hundreds of tests that a panic has ended without a result.
go_test() {
	gotestsum --format standard-quiet --hide-summary skipped --jsonfile "$scratch/$1.json" --raw-command -- \
		go test -json -timeout 30m "${@:2}" | grep --line-buffered -Ev '^$|^=== FAIL: .* \(unknown\)$|\[no test files\]$'
}

# all_tests runs the slow tests too. It asks no cache, which knows nothing of outside tools.
all_tests() { AYDER_TEST_ALL=1 go_test check -vet=off -count=1 "$@"; }

# tests_named runs the tests whose names match a pattern, and compiles only the packages that have one.
tests_named() {
	local packages
	packages=$(grep -rlE --include='*_test.go' --exclude-dir={testdata,node_modules,bin} "^func Test[[:alnum:]]*($1)" . |
		xargs dirname | sort -u | grep -vx ./tools/kafka) || return # a module of its own, which the step kafka runs
	# shellcheck disable=SC2086 # one word for each package
	all_tests -run "$1" $packages
}

# slow_tests NAME LIST FLAG... runs the tests that LIST names, in the form of slow_skips. The two longest packages start
# first, because the others would end long before them.
slow_tests() {
	local slow
	slow=$(names_in <<<"$2") || return
	# shellcheck disable=SC2046
	AYDER_TEST_ALL=1 go_test "$1" "${@:3}" -vet=off -run "$(exactly "$slow")" \
		ayder/test/{integration,e2e} $(cut -d' ' -f1 <<<"$2" | sort -u)
}

# slow_skips lists the package and the name of each test that has called testkit.Slow in a plain go test.
slow_skips() {
	if [ ! -s "$scratch/test.json" ]; then
		step_test >&2 || return
	fi
	sed -n 's/.*"Package":"\([^"]*\)","Test":"\([^"/]*\).*slow: AYDER_TEST_ALL=1 runs it.*/\1 \2/p' "$scratch/test.json" |
		awk -v own="$own_step_packages" -v tests="$own_step_tests" '$1 !~ own && $2 !~ tests' | sort -u
}

# slow_share chosen|resting divides slow_skips by slow_files.
slow_share() {
	local always
	always=$(tests_in "${slow_files[@]}") || return
	slow_skips | awk -v costly="$costly_when_slow" -v always=" $(xargs <<<"$always") " -v share="$1" \
		'($1 !~ costly || index(always, " " $2 " ") > 0) == (share == "chosen")'
}

# names_in reads a list in the form of slow_skips, and fails if that is empty.
names_in() {
	cut -d' ' -f2 | sort -u | grep . || {
		echo "a plain go test has failed, or has skipped no test with the message of testkit.Slow" >&2
		return 1
	}
}

# tests_in FILE... lists their tests, and fails if a file is gone.
tests_in() { sed -n 's/^func \(Test[A-Za-z0-9_]*\)(t .*/\1/p' "$@"; }

# raced FLAG... runs tests under the race detector.
raced() {
	if [ "$(go env CGO_ENABLED)" != 1 ]; then
		need lacking "the race detector" "a C compiler"
		return 0
	fi
	make --silent race TESTFLAGS="-vet=off ${*@Q}"
}

# exactly turns a list of tests into a pattern for -run. It ends in \z because make would expand a dollar sign.
exactly() { printf '^(%s)\\z' "$(xargs <<<"$1" | tr ' ' '|')"; }

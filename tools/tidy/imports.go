package tidy

import (
	"path"
	"slices"
	"strconv"
	"strings"
)

// arrows lists, for every package of ours, the packages of ours that it may import. A name that
// ends in "/..." stands for all packages below it; a package belongs to the longest row that
// matches. Everybody may import internal/invariant and internal/backoff, and client like any library.
var arrows = map[string][]string{
	// The only place that reads flags and the environment.
	"cmd/ayder": {
		"cmd/ayder/...", "server", "server/config", "backup/...", "aof", "aof/repair", "raftlog", "internal/...",
		"tier", // to check its store
	},
	"cmd/ayder/cli": {
		"server/config", "backup", "backup/archive", "aof", "internal/...",
		"broker",    // for the partition of a key, the length of a reason, and the fields of a schedule
		"link",      // for the fields of a link
		"query/sql", // for the first word of a statement
	},
	"cmd/ayder/cli/clitest": {"cmd/ayder/cli", "test/testkit"},
	"cmd/ayder/certs":       {"internal/authority", "internal/units"},

	// Puts a node together.
	"server": {
		"server/config", "server/internal/...", "api", "api/plain", "api/proxy", "api/routing", "kafka", "push", "link",
		"link/edges", "tier", "tier/remote",
		"backup", "backup/archive", "broker", "broker/problem", "engine", "netpoll", "httpparse", "aof", "aof/repair",
		"backup/objstore", "raftlog", "internal/...",
	},
	// Decides when the log's sealed segments are rewritten, removed or verified.
	"server/internal/maintenance": {
		"server/internal/compact", "broker", "broker/problem", "engine", "aof", "raftlog", "internal/budget",
		"internal/slow", "internal/clock", "internal/metrics", "internal/record", "tier",
	},
	"server/internal/compact": {"aof", "internal/record"},
	"server/servertest": {
		"server", "server/config", "broker", "aof", "aof/aoftest", "internal/clock", "internal/uring",
		"backup/archive", "backup/objstore", "tier", "tier/remote", "test/testkit/...",
	},
	// Reads each limit and default from the package that enforces it.
	"server/config": {"api", "backup/objstore", "engine", "raftlog", "aof", "netpoll", "httpparse", "internal/..."},

	// Copies, checks and restores the log's files.
	"backup": {"aof", "aof/repair", "engine", "raftlog", "internal/record"},
	"backup/archive": {
		"backup", "backup/objstore", "aof", "aof/repair", "internal/clock", "internal/record", "internal/textfile",
		"internal/permission",
	},
	"backup/archive/archivetest": {"aof", "test/testkit"},
	"backup/objstore":            {"aof", "internal/atomicfile", "internal/textfile"},

	// The HTTP face. It writes only through the broker.
	"api": {
		"api/...", "broker", "broker/keywatch", "broker/problem", "engine", "netpoll", "httpparse", "internal/auth",
		"internal/jsonscan", "internal/metrics", "internal/record", "internal/timing", "internal/recordbatch",
		"internal/slow", "internal/budget", "internal/warn", "internal/units", "internal/binarypage",
		"internal/fileformat", "internal/textfile", "internal/audit", "internal/recordcache",
	},
	"api/plain": {
		"api/durable", "api/wire", "broker/...", "engine", "aof", "raftlog", "netpoll", "docs", "push", "link",
		"link/edges", "tier", "tier/remote",
		"internal/auth", "api/internal/console", "internal/metrics", "internal/record", "internal/timing",
		"internal/budget", "api/proxy", "api/routing", "httpparse", "internal/health", "internal/units",
		"internal/slow", "internal/warn", "internal/audit", "internal/textfile", "internal/typo", "query/sql",
	},
	"api/coding": {"broker", "httpparse"},
	"api/page": {
		"internal/headerjson", "api/wire", "broker/problem", "internal/binarypage", "internal/recordbatch",
		"broker", "broker/eval", "internal/budget", "api/internal/cloudevent", "internal/jsonscan", "internal/record",
	},
	"api/ndjson": {
		"api/wire", "broker/problem", "internal/jsonscan", "internal/record", "internal/textfile",
		"internal/fileformat", "internal/strictjson", "internal/binarypage", "internal/recordbatch",
	},
	"api/ops": {
		"api/ndjson", "api/wire", "broker", "broker/problem", "engine", "internal/jsonscan", "internal/record",
	},
	"api/durable": {
		"api/page", "api/wire", "broker", "broker/problem", "engine", "httpparse", "internal/jsonscan",
		"internal/record",
	},
	"api/routing": {
		"api/proxy", "api/wire", "broker", "broker/problem", "engine", "netpoll", "internal/metrics", "internal/remote",
		"internal/budget", "internal/textfile",
	},
	"api/internal/console":    {},
	"api/internal/cloudevent": {"internal/jsonscan", "internal/record", "internal/textfile"},
	"api/proxy":               {"api/wire", "broker/problem", "httpparse", "internal/budget"},
	"api/wire":                {"broker/problem", "httpparse", "internal/jsonscan", "internal/strictjson"},
	// The face for Kafka's clients. It writes only through the broker.
	"kafka": {
		"internal/slow", "internal/warn", "internal/codec", "internal/audit",
		"internal/recordbatch", "broker", "broker/problem", "engine", "netpoll", "internal/auth", "internal/record",
		"internal/budget", "internal/metrics",
	},
	// Posts the jobs of queue groups.
	"push": {
		"broker", "broker/problem", "engine", "internal/budget", "internal/clock", "internal/metrics",
		"internal/record", "internal/remote", "internal/textfile",
	},
	// Copies topics to and from other servers.
	"link": {
		"api/wire", "broker/...", "engine", "netpoll", "internal/budget", "internal/clock", "internal/record",
		"internal/remote",
	},
	// Uploads topics to a bucket or a directory.
	"tier": {
		"tier/parquetfile", "backup/objstore", "broker/...", "engine", "internal/budget", "internal/clock",
		"internal/record", "internal/permission",
	},
	// Reads evicted messages from those files.
	"tier/remote": {
		"tier/parquetfile", "backup/objstore", "broker/...", "engine", "internal/budget", "internal/record",
		"internal/clock",
	},
	// The files of a tiered topic; knows no store.
	"tier/parquetfile": {"internal/jsonscan", "internal/record"},
	// Knows the links of other servers that call this one.
	"link/edges": {"broker/...", "engine", "internal/budget", "internal/clock"},
	// What every face asks for; knows no HTTP.
	"broker": {
		"broker/eval", "broker/problem", "broker/internal/...", "engine", "aof", "raftlog", "netpoll",
		"internal/auth", "internal/budget", "internal/clock", "internal/metrics", "internal/record", "internal/slow",
		"internal/health", "internal/congestion", "internal/audit", "query", "query/schema", "internal/binarypage",
		"internal/recordcache",
	},
	// Wakes only the readers that want a message's key.
	"broker/keywatch": {"broker", "broker/eval", "engine", "internal/record"},
	"broker/eval": {
		"broker/problem", "engine", "netpoll", "internal/budget", "internal/headerjson", "internal/codec",
		"internal/jsonscan", "internal/metrics", "internal/record", "internal/rowtext", "query", "query/schema",
		"query/sql", "internal/recordbatch", "internal/binarypage",
	},
	"query": {
		"internal/codec", "internal/jsonscan", "internal/strictjson", "internal/textfile", "internal/typo",
		"internal/portablemath", "internal/quickregexp", "internal/zones",
	},
	"query/schema":         {"query", "internal/jsonscan", "internal/textfile"},
	"query/querytest":      {"query"},
	"query/sql":            {"query", "internal/typo"},
	"broker/internal/cron": {"internal/units"},
	"broker/problem":       {},
	"broker/brokertest":    {"aof", "netpoll", "internal/record"},
	// The state machine: no disk, socket, Raft, clock or goroutine.
	"engine":              {"engine/internal/...", "internal/codec", "internal/record"},
	"engine/internal/...": {"internal/codec", "internal/record"},
	// Sockets in, bytes out; knows no HTTP.
	"netpoll":                  {"internal/budget", "internal/uring", "netpoll/internal/mailbox", "internal/warn"},
	"netpoll/internal/mailbox": {},
	// Knows nobody.
	"httpparse": {},
	// Programs that import it get no dependency.
	"client": {"internal/binarypage", "internal/snappy"},
	// The documents that the server shows.
	"docs": {},
	// Segments, group commit, recovery, reading; knows no topics.
	"aof": {
		"aof/internal/...", "internal/record", "internal/slow", "internal/uring", "internal/congestion",
		"internal/recordbatch",
	},
	"aof/repair":          {"aof", "aof/internal/...", "internal/record", "internal/recordbatch"},
	"aof/internal/expand": {"internal/budget", "internal/record", "internal/recordbatch"},
	"aof/internal/cold":   {"aof/internal/disk", "internal/record", "internal/codec"},
	"aof/internal/format": {"aof/internal/cold", "aof/internal/disk", "internal/codec", "internal/record"},
	"aof/internal/plan":   {"aof/internal/disk"},
	"aof/internal/pacing": {"aof/internal/disk", "internal/slow"},
	"aof/internal/disk":   {"internal/atomicfile", "internal/uring"},
	// Raft around the same log.
	"raftlog": {
		"aof", "aof/repair", "raftlog/internal/transport", "internal/record", "internal/budget", "internal/slow",
		"internal/textfile", "internal/congestion",
	},
	"raftlog/internal/transport": {
		"internal/codec", "internal/record", "internal/warn", "internal/pemfile", "internal/textfile",
	},

	// Small leaves that several layers share. None imports upward.
	"internal/...":        {"internal/..."},
	"internal/binarypage": {},
	"internal/snappy":     {},

	// Tests and tools.
	"aof/aoftest":            {"aof"},
	"test/...":               {},
	"test/testkit/...":       {"test/testkit/..."},
	"test/testkit/bitrot":    {"aof", "aof/repair", "internal/record"},
	"test/testkit/certstest": {"internal/authority", "test/testkit/..."},
	"bench/...":              {"test/testkit/...", "bench/...", "internal/hgrm"},
	"bench/suite": { // simulates days of a continuous backup
		"test/testkit/...", "bench/...", "backup/archive/...", "backup/objstore", "internal/clock", "aof",
	},
	"tools/...": {
		"internal/codec", "internal/record", "internal/recordbatch", "internal/authority", "test/testkit/...",
		"tools/...",
	},
	"tools/tidy": {},
}

// modules lists, for every module that we use, the packages that may import it. A module that is
// not here is a new dependency: it wants a row, and a reason in the commit that adds it.
var modules = map[string][]string{
	"github.com/pawelgaczynski/giouring":      {"internal/uring"},
	"github.com/tidwall/evio":                 {"netpoll"},
	"github.com/hashicorp/raft":               {"raftlog/..."},
	"github.com/hashicorp/go-hclog":           {"raftlog"},
	"github.com/anishathalye/porcupine":       {"test/testkit/linear"},
	"github.com/HdrHistogram/hdrhistogram-go": {"internal/timing", "internal/hgrm", "cmd/ayder/cli", "bench/..."},
	"github.com/spf13/pflag":                  {"cmd/ayder", "cmd/ayder/cli", "server/config", "internal/typo"},
	"github.com/petermattis/goid":             {"internal/invariant"},
	"github.com/robfig/cron/v3":               {"broker/internal/cron"},
	"github.com/segmentio/asm":                {"api/page", "api/ndjson"},
	"github.com/pierrec/lz4/v4":               {"internal/recordbatch"},
	"github.com/twmb/franz-go/pkg/kmsg":       {"kafka", "bench/...", "tools/soak", "test/testkit/kafkawire"},
	"github.com/prometheus/client_golang":     {"internal/metrics"},
	"github.com/prometheus/client_model":      {"internal/metrics"},
	"github.com/prometheus/common":            {"internal/metrics"},
	"github.com/cespare/xxhash/v2":            {"api/coding"},
	"github.com/klauspost/compress": {
		"api", "api/coding", "internal/fileformat", "query/schema", "internal/recordbatch", "link",
		"aof/internal/cold", "tools/damagetest", "backup/archive", "tier/parquetfile",
	},
	"github.com/go-jose/go-jose/v4": {"internal/jwt", "test/testkit/jwttest"},

	"github.com/parquet-go/parquet-go": {"tier/parquetfile"},

	"github.com/minio/minio-go/v7": {"backup/objstore"},
	"golang.org/x/crypto":          {"backup/archive"},
	"golang.org/x/text":            {"internal/fileformat", "cmd/ayder/cli"},
	"golang.org/x/sync":            {"backup/archive"},
	"golang.org/x/sys": {
		"internal/jsonscan", "internal/recordbatch", // ask for the processor's features
		"cmd/ayder/cli",    // for a timer that is exact
		"tier/parquetfile", // to take memory without page faults
		"internal/uring", "netpoll", "aof/...", "raftlog/...", "server", "bench/...", "tools/...",
		"test/testkit/netns",
	},
	"go.yaml.in/yaml/v3":               {"docs"}, // the OpenAPI document
	"modernc.org/sqlite":               {},       // what queries are compared with, in test files
	"github.com/chromedp/chromedp":     {},       // drives the browser that the console is tested in, in test files
	"github.com/chromedp/cdproto":      {},       // what chromedp has no action for, in the same test files
	"github.com/cloudevents/sdk-go/v2": {},       // what reads and writes events in test files
	"github.com/DataDog/sketches-go":   {"query"},
	"github.com/twmb/avro":             {"query/schema"},
	"github.com/bufbuild/protocompile": {"query/schema"},
	"google.golang.org/protobuf":       {"query/schema"},
	"github.com/yuin/goldmark":         {"docs"},                // the guide
	"github.com/twmb/franz-go":         {"bench/goclients/..."}, // and the simulation's test files
	"github.com/nats-io/nats.go":       {"bench/goclients/..."},
	"github.com/redis/go-redis/v9":     {"bench/goclients/..."},
	"github.com/IBM/sarama":            {},
	"github.com/segmentio/kafka-go":    {},

	"github.com/standard-webhooks/standard-webhooks/libraries": {}, // verifies signatures in test files
}

// exclusive are the modules that even test files must not import elsewhere: what hides them is a
// seam.
var exclusive = []string{
	"github.com/pawelgaczynski/giouring", "github.com/tidwall/evio", "github.com/hashicorp/raft",
}

// checkImports finds arrows that the tables do not have. It reads the source text and not the build, so that files of
// other systems and tags are checked as well.
func checkImports(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		for _, spec := range s.file.Imports {
			target, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				continue
			}
			if text := judge(s, target); text != "" {
				faults = append(faults, fault{s.path, s.line(spec.Pos()), text})
			}
		}
	})
	return faults
}

// judge returns what is wrong with one import, "" if nothing is.
func judge(s *source, target string) string {
	if ours, ok := strings.CutPrefix(target, module); ok {
		return judgeOurs(s, ours)
	}
	if !strings.Contains(strings.Split(target, "/")[0], ".") {
		return "" // the standard library
	}
	return judgeModule(s, target)
}

func judgeOurs(s *source, target string) string {
	if target == "internal/invariant" || target == "internal/backoff" || target == "client" || s.isTest() {
		return ""
	}
	allowed, ok := rowOf(s.dir())
	switch {
	case !ok:
		return "package " + s.dir() + " has no row in the import table"
	case !matchesAny(allowed, target):
		return s.dir() + " may not import " + target
	}
	return ""
}

func judgeModule(s *source, target string) string {
	name := ""
	for m := range modules {
		if (target == m || strings.HasPrefix(target, m+"/")) && len(m) > len(name) {
			name = m
		}
	}
	switch {
	case name == "":
		return "module of " + target + " has no row in the module table"
	case s.isTest() && !slices.Contains(exclusive, name):
		return ""
	case !matchesAny(modules[name], s.dir()):
		return s.dir() + " may not import " + name
	}
	return ""
}

// rowOf returns the row of the package in dir: its own, or that of the nearest "/..." above it.
func rowOf(dir string) (allowed []string, ok bool) {
	if allowed, ok = arrows[dir]; ok {
		return allowed, true
	}
	for up := dir; up != "."; up = path.Dir(up) {
		if allowed, ok = arrows[up+"/..."]; ok {
			return allowed, true
		}
	}
	return nil, false
}

// matchesAny reports whether dir is one of the patterns, or below one that ends in "/...".
func matchesAny(patterns []string, dir string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		above, tree := strings.CutSuffix(p, "/...")
		return p == dir || (tree && (dir == above || strings.HasPrefix(dir, above+"/")))
	})
}

package compat

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/config"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
)

var record = flag.String("record", "", "write this tree's names into the set of this `version`")

// retired are the names of the newest release that may be gone, with the reasons. Each needs its step in the changelog.
var retired = map[string]string{
	"commands: decompress": "it was only the way back to releases before 0.8.0",

	"flags: serve --atomic-commit-is-last":          "the libraries skip messages under it",
	"defaults: serve --atomic-commit-is-last=false": "its flag is retired",
	"variables: AYDER_ATOMIC_COMMIT_IS_LAST":        "its flag is retired",
	"variables: RF_ATOMIC_COMMIT_IS_LAST":           "its flag is retired",

	"defaults: serve --compress-after=auto":   "old logs have the same default as new ones",
	"defaults: serve --compress-batches=auto": "old logs have the same default as new ones",

	"response fields: POST /broker/queues/{}/{}/take .limited=max_blocked": "a key's backlog no longer stops a group",
}

// names are sorted lists by kind, such as "flags": ["serve --loops", …].
type names map[string][]string

func (n names) add(kind string, all ...string) {
	for _, name := range all {
		if i, found := slices.BinarySearch(n[kind], name); !found {
			n[kind] = slices.Insert(n[kind], i, name)
		}
	}
}

// without lists the names that others lack.
func (n names) without(others names) (rest []string) {
	for _, kind := range slices.Sorted(maps.Keys(n)) {
		for _, name := range n[kind] {
			if _, found := slices.BinarySearch(others[kind], name); !found {
				rest = append(rest, kind+": "+name)
			}
		}
	}
	return rest
}

// promisedNames are those of the newest release, without the retired ones. While that release's names are recorded,
// they are those of the release before it.
func promisedNames(t *testing.T) (promised names) {
	sets := setsWith(t, "names.json.zst")
	s := sets[len(sets)-1]
	if s.name != newest.Version && *record == "" {
		t.Fatalf("the names of %s are not recorded", newest.Version)
	}
	s.decode(t, "names.json.zst", &promised)
	for entry := range retired {
		kind, name, _ := strings.Cut(entry, ": ")
		i, found := slices.BinarySearch(promised[kind], name)
		if !found {
			t.Fatalf("%q is listed as retired, but %s does not have it", entry, s.name)
		}
		promised[kind] = slices.Delete(promised[kind], i, i+1)
	}
	return promised
}

// Wherever the program can be asked, it is: a flag that works but is hidden counts, and a route that is documented but
// not served does not.
func TestNames(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	promised, have := promisedNames(t), names{}
	if runtime.GOOS != "linux" { // Prometheus's library has other metrics of the process there
		have.add("metrics", matches(`(?m)^(/metrics process_.*)`, strings.Join(promised["metrics"], "\n"))...)
	}
	have.addCommands(t, promised)
	have.addVariables(t)
	have.addDefaults(t)

	single := busySingle(t)
	have.addAPI(t, testkit.Connect(t, single.addr))
	versions := askKafka[*kmsg.ApiVersionsResponse](single, &kmsg.ApiVersionsRequest{})
	for _, k := range versions.ApiKeys {
		for v := k.MinVersion; v <= k.MaxVersion; v++ {
			have.add("kafka", fmt.Sprintf("key %d version %d", k.ApiKey, v))
		}
	}

	addrs := append(busyCluster(t).Addrs(), single.addr, routedSingle(t).addr)
	series := names{"metrics": promised["metrics"], "metric labels": promised["metric labels"]}
	testkit.Within(testkit.HangGuard, func() bool { // some series appear a moment later
		for _, addr := range addrs {
			have.addMetrics(t, addr)
		}
		return len(series.without(have)) == 0
	})
	if gone := promised.without(have); len(gone) > 0 {
		t.Fatalf("%d names are gone:\n%s", len(gone), strings.Join(gone, "\n"))
	}
	if *record != "" {
		text, err := json.MarshalIndent(have, "", "")
		testkit.Must(t, err)
		file := filepath.Join("testdata", *record, "names.json.zst")
		testkit.Must(t, os.WriteFile(file, zstd.EncodeTo(nil, text), 0o644))
	}
}

// matches returns what the pattern's groups match, everywhere in a text.
func matches(pattern, text string) (all []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, slices.DeleteFunc(m[1:], func(group string) bool { return group == "" })...)
	}
	return all
}

// addCommands adds the commands and flags that the help lists, and the aliases and hidden ones that work.
func (n names) addCommands(t *testing.T, promised names) {
	help := func(words string) (string, error) { return ayder(t, append(strings.Fields(words), "--help")...) }
	accepts := func(commandAndFlag string) bool {
		out, err := help(commandAndFlag + "=1")
		return err == nil || !strings.Contains(out, "unknown")
	}
	for _, unknown := range []string{"no-such-command", "topic no-such-command"} {
		if _, err := help(unknown); err == nil {
			t.Fatalf("%q has help, so commands cannot be told apart", unknown)
		}
	}
	candidates := names{"commands": slices.Clone(promised["commands"]), "flags": slices.Clone(promised["flags"])}
	candidates.add("commands", matches(`(?m)^  ([a-z-]+)  +\w`, mustAyder(t, "--help"))...)
	candidates.add("commands", matches(`(?m)^  ayder ([a-z-]+(?: [a-z][a-z-]*)?)`, mustAyder(t, "client"))...)
	for _, command := range candidates["commands"] {
		if text, err := help(command); err == nil {
			n.add("commands", command)
			for _, f := range matches(`(?m)^ +(?:(-\w), )?(--[a-z][\w-]*)`, text) {
				n.add("flags", command+" "+f)
			}
			for _, alias := range matches(`\(or (--?[\w-]+)\)`, text) {
				candidates.add("flags", command+" "+alias)
			}
		}
	}
	for _, f := range candidates["flags"] {
		command, _, _ := strings.Cut(f, " -")
		if !slices.Contains(n["flags"], f) && accepts(f) && !accepts(command+" --no-such-flag") {
			n.add("flags", f)
		}
	}
}

// addVariables adds the client's variables, and those that the server's settings ask the environment for.
func (n names) addVariables(t *testing.T) {
	n.add("variables", matches(`\[(AYDER_\w+)\]`, mustAyder(t, "consume", "--help"))...)
	_, err := config.Parse(nil, func(name string) string {
		n.add("variables", matches(`^(\w+)$`, name)...) // it also tries each name after a byte order mark
		return ""
	})
	testkit.Must(t, err)
}

// addDefaults adds the defaults that the server's help shows.
func (n names) addDefaults(t *testing.T) {
	line := regexp.MustCompile(`(?m)^  (--[\w-]+) .*\(default (.*)\)$`)
	for _, m := range line.FindAllStringSubmatch(mustAyder(t, "serve", "--help"), -1) {
		n.add("defaults", "serve "+m[1]+"="+m[2])
	}
}

// The servers below have something of every kind between them, so that every metric has a series.

// commonCalls are [method, target, body].
var commonCalls = [][3]string{
	{"POST", "/broker/topics/t/produce?partition=0", `{"n":1}`},
	{"POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`},
	{"POST", "/broker/queues/t/q/take"},
	{"POST", "/broker/pipelines", `{"name":"p","into":"rows","query":{"source":{"topic":"t"}}}`},
}

// startWithRemotes starts an empty node whose remotes are itself, as "main", and a receiver, as "far".
func startWithRemotes(t *testing.T, args ...string) node {
	s := &set{Args: append(args, "--remotes-file={files}/remotes"), Files: map[string]string{
		"remotes": "main http://127.0.0.1:{port} token-file={files}/token\nfar http://127.0.0.1:{receiver}\n",
		"token":   "dev", "key": strings.Repeat("k", 32), "routes": "far. far\n",
	}}
	_, n := s.open(t, fstest.MapFS{}, time.Now())
	return n
}

func busySingle(t *testing.T) node {
	n := startWithRemotes(t, "--signing-key-file={files}/key", "--backup-to", t.TempDir(), "--tier-to", t.TempDir())
	c := testkit.Connect(t, n.addr)
	for _, call := range slices.Concat(commonCalls, [][3]string{
		{"PUT", "/broker/links/l", `{"remote":"main","push":"t","into":"copy"}`},
		{"PUT", "/broker/queues/t/hook/push", `{"remote":"far","path":"hooks/t"}`},
		{"PUT", "/broker/schedules/s", `{"cron":"@every 1s","topic":"ticks"}`},
		{"POST", "/broker/topics/old/produce", `{"n":1}`},
		{"PUT", "/broker/topics/old/tier", `{"upload_ms":1000,"local_ms":1000}`},
	}) {
		c.MustDo(t, call[0], call[1], call[2])
	}
	n.fetch(kafkaArgs{Topic: "t"})
	n.fetch(kafkaArgs{Topic: "no-such-topic"})
	return n
}

func routedSingle(t *testing.T) node {
	return startWithRemotes(t, "--routes-file={files}/routes", "--cluster-name=main")
}

func busyCluster(t *testing.T) *cluster.Fixture {
	c := servertest.NewCluster(t, 2, servertest.Options{})
	certstest.New(t).Secure(c.Nodes...)
	c.Start(c.Nodes...)
	for _, call := range commonCalls {
		c.Do(call[0], call[1], []byte(call[2]))
	}
	return c.Fixture
}

func (n names) addMetrics(t *testing.T, addr string) {
	for _, path := range []string{"/metrics", "/metrics_ha"} {
		r, err := testkit.Ask(addr, "GET", path, nil)
		testkit.Must(t, err)
		for _, nameAndType := range matches(`(?m)^# TYPE (\S+ \w+)`, string(r.Body)) {
			n.add("metrics", path+" "+nameAndType)
		}
		for _, series := range matches(`(?m)^(\w+\{.*)\} `, string(r.Body)) {
			metric, labels, _ := strings.Cut(series, "{")
			for _, label := range matches(`(?:^|,)(\w+)="`, labels) {
				n.add("metric labels", metric+" "+label)
			}
		}
	}
}

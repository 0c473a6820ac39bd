package manual

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// Every page of the guide and the reference is followed from its first to its last command, each on servers of its own.

var rewrite = flag.Bool("rewrite", false,
	"write the answers that come into the pages of the guide where others are shown")

// guidePages are the pages that are executed, by their paths in the repository.
func guidePages(t *testing.T) []string {
	t.Helper()
	pages, err := fs.Glob(os.DirFS(root), "docs/guide/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal(len(pages), err)
	}
	reference, err := fs.Glob(os.DirFS(root), "docs/reference/*.md")
	testkit.Must(t, err)
	return slices.Concat(pages, reference, []string{"deploy/README.md"})
}

func TestGuideWordForWord(t *testing.T) {
	t.Parallel()
	for _, name := range guidePages(t) {
		title := strings.TrimSuffix(filepath.Base(name), ".md")
		if strings.HasPrefix(name, "docs/reference/") {
			title = "reference-" + title
		}
		t.Run(title, func(t *testing.T) {
			text := read(t, name)
			m := readPage(name, text)
			if len(m.steps) == 0 {
				t.Skip("it has no commands")
			}
			if name == postgresPage {
				t.Skip("TestRealPostgreSQL follows it")
			}
			if name != "docs/guide/quickstart.md" && !*rewrite {
				testkit.Slow(t)
			}
			t.Parallel()
			r := newPageReader(t, m)
			r.alone(func() { r.follow(m.steps, nil) })
			if *rewrite {
				rewritePage(t, filepath.Join(root, name), text, m)
			}
		})
	}
}

// Ending a process by its name would hit other servers on the machine too.
func TestServersAreFoundByTheirLock(t *testing.T) {
	t.Parallel()
	byName := regexp.MustCompile(`pkill|killall|pgrep|pidof`)
	for _, page := range append(guidePages(t), "README.md") {
		if command := byName.FindString(read(t, page)); command != "" {
			t.Errorf("%s uses %s", page, command)
		}
	}
	lsof, s := tool(t, "lsof"), proc.Run(t, proc.Options{})
	if got := strings.TrimSpace(mustRun(t, s.Dir, lsof, "-t", "LOCK")); got != strconv.Itoa(s.Pid()) {
		t.Errorf("lsof finds %q, the server is %d", got, s.Pid())
	}
}

// rewritePage puts what came in place of the answers that are wrong.
func rewritePage(t *testing.T, path, text string, m *commandPage) {
	t.Helper()
	lines := strings.Split(text, "\n")
	for _, s := range slices.Backward(m.steps) {
		if s.kind == "" || judgeAnswer(s, s.got, nil) == "" {
			continue
		}
		answer := strings.Split(shownAs(s.kind, s.got), "\n")
		lines = slices.Replace(lines, s.from, s.to, answer...)
	}
	testkit.Must(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644))
}

// names is what a page may name within its sentences.
type names struct {
	manual  string // of all commands and settings
	openapi string
	metrics map[string]bool
}

var (
	flagName = regexp.MustCompile(`^--[a-z-]+`)
	envName  = regexp.MustCompile(`^(RF|AYDER)_[A-Z_]+`)
	wordName = regexp.MustCompile(`^[a-z]+(_[a-z]+)+$`)
	pathName = regexp.MustCompile(`^(?:GET |POST |DELETE )?(/[a-z][a-z_./-]*)`)
	fileName = regexp.MustCompile(`^(deploy|docs|bench|tools|cmd|internal)/[A-Za-z0-9_./-]+$`)
)

// foreign are names of other programs, of the libraries, of SQL, of things in the world, of fields in the server's log,
// and of labels in its metrics.
var foreign = []string{
	"--location-trusted", "--max-time", "/etc/ayder/ayder.env", "/data", "sync_interval", "/var/lib/ayder",
	"forwarded_to", "read_uncommitted", "idempotency_keys", "queue_groups", "jwt_issuer",
	"restore_time", "restore_index", "commit_each_page", "on_reset", "on_failure", "auto_done", "--compressed",
	"until_end", "stored_at", "tier_cache", "log_index",
	"allow_truncated", "arg_min", "arg_max", "key_format", "key_encoding", "key_schema", "key_schema_id", "key_message",
	"state_expiry", "group_expiry", "string_to_array", "json_array", "json_build_object", "json_agg", "group_concat",
	"string_agg", "percentile_disc",
}

// removed are names of the last release that Upgrading tells its readers to give up.
var removed = []string{"--atomic-commit-is-last"}

// TestPagesNameWhatThereIs: the flags, variables, calls, members, error codes, metrics, files and targets that
// sentences of the guide and the reference name do exist.
func TestPagesNameWhatThereIs(t *testing.T) {
	t.Parallel()
	man := mustRun(t, root, proc.Binary(t), "man")
	n := names{strings.ReplaceAll(man, `\-`, "-"), read(t, "docs/openapi.yaml"), metricsThatThereAre(t)}
	for _, none := range []string{
		"--no-such-flag", "AYDER_NO_SUCH", "RF_NO_SUCH=1", "ayder_no_such_total", "GET /no/such", "no_such_code",
		"deploy/none.yml", "ayder nonesuch",
	} {
		if n.has(t, none) {
			t.Errorf("there is `%s`", none)
		}
	}
	for _, page := range guidePages(t) {
		m := readPage(page, read(t, page))
		for _, code := range m.inline {
			isRemoved := page == "docs/guide/upgrading.md" && slices.Contains(removed, code)
			if !isRemoved && !slices.Contains(foreign, code) && !n.has(t, code) {
				t.Errorf("%s names `%s`, which there is not", page, code)
			}
		}
		for _, s := range m.steps {
			if target, ok := strings.CutPrefix(s.script, "make "); ok {
				dry(t, "make", "-n", target)
			}
		}
	}
}

// has reports whether there is what a piece of code names; true also for what names nothing.
func (n *names) has(t *testing.T, code string) bool {
	words := strings.Fields(code)
	switch {
	case len(words) == 0:
		return false
	case words[0] == "make" && len(words) > 1:
		dry(t, append([]string{"make", "-n"}, words[1:]...)...)
		return true
	case words[0] == "ayder" && len(words) > 1:
		return strings.Contains(n.manual, words[1])
	case flagName.MatchString(code):
		return strings.Contains(n.manual, flagName.FindString(code))
	case envName.MatchString(code):
		_, name, _ := strings.Cut(envName.FindString(code), "_") // either prefix works
		return strings.Contains(n.manual, "AYDER_"+name) || strings.Contains(n.manual, "RF_"+name)
	case metricName.MatchString(code):
		name := metricName.FindString(code)
		return n.metrics[name] || n.metrics[metricSuffix.ReplaceAllString(name, "")]
	case fileName.MatchString(code):
		_, err := os.Stat(filepath.Join(root, code))
		return err == nil
	case pathName.MatchString(code):
		return strings.Contains(n.openapi, "  "+pathName.FindStringSubmatch(code)[1]) ||
			strings.HasPrefix(code, "/docs/")
	case wordName.MatchString(code):
		return strings.Contains(n.openapi, code)
	}
	return true
}

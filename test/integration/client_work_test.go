package integration

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	workQueue = "/broker/queues/jobs/mail"
	workJobs  = "/broker/topics/jobs/produce-ndjson?partition=0"
	// untilGo is a line of a job's script that waits for queueWorker.letGo.
	untilGo = `until [ -e "$0/go" ]; do sleep 0.02; done`
)

// queueWorker is "ayder queue work" with a shell script.
type queueWorker struct {
	t    *testing.T
	dir  string
	out  testkit.Output
	stop func()
	exit func() int
}

func startQueueWorker(t *testing.T, server, script string, flags ...string) *queueWorker {
	w := &queueWorker{t: t, dir: t.TempDir()}
	return w.start(server, append(flags, "--", "sh", "-c", script, w.dir)...)
}

func (w *queueWorker) start(server string, args ...string) *queueWorker {
	ctx, stop := context.WithCancel(w.t.Context())
	w.stop, w.exit = stop, sync.OnceValue(func() int {
		return cli.Run(ctx, slices.Concat([]string{"queue", "work", "jobs", "mail", "--server", server}, args),
			func(string) string { return "" }, cli.Streams{Out: &w.out, Err: &w.out})
	})
	go w.exit()
	w.t.Cleanup(func() { w.t.Log(w.exit(), "\n", w.out.String()) })
	return w
}

func (w *queueWorker) letGo() {
	testkit.Must(w.t, os.WriteFile(filepath.Join(w.dir, "go"), nil, 0o600))
}

func (w *queueWorker) says(text string, times int) {
	w.t.Helper()
	testkit.Eventually(w.t, text, func() bool { return strings.Count(w.out.String(), text) == times })
}

func (w *queueWorker) exitsWith(code int) {
	w.t.Helper()
	if got := w.exit(); got != code {
		w.t.Fatalf("exit status %d, want %d", got, code)
	}
}

// awaitTexts repeats a request until its response has all parts.
func awaitTexts(t *testing.T, server, method, path string, parts ...string) {
	t.Helper()
	var r testkit.Response
	if !testkit.Within(testkit.HangGuard, func() bool {
		r, _ = testkit.Ask(server, method, path, nil)
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(string(r.Body), part) })
	}) {
		t.Fatalf("%s: want %q in %s", path, parts, r.Body)
	}
}

func TestQueueWorkSettlesByExitStatus(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", workJobs+"&key=ann", "0\n3\n65")
	s.must("PUT", workQueue, `{"max_attempts":2,"backoff_ms":0}`)
	w := startQueueWorker(t, s.Addr, `echo "$AYDER_JOB_TOPIC $AYDER_JOB_KEY $AYDER_JOB_OFFSET $AYDER_JOB_ATTEMPT ${#AYDER_JOB_ID}"
		printf '%9000s\n\377it broke\n' '' >&2; exit "$(cat)"`, "--reject-status", "65", "--idle", "20ms")
	w.exitsWith(0)
	w.says("jobs ann 1 2 32\n", 1)
	w.says("jobs ann", 4)
	awaitTexts(t, s.Addr, "GET", workQueue, `"acked":1`)
	awaitTexts(t, s.Addr, "GET", "/broker/consume/jobs.mail.dead/g/0",
		`"nacked: exit status 3: it broke"`, `"rejected: exit status 65: it broke"`)

	s.must("POST", workJobs, "1")
	startQueueWorker(t, s.Addr, "sleep 1000; true", "--timeout", "20ms", "--idle", "20ms").exitsWith(0)
	awaitTexts(t, s.Addr, "GET", "/broker/consume/jobs.mail.dead/g/0", `"nacked: timed out after 20ms"`)
}

func TestQueueWorkStopsCleanly(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	w := startQueueWorker(t, s.Addr, "cat; "+untilGo, "--concurrency", "3", "--envelope", "--grace", "1m")
	w.says("unknown_topic", 1)
	s.must("POST", workJobs+"&key=a%00b", "1\n2\n3\n4")
	w.says(`"key":"a\u0000b"`, 3)
	w.stop()
	w.letGo()
	w.exitsWith(0)
	awaitTexts(t, s.Addr, "GET", workQueue, `"delivered":3`, `"acked":3`)

	// A command that is told to end has not done its job, whatever its status.
	w = startQueueWorker(t, s.Addr, "trap 'exit 0' TERM; echo begun; "+untilGo, "--grace", "0")
	w.says("begun", 1)
	w.stop()
	w.exitsWith(0)
	awaitTexts(t, s.Addr, "POST", workQueue+"/take", `"value":"4"`, `"attempt":1`)
}

func TestQueueWorkSparesJobsItsOwnMistakes(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", workJobs, "1")
	broken := filepath.Join(t.TempDir(), "broken")
	testkit.Must(t, os.WriteFile(broken, []byte("#!/no/such/shell\n"), 0o700))
	for args, code := range map[string]int{
		"true": 2, "-- no-such-program": 2, "--concurrency 0 -- true": 2, "--token wrong -- true": 6,
		"--lease 2d -- true": 1, "-- " + broken: 1,
	} {
		(&queueWorker{t: t}).start(s.Addr, strings.Fields(args)...).exitsWith(code)
	}
	awaitTexts(t, s.Addr, "POST", workQueue+"/take", `"attempt":1`)
}

func TestQueueWorkRenewsThroughAFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{})
	c.MustDo("POST", workJobs+"&idempotency_key=1", "1\n2")
	c.MustDo("PUT", workQueue, `{"lease_ms":3000}`)
	w := startQueueWorker(t, strings.Join(c.Addrs(), ","), "echo begun; "+untilGo, "--concurrency", "2")
	w.says("begun", 2)
	c.Crash(c.Leader())
	leases := func() string {
		return string(c.MustDo("GET", workQueue+"/jobs?state=leased&consistency=leader", "").Body)
	}
	before := leases()
	testkit.Eventually(t, "a renewal", func() bool {
		now := leases()
		tooSlow := strings.Contains(w.out.String(), "the lease is lost") // it has tried, and the late ack counts
		return (now != before && len(now) == len(before)) || tooSlow
	})
	c.Crash(c.Leader()) // the verdicts find no majority
	w.letGo()
	for _, n := range c.Nodes {
		if !n.Running() {
			c.Start(n)
		}
	}
	awaitTexts(t, c.Leader().Addr(), "GET", workQueue, `"acked":2`)
	w.says("begun", 2)
}

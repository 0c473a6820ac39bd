package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// The tests of this package are about the program: they build it, start it and talk to it over
// sockets. What a function does by itself is tested beside the function. None of them measures
// speed; figures that matter, of memory above all, are printed.
//
// Tests with many rounds or much data have three sizes: brief by default, long with AYDER_TEST_LONG=1, as in CI, and
// full with AYDER_BIG=1: gigabytes on disk, millions of messages, minutes.
//
// Tests that wait run in parallel. Those that measure memory, judge by the clock or cannot outlast an election do not.

func TestMain(m *testing.M) {
	testkit.RunAtOnce(atOnce())
	os.Exit(proc.Main(m))
}

// atOnce is how many parallel tests run at least. Brief ones wait for elections, disks and clocks more than they work.
// In long runs and under the race detector, as many would starve each other's clusters.
func atOnce() int {
	if long() || raced() {
		return 4
	}
	return 8
}

// raced tells that servers are built with the race detector.
func raced() bool { return strings.Contains(os.Getenv("AYDER_BUILD_FLAGS"), "-race") }

// long tells that tests do more than their brief form.
func long() bool { return full() || testkit.Long() && !testing.Short() }

// full tells that the tests of size are to be run in full.
func full() bool { return os.Getenv("AYDER_BIG") == "1" }

// scale is the size for a full, a long or a brief run.
func scale[T any](large, medium, small T) T {
	switch {
	case full():
		return large
	case long():
		return medium
	}
	return small
}

// volume skips, with -short, a test that takes its time with much data: -short is for the race detector, which finds
// nothing in bytes.
func volume(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("writes much data")
	}
}

// eachBackend runs a test once for every backend that works here.
func eachBackend(t *testing.T, test func(t *testing.T, o proc.Options)) {
	t.Helper()
	for _, b := range proc.Backends(t) {
		t.Run(b, func(t *testing.T) { test(t, proc.Options{Backend: b}) })
	}
}

// eachBackendAtOnce is eachBackend for tests that mostly wait: the backends run side by side.
func eachBackendAtOnce(t *testing.T, test func(t *testing.T, o proc.Options)) {
	t.Helper()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		t.Parallel()
		test(t, o)
	})
}

// runSmall starts a server for a test that does not depend on the size of segments. With the default size, a start
// first writes over a hundred megabytes of zeros.
func runSmall(t *testing.T, o proc.Options) *proc.Server {
	t.Helper()
	o.Args = append([]string{"--segment-bytes=4MiB", "--body-bytes=1MiB"}, o.Args...)
	return proc.Run(t, o)
}

// ayder runs the program to its end and returns what it printed and its exit status.
func ayder(t *testing.T, env []string, args ...string) (output string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), proc.Binary(t), args...)
	cmd.Env = append(proc.Environment(), env...)
	cmd.Dir = t.TempDir() // ./data is where the program would write by default
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return text
}

func moduleRoot(t *testing.T) string {
	t.Helper()
	root, err := proc.ModuleRoot()
	must(t, err)
	return root
}

// mustProduce appends a message and insists that it is durable.
func mustProduce(t *testing.T, c *testkit.Client, topic string, partition int, body []byte) testkit.Append {
	t.Helper()
	a, err := c.Produce(topic, partition, body)
	must(t, err)
	if !a.OK || !a.Durable || a.Synced == nil || !*a.Synced {
		t.Fatalf("not durable: %+v", a)
	}
	return a
}

// mustFind reads one message and compares it.
func mustFind(t *testing.T, c *testkit.Client, topic string, partition int, offset uint64, want []byte) {
	t.Helper()
	p, err := c.Consume(topic, partition, offset, "&limit=1&max_bytes=16777216")
	must(t, err)
	if p.Count != 1 || p.Messages[0].Offset != offset || !bytes.Equal(p.Messages[0].ValueB64, want) {
		t.Fatalf("at offset %d of %s/%d is not what was produced: count %d, next %d",
			offset, topic, partition, p.Count, p.Next)
	}
}

// mustServe shows that the server still answers and still stores.
func mustServe(t *testing.T, s *proc.Server) {
	t.Helper()
	c := s.Connect(t)
	body := []byte("still here")
	a := mustProduce(t, c, "alive", 0, body)
	mustFind(t, c, "alive", 0, a.Offset, body)
}

// mustStop stops a server as an operator would.
func mustStop(t *testing.T, s *proc.Server) {
	t.Helper()
	code, err := s.Terminate(testkit.HangGuard)
	if err != nil || code != 0 {
		t.Fatalf("SIGTERM: exit status %d, %v\n%s", code, err, s.Log())
	}
}

// mustKill ends a server with SIGKILL.
func mustKill(t *testing.T, s *proc.Server) {
	t.Helper()
	must(t, s.Kill())
}

// keptUp is a server that is started again, and asked again, when it was killed.
type keptUp struct {
	*proc.Server
	t      *testing.T
	c      *testkit.Client
	header string // of every request, behind the usual one
}

func keepUp(t *testing.T, o proc.Options, header string) *keptUp {
	t.Helper()
	k := &keptUp{Server: proc.Run(t, o), t: t, header: header}
	k.connect()
	return k
}

func (k *keptUp) connect() {
	k.c = k.Connect(k.t)
	k.c.Header += k.header
}

func (k *keptUp) ask(method, target string, body []byte) testkit.Response {
	for {
		r, err := k.c.Do(method, target, body)
		if err == nil {
			return r
		}
		if k.Alive() {
			k.t.Fatal(err)
		}
		k.Server = k.Again(k.t)
		k.connect()
	}
}

// counted is a message whose bytes follow from its number.
func counted(number, size int) []byte {
	b := fmt.Appendf(nil, "message %d ", number)
	return append(b, strings.Repeat(string(rune('a'+number%26)), max(0, size-len(b)))...)
}

// exitSettings is the exit status for wrong settings.
const exitSettings = 78

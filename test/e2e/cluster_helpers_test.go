package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ayder/internal/cli/clitest"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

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

// runSmall starts a server for a test that does not depend on the size of segments. With the default size, a start
// first writes over a hundred megabytes of zeros.
func runSmall(t *testing.T, o proc.Options) *proc.Server {
	t.Helper()
	o.Args = append([]string{"--segment-bytes=4MiB", "--body-bytes=1MiB"}, o.Args...)
	return proc.Run(t, o)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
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

// counted is a message whose bytes follow from its number.
func counted(number, size int) []byte {
	b := fmt.Appendf(nil, "message %d ", number)
	return append(b, strings.Repeat(string(rune('a'+number%26)), max(0, size-len(b)))...)
}

var eachBackendAtOnce = eachBackend

func freePort(t *testing.T) int {
	t.Helper()
	port, err := testkit.FreePort()
	must(t, err)
	return port
}

// smallSegments make the log roll after a few megabytes, and read what is older from disk.
var smallSegments = []string{"--segment-bytes", "4MiB", "--body-bytes", "1MiB", "--tail-bytes", "1MiB"}

// flip changes one byte in the middle of message number number, on disk.
func flip(t *testing.T, dir string, number, size int) (file string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.aof"))
	must(t, err)
	for _, path := range files {
		b := mustRead(t, path)
		if at := bytes.Index(b, counted(number, size)); at >= 0 {
			b[at+size/2] ^= 0x40
			must(t, os.WriteFile(path, b, 0o600))
			return path
		}
	}
	t.Fatal("the message is in no segment")
	return ""
}

func withBinary(t *testing.T, o proc.Options) proc.Options {
	t.Helper()
	o.Bin = proc.Binary(t)
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	return o
}

// hangUp sends SIGHUP and waits until the log says a thing once more.
func hangUp(t *testing.T, s *proc.Server, said string) {
	t.Helper()
	before := strings.Count(s.Log(), said)
	must(t, s.Signal(syscall.SIGHUP))
	for began := time.Now(); strings.Count(s.Log(), said) == before; time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > testkit.HangGuard {
			t.Fatalf("the log does not say %q:\n%s", said, s.Log())
		}
	}
}

// mustRepair runs ayder repair.
func mustRepair(t *testing.T, status int, want string, args ...string) string {
	t.Helper()
	out, code := ayder(t, nil, append([]string{"repair"}, args...)...)
	if code != status || !strings.Contains(out, want) {
		t.Fatalf("repair %v: %d, want %d and %q:\n%s", args, code, status, want, out)
	}
	return out
}

var ask, mustAsk = clitest.Run, clitest.Must

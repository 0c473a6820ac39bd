package compat

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func compressibleLines(first int) (lines [][]byte) {
	for n := range 200 {
		lines = append(lines, fmt.Appendf(nil, `"%s"`, testkit.Counted(first+n, 300)))
	}
	return lines
}

func hasCompressed(t *testing.T, addr string) bool {
	r, err := testkit.Ask(addr, "GET", "/metrics", nil)
	testkit.Must(t, err)
	const metric = "\nayder_batch_compressed_bytes_total "
	return bytes.Contains(r.Body, []byte(metric)) && !bytes.Contains(r.Body, []byte(metric+"0\n"))
}

// Under load, a cluster of 0.6.0 stores no compressed batch until all nodes are upgraded and its operator asks for it.
func TestOldReleaseClusterCompressesOnlyWhenAsked(t *testing.T) {
	testkit.Slow(t)
	older, newer := proc.V06.Binary(t), proc.Binary(t)
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	load := c.Load("upgrade", 2)
	load.More(10)
	var want [][]byte
	for i, step := range []struct {
		node       int
		bin, mode  string
		compressed bool
	}{
		{0, newer, "on", false},
		{0, newer, "auto", false},
		{1, newer, "auto", false},
		{2, newer, "auto", false},
		{2, older, "auto", false},
		{2, newer, "on", true},
		{0, newer, "auto", true},
		{1, newer, "off", false},
	} {
		n := c.Nodes[step.node]
		c.Stop(n)
		n.Options.Bin = step.bin
		n.Options.Env = append(n.Options.Env, "AYDER_COMPRESS_BATCHES="+step.mode)
		c.Start(n)
		testkit.Retry(t, func() error { // another node may take over, or not have said its version yet
			c.Lead(n)
			load.More(10)
			lines := compressibleLines(len(want))
			target := fmt.Sprint("/broker/topics/t/produce-ndjson?partition=0&idempotency_key=k", len(want))
			c.MustDo("POST", target, string(bytes.Join(lines, []byte("\n"))))
			want = append(want, lines...)
			if got := hasCompressed(t, n.Addr()); got != step.compressed {
				return fmt.Errorf("compressed in step %d: %v", i, got)
			}
			return nil
		})
		c.MustAllHold("t", 0, want)
	}
	load.Stop()
}

// It would take them for plain records. After a crash only the log can tell it, and after a stop the checkpoint.
func TestOldReleaseRefusesCompressedBatches(t *testing.T) {
	testkit.Slow(t)
	older := proc.V06.Binary(t)
	t.Parallel()
	for _, end := range []func(*proc.Server) error{(*proc.Server).Kill, (*proc.Server).Stop} {
		s := proc.Run(t, proc.Options{})
		lines := compressibleLines(0)
		_, err := s.Connect(t).ProduceLines("t", 0, bytes.Join(lines, []byte("\n")))
		testkit.Must(t, err)
		testkit.Must(t, end(s))
		old, err := proc.Spawn(proc.Command{
			Argv: []string{older, "--data-dir", s.Dir, "--listen", s.Addr}, Env: proc.Environment(),
		})
		testkit.Must(t, err)
		t.Cleanup(func() { _ = old.Kill() })
		if code, err := old.Exit(testkit.HangGuard); code == 0 || err != nil || !strings.Contains(old.Log(), " 43") {
			t.Fatalf("exit code %d, %v:\n%s", code, err, old.Log())
		}
		s.Again(t).Connect(t).MustFind(t, "t", 0, 199, lines[199])
	}
}

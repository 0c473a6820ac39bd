package compat

import (
	"bytes"
	"testing"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// batchWriter is the library, and the values that it has stored in partition 0 of t.
type batchWriter struct {
	*testing.T
	*client.Client
	values [][]byte
}

func (w *batchWriter) connect(addr string) {
	c, err := client.New(addr, client.Options{Token: "dev", RetryFor: testkit.HangGuard})
	testkit.Must(w, err)
	w.Cleanup(c.Close)
	w.Client = c
}

// write sends two batches, so that the second can follow the response to the first.
func (w *batchWriter) write(count int) {
	for range 2 {
		var batch []client.Message
		for _, value := range compressibleLines(len(w.values))[:count] {
			batch, w.values = append(batch, client.Message{Value: value}), append(w.values, value)
		}
		_, err := w.ProduceBatch(w.Context(), "t", batch, client.ToPartition(0))
		testkit.Must(w, err)
	}
}

func (w *batchWriter) mustReadAll() {
	count := 0
	for r, err := range w.ReadFrom(w.Context(), client.Reader{Topic: "t", UntilEnd: true}) {
		if err != nil || count == len(w.values) || !bytes.Equal(r.Value, w.values[count]) {
			w.Fatalf("message %d is %.200v: %v", count, r, err)
		}
		count++
	}
	if count != len(w.values) {
		w.Fatalf("%d messages, want %d", count, len(w.values))
	}
}

// The library has begun to send binary batches when its node, or that node's leader, becomes an old one.
func TestOldReleaseNodesStoreNoBinaryBatch(t *testing.T) {
	testkit.Slow(t)
	older, newer := proc.V06.Binary(t), proc.Binary(t)
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	changing, old := c.Nodes[0], c.Nodes[1]
	install := func(bin string) {
		c.Stop(changing)
		changing.Options.Bin = bin
		c.Start(changing)
	}
	w := &batchWriter{T: t}
	for _, count := range []int{2, 200} { // plain and compressed
		install(newer)
		for _, step := range []struct {
			through *cluster.Node
			change  func()
		}{
			{old, func() {}},
			{changing, func() { c.Lead(old) }},
			{changing, func() { install(older) }},
		} {
			c.Lead(changing)
			w.connect(step.through.Addr())
			w.write(count)
			step.change()
			w.write(count)
			w.mustReadAll()
		}
	}
}

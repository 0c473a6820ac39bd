package e2e

import (
	"bytes"
	"sync"
	"testing"

	"ayder/internal/testkit/proc"
)

// Large messages for many loops at once need more room than the spares have, so the loops take turns.
func TestManyLoopsShareTwoSpares(t *testing.T) {
	const segment, partitions, each = 4 << 20, 16, 4
	s := proc.Run(t, proc.Options{
		Args: []string{"--loops", "16", "--segment-bytes", "4MiB", "--body-bytes", "1MiB"},
		Env:  []string{"RF_COMMIT_TIMEOUT_MS=60000"},
	})
	if n := bytesIn(t, s.Dir, ".ready"); n != 2*segment {
		t.Errorf("the server is ready with %d bytes of spares", n)
	}
	c := s.Connect(t)
	must(t, c.CreateTopic("t", partitions))
	message := func(p int) []byte { return bytes.Repeat([]byte{byte('a' + p)}, 60_000*(p+1)) }
	var producers sync.WaitGroup
	for p := range partitions {
		c := s.Connect(t)
		producers.Go(func() {
			for range each {
				if _, err := c.Produce("t", p, message(p)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	producers.Wait()
	mustKill(t, s)
	c = s.Again(t).Connect(t)
	for p := range partitions {
		mustFind(t, c, "t", p, each-1, message(p))
	}
}

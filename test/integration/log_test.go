package integration

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Large messages for many loops at once need more room than the spares have, so the loops take turns.
func TestManyLoopsShareTwoSpares(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const (
		segment    = 4 << 20
		partitions = 16
		each       = 4
	)
	s := startSingle(t, servertest.Options{Args: []string{"--loops=16", "--shards=16", "--commit-timeout=60s"}})
	n := 0
	for _, path := range filesLike(s.Server, "*.ready") {
		b, _ := s.Disk().Get(path)
		n += len(b)
	}
	if n != 2*segment {
		t.Errorf("the server is ready with %d bytes of spares", n)
	}
	testkit.Must(t, s.c.CreateTopic("t", partitions))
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
	s.crash()
	for p := range partitions {
		s.c.MustFind(t, "t", p, each-1, message(p))
	}
}

// The log is read from offset 0 to its end, before and after a crash. Each request has 100,000 lines.
func TestManyMessagesInOnePartition(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	testkit.Bulky(t)
	const lines = 100_000
	count := testkit.BriefOrLong(lines, 5*lines)
	s := startSingle(t, servertest.Options{Args: []string{"--segment-bytes=16MiB", "--body-bytes=4MiB"}})
	for first := 0; first < count; first += lines {
		a, err := s.c.ProduceLines("many", 0, []byte(countedLines(first, first+lines)))
		if err != nil || int(a.First) != first || a.Count != lines {
			t.Fatalf("%+v, %v", a, err)
		}
	}
	mustReadNumbers(t, s.c, count)
	s.crash()
	mustReadNumbers(t, s.c, count)
}

func mustReadNumbers(t *testing.T, c *testkit.Client, count int) {
	t.Helper()
	next := 0
	end, err := c.Each("many", 0, 0, func(m *testkit.Message) error {
		if string(m.ValueB64) != fmt.Sprint(next) || m.Offset != uint64(next) {
			return fmt.Errorf("offset %d after %d messages holds %q", m.Offset, next, m.ValueB64)
		}
		next++
		return nil
	})
	if err != nil || int(end) != count {
		t.Fatalf("read up to %d of %d: %v", end, count, err)
	}
}

// Damaged messages are never served and never skipped. A start does not read the segments that a
// checkpoint covers; the page that needs the damaged message is an error that says so, and
// everything else continues.
func TestDamageInAnOldSegmentIsNeverServed(t *testing.T) {
	testkit.Bulky(t)
	t.Parallel()
	const count, size = 40, 500_000
	s := startSingle(t, servertest.Options{})
	for i := range count {
		s.c.MustProduce(t, "t", 0, testkit.Counted(i, size))
	}
	testkit.Must(t, s.Stop())
	const oldest = servertest.Dir + "/00000000000000000001.aof"
	b, _ := s.Disk().Get(oldest)
	b[bytes.Index(b, testkit.Counted(4, size))+size/2] ^= 0x40
	s.Disk().Put(oldest, b)
	s.start()
	r := s.do("GET", "/broker/consume/t/g/0?offset=4&limit=1", nil)
	if r.Status != 500 || r.ErrorCode() != "storage_damaged" {
		t.Errorf("the damaged message: %.200s", &r)
	}
	s.c.MustProduce(t, "t", 0, testkit.Counted(count, size))
	for _, i := range []int{2, count - 1, count} {
		s.c.MustFind(t, "t", 0, uint64(i), testkit.Counted(i, size))
	}
}

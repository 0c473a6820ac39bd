package kafka_test

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// liveBytes is the heap, less the server's disk.
func (s server) liveBytes() int {
	runtime.GC()
	runtime.GC() // the first only begins to empty the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc) - int(s.Disk().HeapBytes())
}

// The first batch of each is decompressed only to be checked. The others are stored uncompressed.
func TestRequestsThatWaitHoldNoMoreThanIsCounted(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const producers, plainBytes = 60, 70_000
	const uncounted = 12 << 20 // for the log's batches and the connections
	s := run(t, servertest.Options{Args: []string{"--memory-limit=128MiB", "--commit-timeout=10m"}})
	reader := dial(t, s.kafka)
	want(t, "creation", reader.create("t", 3), 0)
	req := producing("t", zstdEvents(0, 2000), gzipped(t, 100, 0), gzipped(t, plainBytes, 0))
	before, memory := s.liveBytes(), s.Broker().Uploads().Writers

	disk := make(chan struct{})
	resume := sync.OnceFunc(func() { close(disk) })
	defer resume()
	s.Disk().Pace(func(int) { <-disk })
	var peers []peer
	for range producers {
		p := dial(t, s.kafka)
		p.send(req)
		peers = append(peers, p)
	}
	testkit.Eventually(t, "half of them wait", func() bool { return memory.Stats().Used > producers/2*plainBytes })
	testkit.Eventually(t, "the rest are checked, and hold little more than is counted", func() bool {
		return s.liveBytes()-before < memory.Stats().Used+uncounted
	})

	resume()
	for _, p := range peers {
		want(t, "error", receive[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[2].ErrorCode, 0)
	}
	want(t, "memory that is not back", memory.Stats().Used, 0)
	for partition, size := range map[int32]int{1: 100, 2: plainBytes} {
		all := reader.valuesIn("t", partition)
		want(t, "values", slices.Equal(all, slices.Repeat([]string{strings.Repeat("a", size)}, producers)), true)
	}
}

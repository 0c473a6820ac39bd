package integration

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// fillKeys gives a server a state that takes about so many bytes of a checkpoint.
func fillKeys(t *testing.T, c *testkit.Client, bytes int) {
	t.Helper()
	const keyBytes, perRequest = 200, 500
	for request := range bytes / keyBytes / perRequest {
		ops := make([]string, perRequest)
		for i := range ops {
			key := fmt.Sprintf("%d-%d-%s", request, i, strings.Repeat("k", keyBytes))[:keyBytes]
			ops[i] = fmt.Sprintf(`{"put":{"namespace":"n","key":%q,"value":"v"}}`, key)
		}
		mustPost(t, c, "/broker/atomic", `{"ops":[`+strings.Join(ops, ",")+"]}")
	}
}

func mustPost(t *testing.T, c *testkit.Client, target, body string) {
	t.Helper()
	testkit.Must(t, testkit.Succeeded(c.Post(target, []byte(body))))
}

// housekeptBytes is what a task has read, written or freed.
func housekeptBytes(t *testing.T, s *servertest.Server, task string) float64 {
	t.Helper()
	return cleanerMetric(t, s, `housekeeping_bytes_total\{task="`+task+`"\}`)
}

// hasWorked asks the cleaner itself, because its bytes count as housekeeping only if it reads a whole file.
func hasWorked(t *testing.T, s *servertest.Server, task string) bool {
	t.Helper()
	if task == "compaction" {
		return cleanerMetric(t, s, "cleaner_read_bytes_total") > 0
	}
	return housekeptBytes(t, s, task) > 0
}

// The disk in memory takes no time, so only the budget keeps background work from doing a whole file at once.
func TestLittleIsDoneBetweenTwoCommits(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const (
		segment, message = 16 << 20, 16 << 10
		piece            = 256 << 10 // that is freed; others are half as large
		// Beside one piece a millisecond, each of six tasks may make up for a megabyte that it has fallen behind.
		atOnce = 6 << 20
	)
	s := servertest.Start(t, servertest.Options{Args: []string{"--segment-bytes=16MiB", "--compress-after=1s"}})
	c := s.Connect(t)
	fillKeys(t, c, 4<<20)
	mustPost(t, c, "/broker/topics", `{"name":"brief","partitions":1,"max_bytes":1000000}`)
	mustPost(t, c, "/broker/topics", `{"name":"state","partitions":1}`)

	var mu sync.Mutex
	var commitAt time.Time
	var before, most int64
	d := s.Disk()
	d.Pace(func(bytes int) {
		if bytes == 0 || bytes >= 4*message { // a sync, or zeros
			return
		}
		mu.Lock()
		defer mu.Unlock()
		now := d.Traffic().BackgroundBytes
		if gap := time.Since(commitAt); gap < 50*time.Millisecond { // or else the producer may seem to have left
			most = max(most, now-before-piece*gap.Milliseconds())
		}
		commitAt, before = time.Now(), now
	})
	undone := []string{"new_segment", "index", "checkpoint", "delete", "rewrite", "compaction", "compression"}
	for i := 0; len(undone) > 0 || i < 3*segment/message; i++ {
		target := [...]string{"brief/produce", "kept/produce", "state/produce?key=k", "brief/produce"}[i%4]
		testkit.Must(t, testkit.Succeeded(c.Post("/broker/topics/"+target, testkit.Counted(i, message))))
		if i == 2*segment/message { // only now, because a scan after the first waits for checkpoints
			mustPost(t, c, "/broker/topics/state/compaction", `{"compact":true}`)
		}
		if i%100 == 0 && len(undone) > 0 && hasWorked(t, s, undone[0]) {
			undone = undone[1:]
		}
		if i > 30*segment/message {
			t.Fatal("never done: ", undone)
		}
	}
	d.Pace(nil)
	mu.Lock()
	defer mu.Unlock()
	t.Logf("%d KiB at most between two commits, of %d MiB", most>>10, before>>20)
	if most > atOnce {
		t.Errorf("%d bytes were written, synced or freed between two commits", most)
	}
}

// The producer never leaves the disk alone, and the state is as large as half a segment.
func TestAMonthAtFullSpeed(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const (
		state   = monthSegment / 2
		kept    = 2 * monthSegment
		message = 96 << 10
	)
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	fillKeys(t, c, state)
	mustPost(t, c, "/broker/topics", fmt.Sprintf(`{"name":"t","partitions":1,"max_bytes":%d}`, kept))
	checkpointsBefore := housekeptBytes(t, s, "checkpoint")

	var calendar sync.WaitGroup
	hours := make(chan struct{}, 1)
	calendar.Go(func() {
		for range hours {
			s.Pass(time.Hour)
		}
	})
	var mostUsed, sent int64
	for hour := range 24 * testkit.BriefOrLong(3, 30) {
		for range monthSegment / 2 / message {
			c.MustProduce(t, "t", 0, testkit.Counted(hour, message))
			sent += message
		}
		mostUsed = max(mostUsed, s.Disk().UsedBytes())
		hours <- struct{}{}
	}
	close(hours)
	calendar.Wait()

	share := (housekeptBytes(t, s, "checkpoint") - checkpointsBefore) / float64(sent)
	t.Logf("%d MiB were sent, at most %d were on the disk, checkpoints added %.2f", sent>>20, mostUsed>>20, share)
	if mostUsed > kept+16*monthSegment || share > 0.75 {
		t.Error("that is too much")
	}
	testkit.Must(t, s.PowerCut())
	s.Start()
	var checkpoint, last int
	_, opened, _ := strings.Cut(s.Log(), `msg="log opened" `)
	_, err := fmt.Sscanf(opened, "checkpoint=%d last_index=%d", &checkpoint, &last)
	if replayed := (last - checkpoint) * message; err != nil || replayed > 6*state+3*monthSegment {
		t.Errorf("the start has replayed %d frames: %v", last-checkpoint, err)
	}
}

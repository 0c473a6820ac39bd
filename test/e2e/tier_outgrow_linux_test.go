package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	historyPartitions = 3 // one for each of the times that it is read
	historyBatch      = 4 // messages: one of JSON, for SQL, and large ones of noise
	historyValueBytes = 240 << 10
	linkedEvery       = 61 // the link copies only these messages, or its destination would need room for all
	linkedKey         = "linked"
)

// history is a topic that is larger than the volumes of its cluster. Its messages follow from their numbers, so a
// reader compares every byte with what was produced. Message n is in partition n%3, and n milliseconds after the first.
type history struct {
	*cluster.Fixture
	t      *testing.T
	ctx    context.Context
	client *client.Client
	centre *proc.Server // of the links
	kafka  []string
	store  string

	count int
	began time.Time
	noise []byte

	refusals atomic.Int64 // for lack of space

	grouped [historyPartitions]uint64 // how far the group has come
	worked  map[int]bool              // the jobs that the queue group has handed out
}

func startHistory(t *testing.T, volumeBytes int64, totalBytes int) *history {
	const roundBytes = historyPartitions * (historyBatch - 1) * historyValueBytes
	h := &history{
		t: t, store: filepath.Join(t.TempDir(), "store"), centre: proc.Run(t, proc.Options{}),
		count: (totalBytes/roundBytes + 1) * historyPartitions * historyBatch,
		began: time.Now().Truncate(time.Second), noise: make([]byte, 16*mib), worked: map[int]bool{},
	}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.BriefOrLong[time.Duration](2, 25)*testkit.HangGuard)
	t.Cleanup(cancel)
	h.ctx = ctx
	random := testkit.Random(t)
	for i := range h.noise {
		h.noise[i] = byte(random.Uint32())
	}
	token := filepath.Join(t.TempDir(), "token")
	testkit.Must(t, errors.Join(os.Mkdir(h.store, 0o755), os.WriteFile(token, []byte("dev"), 0o600)))
	var disks []*proc.Disk // before the cluster, whose nodes must end first
	for range 3 {
		disks = append(disks, mount(t, proc.NewDisk, volumeBytes))
	}
	h.Fixture = cluster.Prepare(t, len(disks), proc.Options{DefaultSizes: testkit.Long(), Args: slices.Concat(
		cluster.LongTimeouts, []string{"--tier-to", h.store, cluster.IgnorePriorities},
		testkit.MustPushFlags(t, "centre http://"+h.centre.Addr+" token-file="+token+"\n"),
	)})
	backends := proc.Backends(t)
	for i, n := range h.Nodes {
		h.kafka = append(h.kafka, testkit.MustFreeAddr(t))
		n.Options.Dir, n.Options.Backend = filepath.Join(disks[i].Mount, "data"), backends[min(i, len(backends)-1)]
		n.Options.Args = append(slices.Clone(n.Options.Args), "--kafka-listen", h.kafka[i])
	}
	h.Start(h.Nodes...)
	h.client = h.connect(h.Addrs()...)
	h.MustDo("POST", "/broker/topics", fmt.Sprintf(`{"name":"history","partitions":%d}`, historyPartitions))
	h.MustDo("PUT", "/broker/topics/history/tier", fmt.Sprintf(`{"local_bytes":%d}`, volumeBytes/4))
	return h
}

func (h *history) connect(addrs ...string) *client.Client {
	c, err := client.New(strings.Join(addrs, ","), client.Options{
		Token: "dev", RetryFor: testkit.HangGuard, Timeout: testkit.HangGuard,
		OnRetry:   func(err error) { h.isFull(err) },
		OnWarning: func(error) {}, // of the messages that SQL skips, which its reader counts
	})
	testkit.Must(h.t, err)
	h.t.Cleanup(c.Close)
	return c
}

// isFull also counts.
func (h *history) isFull(err error) bool {
	refusal, is := errors.AsType[*client.Error](err)
	if !is || refusal.Status != http.StatusInsufficientStorage {
		return false
	}
	h.refusals.Add(1)
	return true
}

func numberAt(partition int, offset uint64) int { return int(offset)*historyPartitions + partition }

func isJSON(n int) bool { return n/historyPartitions%historyBatch == 0 }

func (h *history) timeOf(n int) time.Time { return h.began.Add(time.Duration(n) * time.Millisecond) }

// message has noise that is repeated only after far more bytes than any compressor looks back.
func (h *history) message(n int) client.Message {
	m := client.Message{Key: fmt.Append(nil, "k", n), Time: h.timeOf(n)}
	if n%linkedEvery == 0 {
		m.Key = fmt.Append(nil, linkedKey, n)
	}
	m.Value = h.noise[n*(historyValueBytes+1)%(len(h.noise)-historyValueBytes):][:historyValueBytes]
	if isJSON(n) {
		m.Value = fmt.Appendf(nil, `{"n":%d,"word":"%x"}`, n, m.Value[:16])
	}
	return m
}

func (h *history) check(n int, got client.Message) error {
	want := h.message(n)
	if n >= h.count || !bytes.Equal(got.Key, want.Key) || !bytes.Equal(got.Value, want.Value) ||
		!got.Time.Equal(want.Time) {
		return fmt.Errorf("message %d has the key %q, the time %v and the value %.20q", n, got.Key, got.Time, got.Value)
	}
	return nil
}

// produce writes the messages from first up to end, which begin a batch of each partition.
func (h *history) produce(first, end int) error {
	var producers sync.WaitGroup
	errs := make([]error, historyPartitions)
	for p := range historyPartitions {
		producers.Go(func() {
			for n := first + p; n < end && errs[p] == nil; n += historyPartitions * historyBatch {
				errs[p] = h.produceBatch(n)
			}
		})
	}
	producers.Wait()
	return errors.Join(errs...)
}

func (h *history) produceBatch(first int) (err error) {
	var batch []client.Message
	for i := range historyBatch {
		batch = append(batch, h.message(first+i*historyPartitions))
	}
	ended := testkit.Poll(h.ctx, func() bool {
		_, err = h.client.ProduceBatch(h.ctx, "history", batch,
			client.ToPartition(first%historyPartitions), client.IdempotencyKey(fmt.Sprint("batch", first)))
		return !h.isFull(err)
	})
	return errors.Join(err, ended)
}

// awaitRoom waits for the eviction, which producers at full speed may outrun.
func (h *history) awaitRoom() tierStatus {
	status := awaitTier(h.t, h.Leader().Addr(), "history", func(s tierStatus) bool {
		return s.State == "running" && s.LocalBytes <= s.LocalLimit
	})
	testkit.Eventually(h.t, "the disks have room", func() bool {
		return !slices.ContainsFunc(h.Nodes, func(n *cluster.Node) bool {
			return testkit.Succeeded(h.Ask(n, "GET", "/ready", nil)) != nil
		})
	})
	return status
}

// fillThroughAnOutage takes the store away in the middle, until the disks are full. Nobody does anything else about it.
func (h *history) fillThroughAnOutage() {
	const round = historyPartitions * historyBatch
	half := h.count / round / 2 * round
	testkit.Must(h.t, h.produce(0, half))
	h.t.Logf("half after %.0f s, with %d refusals for lack of space", time.Since(h.began).Seconds(), h.refusals.Load())
	h.awaitRoom()
	testkit.Must(h.t, os.Rename(h.store, h.store+".away"))
	before, produced := h.refusals.Load(), make(chan error, 1)
	go func() { produced <- h.produce(half, h.count) }()
	testkit.Must(h.t, testkit.Poll(h.ctx, func() bool { return len(produced) > 0 || h.refusals.Load() > before+10 }))
	if len(produced) > 0 {
		h.t.Fatalf("the producers have ended without the store: %v", <-produced)
	}
	r, err := h.Ask(h.Leader(), "GET", "/broker/consume/history/g/0?offset=0", nil)
	if err != nil || r.Status != http.StatusServiceUnavailable || r.ErrorCode() != "tier_unavailable" {
		h.t.Errorf("a read without the store: %.300s, %v", &r, err)
	}
	testkit.Must(h.t, os.Rename(h.store+".away", h.store))
	testkit.Must(h.t, <-produced)
}

// read runs all readers at once. Each reads a third of the topic, another one in each round.
func (h *history) read(round int) {
	h.Leader()
	var readers sync.WaitGroup
	for name, read := range historyReaders {
		readers.Go(func() {
			began := time.Now()
			if err := read(h, round); err != nil {
				h.t.Errorf("round %d, %s: %v", round, name, err)
			}
			h.t.Logf("round %d, %s: %.1f s", round, name, time.Since(began).Seconds())
		})
	}
	readers.Wait()
	if h.t.Failed() {
		h.t.FailNow()
	}
}

func TestATopicOutgrowsItsVolumes(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	volumeBytes, totalBytes := testkit.BriefOrLong[int64](64*mib, 1<<30), testkit.BriefOrLong(128*mib, 10<<30)
	h := startHistory(t, volumeBytes, totalBytes)
	h.fillThroughAnOutage()
	status := h.awaitRoom()
	t.Logf("%d messages after %.0f s; %d files have %d MiB", h.count, time.Since(h.began).Seconds(),
		status.Files, status.Bytes/mib)
	if status.Bytes < totalBytes-int(volumeBytes) {
		t.Errorf("the files have only %d bytes of %d", status.Bytes, totalBytes)
	}
	h.read(0)

	h.Crash(h.Nodes...)
	h.Start(h.Nodes...)
	h.read(1)

	old := h.Leader()
	h.Crash(old)
	h.read(2)

	h.client.Close()
	h.Stop(h.Others(old)...)
	for _, n := range h.Nodes {
		testkit.Must(t, n.Options.CheckData())
	}
	mustExit(t, 0, "", "check", "--tier-to", h.store, h.Others(old)[0].Options.Dir)
}

package e2e

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	smallVolumeBytes  = 192 * mib
	compressibleCount = 150_000 // messages of a topic, which without compression are larger than the volume
)

var compressibleValue = bytes.Repeat([]byte("x"), 1900) // too short to be compressed by itself

// A third of the messages are replaced by the next one, so compaction leaves runs of two.
func compressibleKey(n uint64) string { return strconv.FormatUint(n-n%3+min(n%3, 1), 36) }

func produceCompressible(t *testing.T, kafka, topic string, key func(uint64) string) {
	c, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(5000),
		kgo.RecordDeliveryTimeout(testkit.HangGuard))
	testkit.Must(t, err)
	defer c.Close()
	failure := kgo.AbortingFirstErrPromise(c)
	for n := range uint64(compressibleCount) {
		r := &kgo.Record{Topic: topic, Key: []byte(key(n)), Value: compressibleValue}
		c.Produce(t.Context(), r, failure.Promise())
	}
	testkit.Must(t, failure.Err())
}

// countCompressible checks a topic's messages, and returns how many there are.
func countCompressible(t *testing.T, s *proc.Server, topic string, from uint64) (count int) {
	_, err := s.Connect(t).Each(topic, 0, from, func(m *testkit.Message) error {
		count++
		if !bytes.Equal(m.ValueB64, compressibleValue) {
			return fmt.Errorf("offset %d has %.20q", m.Offset, m.ValueB64)
		}
		return nil
	})
	testkit.Must(t, err)
	return count
}

// Batches that shrink a thousand times pass through everything that rewrites or copies segments.
func TestSmallMemoryAndVolumeHoldCompressibleData(t *testing.T) {
	testkit.LongOnly(t)
	const limit = 128 * mib
	small := func(o proc.Options) proc.Options {
		o = inGroup(t, o, limit)
		o.Dir = filepath.Join(mount(t, proc.NewDisk, smallVolumeBytes).Mount, "data")
		return o
	}
	c := cluster.Prepare(t, 3, proc.Options{DefaultSizes: true})
	kafka, backups := map[*cluster.Node]string{}, map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		kafka[n] = testkit.MustFreeAddr(t)
		n.Options = small(n.Options)
		backups[n] = t.TempDir()
		n.Options.Args = append(slices.Clone(n.Options.Args), "--kafka-listen", kafka[n], "--backup-to", backups[n],
			"--segment-bytes=12MiB", "--body-bytes=1536KiB") // in the proportion of the defaults
	}
	c.Start(c.Nodes...)
	for _, topic := range []string{"table", "brief"} {
		c.MustDo("POST", "/broker/topics", `{"name":"`+topic+`","partitions":1}`)
	}
	late := c.Follower()
	first := strings.Repeat(strconv.Quote(string(compressibleValue))+"\n", 100) // while all nodes can agree to compress
	c.MustDo("POST", "/broker/topics/brief/produce-ndjson", first)
	c.Crash(late)
	leader := c.Leader(late)
	var producers sync.WaitGroup
	producers.Go(func() { produceCompressible(t, kafka[leader], "table", compressibleKey) })
	producers.Go(func() { produceCompressible(t, kafka[leader], "brief", func(uint64) string { return "k" }) })
	producers.Wait()

	c.MustDo("POST", "/broker/retention", `{"topic":"brief","max_bytes":20000000}`)
	c.MustDo("POST", "/broker/topics/table/compaction", `{"compact":true}`)
	c.MustDo("POST", "/admin/sealed/gc", "{}")
	c.MustDo("POST", "/admin/erase", "")
	const kept = compressibleCount * 2 / 3
	mustHave := func(s *proc.Server) {
		if got := countCompressible(t, s, "table", 0); got != kept {
			t.Errorf("%s has %d messages, not %d", s.Addr, got, kept)
		}
		s.Connect(t).MustProduce(t, "other", 0, make([]byte, mib))
		mustHaveSurvived(t, s, limit)
		if strings.Contains(s.Log(), "no space") {
			t.Errorf("the disk has been full:\n%s", s.Log())
		}
	}
	mustHave(leader.Process())

	c.Start(late)
	c.WaitLog(late, "fetching the leader's files")
	c.Lead(late)
	mustHave(late.Process())

	copied := filepath.Join(t.TempDir(), "backup")
	clitest.Must(t, leader.Addr(), "", "backup", copied)
	awaitBackup(t, leader.Process())
	for _, n := range c.Nodes {
		mustHaveSurvived(t, n.Process(), limit)
	}
	for _, from := range []string{copied, backups[leader]} {
		o := small(proc.Options{})
		mustExit(t, 0, "restored into", "restore", from, o.Dir)
		mustHave(proc.Run(t, o))
	}
}

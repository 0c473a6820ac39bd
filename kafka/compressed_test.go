package kafka_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/recordbatch"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

const (
	batchHeaderBytes = 61
	codecAt          = 22
)

func eventValue(n int) string { return fmt.Sprint("event ", n, strings.Repeat(" and so on", 50)) }

func zstdEvents(first, count int) []byte {
	var all []string
	for n := range count {
		all = append(all, eventValue(first+n))
	}
	plain := values(all...)
	plain[codecAt] = byte(recordbatch.Zstd)
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	return kafkawire.Seal(e.EncodeAll(plain[batchHeaderBytes:], slices.Clone(plain[:batchHeaderBytes])))
}

// compressedFrom reads the topic t from an offset, and returns how many records have come compressed.
func (p peer) compressedFrom(offset int64, version int16, maxBytes int32) (compressed int) {
	p.t.Helper()
	for {
		req := fetching("t", 0, offset, 0)
		req.Version, req.Topics[0].Partitions[0].PartitionMaxBytes = version, maxBytes
		got := ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions[0]
		decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &got, kgo.DefaultDecompressor(), nil)
		if decoded.Err != nil || len(decoded.Records) == 0 || len(got.RecordBatches) > int(maxBytes) {
			p.t.Fatalf("%d records in %d bytes: %v", len(decoded.Records), len(got.RecordBatches), decoded.Err)
		}
		for _, r := range decoded.Records {
			want(p.t, "offset", r.Offset, offset)
			want(p.t, "value", string(r.Value), eventValue(int(offset)))
			compressed += int(min(r.Attrs.CompressionType(), 1))
			offset++
		}
		if offset == got.HighWatermark {
			return compressed
		}
	}
}

func TestCompressedBatchesAreFetchedAsAsked(t *testing.T) {
	t.Parallel()
	for flags, kept := range map[string]int{
		"": 0, "--kafka-compressed-fetch": 1, "--kafka-compressed-fetch --compress-batches=off": 0,
	} {
		s := run(t, servertest.Options{Args: strings.Fields(flags)})
		p := dial(t, s.kafka)
		p.create("t", 1)
		first := 0
		for _, count := range []int{20, 1, 400, 20} {
			for range 2 { // the second is a duplicate
				want(t, "offset", p.produce("t", from(7, first, zstdEvents(first, count))).BaseOffset, int64(first))
			}
			first += count
		}
		cut := zstdEvents(0, 20)
		if got := p.produce("t", kafkawire.Seal(cut[:len(cut)-9])); got.ErrorCode == 0 {
			t.Error("a batch that is cut short was stored")
		}
		testkit.Must(t, s.PowerCut())
		s.Start()
		p = dial(t, s.kafka)
		want(t, "all but the single record", p.compressedFrom(0, 12, 1<<20), kept*440)
		metrics := s.Connect(t).MustDo(t, "GET", "/metrics", "").Body
		want(t, "the server has decompressed",
			!bytes.Contains(metrics, []byte("\nayder_batch_decompressed_bytes_total 0\n")), flags == "")
		want(t, "from the middle of a batch", p.compressedFrom(30, 12, 1<<20), kept*20)
		want(t, "with a small limit", p.compressedFrom(0, 12, 700), kept*40)
		want(t, "for a client from before zstd", p.compressedFrom(0, 9, 1<<20), 0)
	}
}

func TestASessionGetsWholeBatchesInTurn(t *testing.T) {
	t.Parallel()
	const partitions, count = 4, 500
	p := dial(t, run(t, servertest.Options{}).kafka)
	p.create("t", partitions)
	ask[*kmsg.ProduceResponse](p, producing("t", slices.Repeat([][]byte{zstdEvents(0, count)}, partitions)...))
	s := p.newSession("t", partitions)
	s.next.MaxBytes = 550_000 // for two of them
	got := 0
	for i := range 3 {
		told := s.fetch(0)
		if i == 0 {
			want(t, "records of the first partition", strings.Count(told[0], "event"), count)
		}
		got += strings.Count(fmt.Sprint(told), "event")
	}
	want(t, "records", got, partitions*count)
}

// A rewrite may store a frame's messages uncompressed, and must then hold it in memory.
func TestACommitHasFewMegabytesBeforeCompression(t *testing.T) {
	t.Parallel()
	const partitions, batchRecords = 16, 1600 // about 850 kB each
	s := run(t, servertest.Options{Args: []string{"--loops=1", "--memory-limit=1GiB"}})
	p := dial(t, s.kafka)
	p.create("t", partitions)
	lastFrame := func() uint64 { return s.Connect(t).MustProduce(t, "t", 0, []byte("x")).BatchID }
	before := lastFrame()
	request := producing("t", slices.Repeat([][]byte{zstdEvents(0, batchRecords)}, partitions)...)
	for _, got := range ask[*kmsg.ProduceResponse](p, request).Topics[0].Partitions {
		want(t, "error", got.ErrorCode, 0)
	}
	if frames := lastFrame() - before - 1; frames < partitions/3 {
		t.Errorf("13 MB are in %v frames", frames)
	}
}

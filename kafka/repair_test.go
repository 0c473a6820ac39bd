package kafka_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// repair checks or repairs the data of a node that has ended, which must be sound afterwards.
func (s server) repair(t *testing.T, r backup.Repair) {
	t.Helper()
	var out strings.Builder
	r.FS = s.Disk()
	if sound, err := r.Run(servertest.Dir, &out); err != nil || !sound {
		t.Fatalf("the data is not sound: %v\n%s", err, &out)
	}
}

// rot damages the frames that have these texts.
func (s server) rot(texts ...string) {
	for _, path := range s.Disk().Paths() {
		b, _ := s.Disk().Get(path)
		for _, text := range texts {
			if at := bytes.Index(b, []byte(text)); at >= 0 {
				b[at]++
				s.Disk().Put(path, b)
			}
		}
	}
}

// listed is the offsets and values that a fetch has brought, or its error.
func listed(t *testing.T, got kmsg.FetchResponseTopicPartition) (all string) {
	t.Helper()
	if got.ErrorCode != 0 {
		return fmt.Sprint("error ", got.ErrorCode)
	}
	for _, r := range recordsOf(t, got.RecordBatches) {
		if r.Value == nil {
			r.Value = []byte("null")
		}
		all += fmt.Sprintf("%d:%s ", r.Offset, r.Value)
	}
	return all
}

func (p peer) wantOffset(what string, batch []byte, offset int64) {
	p.t.Helper()
	got := p.produce("t", batch)
	want(p.t, "error and offset of "+what, [2]int64{int64(got.ErrorCode), got.BaseOffset}, [2]int64{0, offset})
}

func TestProducersContinueAfterRestoreAndRepair(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
	batch := func(n int) []byte {
		if n == 2 {
			return from(id, n, batchOf(record.Record{Null: true}))
		}
		return from(id, n, values(fmt.Sprint("word-", n)))
	}
	for n := range 5 {
		p.wantOffset("a write", batch(n), int64(n))
	}
	copied, restored := t.TempDir(), t.TempDir()
	clitest.Must(t, s.Addr, "", "backup", copied)
	testkit.Must(t, s.Kill())

	result, err := backup.Restore(aof.OS(), copied, restored, backup.Target{})
	testkit.Must(t, err)
	want(t, "the restore is whole", result.OK(), true)
	s.LoadDir(os.DirFS(restored))
	s.Start()
	p = dial(t, s.kafka)
	p.wantOffset("a retry after the restore", batch(4), 4)
	p.wantOffset("the next write", batch(5), 5)
	testkit.Must(t, p.Close()) // the stop would wait for it
	testkit.Must(t, s.Stop())

	s.rot("word-0", "word-3", "word-5")
	s.repair(t, backup.Repair{Cut: true, Apply: true})
	s.Start()
	p = dial(t, s.kafka)
	want(t, "records around the gaps", listed(t, p.fetch("t", 0, 0)), "1:word-1 2:null 4:word-4 ")
	last := p.fetch("t", 0, 5)
	want(t, "records in the last gap", listed(t, last), "")
	var empty kmsg.RecordBatch
	testkit.Must(t, empty.ReadFrom(last.RecordBatches))
	want(t, "position behind the last gap", empty.FirstOffset+int64(empty.LastOffsetDelta)+1, last.HighWatermark)
	began := time.Now()
	ask[*kmsg.FetchResponse](p, fetching("t", 0, 5, 50))
	want(t, "a fetch in the last gap waits for records", time.Since(began) >= 50*time.Millisecond, true)
	old := fetching("t", 0, 5, 0)
	old.Version = 10
	want(t, "bytes for kafka-go", len(ask[*kmsg.FetchResponse](p, old).Topics[0].Partitions[0].RecordBatches), 0)
	old.Topics[0].Partitions[0].FetchOffset = 4
	var stretched kmsg.RecordBatch
	testkit.Must(t, stretched.ReadFrom(ask[*kmsg.FetchResponse](p, old).Topics[0].Partitions[0].RecordBatches))
	want(t, "records, and offsets, of the batch that takes it across", [2]int32{
		stretched.NumRecords,
		stretched.LastOffsetDelta + 1,
	}, [2]int32{1, 2})
	p.wantOffset("a retry after the repair", batch(4), 4)
	p.wantOffset("the next write", batch(6), 6)
	want(t, "records behind the last gap", listed(t, p.fetch("t", 0, 5)), "6:word-6 ")
	at := ask[*kmsg.ListOffsetsResponse](p, &kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: 1}}},
	}}).Topics[0].Partitions[0]
	want(t, "offset and time of the first record", [2]int64{at.Offset, at.Timestamp}, [2]int64{1, 1000})
}

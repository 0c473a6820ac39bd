package kafka

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/internal/testkit/proc"
)

// tool runs a command of the program against the server.
func (s server) tool(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), s.Bin, args...)
	cmd.Env = append(proc.Environment(), "AYDER_SERVER=http://"+s.Addr)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// rot damages the frames that have these texts.
func (s server) rot(t *testing.T, texts ...string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(s.Dir, "*[0-9].[ar]*"))
	must(t, err)
	for _, path := range files {
		b, err := os.ReadFile(path)
		must(t, err)
		for _, text := range texts {
			if at := bytes.Index(b, []byte(text)); at >= 0 {
				b[at]++
				must(t, os.WriteFile(path, b, 0o600))
			}
		}
	}
}

// listed is the offsets and values that one fetch brings.
func (p peer) listed(topic string, offset int64) (all string) {
	p.t.Helper()
	got := p.fetch(topic, 0, offset)
	want(p.t, "error of a fetch", got.ErrorCode, 0)
	for _, r := range recordsOf(p.t, got.RecordBatches) {
		if r.Value == nil {
			r.Value = []byte("null")
		}
		all += fmt.Sprintf("%d:%s ", r.OffsetDelta, r.Value)
	}
	return all
}

func (p peer) wantOffset(what string, batch []byte, offset int64) {
	p.t.Helper()
	got := p.produce("t", batch)
	want(p.t, "error and offset of "+what, [2]int64{int64(got.ErrorCode), got.BaseOffset}, [2]int64{0, offset})
}

func TestProducersGoOnAfterRestoreAndRepair(t *testing.T) {
	t.Parallel()
	s := run(t, proc.Options{})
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
	backup := filepath.Join(t.TempDir(), "backup")
	s.tool(t, "backup", backup)
	must(t, s.Kill())

	s.Dir = filepath.Join(t.TempDir(), "restored")
	s.tool(t, "restore", backup, s.Dir)
	s.Server = s.Again(t)
	p = dial(t, s.kafka)
	p.wantOffset("a retry after the restore", batch(4), 4)
	p.wantOffset("the next write", batch(5), 5)
	must(t, s.Stop())

	s.rot(t, "word-0", "word-3", "word-5")
	s.tool(t, "repair", s.Dir, "--cut", "--yes")
	s.Server = s.Again(t)
	p = dial(t, s.kafka)
	want(t, "records around the gaps", p.listed("t", 0), "1:word-1 2:null 4:word-4 ")
	want(t, "records in the last gap", p.listed("t", 5), "")
	p.wantOffset("a retry after the repair", batch(4), 4)
	p.wantOffset("the next write", batch(6), 6)
	want(t, "records behind the last gap", p.listed("t", 5), "6:word-6 ")
	at := ask[*kmsg.ListOffsetsResponse](p, &kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: 1}}},
	}}).Topics[0].Partitions[0]
	want(t, "offset and time of the first record", [2]int64{at.Offset, at.Timestamp}, [2]int64{1, 1000})
}

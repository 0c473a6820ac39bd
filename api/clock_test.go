package api

import (
	"fmt"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
)

// The log has a frame from when a clock was an hour ahead, of this server's life or of one before it. What is to expire
// does so all the same, and nothing that is not: the log's time goes on.
func TestThingsExpireAfterAClockWasAhead(t *testing.T) {
	for _, when := range []string{"while it runs", "before it began"} {
		subtest(t, when, func(t *testing.T) {
			ahead := uint64(time.Now().Add(time.Hour).UnixMilli())
			f := newFixture(t, "auto", func(o *settings) {
				o.RetentionNs = int64(10 * time.Millisecond)
				if when == "before it began" {
					o.Engine = engine.New(engine.Config{Shards: 1})
					b := record.NewBatch()
					b.TimeMs = ahead
					err := o.Engine.ApplyReplay(frameOf(t, b.Seal(record.Header{Index: 1, Term: 1}, 1)))
					if err != nil {
						t.Fatal(err)
					}
				}
			})
			f.log.Set(func(m *memLog) { m.Index, m.TimeMs = 1, ahead })
			f.kv("PUT", "ns/other", "v", 200)
			f.kv("PUT", "ns/lock?ttl_ms=300&cas=0", "me", 200)
			f.kv("PUT", "ns/long?ttl_ms=600000", "v", 200)
			f.call("POST", "/broker/topics", `{"name":"short","partitions":1,"ttl_ms":300}`)
			f.call("POST", "/broker/topics", `{"name":"rocket","partitions":1,"ttl_ms":600000,"mode":"rocket"}`)
			f.produceTo("short", 0, "1")
			f.produceTo("rocket", 0, "1")
			waitFor(t, "the lock to be free", func() bool {
				status, _ := f.call("POST", "/kv/ns/lock?ttl_ms=300&cas=0", "you")
				return status == 200
			})
			waitFor(t, "the message to go", func() bool {
				_, m := f.call("GET", "/broker/topics/short", "")
				return at(m["partition_list"].([]any)[0], "messages") == 0.0
			})
			f.kv("GET", "ns/long", "", 200)
			values, _, times := f.stored("rocket", 0)
			if fmt.Sprint(values) != "[1]" || times[0] > float64(ahead-1_800_000) {
				t.Errorf("a message that is to stay, with the time of the wall clock: %v %v", values, times)
			}
		})
	}
}

func frameOf(t *testing.T, b []byte) record.Frame {
	t.Helper()
	f, err := record.ReadFrame(b, 1)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// A leader whose clock is an hour ahead of the others' goes by theirs: what is to be kept for half an hour is kept.
func TestACorrectedClock(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.ClockCorrection = func() time.Duration { return -time.Hour } })
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.produceTo("t", 0, "1")
	_, _, times := f.stored("t", 0)
	f.log.Set(func(m *memLog) {
		for what, ms := range map[string]float64{"the message's": times[0], "the log's": float64(m.TimeMs)} {
			if ago := time.Since(time.UnixMilli(int64(ms))); ago < 59*time.Minute || ago > 2*time.Hour {
				t.Errorf("%s time is %v ago", what, ago)
			}
		}
	})
}

// The log's time stays ahead for good once a clock was. A new leader goes on from the messages' times, not from that.
func TestANewLeaderGoesOnFromTheLastStamp(t *testing.T) {
	for _, stampAhead := range []uint64{0, 20e3} {
		f := newClusterFixture(t, "auto")
		other, began := newOtherNode(1), uint64(time.Now().UnixMilli())
		f.foreign(other.create(t, "t", 1), other.seal(t, func(b *record.Batch) {
			b.TimeMs = began + 50e3
			b.AppendRecord(other.engine.Topic([]byte("t")).Partition(0).Stream(), 0,
				&record.Record{TimeMs: began + stampAhead})
		}))
		f.lead()
		f.produceTo("t", 0, "1")
		_, _, times := f.stored("t", 0)
		if times[1] < times[0] || times[1] > max(times[0], float64(time.Now().UnixMilli())) {
			t.Errorf("after a stamp %d ms ahead, the next is %v ms later", stampAhead, times[1]-times[0])
		}
	}
}

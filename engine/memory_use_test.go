package engine

import (
	"crypto/md5"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The heap is measured around a recovery, which makes the state and keeps nothing else. An estimate may be higher,
// because it includes what a leader adds.
func TestEstimatesAreNearTheHeap(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	long := strings.Repeat("x", 500)
	ofTopics := func(e *Engine) int64 { return e.TopicBytes() - int64(e.catalogue.partitions)*partitionUseBytes }
	scattered := func(name string) string { return fmt.Sprintf("%x", md5.Sum([]byte(name))) }
	stream := func(w *world, path string) {
		shard, b := w.streamShard()
		write := &StreamWrite{Path: []byte(path), Data: pathS, ContentType: "a/b", NowMs: w.now}
		if shard.Streams().Pending(write.Path) == nil {
			shard.Streams().Create(b, &StreamSpec{ContentType: "a/b"}, write)
		} else {
			shard.Streams().Append(b, write)
		}
	}
	for _, row := range []struct {
		name     string
		n        int
		estimate func(*Engine) int64
		add      func(w *world, name string, i int)
	}{
		{"topics", 3000, ofTopics, func(w *world, name string, _ int) {
			createTopic(TopicSpec{Name: name, Partitions: 1})(w)
		}},
		{"partitions", 50, ofTopics, func(w *world, name string, _ int) { w.topic(name, 100) }},
		{"indexes", 1500, ofTopics, func(w *world, _ string, i int) {
			if i%100 == 0 {
				w.topic(fmt.Sprint("t", i/100), 1)
			}
			w.later(indexTimeMinMs)
			w.produce(w.e.TopicByID(uint32(2+i/100)).Partition(0), "v", "")
			w.commit()
		}},
		{"keys", 10_000, (*Engine).KVBytes, func(w *world, name string, _ int) {
			w.kvPut("ns", name, "v", KVOptions{})
		}},
		{"long keys", 1000, (*Engine).KVBytes, func(w *world, name string, _ int) {
			w.kvPut("ns", name+long, "v", KVOptions{})
		}},
		{"keys of one prefix", 5000, (*Engine).KVBytes, func(w *world, name string, _ int) {
			w.kvPut("ns", long+name, "v", KVOptions{})
		}},
		{"random keys", 20_000, (*Engine).KVBytes, func(w *world, name string, _ int) {
			w.kvPut("ns", scattered(name), "v", KVOptions{})
		}},
		{"sorted keys", 20_000, (*Engine).KVBytes, func(w *world, name string, i int) {
			w.kvPut("ns", fmt.Sprintf("%06d%s", i, scattered(name)), "v", KVOptions{})
		}},
		{"long random keys", 3000, (*Engine).KVBytes, func(w *world, name string, _ int) {
			w.kvPut("ns", scattered(name)+long+long[:400], "v", KVOptions{})
		}},
		{"deleted keys", 5000, (*Engine).KVBytes, func(w *world, name string, _ int) {
			w.kvPut("ns", scattered(name), "v", KVOptions{})
			w.kvDelete("ns", scattered(name), KVOptions{})
		}},
		{"forgotten keys", 40_000, (*Engine).KVBytes, func(w *world, name string, i int) {
			w.kvPut("ns", scattered(name)+long, "v", KVOptions{})
			if i < 39_999 {
				return
			}
			for i := range 28_000 {
				w.kvDelete("ns", scattered(fmt.Sprint("name-", i))+long, KVOptions{})
			}
			w.commit()
			shard, bucket := w.kvShard("ns")
			shard.KV().Forget(w.open[shard.number], bucket)
		}},
		{"idempotency keys", 20_000, (*Engine).IdempotencyKeyBytes, func(w *world, name string, _ int) {
			w.produce(partitionT(w.e), "v", name)
		}},
		{"configs", 500, ofTopics, func(w *world, name string, _ int) {
			w.e.Shard(0).Catalogue().SetConfigs(w.open[0], w.topic(name, 1).id, Configs("a="+long+"\n"))
		}},
		{"metadata", 2000, (*Engine).GroupBytes, func(w *world, name string, _ int) {
			testkit.Must(t, w.e.Shard(0).Offsets().CommitWith(w.open[0], partitionT(w.e), []byte(name), 0, long))
		}},
		{"writers", 3000, (*Engine).WriterBytes, func(w *world, name string, _ int) {
			partitionT(w.e).MoveWriter(w.open[0], name, "1")
		}},
		{"long positions", 1000, (*Engine).WriterBytes, func(w *world, name string, _ int) {
			partitionT(w.e).MoveWriter(w.open[0], name, long)
		}},
		{"subjects", 1000, (*Engine).SchemaBytes, func(w *world, name string, _ int) {
			_, err := w.e.Shard(0).Subjects().Put(w.opener(), &Subject{Name: name + long[:200], Compatibility: "NONE"})
			testkit.Must(t, err)
		}},
		{"streams' producers", 3000, (*Engine).StreamBytes, func(w *world, name string, i int) {
			path := fmt.Sprint("s", i/100)
			stream(w, path)
			shard, b := w.streamShard()
			shard.Streams().Append(b, &StreamWrite{
				Path: []byte(path), Data: pathS, ContentType: "a/b", NowMs: w.now,
				Producer: StreamProducer{ID: []byte(name + long[:200])},
			})
		}},
		{"streams", 3000, (*Engine).StreamBytes, func(w *world, name string, _ int) { stream(w, name) }},
		{"appends", 30_000, (*Engine).StreamBytes, func(w *world, _ string, _ int) { stream(w, "s") }},
		{"offsets", 5000, (*Engine).GroupBytes, func(w *world, name string, _ int) {
			w.commitOffset(partitionT(w.e), name, 0)
		}},
		{"members", 1000, (*Engine).GroupBytes, func(w *world, name string, _ int) { w.join(name, "m", "t") }},
		{"Kafka's members", 1000, (*Engine).GroupBytes, func(w *world, name string, _ int) {
			m := &KafkaMember{ID: name, Topics: []string{"t"}, Protocols: []KafkaProtocol{{"range", pathS}}}
			(&KafkaChange{KafkaGroup: KafkaGroup{KafkaHead{Name: name}, []*KafkaMember{m}}}).Write(w.opener())
		}},
		{"producers", 2000, (*Engine).ProducerBytes, func(w *world, _ string, i int) {
			w.sequenced(partitionT(w.e), Sequence{Producer: uint64(i), Count: 1})
		}},
		{"schemas", 1000, (*Engine).SchemaBytes, func(w *world, name string, _ int) {
			w.register(Schema{Type: schemaAvro, Text: name + long})
		}},
	} {
		w := newWorld(t, Config{})
		w.topic("t", 1)
		measure := func(checkpoint []byte, after int) (heap, estimate int64) {
			before := liveHeap()
			e := w.recovered(Config{}, checkpoint, after)
			heap = liveHeap() - before
			runtime.KeepAlive(checkpoint)
			return heap, row.estimate(e)
		}
		emptyHeap, emptyEstimate := measure(nil, 0)
		for i := range row.n {
			row.add(w, fmt.Sprint("name-", i), i)
			if i%100 == 0 {
				w.commit()
			}
		}
		w.commit()
		for after, checkpoint := range map[int][]byte{0: nil, len(w.frames): w.checkpoint()} {
			heap, estimate := measure(checkpoint, after)
			heap, estimate = heap-emptyHeap, estimate-emptyEstimate
			t.Logf("%s after frame %d: %d bytes, estimated %d", row.name, after, heap, estimate)
			if estimate < heap*5/6 || estimate > heap*5/3 {
				t.Errorf("the estimate of %s is far off", row.name)
			}
		}
		runtime.KeepAlive(w)
	}
}

func TestEstimatesFallWithWhatIsDeleted(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	w.topic("t", 1)
	w.grow("t", 2)
	for i := range uint32(2) {
		p := w.e.Topic([]byte("t")).Partition(i)
		w.commitOffset(p, "g", 0)
		w.sequenced(p, Sequence{Producer: 1, Count: 1})
	}
	shard, b := w.streamShard()
	shard.Streams().Create(b, &StreamSpec{}, &StreamWrite{Path: pathS, Data: pathS, NowMs: w.now})
	w.join("g", "m", "t")
	all := func() [4]int64 {
		return [4]int64{w.e.TopicBytes(), w.e.GroupBytes(), w.e.ProducerBytes(), w.e.StreamBytes()}
	}
	before := all()
	if min(before[0], before[1], before[2], before[3]) <= 0 {
		t.Fatal(before)
	}
	p := partitionT(w.e)
	w.commitOffset(p, "never applied", 0)
	p.owner.offsets.rollback()
	w.open[p.Shard()] = w.newBatch()
	if all() != before {
		t.Errorf("%v after a rollback, want %v", all(), before)
	}
	w.leave("g", "m")
	w.drop("t")
	shard, b = w.streamShard()
	testkit.Must(t, shard.Streams().Delete(b, pathS, w.now))
	w.commit()
	if all() != [4]int64{} {
		t.Error(all())
	}
}

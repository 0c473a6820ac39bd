package engine

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

func (w *world) streamShard() (*Shard, *record.Batch) {
	n := w.e.ShardOf(StreamLog)
	return w.e.Shard(n), w.open[n]
}

// streamRecords are the values in the log, by offset.
func (w *world) streamRecords() map[uint64]string {
	values := map[uint64]string{}
	for i := range w.frames {
		f := w.frame(i + 1)
		it := f.Iter()
		for sec, ok := it.Next(); ok; sec, ok = it.Next() {
			var r record.Record
			for at, records := sec.Base, sec.Records(); records.Read(&r); at++ {
				values[at] = string(r.Value)
			}
		}
	}
	return values
}

// contentsOf reads every stream that is not deleted, two appends at a time. A lost append is "?".
func contentsOf(e *Engine, values map[uint64]string) map[string][]string {
	shard, all := e.Shard(e.ShardOf(StreamLog)), map[string][]string{}
	shard.Streams().Each(nil, func(path []byte, s *DurableStream) bool {
		appends := []string{}
		for from := uint64(0); from < s.Length; from += 2 {
			for i, part := range shard.Streams().Parts(s, from, 2) {
				if end := shard.Streams().OffsetAt(s, from+uint64(i)+1); part.ID != end.ID {
					panic(fmt.Sprint(part, " does not end at ", end))
				}
				value, held := values[part.Offset]
				if !held {
					value = "?"
				} else if part.Cut > 0 {
					value = value[:part.Cut]
				}
				appends = append(appends, value)
			}
		}
		if !s.Deleted {
			all[string(path)] = appends
		}
		return true
	})
	return all
}

// streamModel is a stream that copies what it inherits.
type streamModel struct {
	appends         []string
	source          string
	closed, deleted bool
}

type streamModels map[string]streamModel

func (m streamModels) contents() map[string][]string {
	all := map[string][]string{}
	for path, s := range m {
		if !s.deleted {
			all[path] = s.appends
		}
	}
	return all
}

// collect removes deleted streams that nothing is forked from.
func (m streamModels) collect() {
	for before := -1; before != len(m); {
		before = len(m)
		maps.DeleteFunc(m, func(path string, s streamModel) bool {
			return s.deleted && !slices.ContainsFunc(slices.Collect(maps.Values(m)),
				func(fork streamModel) bool { return fork.source == path })
		})
	}
}

// step makes one random change of both, and compares whether it was made.
func (m streamModels) step(w *world, random *rand.Rand, n int) {
	shard, b := w.streamShard()
	path, other := fmt.Sprint("s/", random.IntN(12)), fmt.Sprint("s/", random.IntN(12))
	write := &StreamWrite{
		Path: []byte(path), Data: fmt.Appendf(nil, "<%d>", n), ContentType: "a/b", NowMs: w.now + uint64(n),
		Close: random.IntN(20) == 0,
	}
	s, exists := m[path]
	var got StreamResult
	var want bool
	switch op := random.IntN(10); {
	case op < 3:
		spec := StreamSpec{ContentType: "a/b", Sliding: op == 0, TTLMs: uint64(100 * (1 - min(op, 1)))}
		want, s = !exists, streamModel{}
		if source, has := m[other]; op > 0 && has {
			at := random.IntN(len(source.appends) + 1)
			spec.Source = []byte(other)
			spec.At = new(shard.Streams().Pending(spec.Source).offsetAt(decidedStreams{shard.Streams()}, uint64(at)))
			want, s = want && !source.deleted, streamModel{source: other, appends: slices.Clone(source.appends[:at])}
			if at < len(source.appends) && op == 2 {
				spec.Cut = 1 + random.Uint64N(uint64(len(source.appends[at])))
				s.appends = append(s.appends, source.appends[at][:spec.Cut])
			}
		}
		got, _ = shard.Streams().Create(b, &spec, write)
	case op < 8:
		write.Producer = StreamProducer{ID: []byte(other), Epoch: uint64(n)}
		got, _ = shard.Streams().Append(b, write)
		want = exists && !s.deleted && !s.closed
	default:
		got.Changed = shard.Streams().Delete(b, write.Path, write.NowMs) == nil
		want, s.deleted = exists && !s.deleted, true
	}
	if got.Changed != want {
		w.t.Fatalf("step %d on %s: changed %v, want %v", n, path, got.Changed, want)
	}
	if want {
		s.appends, s.closed = append(slices.Clone(s.appends), string(write.Data)), write.Close
		m[path] = s
		m.collect()
	}
}

func sameContents(t testing.TB, got, want map[string][]string) {
	t.Helper()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Fatalf("streams are\n%v, want\n%v", got, want)
	}
}

// randomStreams has changes in flight, lost leaderships, and captures that are encoded long after they were taken.
func randomStreams(t testing.TB, seed uint64, steps int) (*world, streamModels) {
	random, w := rand.New(rand.NewPCG(seed, 1)), newWorld(t, Config{Shards: 1 + int(seed%3)})
	model := streamModels{}
	committed := streamModels{}
	owner := w.e.ShardOf(StreamLog)
	var captures []*Capture
	capturedAt := 0
	for n := range steps {
		model.step(w, random, n)
		switch random.IntN(12) {
		case 0, 1, 2:
			w.append(owner)
			committed = maps.Clone(model)
		case 3, 4:
			w.apply(owner)
		case 5: // the open batch is lost
			for w.apply(owner) != nil {
			}
			w.e.Shard(owner).Rollback()
			w.open[owner], model = w.newBatch(), maps.Clone(committed)
			sameContents(t, contentsOf(w.e, w.streamRecords()), model.contents())
		case 6:
			if captures == nil || random.IntN(10) == 0 {
				captures = []*Capture{w.e.Shard(owner).Capture()}
				capturedAt = random.IntN(len(w.frames) - len(w.pending[owner]) + 1)
			}
		}
	}
	w.commit()
	if captures != nil {
		sameState(t, w.e, w.recovered(Config{Shards: 2}, EncodeCaptures(captures), capturedAt))
	}
	return w, model
}

func TestStreamsAgainstAModel(t *testing.T) {
	for seed := range testkit.BriefOrLong[uint64](30, 100) {
		w, model := randomStreams(t, seed, 400)
		values := w.streamRecords()
		sameContents(t, contentsOf(w.e, values), model.contents())
		if st := &w.e.streams; st.table.count != len(model) || len(st.pending) > 0 {
			t.Fatalf("seed %d: %d streams, %d in flight; want %d", seed, st.table.count, len(st.pending), len(model))
		}
		shard, _ := w.streamShard()
		alive, before := NewLiveRecords(shard.LiveSnapshots(), nil), len(values)
		maps.DeleteFunc(values, func(at uint64, _ string) bool { return alive.Count(StreamLog, at, at+1) == 0 })
		sameContents(t, contentsOf(w.e, values), model.contents())
		if len(values) > before/2 {
			t.Fatalf("seed %d: %d of %d records are kept", seed, len(values), before)
		}
		read := map[uint64]bool{}
		shard.Streams().Each(nil, func(_ []byte, s *DurableStream) bool {
			for _, part := range shard.Streams().Parts(s, 0, int(s.Length)) {
				read[part.Offset] = read[part.Offset] || !s.Deleted
			}
			return true
		})
		for at := range values {
			if !read[at] {
				t.Fatalf("seed %d: record %d is kept, and no stream reads it", seed, at)
			}
		}
	}
}

// What a fork cannot reach is dead, so neither a start nor a repair misses it.
func TestForkKeepsOnlyWhatItInherits(t *testing.T) {
	const length = 2 * appendChunkLength
	for _, inherited := range []uint64{0, 1, appendChunkLength, length - 1, length} {
		w := newWorld(t, Config{})
		shard, b := w.streamShard()
		st, spec := shard.Streams(), StreamSpec{ContentType: "a/b"}
		write := &StreamWrite{Path: []byte("source"), Data: []byte("x"), ContentType: "a/b"}
		_, err := st.Create(b, &spec, write)
		for i := 1; i < length && err == nil; i++ {
			_, err = st.Append(b, write)
		}
		testkit.Must(t, err)
		spec.Source, spec.At = write.Path, &StreamOffset{1, inherited}
		_, err = st.Create(b, &spec, &StreamWrite{Path: []byte("fork")})
		testkit.Must(t, errors.Join(err, st.Delete(b, write.Path, 0)))
		w.commit()
		alive := NewLiveRecords(shard.LiveSnapshots(), nil)
		if n := alive.Count(StreamLog, 0, st.next); n != inherited || alive.Count(StreamLog, 0, inherited) != n {
			t.Errorf("%d appends are kept for a fork of %d", n, inherited)
		}
		held, v := Range{0, inherited}, NewSalvager(w.e)
		if what := w.e.Missing(func(record.Stream) Range { return held }); what != "" {
			t.Errorf("a fork of %d misses %s", inherited, what)
		}
		holding := v.held[StreamLog]
		holding.ranges = []Range{held}
		v.held[StreamLog] = holding
		v.giveUpAppends()
		if len(v.streamLosses) > 0 {
			t.Errorf("a repair finds a loss beside a fork of %d", inherited)
		}
	}
}

// Whichever frames are lost, the rest replays, and no append of a stream that still exists is given up with them.
func TestSalvagedStreamsKeepWhatIsLeft(t *testing.T) {
	for seed := range testkit.BriefOrLong[uint64](60, 200) {
		w, model := randomStreams(t, seed, 200)
		random := rand.New(rand.NewPCG(seed, 2))
		v := NewSalvager(New(Config{}))
		left := &world{t: t}
		for i, frame := range w.frames {
			if random.IntN(8) > 0 {
				left.frames = append(left.frames, frame)
				if err := errors.Join(v.NotePresent(w.frame(i+1)), v.Apply(w.frame(i+1))); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		}
		values := left.streamRecords()
		v.giveUpAppends()
		e := New(Config{})
		if err := e.Restore(checkpointOf(v.Engine)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got, held := contentsOf(e, values), slices.Collect(maps.Values(values))
		for path, appends := range model.contents() {
			own := int(w.e.streams.table.get([]byte(path)).inherited())
			for i := own; i < len(appends); i++ {
				if slices.Contains(held, appends[i]) && (i >= len(got[path]) || got[path][i] != appends[i]) {
					t.Fatalf("seed %d: %s is %v, and was %v", seed, path, got[path], appends)
				}
			}
		}
	}
}

func sampleStreams(t testing.TB) *world {
	w := newWorld(t, Config{})
	shard, b := w.streamShard()
	must := func(_ StreamResult, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(path, data string) *StreamWrite {
		return &StreamWrite{Path: []byte(path), Data: []byte(data), ContentType: JSONType, NowMs: w.now}
	}
	must(shard.Streams().Create(b, &StreamSpec{ContentType: JSONType, Sliding: true, TTLMs: 5000}, write("a", "1,2")))
	must(shard.Streams().Create(b, &StreamSpec{ContentType: "text/plain", ExpiryMs: 9e6}, write("b/c", "")))
	must(shard.Streams().Create(b,
		&StreamSpec{ContentType: JSONType, Source: []byte("a"), At: &StreamOffset{}, Cut: 1}, write("b/d", "3")))
	last := write("b/d", "4")
	last.Producer = StreamProducer{[]byte("p"), 7, 0}
	last.Seq = []byte("x")
	last.Close = true
	must(shard.Streams().Append(b, last))
	shard.Streams().Renew(b, []byte("a"), w.now+1000)
	must(StreamResult{}, shard.Streams().Delete(b, []byte("a"), w.now+1000))
	w.commit()
	return w
}

func TestStreamsOfVersion2(t *testing.T) { goldenLog(t, "streams", sampleStreams(t)) }

func TestLongStreamWithManyProducers(t *testing.T) {
	notInShortRun(t)
	w := newWorld(t, Config{})
	shard, b := w.streamShard()
	_, err := shard.Streams().Create(b, &StreamSpec{ContentType: "a/b"}, &StreamWrite{Path: []byte("s")})
	if err != nil {
		t.Fatal(err)
	}
	write := func(producer int) bool {
		id := fmt.Append(nil, producer)
		got, err := shard.Streams().Append(b,
			&StreamWrite{Path: []byte("s"), Data: id, ContentType: "A/b; c=d", Producer: StreamProducer{ID: id}})
		return err == nil && got.Changed
	}
	const appends = 2*appendChunkLength + 1
	var want []string
	for i := range appends {
		write(i)
		want = append(want, fmt.Sprint(i))
	}
	w.commit()
	w.start(w.recovered(Config{}, w.checkpoint(), len(w.frames)))
	if got := contentsOf(w.e, w.streamRecords())["s"]; !slices.Equal(got, want) {
		t.Fatalf("%d appends: %.100s", len(got), strings.Join(got, " "))
	}
	shard, b = w.streamShard()
	if write(appends-StreamProducersMax) || !write(appends-StreamProducersMax-1) {
		t.Error("not the last producers are remembered")
	}
}

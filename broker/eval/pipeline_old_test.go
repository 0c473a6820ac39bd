package eval

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
	"ayder/test/testkit"
)

// oldRunner makes the steps of older releases, which list only their pages and seldom hold the state.
type oldRunner struct {
	*stepper
	model  query.Operator
	unread [engine.PipelineInputsMax][2][]query.Message // by source and partition
	want   []string                                     // the rows since the last step
}

// pick follows the order that the format fixes: the side that is behind, then by timestamp and partition.
func (o *oldRunner) pick() (source int, from *[]query.Message) {
	first := 0
	if paced, ok := o.model.(query.Paced); ok {
		first, _ = paced.Order()
	}
	for _, source = range [...]int{first, 1 - first} {
		for i := range o.unread[source] {
			if p := &o.unread[source][i]; len(*p) > 0 && (from == nil || (*p)[0].TimeMs < (*from)[0].TimeMs) {
				from = p
			}
		}
		if from != nil {
			break
		}
	}
	return source, from
}

func (o *oldRunner) emitRow(row query.Row) { o.want = append(o.want, string(row.JSON)) }

// step produces messages and commits a step that has read them.
func (o *oldRunner) step(rng *rand.Rand, now *uint64, topics []string, withState bool) {
	step := engine.PipelineStep{Pipeline: o.pipe.ID(), Number: o.progress().Steps}
	for i := range 12 {
		source, partition := i%len(topics), rng.IntN(2)
		*now += uint64(rng.IntN(3))
		line := fmt.Sprintf(`{"id":%d,"ts":%d}`, rng.IntN(3), int(*now-startMs)-rng.IntN(25))
		offset := o.f.topic(topics[source]).Partition(uint32(partition)).Next()
		o.unread[source][partition] = append(o.unread[source][partition],
			query.Message{Partition: uint32(partition), Offset: offset, TimeMs: *now, Value: []byte(line)})
		o.f.produceTo(topics[source], partition, line)
	}
	for source := range o.unread {
		for _, all := range o.unread[source] {
			if len(all) > 0 {
				from := all[0].Offset
				step.Pages = append(step.Pages, engine.PipelinePage{
					Source: uint8(source), Partition: all[0].Partition, From: from, To: from + uint64(len(all)),
				})
			}
		}
	}
	for source, from := o.pick(); from != nil; source, from = o.pick() {
		testkit.Must(o.f.t, o.model.Push(source, &(*from)[0], o.emitRow))
		*from = (*from)[1:]
	}
	if withState {
		step.HasState, step.State = true, o.model.AppendState(nil)
	}
	o.f.commit(func(shard *engine.Shard, b *record.Batch) (any, error) {
		return nil, shard.Steps().Add(b, o.f.topic("out").Partition(0), &step, nil)
	})
	o.want = nil
}

// The messages are out of order, so another order of reading would make others late. The pipeline then goes on in the
// old format or with a journal, and is restarted after each step.
func TestStepsOfOlderReleasesAreReplayed(t *testing.T) {
	const measures = `"aggregate":{"group_by":["id"],"measures":[{"op":"count"},{"op":"sum","field":"ts"}]}}`
	const of = `"query":{"source":{"topic":"l"},"window":{"ts_field":"ts",`
	for text, topics := range map[string][]string{
		of + `"type":"hopping","size_ms":30,"advance_ms":10},` + measures: {"l"},
		of + `"type":"session","gap_ms":4},` + measures:                   {"l"},
		joining(`"size_ms":10,"ts_field":"ts"`):                           {"l", "r"},
	} {
		for seed := range 12 {
			f, rng := newStore(t, 2, "l", "r"), rand.New(rand.NewPCG(uint64(seed), 0))
			now := f.stopClock()
			f.env.Journals = func() bool { return seed%2 == 0 }
			o := &oldRunner{stepper: f.pipeline("p", text, topics...)}
			d, err := o.compile(0, o.pipe.Spec().Text)
			testkit.Must(t, err)
			o.model = d.op
			for i := range 8 {
				o.step(rng, now, topics, i == seed)
			}
			o.goOn(topics)
			if len(o.want) == 0 || !slices.Equal(o.rows, o.want) {
				t.Fatalf("seed %d of %s:\n%q\nwant\n%q", seed, text, o.rows, o.want)
			}
			want := o.model.(query.Counted).Counts()
			if o.counts.Scanned != want.Scanned || o.counts.Late != want.Late {
				t.Fatalf("seed %d of %s: %+v, want %+v", seed, text, o.counts, want)
			}
		}
	}
}

// goOn gives the executor and the model the same further messages, one by one.
func (o *oldRunner) goOn(topics []string) {
	base, _ := query.AsWindowed(o.model).Latest(0)
	for _, ms := range []int64{base, base + 5, base + 10, base + 20, base + 1000} {
		for range topics {
			source := 0
			if paced, ok := o.model.(query.Paced); ok {
				source, _ = paced.Order()
			}
			m := query.Message{
				Offset: o.f.topic(topics[source]).Partition(0).Next(), TimeMs: o.env.Stamp(),
				Value: fmt.Appendf(nil, `{"id":1,"ts":%d}`, ms),
			}
			testkit.Must(o.f.t, o.model.Push(source, &m, o.emitRow))
			o.f.produceTo(topics[source], 0, string(m.Value))
			o.restart()
			for o.recovery != nil {
				testkit.Must(o.f.t, o.once().Err)
			}
			o.neverIdle()
			o.sources[source].cursors[1].late = true // so that it holds nothing back
			o.drain()
		}
	}
}

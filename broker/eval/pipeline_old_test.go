package eval

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
	"ayder/test/testkit"
)

// oldRunner makes the steps of older releases, which list only their pages and seldom hold the state.
type oldRunner struct {
	*stepper
	model  query.Operator
	unread [2][2][]query.Message // by source and partition
	want   []string              // the rows since the last step
}

func (o *oldRunner) behind() (source int) {
	if _, joins := o.model.(query.Paced); joins {
		leftMs, hasLeft := query.AsWindowed(o.model).Latest(0)
		if rightMs, hasRight := query.AsWindowed(o.model).Latest(1); hasLeft && (!hasRight || rightMs < leftMs) {
			return 1
		}
	}
	return 0
}

// pick follows the order that the format fixes: the side that is behind, then by timestamp and partition.
func (o *oldRunner) pick() (source int, from *[]query.Message) {
	first := o.behind()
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
func (o *oldRunner) step(rng *rand.Rand, now *uint64, topics []string, state []byte) {
	var pages []engine.PipelinePage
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
				pages = append(pages, engine.PipelinePage{
					Source: uint8(source), Partition: all[0].Partition, From: from, To: from + uint64(len(all)),
				})
			}
		}
	}
	for source, from := o.pick(); from != nil; source, from = o.pick() {
		testkit.Must(o.f.t, o.model.Push(source, &(*from)[0], o.emitRow))
		*from = (*from)[1:]
	}
	o.commitOldStep(pages, state)
	o.want = nil
}

// commitOldStep logs a step of section type 18 without rows. state may be nil.
func (s *stepper) commitOldStep(pages []engine.PipelinePage, state []byte) {
	le := binary.LittleEndian
	body := append(le.AppendUint32(nil, s.pipe.ID()), make([]byte, 4+8+4)...)
	body = append(le.AppendUint16(body, uint16(len(pages))), byte(min(len(state), 1)), 0)
	for _, p := range pages {
		body = le.AppendUint32(le.AppendUint32(body, p.Partition), uint32(p.Source))
		body = le.AppendUint64(le.AppendUint64(body, p.From), p.To)
	}
	s.f.commit(func(_ *engine.Shard, b *record.Batch) (any, error) {
		b.AppendCommand(record.SectionPipelineStep, s.pipe.Spec().Into, s.progress().Steps, append(body, state...))
		return nil, nil
	})
}

// wholeState returns a state of an earlier release.
func wholeState(t *testing.T, name string) []byte {
	all, err := os.ReadFile("testdata/whole_states.txt")
	testkit.Must(t, err)
	_, rest, found := strings.Cut(string(all), "\n"+name+" ")
	if !found {
		t.Fatal("there is no state", name)
	}
	text, _, _ := strings.Cut(rest, "\n")
	state, err := hex.DecodeString(text)
	testkit.Must(t, err)
	return state
}

// The messages are out of order, so another order of reading would make others late. The pipeline then goes on with a
// journal, and is restarted after each step.
func TestStepsOfOlderReleasesAreReplayed(t *testing.T) {
	const measures = `"aggregate":{"group_by":["id"],"measures":[{"op":"count"},{"op":"sum","field":"ts"}]}}`
	const of = `"query":{"source":{"topic":"l"},"window":{"ts_field":"ts",`
	for kind, text := range map[string]string{
		"hopping": of + `"type":"hopping","size_ms":30,"advance_ms":10},` + measures,
		"session": of + `"type":"session","gap_ms":4},` + measures,
		"join":    joining(`"size_ms":10,"ts_field":"ts"`),
	} {
		topics := []string{"l"}
		if kind == "join" {
			topics = append(topics, "r")
		}
		for seed := range 12 {
			f, rng := newStore(t, 2, "l", "r"), rand.New(rand.NewPCG(uint64(seed), 0))
			now := f.stopClock()
			o := &oldRunner{stepper: f.pipeline("p", text, topics...)}
			d, err := o.compile(0, o.pipe.Spec().Text)
			testkit.Must(t, err)
			o.model = d.op
			for i := range 8 {
				var state []byte
				if i == seed {
					state = wholeState(t, fmt.Sprint(kind, "/", seed))
				}
				o.step(rng, now, topics, state)
			}
			// The state has counted a message as late only if it missed all its hopping windows.
			for o.restart(); o.recovery != nil; {
				testkit.Must(t, o.once().Err)
			}
			partlyLate := o.model.(query.Counted).Counts().Late - o.counts.Late
			if kind != "hopping" && partlyLate > 0 {
				t.Fatalf("seed %d of %s: %d late messages are not counted", seed, text, partlyLate)
			}
			query.AsWindowed(o.model).Upgrade()
			o.goOn(topics)
			if len(o.want) == 0 || !slices.Equal(o.rows, o.want) {
				t.Fatalf("seed %d of %s:\n%q\nwant\n%q", seed, text, o.rows, o.want)
			}
			want := o.model.(query.Counted).Counts()
			if o.counts.Scanned != want.Scanned || o.counts.Late+partlyLate != want.Late {
				t.Fatalf("seed %d of %s: %+v, want %+v", seed, text, o.counts, want)
			}
		}
	}
}

// An earlier release has stopped between the rows of one window. The others come once, however often it restarts.
func TestPendingRowsOfAnOlderReleaseComeOnce(t *testing.T) {
	f := newStore(t, 1, "l")
	f.env.StepBytesMax = engine.PipelinePagesMax*pipePageEncoded + 800 // for a row in each step
	s := f.pipeline("p", `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"group_by":["id"],"measures":[{"op":"count"}]}}`, "l")
	s.commitOldStep(nil, wholeState(t, "pending"))
	s.restart()
	for r := s.once(); r.More; r = s.once() {
		if r.Step != nil {
			s.restart()
		}
	}
	if len(s.rows) != 5 || s.progress().Steps < 4 {
		t.Fatalf("%q in %d steps", s.rows, s.progress().Steps)
	}
	for i, row := range s.rows {
		if !strings.Contains(row, fmt.Sprintf(`"id=%d"`, i+2)) {
			t.Errorf("row %d is %s", i, row)
		}
	}
}

// goOn gives the executor and the model the same further messages, one by one.
func (o *oldRunner) goOn(topics []string) {
	base, _ := query.AsWindowed(o.model).Latest(0)
	for _, ms := range []int64{base, base + 5, base + 10, base + 20, base + 1000} {
		for range topics {
			source := o.behind()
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
			o.drain()
			o.age(time.Minute) // so that the other partition holds nothing back
			o.drain()
		}
	}
}

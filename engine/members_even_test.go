package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// wantEven checks each topic's shares and the totals, for members that all read everything.
func wantEven(t *testing.T, m *Membership) {
	t.Helper()
	totals := make([]int, len(m.members))
	for _, topic := range m.topics {
		parts := make([]int, len(m.members))
		for _, s := range topic.shares {
			parts[s.target]++
			totals[s.target]++
		}
		if slices.Max(parts) > slices.Min(parts)+1 {
			t.Fatalf("%s is divided as %v", topic.name, parts)
		}
	}
	if slices.Max(totals) > slices.Min(totals)+1 {
		t.Fatalf("the totals are %v", totals)
	}
}

func revoked(m *Membership) (n int) {
	for _, r := range m.Revocations() {
		n += r.Partitions
	}
	return n
}

func TestPatternsDivideEachTopicWithFewMoves(t *testing.T) {
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, Config{Shards: 1})
		group := func() *Membership { return w.memberships().Get([]byte("g")) }
		topics := 0
		addTopic := func() {
			topics++
			w.topic(fmt.Sprint("o.", topics), []uint32{1, 8, 1 + random.Uint32N(12)}[seed%3])
		}
		for range 40 {
			addTopic()
		}
		const members = 7
		for i := range members {
			testkit.Must(t, w.joinPattern(fmt.Sprint("m", i), "o.*", "o.*"))
			wantEven(t, group())
			if share := group().size()/(i+1) + 1; revoked(group()) > share+share/10 {
				t.Fatalf("seed %d: %d partitions move for a share of %d", seed, revoked(group()), share)
			}
			w.rest("g")
			addTopic()
			wantEven(t, w.match())
			if group().Rebalancing() {
				t.Fatal("a new topic has moved partitions")
			}
		}
		for i := range members - 1 {
			share := group().size() / (members - i)
			w.leave("g", fmt.Sprint("m", i))
			wantEven(t, group())
			if revoked(group()) > share/10 {
				t.Fatalf("seed %d: the others give up %d partitions when %d are freed", seed, revoked(group()), share)
			}
			w.rest("g")
		}
	}
}

// The log is of a release whose commands did not ask for even shares: a and b have joined with o.*, over two topics.
func TestOnlyCommandsThatSaySoDivideEachTopic(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	fuzzFrames(golden(t, "patterns/uneven"), func(f record.Frame) bool {
		for it := f.Iter(); ; {
			sec, ok := it.Next()
			if !ok {
				break
			}
			w.open[0].AppendCommand(sec.Type, sec.Stream, sec.Base, sec.Body)
		}
		w.commit()
		return true
	})
	w.wantHas("g", "b", "o.eu/0", "o.eu/1")

	before := w.checkpoint()
	testkit.Must(t, w.joinPattern("b", "o.*s*", "o.*"))
	testkit.Must(t, w.joinPattern("b", "o.**", "o.*"))
	wantEven(t, w.match())
	got := w.recovered(Config{Shards: 1}, before, 0).memberships.Get([]byte("g"))
	if want := w.match(); !bytes.Equal(got.appendTo(nil), want.appendTo(nil)) {
		t.Errorf("a replay gives %+v, want %+v", got, want)
	}
}

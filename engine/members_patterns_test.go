package engine

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestGlobsMatchLikeThoseOfPaths(t *testing.T) {
	texts := []string{""}
	for i := 0; len(texts[i]) < 5; i++ {
		texts = append(texts, texts[i]+"a", texts[i]+".", texts[i]+"*")
	}
	for _, glob := range texts {
		for _, name := range texts {
			if want, _ := path.Match(glob, name); MatchesGlob(glob, name) != want {
				t.Fatalf("%q matches %q: want %v", glob, name, want)
			}
		}
	}
}

func (w *world) joinPattern(id, glob, within string) error {
	m := Member{ID: id, SessionMs: 5000, Pattern: &Pattern{glob, []string{within}}}
	_, err := w.memberships().Join(w.opener(), []byte("g"), m)
	w.commit()
	w.match()
	return err
}

func (w *world) match() *Membership {
	for {
		m := w.memberships().Get([]byte("g"))
		c, _, err := w.memberships().Match(w.opener(), m, func(*Topic) bool { return true })
		testkit.Must(w.t, err)
		if c.Made == nil {
			return m
		}
		w.commit()
	}
}

func TestANewTopicAllocatesNothingForTheOthers(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	const topics = 1000
	for i := range topics {
		w.topic(fmt.Sprint("o.", i), 1)
	}
	testkit.Must(t, w.joinPattern("a", "o.*", "o.*"))
	n := 0
	allocations := testing.AllocsPerRun(5, func() {
		n++
		w.topic(fmt.Sprint("o.new", n), 1)
		w.match()
	})
	if allocations > topics/2 {
		t.Errorf("one more of %d topics takes %v allocations", topics, allocations)
	}
}

func TestAPrincipalSurvivesAReplayAndACheckpoint(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	w.join("first", "listing", "t")
	testkit.Must(t, w.joinPattern("a", "o.*", "o.*"))
	m := Member{ID: "b", SessionMs: 5000, Pattern: &Pattern{"o.*", []string{"o.*"}}, Principal: "h"}
	before := w.checkpoint()
	_, err := w.memberships().Join(w.opener(), []byte("g"), m)
	testkit.Must(t, err)
	w.commit()
	for _, e := range []*Engine{
		w.recovered(Config{Shards: 1}, before, 0), w.recovered(Config{Shards: 1}, w.checkpoint(), 0),
	} {
		if got := e.memberships.Get([]byte("g")).members; got[0].Principal != "" || got[1].Principal != "h" {
			t.Errorf("%+v", got)
		}
	}
}

func TestMembersWithPatternsGetOnlyWhatTheirRightsReach(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	for _, name := range []string{"o.eu.1", "o.eu.1.q.dead", "o.us.1", "o.us.2", "other"} {
		w.topic(name, 1)
	}
	testkit.Must(t, w.joinPattern("eu", "o.*", "o.eu.*"))
	w.wantHas("g", "eu", "o.eu.1/0")
	w.join("g", "listing", "o.eu.1.q.dead", "o.us.1")
	testkit.Must(t, w.joinPattern("all", "o.*", "o.*"))
	w.rest("g")
	w.wantHas("g", "eu", "o.eu.1/0")
	w.wantHas("g", "all", "o.us.1/0", "o.us.2/0")

	want := w.memberships().Get([]byte("g")).appendTo(nil)
	got := w.recovered(Config{Shards: 1}, w.checkpoint(), 0).memberships.Get([]byte("g")).appendTo(nil)
	if !bytes.Equal(got, want) {
		t.Errorf("after a checkpoint the group is %q, want %q", got, want)
	}
	w.leave("g", "all", "listing")
	if m := w.match(); len(m.topics) != 1 {
		t.Errorf("the group still has %v", m.topics)
	}
	testkit.Must(t, w.joinPattern("all", "o.*", "o.*"))
	w.wantHas("g", "all", "o.us.1/0", "o.us.2/0")
	w.leave("g", "all", "eu")
	if !w.recovered(Config{Shards: 1}, w.checkpoint(), 0).PatternsInUse() {
		t.Error("a checkpoint forgets that patterns were used")
	}
}

func TestPatternsMoveFewPartitionsAndIdleForFree(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	for i := range 60 {
		w.topic(fmt.Sprint("o.", i), 1)
	}
	for i := range 5 {
		testkit.Must(t, w.joinPattern(fmt.Sprint("m", i), "o.*", "o.*"))
		moving := 0
		for _, r := range w.match().Revocations() {
			moving += r.Partitions
		}
		w.rest("g")
		if share := 60 / (i + 1); moving > share || len(w.has("g", fmt.Sprint("m", i))) != share {
			t.Fatalf("%d partitions move, and member %d gets %v", moving, i, w.has("g", fmt.Sprint("m", i)))
		}
	}
	for _, place := range w.has("g", "m3") {
		_, err := w.catalogue().DeleteTopic(w.open[CatalogueShard], []byte(path.Dir(place)))
		testkit.Must(t, err)
	}
	w.topic("o.new", 1)
	if w.match().Rebalancing() {
		t.Error("deletions have moved other topics")
	}
	w.wantHas("g", "m3", "o.new/0")
	before := w.memberships().Looked()
	w.match()
	if w.memberships().Looked() != before {
		t.Error("an idle group looks at topics")
	}
}

func TestAFullGroupLeavesTopicsOutUntilThereIsRoom(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	testkit.Must(t, w.joinPattern("a", "o.*", "o.*"))
	for i := range PatternPartitionsMax / 1000 {
		w.topic(fmt.Sprint("o.", i), 1000)
	}
	w.topic("o.last", 1)
	if m := w.match(); !w.memberships().Full(m) || m.size() != PatternPartitionsMax {
		t.Fatalf("the group has %d partitions, and is not full", m.size())
	}
	if err := w.joinPattern("b", "*", "*"); !errors.Is(err, ErrMemberLimit) {
		t.Errorf("a new pattern beyond the limit: %v", err)
	}
	testkit.Must(t, w.joinPattern("b", "o.*", "o.*"))
	_, err := w.catalogue().DeleteTopic(w.open[CatalogueShard], []byte("o.0"))
	testkit.Must(t, err)
	w.commit()
	if m := w.match(); w.memberships().Full(m) || !slices.Contains(m.Matching(m.patterns()[0]), "o.last") {
		t.Error("the topic is still left out")
	}
}

func TestPatternGetsATopicWhoseListingMemberLeftBeforeItWasLogged(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	w.join("g", "listing", "o.1")
	testkit.Must(t, w.joinPattern("all", "o.*", "o.*"))
	w.topic("o.1", 1)
	noSpace := func(int) (*record.Batch, error) { return nil, errShort }
	if _, _, err := w.memberships().Match(noSpace, w.memberships().Get([]byte("g")), nil); err == nil {
		t.Fatal("there was nothing to log")
	}
	w.leave("g", "listing")
	w.match()
	w.wantHas("g", "all", "o.1/0")
}

func TestFullMemoryLimitsWhatPatternsMatch(t *testing.T) {
	full := true
	w := newWorld(t, Config{Shards: 1, MemoryFull: func() bool { return full }})
	w.topic("listed", 1000)
	w.topic("o.1", 1000)
	for i := range sharesFew/1000 - 1 {
		w.join(fmt.Sprint("other", i), "m", "listed")
	}
	testkit.Must(t, w.joinPattern("a", "o.*", "o.*"))
	w.topic("o.2", 1)
	if !w.memberships().Full(w.match()) {
		t.Error("the group grows")
	}
	if err := w.joinPattern("b", "*", "*"); !errors.Is(err, ErrMemberLimit) {
		t.Errorf("a new pattern: %v", err)
	}
	testkit.Must(t, w.joinPattern("b", "o.*", "o.*"))
	full = false
	if m := w.match(); m.size() != 1001 {
		t.Errorf("with memory, the group has %d partitions", m.size())
	}
}

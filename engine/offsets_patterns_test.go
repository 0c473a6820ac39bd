package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// storePatterns returns what is stored for the group g afterwards.
func (w *world) storePatterns() string {
	_, err := w.memberships().StorePatterns(w.opener(), w.memberships().Get([]byte("g")))
	testkit.Must(w.t, err)
	w.commit()
	var all []string
	for _, p := range w.memberships().engine.PatternsOf("g") {
		all = append(all, fmt.Sprint(p.Glob, p.Within))
	}
	return strings.Join(all, " ")
}

func TestStoredPatternsFollowRightsAndOutliveMembers(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	for _, step := range []struct{ member, glob, within, want string }{
		{"a", "o.*", "o.*", "o.*[o.*]"},
		{"b", "p.*", "p.*", "o.*[o.*] p.*[p.*]"},
		{"a", "o.*", "o.eu.*", "p.*[p.*] o.*[o.eu.*]"},
		{"b", "q.*", "q.*", "p.*[p.*] o.*[o.eu.*] q.*[q.*]"},
		{"a", "q.*", "q.*", "p.*[p.*] o.*[o.eu.*] q.*[q.*]"},
		{"a", "q.*", "q.1*", "p.*[p.*] o.*[o.eu.*] q.*[q.*] q.*[q.1*]"},
		{"b", "q.*", "q.1*", "p.*[p.*] o.*[o.eu.*] q.*[q.*] q.*[q.1*]"}, // Several tokens have had it.
	} {
		m := Member{step.member, 5000, nil, &Pattern{step.glob, []string{step.within}}, "token-of-" + step.member}
		_, err := w.memberships().Join(w.opener(), []byte("g"), m)
		testkit.Must(t, err)
		w.commit()
		if got := w.storePatterns(); got != step.want {
			t.Fatalf("got %s, want %s", got, step.want)
		}
	}
	w.leave("g", "a", "b")
	read := map[string]bool{"o.eu.1": true, "p.1": true, "o.us.1": false, "p.1.dead": false}
	for name := range read {
		w.topic(name, 1)
	}
	e := w.recovered(Config{Shards: 1}, w.checkpoint(), 0)
	for name, want := range read {
		topic := e.Topic([]byte(name))
		if e.Reads("g", topic) != want || slices.Contains(e.MayLackOffsets(topic), "g") != want {
			t.Errorf("the group reads %s: want %v", name, want)
		}
		if n := testing.AllocsPerRun(3, func() { e.MayLackOffsets(topic) }); n > 0 {
			t.Errorf("asking again about %s takes %v allocations", name, n)
		}
	}
}

// Else the excluded topic's lag would grow for good.
func TestAnExclusionReplacesTheStoredPattern(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	testkit.Must(t, w.joinPattern("a", "o.*", "o.*"))
	w.storePatterns()
	w.leave("g", "a")
	letters, unread := w.topic("o.dlq", 1), w.topic("o.new", 1)
	testkit.Must(t, w.joinPattern("a", "o.*,-o.dlq", "o.*"))
	if got := w.storePatterns(); got != "o.*,-o.dlq[o.*]" || w.e.MatchedBy(letters, "g") {
		t.Fatal("stored are", got)
	}
	if w.e.PatternsOf("g")[0].After >= unread.ID() {
		t.Error("a topic that appeared while the group was down counts as older than the group")
	}
}

func TestStoredPatternsHaveTheirOwnLimit(t *testing.T) {
	w := newWorld(t, Config{Shards: 1})
	testkit.Must(t, w.joinPattern("a", "o.*", "o.*"))
	ds, one := &Definitions{asOf: 1}, []*StoredPattern{{Pattern: Pattern{Glob: "*", Within: []string{"*"}}}}
	for i := range patternGroupsMax {
		d := patternsDefinition(fmt.Sprintf("g%05d", i), one)
		d.patterns = one
		ds.list, ds.bytes = append(ds.list, d), ds.bytes+len(d.Body)
	}
	ds.countPatterns()
	w.memberships().engine.definitions.now.Store(ds)
	m := w.memberships().Get([]byte("g"))
	if _, err := w.memberships().StorePatterns(w.opener(), m); !errors.Is(err, ErrPatternsFull) ||
		!w.memberships().LacksRoomForPatterns(m) {
		t.Errorf("got %v", err)
	}
	testkit.Must(t, ds.Admit(&Definition{Kind: "schedule", Name: "s", Body: []byte("{}")}, 4, true))
}

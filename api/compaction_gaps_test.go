package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/api/wire"
	"ayder/test/testkit"
)

// compactAway removes the commits that contain a text.
func (f *fixture) compactAway(text string) {
	f.log.Set(func(m *memLog) {
		m.Frames = slices.DeleteFunc(m.Frames, func(frame []byte) bool { return strings.Contains(string(frame), text) })
	})
}

func TestAStreamGoesOnIfCompactionTakesTheMessageThatItWaitsFor(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, strings.Repeat("old", mib), "new")
	f.expect(200, "POST", compactT, compactOn)
	free := f.fillMemory(0)
	s := f.follow("/broker/consume/t/g/0?offset=0", wire.LinesType)
	f.awaitMemoryWaiters(1)
	f.compactAway("oldold")
	free()
	s.message(1)
}

// A year of updates leaves billions of offsets between a few messages.
func TestASearchCrossesAHoleInFewReads(t *testing.T) {
	testkit.Slow(t)
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, "a", "b")
	for _, kept := range []string{"c", "d"} {
		for range 10 {
			f.expect(200, "POST", "/broker/topics/t/produce-ndjson", strings.Repeat(`"old"`+"\n", 50_000))
		}
		f.put(0, kept)
	}
	f.expect(200, "POST", compactT, compactOn)
	f.compactAway(`"old"`)
	for order, want := range map[string]string{"oldest": "[a b c d]", "newest": "[d c b a]"} {
		f.log.Set(func(m *memLog) { m.Reads = 0 })
		a := f.search(fmt.Sprintf(`,"order":%q`, order))
		f.log.Set(func(m *memLog) {
			if got := fmt.Sprint(a.values()); got != want || a.Older+a.Newer != 0 || m.Reads > 60 {
				t.Errorf("%s: %d reads for %+v", order, m.Reads, a)
			}
		})
	}
}

func TestAPollReportsALostMessageButPassesAHole(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, "lost message", "new")
	f.compactAway("lost message")
	f.expect(200, "POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
	const poll = "/broker/groups/g/poll?member=m"
	f.refused("GET", poll, "").want(t, poll, 500, "storage_damaged", "offset 0")
	f.expect(200, "POST", compactT, compactOn)
	if status, page := f.call("GET", poll, ""); status != 200 || page["count"] != 1.0 {
		t.Error(status, page)
	}
}

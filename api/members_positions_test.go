package api

// Where a member reads, other than at the committed offsets.

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/test/testkit"
)

// fill gives topic t a message with each time in each partition.
func (f *fixture) fill(partitions int, times ...int) {
	for partition := range partitions {
		for _, ms := range times {
			f.expect(200, "POST", fmt.Sprintf("/broker/topics/t/produce?partition=%d&ts_ms=%d", partition, ms), "x")
		}
	}
}

func (a assignmentAnswer) read() string {
	var all []string
	for _, m := range a.Messages {
		all = append(all, fmt.Sprint(m.place, "@", m.Offset))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestOnlyANewGroupTakesItsStart(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		wantRead := func(group, start, want string) {
			t.Helper()
			body := `{"member":"m","topics":["t"],"session_ms":300000,"start":` + start + `}`
			joined := f.must("POST", "/broker/groups/"+group+"/join", body)
			if got := f.poll(group, "m", joined.Generation, "").read(); got != want {
				t.Errorf("%s: %q, want %q", group, got, want)
			}
		}
		wantRead("early", `"latest"`, "")
		f.create(2)
		f.fill(2, 1000, 2000)
		const all = "t/0@0 t/0@1 t/1@0 t/1@1"
		testkit.Eventually(t, "the new topic is shared out", func() bool {
			return len(f.beat("early", "m", 0).Assigned) > 0
		})
		wantRead("early", `"latest"`, all) // it has a member, though no offsets
		wantRead("first", `"earliest"`, all)
		wantRead("timed", `{"ts_ms":1500}`, "t/0@1 t/1@1")
		wantRead("future", `{"ts_ms":9000}`, "")
		wantRead("last", `"latest"`, "")
		f.must("POST", "/broker/groups/some/commit", `{"offsets":[{"topic":"t","partition":1,"offset":1}]}`)
		wantRead("some", `"latest"`, "t/0@0 t/0@1 t/1@1")

		f.must("POST", "/broker/groups/last/leave", `{"member":"m"}`)
		f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":3}`)
		f.fill(3, 3000)
		wantRead("last", `"latest"`, "t/0@2 t/1@2 t/2@0")
	})
}

func TestMembersThatStartTogetherAgree(t *testing.T) {
	f := newFixture(t, readsOn(t), fourLoops)
	f.create(8)
	f.fill(8, 1000)
	var members sync.WaitGroup
	for i := range 16 {
		members.Go(func() {
			group, member := fmt.Sprint("g", i/4), fmt.Sprint("m", i)
			body := `{"member":"` + member + `","topics":["t"],"session_ms":300000,"start":"latest"}`
			joined := f.must("POST", "/broker/groups/"+group+"/join", body)
			if got := f.poll(group, member, joined.Generation, "").read(); got != "" {
				t.Errorf("%s has read %s", member, got)
			}
		})
	}
	members.Wait()
}

func TestPollGoesOnFromUncommittedOffsets(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.fill(2, 1, 2)
		a := f.join("g", "a", "t")
		path := func() string { return fmt.Sprint("/broker/groups/g/poll?member=a&generation=", a.Generation) }
		from := func(offsets ...int) string {
			var list []string
			for partition, offset := range offsets {
				list = append(list, fmt.Sprintf(`{"topic":"t","partition":%d,"offset":%d}`, partition, offset))
			}
			return `{"offsets":[` + strings.Join(list, ",") + `]}`
		}
		wantRead := func(body, want string) {
			t.Helper()
			if got := f.must("POST", path(), body).read(); got != want {
				t.Errorf("%.100s: %q, want %q", body, got, want)
			}
		}
		wantRead(from(1), "t/0@1 t/1@0 t/1@1")
		wantRead(from(2, 1)+strings.Repeat(" ", inlineLinesBytes), "t/1@1")
		wantRead(from(), "t/0@0 t/0@1 t/1@0 t/1@1")
		f.must("POST", "/broker/groups/g/commit", from(2))
		wantRead(from(1, 2), "")
		f.refuses(416, "offset_out_of_range", "POST", path(), from(3))
		f.refuses(409, "fenced", "POST", path(), from(0, 0, 0))
		f.refuses(413, "body_too_large", "POST", path(), from()+strings.Repeat(" ", pollBytesMax))

		woken := make(chan assignmentAnswer, 1)
		go func() { woken <- f.must("POST", path()+"&wait_ms=30000", from(2, 2)) }()
		f.awaitWaiting(1)
		f.fill(1, 3)
		if got := (<-woken).read(); got != "t/0@2" {
			t.Errorf("after a wait: %q", got)
		}

		f.join("g", "b", "t")
		a = f.must("POST", path(), from(3, 2))
		wantPlaces(t, "a's lost", a.Revoked, "t/1")
		f.refuses(409, "fenced", "POST", path(), from(3, 2))

		f.must("DELETE", "/broker/topics/t", "")
		f.create(1)
		f.fill(1, 1, 2, 3)
		f.refuses(409, "fenced", "POST", path(), from(3)) // or it would skip the messages of the new topic
	})
}

package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

// moveMeanwhile moves t to u, and calls f before the first request that has part in it.
func (s moveSite) moveMeanwhile(part string, f func(), code int, said string) {
	s.t.Helper()
	out, got := clitest.Run(s.t, s.meanwhile(part, f), "", "topic", "move", "t", "u")
	if got != code || !strings.Contains(out, said) {
		s.t.Fatalf("exit status %d, want %d and %q: %s", got, code, said, out)
	}
}

func TestAMoveStopsForWhatComesMeanwhile(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		before      string
		job, closed bool
	}{
		"a job during the copy":       {"link-write", true, false},
		"a job just before the close": {`"step":"close"`, true, true},
		"a schedule during the copy":  {"link-write", false, false},
		"a schedule at the end":       {`"queue":"q"`, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := startMoveSite(t)
			s.send("t", 0, "a")
			s.must("PUT", "/queues/t/q", `{"start":"latest"}`)
			come := func() { s.must("PUT", "/schedules/nightly", `{"cron":"@yearly","topic":"t"}`) }
			end := func() { s.must("DELETE", "/schedules/nightly", "") }
			said, want := "schedule nightly", "a"
			if c.job {
				come = func() { s.send("t", 0, "b") }
				end = func() {
					job := s.must("POST", "/queues/t/q/take", "")["messages"].([]any)[0].(map[string]any)
					s.must("POST", fmt.Sprint("/queues/t/q/ack?receipt=", job["receipt"]), "")
				}
				said, want = "1 unfinished jobs", "a b"
			}
			s.moveMeanwhile(c.before, come, 5, said)
			s.expectRefusal("POST", "/topics/u/produce", "early", "still being moved")
			if move := s.must("GET", "/topics/t/move", "")["move"].(map[string]any); (move["to"] != nil) != c.closed {
				t.Fatalf("the old topic has %v", move)
			}
			if !c.job || !c.closed { // That would only wait for the workers once more.
				s.move(5, said, "t", "u")
			}
			end()
			s.move(0, "", "t", "u")
			s.expectUnread("u", "g", 0, want)
		})
	}
}

func TestAMoveTakesQueueGroupsAsTheyAreAtItsEnd(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a")
	s.must("PUT", "/queues/t/changed", `{"start":"latest"}`)
	s.must("PUT", "/queues/t/deleted", `{"start":"latest"}`)
	s.moveMeanwhile(`"step":"queue"`, func() {
		s.must("PUT", "/queues/t/changed", `{"max_attempts":3}`)
		s.must("DELETE", "/queues/t/deleted", "")
		s.must("PUT", "/queues/t/late", `{"start":"latest","max_attempts":3}`)
	}, 0, "deleted is only in the new topic")
	s.send("u", 0, "b")
	for _, group := range []string{"changed", "late"} {
		q := s.must("GET", "/queues/u/"+group, "")
		if q["waiting"] != 1.0 || q["settings"].(map[string]any)["max_attempts"] != 3.0 {
			t.Errorf("%s: %v", group, q)
		}
	}
}

func TestAMoveCarriesTheDispatchOfQueueGroups(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a")
	s.must("PUT", "/queues/t/kept", `{"start":"latest","dispatch":"priority"}`)
	s.must("PUT", "/queues/t/reset", `{"start":"latest","dispatch":"fair"}`)
	s.moveMeanwhile(`"step":"queue"`, func() { s.must("PUT", "/queues/t/reset", `{"dispatch":"batched"}`) }, 0, "")
	for group, want := range map[string]string{"kept": "priority", "reset": "batched"} {
		if got := s.must("GET", "/queues/u/"+group, "")["settings"].(map[string]any)["dispatch"]; got != want {
			t.Errorf("%s has the dispatch %v, want %s", group, got, want)
		}
	}
}

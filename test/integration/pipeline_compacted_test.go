package integration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

// currentRows applies the messages of a topic whose keys stay in their partitions.
func currentRows(s *single, topic string) map[string]string {
	rows := map[string]string{}
	for n := range 2 {
		_, err := s.c.Each(topic, n, 0, func(m *testkit.Message) error {
			rows[string(m.KeyB64)] = string(m.ValueB64)
			if m.ValueB64 == nil {
				delete(rows, string(m.KeyB64))
			}
			return nil
		})
		testkit.Must(s.t, err)
	}
	return rows
}

func TestAPipelineKeepsATableEqualToItsQuery(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--partitions=2"}})
	p := &pipetest.Driver{TB: t, Do: s.do}
	s.must("POST", "/broker/topics", `{"name":"users","compact":true}`)
	s.must("POST", "/broker/topics/users/compaction", `{"max_lag_ms":60000,"tombstone_ms":60000}`)
	pipelines := map[string]string{
		"plain":  "SELECT n FROM users WHERE n % 3 > 0",
		"nested": "SELECT n FROM (SELECT n FROM users WHERE n % 3 < 3) WHERE n % 3 > 0",
	}
	for name, text := range pipelines {
		const create = "CREATE PIPELINE %s INTO %[1]s WITH (dead_letter_topic = 'dead') AS %s"
		s.must("POST", "/broker/sql", fmt.Sprintf(create, name, text))
	}
	r, want := rand.New(rand.NewPCG(1, 2)), map[string]string{}
	change := func() {
		for range 40 {
			key, n := fmt.Sprint("k", r.IntN(20)), r.IntN(100)
			// A key moves among the partitions, and its messages' own times say nothing about their order.
			target := fmt.Sprintf("/broker/topics/users/produce?key=%s&ts_ms=%d", key, 1e12+r.Int64N(1000))
			target += []string{"", "&partition=0", "&partition=1"}[r.IntN(3)]
			value := fmt.Sprintf(`{"n":%d}`, n)
			delete(want, key)
			switch {
			case n < 25:
				target, value = target+"&null=1", ""
			case n < 30:
				value = "no JSON"
			case n%3 > 0:
				want[key] = value
			}
			s.must("POST", target, value)
			s.SetClock(s.Now().Add(2 * time.Millisecond)) // within one, the order of partitions is unknown
		}
	}
	mustEqual := func(when string) {
		t.Helper()
		for name := range pipelines {
			p.CaughtUp(name) // and has lost nothing
			if got := currentRows(s, name); !maps.Equal(got, want) {
				t.Fatalf("%s, %s has %v, want %v", when, name, got, want)
			}
		}
	}
	all := func(verb string) {
		for name := range pipelines {
			s.must("POST", "/broker/pipelines/"+name+"/"+verb, "")
		}
	}
	s.must("POST", "/broker/topics/users/produce?key=gone", `{"n":1}`)
	want["gone"] = `{"n":1}`
	change()
	mustEqual("at first")
	erase(t, s.Server)
	s.crash()
	mustEqual("after a replay without the replaced messages")

	all("pause")
	change()
	s.must("POST", "/broker/topics/users/produce?key=gone&null=1", "")
	delete(want, "gone")
	for n := range 2 {
		s.must("POST", fmt.Sprint("/broker/topics/users/produce?key=last&partition=", n), `{"n":0}`)
	}
	passDays(s.Pass)
	s.crash()
	all("resume")
	mustEqual("after a long pause")
	passDays(s.Pass)
	if left := stored(t, s.Server, "users", 2); strings.Contains(left, "gone") {
		t.Errorf("tombstones stay although all have read them: %s", left)
	}
}

package integration

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// renewCheckpoints has them cover all sealed segments, without a pass that would end a wait.
func renewCheckpoints(t *testing.T, s *servertest.Server, k *keyTable) {
	for range 2 {
		k.do("POST", "/broker/topics/kept/produce", "for another checkpoint")
		testkit.Must(t, s.Stop())
		s.Start()
	}
}

// Only a scan knows which messages are replaced, and a restart forgets it.
func TestARestartForgetsNoReplacedMessageInASegmentThatWaits(t *testing.T) {
	testkit.Slow(t)
	s, k := startKeyTable(t, "--compress-after=1h")
	putAll := func() {
		for key := range 4 {
			k.put(fmt.Sprint(key), strings.Repeat("v", ballastBytes))
		}
	}
	putAll()
	k.pin()
	s.Pass(30 * time.Minute)
	putAll()
	renewCheckpoints(t, s, k)
	for range 4 {
		s.Pass(time.Minute)
	}
	if k.mustMatch(s)["0"] != 2 {
		t.Fatal("the segment has not waited for its compression")
	}
	testkit.Must(t, s.Stop())
	s.Start()
	passDays(s.Pass)
	if k.mustMatch(s)["0"] != 1 {
		t.Error("replaced messages stay")
	}
}

// At the rate at which it was once written, the partition would reach its limit in about a month.
func TestNoSegmentWaitsForAProducerThatHasStopped(t *testing.T) {
	testkit.Slow(t)
	s, k := startKeyTable(t, "--compress-after=off")
	k.do("POST", "/broker/topics", fmt.Sprintf(`{"name":"sized","partitions":1,"max_bytes":%d}`, 4*ballastBytes))
	k.do("POST", "/broker/topics", `{"name":"gone","partitions":1}`)
	deleted := strings.Repeat("g", ballastBytes)
	for range 3 {
		k.do("POST", "/broker/topics/sized/produce", strings.Repeat("s", ballastBytes))
		k.do("POST", "/broker/topics/gone/produce", deleted)
	}
	k.pin()
	s.Pass(30 * 24 * time.Hour)
	k.do("DELETE", "/broker/topics/gone", "")
	renewCheckpoints(t, s, k)
	passDays(s.Pass)
	if first, _ := s.Disk().Get(slices.Min(filesLike(s, "*.aof"))); bytes.Contains(first, []byte(deleted)) {
		t.Error("the deleted topic keeps its space")
	}
}

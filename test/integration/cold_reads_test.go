package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/test/testkit"
)

// Each message lies between larger ones of another topic. Without a plan, it would take a read of its own.
func TestColdReadsOfQueriesAndLinksArePlanned(t *testing.T) {
	testkit.Slow(t)
	const messages = 200
	r := startLink(t, pushLink, "--compress-after=off")
	other := strings.Repeat("x", 8<<10)
	for range messages {
		r.source.must("POST", "/broker/topics/from/produce", `{"n":1}`)
		r.source.must("POST", "/broker/topics/other/produce", other)
	}
	for range 10 { // so that their segment is sealed
		r.source.must("POST", "/broker/topics/other/produce", strings.Repeat(other, 64))
	}
	s := r.source.machines[0]
	s.Pass(time.Hour) // for a checkpoint, or the start would load that segment
	r.source.reboot(func(_ int, left *aoftest.MemFS) *aoftest.MemFS { return left })
	s.HoldBackground()
	count := func(reader string, read func()) {
		s.Disk().DropCaches()
		before := s.Disk().Traffic()
		read()
		got := s.Disk().Traffic().Sub(before)
		t.Log(reader, got.ColdReads, got.ColdReadBytes)
		if got.ColdReadBytes < messages*4<<10 || got.ColdReads > messages/4 {
			t.Errorf("%s has read %d bytes from the disk, in %d reads", reader, got.ColdReadBytes, got.ColdReads)
		}
	}
	count("a query", func() {
		const sum = `{"source":{"topic":"from"},"aggregate":{"measures":[{"op":"sum","field":"n"}]}}`
		body := string(r.source.must("POST", "/broker/query", sum).Body)
		if !strings.Contains(body, fmt.Sprint(messages)) {
			t.Error(body)
		}
	})
	count("a link", func() {
		r.define("")
		last := fmt.Sprint("/broker/consume/to/g/0?offset=", messages-1)
		testkit.Eventually(t, "the last message is copied", func() bool {
			return strings.Contains(string(r.destination.ask("GET", last, "").Body), `"count":1,`)
		})
	})
}

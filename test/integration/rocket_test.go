package integration

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// A server with messages in memory loses power, or stops in good order, and no file has any of them.
func TestRocketMessagesAreLostAndTheirOffsetsAreNot(t *testing.T) {
	t.Parallel()
	const marker = "only in memory"
	s := servertest.New(t, servertest.Options{Env: []string{"RF_ROCKET=1", "AYDER_ROCKET_BYTES=64MiB"}})
	for life := range uint64(4) {
		s.Start()
		c := s.Connect(t)
		first := life << 32
		for i := range uint64(30) {
			a, err := c.Produce("r", 0, []byte(strings.Repeat(marker, 1000)))
			if err != nil || a.Offset != first+i || a.Durable || a.Sealed || a.Mode != "rocket" || a.BatchID != 0 ||
				a.Synced == nil || *a.Synced {
				t.Fatalf("life %d, message %d: %+v %v", life, i, a, err)
			}
		}
		if life > 0 {
			gone, err := c.Get(fmt.Sprintf("/broker/consume/r/g/0?offset=%d", first-1))
			if err != nil || gone.Status != 410 ||
				!strings.Contains(string(gone.Body), fmt.Sprintf(`"earliest_offset":%d,`, first)) {
				t.Fatalf("life %d, below it: %s %v", life, gone.String(), err)
			}
		}
		// The group's commit of the last life is below the floor: it starts at the floor.
		p, err := c.Get("/broker/consume/r/g/0?limit=1")
		if err != nil || !strings.Contains(string(p.Body), fmt.Sprintf(`"offset":%d,`, first)) {
			t.Fatalf("life %d: %s %v", life, p.String(), err)
		}
		testkit.Must(t, c.Commit("r", "g", 0, first+20))
		p, err = c.Get("/broker/consume/r/g/0?limit=1")
		if err != nil || !strings.Contains(string(p.Body), fmt.Sprintf(`"offset":%d,`, first+20)) {
			t.Fatalf("life %d: %s %v", life, p.String(), err)
		}
		testkit.Must(t, []func() error{s.PowerCut, s.Stop, s.Kill, s.Stop}[life]())
		for _, path := range s.Disk().Paths() {
			if b, _ := s.Disk().Get(path); bytes.Contains(b, []byte(marker)) {
				t.Errorf("%s holds a rocket topic's message", path)
			}
		}
	}
}

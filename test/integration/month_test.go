package integration

import (
	"testing"
	"time"

	"ayder/aof"
	"ayder/internal/testkit"
	"ayder/server/servertest"
)

// A sensor sends one message a minute to a topic that keeps a day.
func TestAQuietWeek(t *testing.T) {
	t.Parallel()
	const day = 24 * 60
	minutes := 7 * day
	if testing.Short() {
		minutes = 2 * day
	}
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	testkit.Must(t, c.CreateTopic("sensor", 1))
	if r, err := c.Post("/broker/retention", []byte(`{"topic":"sensor","ttl_ms":86400000}`)); r.Status != 200 {
		t.Fatal(&r, err)
	}
	for i := range minutes {
		c.MustProduce(t, "sensor", 0, testkit.Counted(i, 100))
		s.Pass(time.Minute)
	}
	disk := s.Disk().Traffic()
	t.Logf("%+v; %d bytes on the disk", disk, s.Disk().UsedBytes())
	// A message and a new floor take a block each. The rest is room for segments' zeros and for checkpoints.
	if most := int64(minutes)*4*aof.BlockBytes + 32<<20; disk.WrittenBytes > most {
		t.Errorf("%d bytes were written, want at most %d", disk.WrittenBytes, most)
	}

	testkit.Must(t, s.PowerCut())
	s.Start()
	c = s.Connect(t)
	c.MustFind(t, "sensor", 0, uint64(minutes-day/2), testkit.Counted(minutes-day/2, 100))
	if p, err := c.Consume("sensor", 0, uint64(minutes-day-day/4), ""); err == nil {
		t.Errorf("%d messages that are older than a day are still there", p.Count)
	}
}

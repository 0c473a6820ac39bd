package integration

import (
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// All that deletes counts the time that has really passed.

// eachGlitch runs a test for each way in which a clock can be a decade ahead for a minute.
func eachGlitch(t *testing.T, test func(t *testing.T, glitch func(*servertest.Server, *keyTable))) {
	t.Parallel()
	for name, how := range map[string]struct{ write, restart bool }{
		"idle": {}, "writing": {write: true},
		"idle from a start": {restart: true}, "writing from a start": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func(s *servertest.Server, k *keyTable) {
				if how.restart {
					testkit.Must(t, s.Stop())
				}
				s.SetClock(s.Now().Add(oneDecade))
				if how.restart {
					s.Start()
				}
				if how.write {
					k.do("POST", "/broker/topics/kept/produce", "x")
				}
				s.Pass(time.Minute)
				s.SetClock(s.Now().Add(-oneDecade))
				s.Pass(time.Minute)
				s.Pass(time.Hour)
			})
		})
	}
}

func TestAClockThatIsAheadCompactsNothingEarly(t *testing.T) {
	testkit.Slow(t)
	eachGlitch(t, func(t *testing.T, glitch func(*servertest.Server, *keyTable)) {
		s, k := startKeyTable(t)
		k.put("gone", "value")
		k.remove("gone")
		k.put("young", "1")
		mustErase(t, s)
		s.Pass(time.Hour) // the tombstone's time begins
		k.set(`{"min_lag_ms":86400000,"max_lag_ms":86400000}`)
		k.put("young", "2")
		s.Pass(time.Hour)
		glitch(s, k)
		k.do("POST", "/admin/erase", "")
		if got := k.mustMatch(s); got["gone"] != 1 || got["young"] != 2 {
			t.Fatal("after three hours: ", got)
		}
		passDays(s.Pass)
		if got := k.mustMatch(s); got["gone"] != 0 || got["young"] != 1 {
			t.Error("after six days: ", got)
		}
	})
}

func TestAClockThatIsAheadExpiresNoBackup(t *testing.T) {
	testkit.Slow(t)
	eachGlitch(t, func(t *testing.T, glitch func(*servertest.Server, *keyTable)) {
		s, k := startKeyTable(t, "--backup-to", servertest.BackupDir, "--backup-keep", "96h")
		points := func() int {
			names, err := s.BackupDisk().List(servertest.BackupDir + "/points")
			testkit.Must(t, err)
			return len(names)
		}
		makePoint := func() {
			k.do("POST", "/broker/topics/junk/produce", strings.Repeat("j", 100))
			s.Pass(time.Minute)
			k.do("DELETE", "/broker/topics/junk", "")
			mustErase(t, s)
			s.Pass(13 * time.Hour)
		}
		makePoint()
		makePoint()
		before := points()
		glitch(s, k)
		makePoint()
		s.Pass(oneDay)
		if before < 3 || points() <= before {
			t.Fatalf("%d points before, and %d after", before, points())
		}
		passDays(s.Pass)
		if points() != 1 {
			t.Errorf("%d points after a week", points())
		}
	})
}

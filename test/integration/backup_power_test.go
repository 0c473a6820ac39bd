package integration

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	copiesDir                      = "copies"
	messagesAtFirst, messagesLater = 2, 4
)

var (
	toMemory    = []string{"--backup-to", servertest.BackupDir}
	onlyCopy    = append([]string{"--restore-if-empty"}, toMemory...)
	cutsPerStep = testkit.BriefOrLong(1, 10)
)

// nthMessage is large enough for a few to be worth compressing.
func nthMessage(i int) []byte { return testkit.Counted(i, 15_000) }

// addMessages runs a node until it has stored the messages up to a number. Before the last, it erases a topic, which
// seals and rewrites the segment. So the log is small, and has files of every kind.
func addMessages(t *testing.T, s *servertest.Server, from, to int) {
	t.Helper()
	s.Start()
	c := s.Connect(t)
	for i := from; i < to; i++ {
		if i == to-1 {
			c.MustProduce(t, "erased", 0, []byte("x"))
			c.MustDo(t, "DELETE", "/broker/topics/erased", "")
			c.MustDo(t, "POST", "/admin/erase", "")
		}
		c.MustProduce(t, "t", 0, nthMessage(i))
	}
	testkit.Must(t, s.Stop())
}

// messagesOn counts the messages of a running node, which must be the right ones.
func messagesOn(t *testing.T, s *servertest.Server) (n int) {
	t.Helper()
	c := testkit.Connect(t, s.Addr)
	defer c.Close()
	_, err := c.Each("t", 0, 0, func(m *testkit.Message) error {
		if !bytes.Equal(m.ValueB64, nthMessage(n)) {
			return fmt.Errorf("message %d differs", n)
		}
		n++
		return nil
	})
	testkit.Must(t, err)
	return n
}

// messagesIn is messagesOn for the data directory of a disk, in which ayder check must find nothing either.
func messagesIn(t *testing.T, disk *aoftest.MemFS) int {
	t.Helper()
	var said strings.Builder
	if sound, err := (backup.Repair{FS: disk}).Run(servertest.Dir, &said); !sound || err != nil {
		t.Fatalf("%v: %s", err, &said)
	}
	s := servertest.New(t, servertest.Options{})
	s.SetDisk(disk)
	s.Start()
	defer func() { testkit.Must(t, s.Kill()) }()
	return messagesOn(t, s)
}

// interruption is what some work has left of its disks.
type interruption struct {
	disks []*aoftest.MemFS
	done  bool // the work had reported success
}

func (i interruption) clone() interruption {
	clone := interruption{done: i.done}
	for _, disk := range i.disks {
		clone.disks = append(clone.disks, disk.Clone())
	}
	return clone
}

// steps records the disks before each of their syncs and durable writes. A power cut keeps any part of what has
// happened since the last sync, so that covers all steps between.
type steps struct {
	mu  sync.Mutex
	now interruption
	all []interruption
}

func recordSteps(disks ...*aoftest.MemFS) *steps {
	s := &steps{now: interruption{disks: disks}}
	for _, disk := range disks {
		disk.Pace(func(int) { s.add(false) })
	}
	return s
}

// add records a step. done says that the work has just reported success.
func (s *steps) add(done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.done = s.now.done || done
	s.all = append(s.all, s.now.clone())
}

// interruptEach ends the recording, and checks what a kill and what a power cut leave at each step.
func (s *steps) interruptEach(t *testing.T, check func(*testing.T, interruption)) {
	for _, disk := range s.now.disks {
		disk.Pace(nil)
	}
	s.add(true)
	if len(s.all) < 5 {
		t.Fatalf("only %d steps", len(s.all))
	}
	for i, step := range s.all {
		interrupt := func(how string, end func(*aoftest.MemFS)) {
			t.Run(fmt.Sprint(how, " at step ", i), func(t *testing.T) {
				left := step.clone()
				for _, disk := range left.disks {
					end(disk)
				}
				check(t, left)
			})
		}
		interrupt("kill", (*aoftest.MemFS).Kill)
		for range cutsPerStep {
			interrupt("power cut", (*aoftest.MemFS).Crash)
		}
	}
}

// copyLog backs the stopped server of one disk up to another.
func copyLog(t *testing.T, from, to *aoftest.MemFS) {
	t.Helper()
	log, err := backup.OpenOffline(from, servertest.Dir)
	testkit.Must(t, err)
	defer log.Close()
	if r, err := backup.Run(t.Context(), log, to, copiesDir, backup.Options{Keep: 1}); err != nil || !r.OK() {
		t.Fatalf("%+v, %v", r, err)
	}
}

// messagesCopied verifies and restores a backup. If there is none yet, it has no messages.
func messagesCopied(t *testing.T, disk *aoftest.MemFS) int {
	t.Helper()
	found, err := backup.Verify(disk, copiesDir)
	if errors.Is(err, backup.ErrNoBackup) {
		return 0
	} else if err != nil || !found.OK() {
		t.Fatalf("%+v, %v", found, err)
	}
	disk = disk.Clone()
	if r, err := backup.Restore(disk, copiesDir, servertest.Dir, backup.Target{}); err != nil || !r.OK() {
		t.Fatalf("%+v, %v", r, err)
	}
	return messagesIn(t, disk)
}

func TestABackupThatIsCutOffIsTheOldOneOrTheNewOne(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s, copies := servertest.New(t, servertest.Options{}), aoftest.NewMemFS(testkit.Random(t).Uint64())
	had := 0
	for _, has := range []int{messagesAtFirst, messagesLater} {
		addMessages(t, s, had, has)
		steps := recordSteps(copies)
		copyLog(t, s.Disk(), copies)
		steps.interruptEach(t, func(t *testing.T, left interruption) {
			if n := messagesCopied(t, left.disks[0]); n != has && (n != had || left.done) {
				t.Errorf("%d messages; the backup had %d, and was to have %d", n, had, has)
			}
			copyLog(t, s.Disk(), left.disks[0])
			left.disks[0].Crash()
			if n := messagesCopied(t, left.disks[0]); n != has {
				t.Errorf("the next run has saved %d messages of %d", n, has)
			}
		})
		had = has
	}
}

func TestARestoreThatIsCutOffIsRefusedUntilItHasRunAgain(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.New(t, servertest.Options{Args: toMemory})
	addMessages(t, s, 0, messagesLater)
	fromCopies := func(disk *aoftest.MemFS, target backup.Target) (*backup.Restored, error) {
		return backup.Restore(disk, copiesDir, servertest.Dir, target)
	}
	fromArchive := func(disk *aoftest.MemFS, target backup.Target) (*backup.Restored, error) {
		return s.Backup().Restore(t.Context(), disk, servertest.Dir, target, func(done, total int64) {})
	}
	for _, way := range []struct {
		name     string
		restore  func(*aoftest.MemFS, backup.Target) (*backup.Restored, error)
		compress bool
	}{
		{"copies", fromCopies, false},
		{"continuous", fromArchive, false},
		{"compressed", fromCopies, true},
	} {
		restore := func(t *testing.T, disk *aoftest.MemFS) {
			if r, err := way.restore(disk, backup.Target{Compress: way.compress}); err != nil || !r.OK() {
				t.Fatalf("%+v, %v", r, err)
			}
		}
		t.Run(way.name, func(t *testing.T) {
			disk := aoftest.NewMemFS(testkit.Random(t).Uint64())
			copyLog(t, s.Disk(), disk)
			steps := recordSteps(disk)
			restore(t, disk)
			steps.interruptEach(t, func(t *testing.T, left interruption) {
				if backup.RestoreUnfinished(left.disks[0], servertest.Dir) {
					mustRefuseToStart(t, left.disks[0], "a restore into it did not finish")
				}
				if !left.done && backup.HoldsNoLog(left.disks[0], servertest.Dir) {
					restore(t, left.disks[0])
					left.disks[0].Crash()
				}
				if n := messagesIn(t, left.disks[0]); n != messagesLater {
					t.Errorf("%d messages of %d", n, messagesLater)
				}
			})
		})
	}
}

func mustRefuseToStart(t *testing.T, disk *aoftest.MemFS, reason string) {
	t.Helper()
	s := servertest.New(t, servertest.Options{})
	s.SetDisk(disk)
	if err := s.Launch(); err == nil || !strings.Contains(err.Error(), reason) {
		t.Fatalf("the start ends with %v", err)
	}
}

// The server restores, claims the backup, takes one more message and uploads it, and both disks lose power on the way.
// Whatever its next start has, it must go on with the same backup.
func TestAStartThatRestoresGoesOnWhereverItIsCutOff(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	machine := func(t *testing.T, backupDisk *aoftest.MemFS) *servertest.Server {
		s := servertest.New(t, servertest.Options{Args: onlyCopy})
		s.SetBackupDisk(backupDisk)
		return s
	}
	old := servertest.New(t, servertest.Options{Args: onlyCopy})
	addMessages(t, old, 0, messagesLater)
	s := machine(t, old.BackupDisk())
	steps := recordSteps(s.Disk(), s.BackupDisk())
	s.Start()
	s.Connect(t).MustProduce(t, "t", 0, nthMessage(messagesLater))
	steps.add(true)
	testkit.Must(t, s.Stop())
	steps.interruptEach(t, func(t *testing.T, left interruption) {
		again := machine(t, left.disks[1])
		again.SetDisk(left.disks[0])
		again.Start()
		n := messagesOn(t, again)
		if n != messagesLater+1 && (n != messagesLater || left.done) {
			t.Fatalf("%d messages of %d", n, messagesLater+1)
		}
		again.Connect(t).MustProduce(t, "t", 0, nthMessage(n))
		testkit.Must(t, again.Stop())
		left.disks[1].Crash()
		next := machine(t, left.disks[1])
		next.Start()
		if saved := messagesOn(t, next); saved != n+1 {
			t.Errorf("the backup has %d messages of %d", saved, n+1)
		}
	})
}

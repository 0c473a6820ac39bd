package raftlog

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/aof/repair"
	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

// stopWithCheckpoints stops a member whose next start replays nothing, and has no segment in memory but the last.
func (m *member) stopWithCheckpoints() {
	for _, index := range []uint64{m.node.Applied() - 1, m.node.Applied()} {
		testkit.Must(m.t, m.log.WriteCheckpoint(index, []byte("state")))
	}
	m.stop()
}

// withOldSegments starts a cluster, writes values, and stops it.
func (c *testCluster) withOldSegments(values int) {
	c.startAll()
	c.agree(c.writeMuch(0, values))
	for _, m := range c.members {
		m.stopWithCheckpoints()
	}
}

// scrub verifies all segments, and reports whether they are sound.
func (m *member) scrub() bool {
	for _, first := range m.log.Verifiable() {
		_ = m.log.Verify(first) // Damaged tells
	}
	return len(m.log.Damaged()) == 0
}

// mustRefill has a running member find its damage, and waits until there is none.
func (m *member) mustRefill() {
	m.t.Helper()
	m.scrub()
	testkit.Eventually(m.t, m.id+" is refilled", func() bool { return m.log.Stats().Refilled.Load() > 0 && m.scrub() })
	if m.restarts.Load() > 0 || m.node.Status().Lost != 0 {
		m.t.Error(m.id, "has restarted, or given up its vote")
	}
}

// watchPulls has a member's next start show every pull to f, which may refuse it.
func (m *member) watchPulls(f func(name string, size int64) error) {
	m.opts = func(o *Options) {
		o.rewire = func(_ *Node, w *wiring) {
			open := w.transport.Bulk
			w.transport.Bulk = func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
				r, size, err := open(peer, name, offset)
				if err == nil {
					if err = f(name, size); err != nil {
						err = errors.Join(err, r.Close())
					}
				}
				return r, size, err
			}
		}
	}
}

// One flipped bit in the oldest segment costs the same, however large the log is. The third node is gone for good, and
// the others have just started.
func TestARefillCostsTheDamagedSegment(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	var sent, extra [2]atomic.Int64
	t.Cleanup(func() {
		for what, n := range map[string]*[2]atomic.Int64{"sent": &sent, "more on the disk": &extra} {
			small, large := n[0].Load(), n[1].Load()
			t.Logf("%d and %d bytes %s", small, large, what)
			if small == 0 || max(small, large) > 2*testSegmentBytes || max(small-large, large-small) > testFrameBytes {
				t.Errorf("%d and %d bytes %s", small, large, what)
			}
		}
	})
	for i, values := range []int{70, 700} {
		t.Run("", func(t *testing.T) {
			onCluster(t, 3, func(t *testing.T, c *testCluster) {
				c.withOldSegments(values)
				m, other := c.members[0], c.members[1]
				other.watchPulls(func(_ string, size int64) error { sent[i].Add(size); return nil })
				m.rot(0)
				m.start(false)
				other.start(false)
				c.writeMuch(values, 1)
				time.Sleep(time.Second) // the spares are made
				disk := m.fs.(*aoftest.MemFS)
				before := disk.UsedBytes()
				disk.Pace(func(int) { extra[i].Store(max(extra[i].Load(), disk.UsedBytes()-before)) })
				m.mustRefill()
				disk.Pace(nil)
				if m.log.FirstIndex() != 1 {
					t.Error("its frames are no longer entries")
				}
			})
		})
	}
}

// Two of five are no majority, and both are damaged.
func TestARefillNeedsNoLeader(t *testing.T) {
	onCluster(t, 5, func(t *testing.T, c *testCluster) {
		c.withOldSegments(90)
		for i, m := range c.members[3:] {
			m.rot(i)
			m.start(false)
		}
		for _, m := range c.members[3:] {
			m.mustRefill()
		}
	})
}

// A node that nobody can help keeps running and voting, until somebody can.
func TestDamageBesideOldVersions(t *testing.T) {
	testkit.Slow(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.withOldSegments(70)
		m, old := c.members[0], c.members[1]
		old.watchPulls(func(name string, _ int64) error { return errors.New("no file " + name) })
		var checkpoints atomic.Int32
		m.opts = func(o *Options) { o.CheckpointAt = func(uint64) { checkpoints.Add(1) } }
		m.tail = 1 // or it would refill new segments from memory
		m.rot(0)
		m.start(false)
		old.start(false)
		m.scrub()
		time.Sleep(30 * time.Second)
		c.writeMuch(70, 3)
		if m.scrub() || checkpoints.Load() != 1 {
			t.Fatal("it is refilled, or has not made one checkpoint after the damage:", checkpoints.Load())
		}
		c.writeMuch(73, 140)
		m.rot(len(m.log.Verifiable()) - 2)
		m.scrub()
		time.Sleep(5 * time.Minute)
		if checkpoints.Load() != 2 {
			t.Fatal("it has not made one more after later damage:", checkpoints.Load())
		}
		old.stop()
		old.opts = nil
		old.start(false)
		m.mustRefill()
	})
}

// What another node has reclaimed may still be alive on one that lags.
func TestARefillWaitsUntilWhatIsMissingIsDead(t *testing.T) {
	testkit.Slow(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.withOldSegments(70)
		m, other := c.members[2], c.members[1]
		c.members[0].start(false)
		other.start(false)
		c.writeMuch(70, 3) // among them, the deletion
		testkit.Eventually(t, "the values", func() bool { return len(other.values()) == 3 })
		_, err := other.log.Reclaim(aof.Floors(func(record.Stream) uint64 { return 30 }), aof.ReclaimOptions{})
		testkit.Must(t, err)
		c.members[0].stop()
		other.stopWithCheckpoints()
		c.members[0].wipe()

		m.rot(0)
		neverLeads := func(o *Options) { o.Heartbeat, o.Election = time.Hour, time.Hour }
		m.opts, other.opts = neverLeads, neverLeads
		m.start(false)
		other.start(false)
		m.scrub()
		time.Sleep(30 * time.Second)
		if m.scrub() {
			t.Fatal("it has given up messages that are alive")
		}
		other.stop()
		m.stop()
		m.opts, other.opts = nil, nil
		other.start(false)
		m.start(false)
		m.mustRefill()
	})
}

// A log that has lost its oldest files must not answer like one that has dropped them.
func TestAnIncompleteLogVouchesForNothingDead(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.withOldSegments(70)
		m, other := c.members[0], c.members[1]
		for _, path := range other.files("0*")[:2] {
			testkit.Must(t, other.fs.Remove(path))
		}
		other.opts = func(o *Options) {
			testkit.Must(t, o.Log.CheckFront(func() map[record.Stream]aof.Range {
				return map[record.Stream]aof.Range{{}: {Next: 1}}
			}))
		}
		m.rot(0)
		m.start(false)
		other.start(false)
		m.scrub()
		time.Sleep(time.Minute)
		if m.scrub() {
			t.Fatal("it has given up messages that are alive")
		}
		if bytes, _, _ := other.node.heartbeatOffer(); bytes > 0 {
			t.Error("a follower with a full disk would discard its log for one that lacks a file")
		}
	})
}

// A follower needs an entry that the leader cannot read. It gets it once the leader has refilled it. If no other node
// has it, the follower takes the leader's files as they are, so that the two can go on.
func TestALeaderGetsPastItsDamage(t *testing.T) {
	t.Parallel()
	for name, third := range map[string]bool{"the third has it": true, "the third is gone": false} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 3, func(t *testing.T, c *testCluster) {
				c.startAll()
				want := c.writeMuch(0, 3)
				c.agree(want)
				leader := c.members[0]
				other := c.members[1]
				late := c.members[2]
				c.elect(leader)
				late.stop()
				c.agree(append(want, c.writeMuch(3, 70)...))
				other.stopWithCheckpoints()
				leader.stopWithCheckpoints()
				leader.rot(1)
				if third {
					other.opts = func(o *Options) { o.Heartbeat, o.Election = time.Hour, time.Hour }
					other.start(false)
				}
				leader.start(false)
				late.start(false)
				if !third {
					late.awaitRestart()
					late.install()
				}
				c.writeMuch(73, 2)
				testkit.Eventually(t, "the follower", func() bool {
					return late.node.Applied() >= leader.node.Applied()
				})
				if third && late.restarts.Load() > 0 {
					t.Fatal("it was given files")
				} else if !third {
					other.start(false)
					late.restarts.Store(0)
					late.mustRefill()
				}
				leader.mustRefill()
			})
		})
	}
}

// The quarantine is given up for its space, but not while it may hold the last copy of something.
func TestAFullDiskEmptiesTheQuarantine(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.writeMuch(0, 200)
		c.agree(want)
		c.stopAll()
		m := c.members[2]
		m.rot(0)
		testkit.Must(t, m.quarantine())
		for _, path := range m.files("spare-*") {
			testkit.Must(t, m.fs.Remove(path))
		}
		m.fs.(*aoftest.MemFS).SetSpace(testSegmentBytes / 2)
		m.start(false)
		time.Sleep(time.Minute)
		if !m.log.Full() || len(m.files("quarantine/*.aof")) == 0 {
			t.Fatal("without a leader:", m.log.Full(), m.files("quarantine/*"))
		}
		m.fs.(*aoftest.MemFS).SetSpace(4 * testSegmentBytes)
		c.members[0].start(false)
		c.members[1].start(false)
		c.agree(want)
	})
}

// The entry that a checkpoint names is damaged, ends a segment and a term, and no later one is known to be committed.
// The only other node has it, but does not know that it is committed.
func TestDamageAtTheCheckpoint(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		for _, part := range []string{"frame", "segment header"} {
			t.Run(role+", "+part, func(t *testing.T) {
				onCluster(t, 3, func(t *testing.T, c *testCluster) {
					c.startAll()
					c.agree(c.writeMuch(0, 40))
					c.stopAll()
					m, other := c.members[0], c.members[1]
					var index, term uint64
					m.offline(func(log *aof.Log) {
						index = log.Verifiable()[0]
						x, err := log.Excerpt(index, log.Durable())
						testkit.Must(t, err)
						index = x.Last
						term, _ = log.Term(log.LastIndex())
						testkit.Must(t, log.WriteCheckpoint(index, []byte("state")))
					})
					later := map[string][2]uint64{"leader": {2, 1}, "follower": {1, 2}}[role]
					m.endWith(index, term+later[0])
					other.endWith(index, term+later[1])
					at := int64(0)
					if part == "frame" {
						testkit.Must(t, repair.SweepPiece(m.fs, m.files("0*.aof")[0], testSegmentBytes,
							func(_ *record.Frame, pos, _ int64) { at = pos }))
					}
					m.rotAt(0, at)
					m.start(false)
					other.start(false)
					if l := c.leader(); (l == m) != (role == "leader") {
						t.Fatal(l.id, "leads")
					}
					c.write(40, 3)
					m.mustRefill()
				})
			})
		}
	}
}

// offline opens the log of a member that is stopped.
func (m *member) offline(f func(*aof.Log)) {
	o := m.logOptions()
	o.Refillable, o.Committed = true, func() uint64 { return 0 }
	log, err := aof.Open(o, nil)
	testkit.Must(m.t, err)
	f(log)
	testkit.Must(m.t, log.Close())
}

// endWith replaces what follows an index with the no-op of a term in which nothing was committed.
func (m *member) endWith(index, term uint64) {
	m.offline(func(log *aof.Log) {
		testkit.Must(m.t, log.Truncate(index))
		s := &store{
			log: log, thread: log.NewThread(aof.ThreadOptions{}), cache: newEntryCache(1, 1),
			prepare: func(uint64) error { return nil },
		}
		testkit.Must(m.t, s.StoreLog(&raft.Log{Index: index + 1, Term: term, Type: raft.LogNoop}))
		s.thread.Close()
	})
	st, _, err := openStable(m.fs, m.dir, m.id)
	testkit.Must(m.t, err)
	testkit.Must(m.t, st.change(func(s *state) { s.Term = term }))
}

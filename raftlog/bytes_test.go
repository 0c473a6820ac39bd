package raftlog

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/test/testkit"
)

// These tests count the bytes that a node reads and holds while entries are large. A few of them fill a message.
const (
	hugeValueBytes = 500 << 10
	hugeValues     = 24
	hugeBytes      = hugeValues * hugeValueBytes
)

// countingStore counts the bytes of the commands that raft gets, all of which it may hold at once.
type countingStore struct {
	*store
	bytes *atomic.Int64
}

func (s countingStore) GetLog(index uint64, l *raft.Log) error {
	err := s.store.GetLog(index, l)
	if l.Type == raft.LogCommand {
		s.bytes.Add(int64(len(l.Data)))
	}
	return err
}

// counts are the bytes of entries that a member's raft, its transport and its largest call of Apply have got.
type counts struct{ raft, transport, apply atomic.Int64 }

// startSmall starts members that have little memory, and room for huge values.
func (c *testCluster) startSmall() map[*member]*counts {
	all := make(map[*member]*counts)
	for _, m := range c.members {
		got := new(counts)
		all[m] = got
		m.doubled, m.tail = 6, 1
		m.opts = func(o *Options) {
			o.Memory = 64 << 20
			o.Apply = func(frames []Committed) {
				bytes := 0
				for _, f := range frames {
					bytes += len(f.Frame.Payload)
				}
				got.apply.Store(max(got.apply.Load(), int64(bytes)))
				m.committed(frames)
			}
			o.rewire = func(n *Node, w *wiring) {
				w.logs = countingStore{n.store, &got.raft}
				w.transport.AppendData = func(b []byte, l *raft.Log) ([]byte, error) {
					longer, err := n.store.appendData(b, l)
					got.transport.Add(int64(len(longer) - len(b)))
					return longer, err
				}
			}
		}
	}
	c.startAll()
	return all
}

func hugeValue(i int) string { return fmt.Sprint(i, strings.Repeat("x", hugeValueBytes)) }

func (c *testCluster) writeHuge(first int) (want []string) {
	for i := first; i < first+hugeValues; i++ {
		want = append(want, hugeValue(i))
		c.commit(want[i-first], i)
	}
	return want
}

func TestCatchingUpReadsEachEntryOnce(t *testing.T) {
	for name, restart := range map[string]bool{"same leader": false, "restarted leader": true} {
		t.Run(name, func(t *testing.T) {
			if !restart {
				testkit.Slow(t)
			}
			onCluster(t, 3, func(t *testing.T, c *testCluster) {
				all := c.startSmall()
				want := c.write(0, 1)
				c.agree(want)
				late := c.besides(c.leader())
				late.stop()
				want = append(want, c.writeHuge(1)...)
				want = append(want, c.write(len(want), 2)...)
				c.agree(want)
				if restart { // whoever leads then has never seen the entries
					c.stopAll()
					for _, m := range c.others(late) {
						m.start(false)
					}
					c.leader()
					c.agree(want)
				}
				l := c.leader()
				disk := &l.log.Stats().ColdBytes
				sentBefore, readBefore := all[l].transport.Load(), disk.Load()
				time.Sleep(10 * time.Second) // of attempts to reach the follower
				late.start(false)
				c.agree(want)

				const aboutOnce = hugeBytes * 3 / 2
				if sent := all[l].transport.Load() - sentBefore; sent < hugeBytes || sent > aboutOnce {
					t.Errorf("%d bytes were taken from the log for a follower that lacked %d", sent, hugeBytes)
				}
				if read := disk.Load() - readBefore; read == 0 || read > aboutOnce {
					t.Errorf("%d bytes were read from files for a follower that lacked %d", read, hugeBytes)
				}
				for m, got := range all {
					if got.raft.Load() > 0 || got.apply.Load() > applyBytesMax+2*hugeValueBytes {
						t.Errorf("%s: raft got %d bytes, and Apply %d at once", m.id, got.raft.Load(), got.apply.Load())
					}
				}
			})
		})
	}
}

func TestALeaderDoesNotRunFarAheadOfItsDisk(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startSmall()
		want := c.write(0, 1)
		l := c.leader()
		disk, resume := l.fs.(*aoftest.MemFS), make(chan struct{})
		time.Sleep(time.Second) // for its spares
		disk.Pace(func(int) { <-resume })
		var err error
		for err == nil && len(want) <= hugeValues {
			if err = l.propose(hugeValue(len(want)), uint64(len(want))); err == nil {
				want = append(want, hugeValue(len(want)))
			}
		}
		close(resume)
		ahead, most := (len(want)-1)*hugeValueBytes, l.node.o.Memory.Share(backlogBytesMax)
		if !errors.Is(err, aof.ErrBusy) || ahead < most-hugeValueBytes || ahead > most+hugeValueBytes {
			t.Errorf("%d bytes wait for the disk, the limit is %d: %v", ahead, most, err)
		}
		testkit.Eventually(t, "writes go on", func() bool { return l.node.hasCapacity() })
		c.agree(append(want, c.write(len(want), 1)...))
	})
}

package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// shards are several proposers on the leader's one loop.
type shards struct {
	*member
	proposers []*Proposer
	sent      []string
	batches   []*record.Batch
	outcomes  chan error
}

// startShards has a network on which nothing is committed before the test waits.
func (c *testCluster) startShards(n int) *shards {
	for _, m := range c.members {
		m.doubled, m.opts = 5, func(o *Options) { o.Window = NewWindow(2) }
	}
	c.net.SetDelay(time.Millisecond, time.Millisecond)
	c.startAll()
	s := &shards{member: c.leader(), proposers: make([]*Proposer, n), outcomes: make(chan error, 100)}
	loop := s.loop
	for i := range n {
		s.proposers[i] = s.node.NewProposer(func() { s.post(loop, s.proposers[i].Deliver) })
	}
	return s
}

// append has each of the shards propose a batch with a value of that size.
func (s *shards) append(size int, change func(*record.Batch), shards ...int) {
	for _, shard := range shards {
		n, b := len(s.sent), record.NewBatch()
		value := fmt.Sprint(n, strings.Repeat("x", size+n)) // every padding occurs
		b.TimeMs, b.Done = uint64(1000+n), func(_ *record.Batch, err error) { s.outcomes <- err }
		to := record.Stream{Topic: 1, Partition: uint32(shard)}
		b.AppendRecord(to, uint64(n), &record.Record{Value: []byte(value)})
		if change != nil {
			change(b)
		}
		s.sent, s.batches = append(s.sent, value), append(s.batches, b)
		done := make(chan struct{})
		s.loop <- func() { s.proposers[shard].Append(b); close(done) }
		<-done
	}
}

// mustCommitIn waits for all batches, and checks how many each entry has.
func (s *shards) mustCommitIn(want ...int) {
	s.t.Helper()
	for range s.batches {
		testkit.Must(s.t, <-s.outcomes)
	}
	s.c.agree(s.sent)
	var got []int
	for i, b := range s.batches {
		if i == 0 || b.Index != s.batches[i-1].Index {
			got = append(got, 0)
		}
		got[len(got)-1]++
		f := b.Frame()
		if f.Index != s.indexes[i] || b.Index != f.Index || b.TimeMs != f.TimeMs || f.TimeMs < uint64(1000+i) {
			s.t.Errorf("batch %d, at index %d and time %d, is in the frame %+v", i, b.Index, b.TimeMs, f.Header)
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("entries of %v batches, want %v", got, want)
	}
}

func TestBatchesOfSeveralLoopsShareAnEntry(t *testing.T) {
	async := func(b *record.Batch) { b.Synced = func(*record.Batch) {} }
	for name, test := range map[string]func(*shards){
		"all that wait": func(s *shards) {
			s.append(1, nil, 2, 3, 4, 5, 6, 0, 1)
			if !s.proposers[2].Held() {
				s.t.Error("its loop is not told to wait")
			}
			s.mustCommitIn(1, 1, 7)
		},
		"one of each loop": func(s *shards) {
			s.append(1, nil, 2, 3, 2, 4)
			s.mustCommitIn(1, 1, 2, 2)
		},
		"up to a size": func(s *shards) {
			s.append(coalescedBytesMax/5, nil, 2, 3, 4, 5, 6)
			s.append(coalescedBytesMax*3/4, nil, 0)
			s.mustCommitIn(1, 1, 3, 2, 1)
		},
		"a write for the leader's disk waits for nothing": func(s *shards) {
			s.append(1, nil, 2)
			s.append(1, async, 3)
			s.append(1, nil, 4)
			s.mustCommitIn(1, 1, 2, 1)
		},
		"before leadership is handed over": func(s *shards) {
			s.append(1, nil, 2, 3)
			testkit.Must(s.t, s.node.Transfer(s.t.Context(), s.c.besides(s.member).id))
			s.mustCommitIn(1, 1, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 3, func(_ *testing.T, c *testCluster) {
				s := c.startShards(7)
				s.append(1, nil, 0, 1)
				test(s)
			})
		})
	}
}

// The first loop to come back must not take the last place in flight alone, with all the others left to wait.
func TestTheLastPlaceIsKeptForAsManyLoops(t *testing.T) {
	onCluster(t, 3, func(_ *testing.T, c *testCluster) {
		s := c.startShards(7)
		s.append(1, nil, 0, 1, 2, 3, 4)
		first, second := <-s.outcomes, <-s.outcomes
		s.append(1, nil, 0, 1, 5, 6)
		s.outcomes <- first
		s.outcomes <- second
		s.mustCommitIn(1, 1, 3, 3, 1)
	})
}

func TestEveryLoopLearnsOfALostEntry(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := c.startShards(7)
		for _, other := range c.others(s.member) {
			c.net.Block(s.id, other.id)
		}
		s.append(1, nil, 0, 1, 2, 3, 4, 2, 5, 6) // 2, 3 and 4 are in the log, and the last three are held
		for range s.batches {
			if err := <-s.outcomes; !errors.Is(err, ErrLeadershipLost) {
				t.Errorf("a batch ends with %v", err)
			}
		}
		c.net.Heal()
		c.write(100, 1)
		kept := c.leader().values()
		c.agree(kept)
		if slices.ContainsFunc(s.sent[5:], func(v string) bool { return slices.Contains(kept, v) }) {
			t.Errorf("the log has %q", kept)
		}
	})
}

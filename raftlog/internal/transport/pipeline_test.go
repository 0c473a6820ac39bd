package transport

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// pipe opens a pipeline from a node to b.
func (n *wireNode) pipe() raft.AppendPipeline {
	n.t.Helper()
	p, err := n.AppendEntriesPipeline("b", "b:1")
	if err != nil {
		n.t.Fatal(err)
	}
	return p
}

// numbered is an AppendEntries with one entry.
func (n *wireNode) numbered(index uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: n.header(), Term: 2, PrevLogEntry: index - 1, PrevLogTerm: 2, Entries: entries(index, 1),
	}
}

// send gives a pipeline a request that it must take.
func (n *wireNode) send(p raft.AppendPipeline, r *raft.AppendEntriesRequest) {
	n.t.Helper()
	if _, err := p.AppendEntries(r, new(raft.AppendEntriesResponse)); err != nil {
		n.t.Error(err)
	}
}

// answer is the next one that a pipeline has for raft, once all goroutines rest; nil: it has none.
func answer(p raft.AppendPipeline) raft.AppendFuture {
	synctest.Wait()
	select {
	case f := <-p.Consumer():
		return f
	default:
		return nil
	}
}

// TestPipeline: answers come in order, one per request, and count.
func TestPipeline(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		a.restart(func(o *Options) {
			o.AppendData = func(b []byte, _ *raft.Log) ([]byte, error) { return append(b, "data"...), nil }
		})
		b.disk.holds(1000)
		b.raft(agree)
		p := a.pipe()
		start := time.Now()
		sent := later(func() {
			for i := uint64(1); i <= 100; i++ {
				request := a.numbered(i)
				request.Entries[0].Data = nil // as raft gets it from the store
				a.send(p, request)
			}
		})
		for i := uint64(1); i <= 100; i++ {
			f := <-p.Consumer()
			if err := f.Error(); err != nil || !f.Response().Success || f.Response().LastLog != i ||
				f.Request().Entries[0].Index != i || f.Start().After(time.Now()) {
				t.Fatalf("answer %d: %+v, %v", i, f.Response(), err)
			}
			if f.Request().Entries[0].Data != nil {
				t.Errorf("answer %d keeps its entry's bytes in memory", i)
			}
			if a.match.MatchIndex("b") < i {
				t.Errorf("match index %d after answer %d", a.match.MatchIndex("b"), i)
			}
		}
		if took, single := time.Since(start), 200*travel; took > single/2 {
			t.Errorf("100 requests took %v, one at a time would have taken %v", took, single)
		}
		if !sent() || a.match.AgreedSince().IsZero() {
			t.Error("the sender waits, or the answers made no lease")
		}
		if err := errors.Join(p.Close(), p.Close()); err != nil {
			t.Error(err)
		}
		if c := a.connections(); c != (connections{}) {
			t.Errorf("left behind: %+v", c)
		}
	})
}

// TestPipelineIsClamped is gate R2 on the pipeline, TestPipelineWaitsForTheDisk gate R1.
func TestPipelineIsClamped(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		a.disk.holds(7)
		var got uint64
		b.raft(func(rpc raft.RPC) {
			got = rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex
			agree(rpc)
		})
		p := a.pipe()
		r := a.request(0)
		r.LeaderCommitIndex = 9
		a.send(p, r)
		if err := (<-p.Consumer()).Error(); err != nil || got != 7 || r.LeaderCommitIndex != 9 {
			t.Errorf("commit index %d was sent, 7 is safe; %v", got, err)
		}
	})
}

// TestACommitReachesAsFarAsItsEntries: behind what a message brings the follower may hold entries of another leader,
// and raft there would apply them.
func TestACommitReachesAsFarAsItsEntries(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		a.disk.holds(1000)
		b.disk.holds(1000)
		var got uint64
		b.raft(func(rpc raft.RPC) {
			got = rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex
			agree(rpc)
		})
		r := a.request(EntriesPerMessageMax + 10)
		r.LeaderCommitIndex = 80
		if _, err := a.appendTo("b", r); err != nil || got != 10+EntriesPerMessageMax {
			t.Errorf("%d is said to be committed, the message ends at %d; %v", got, 10+EntriesPerMessageMax, err)
		}
	})
}

func TestPipelineWaitsForTheDisk(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		requests := 0
		b.raft(func(rpc raft.RPC) {
			requests++
			agree(rpc)
		})
		p := a.pipe()
		for i := uint64(1); i <= 3; i++ {
			a.send(p, a.numbered(i))
		}
		for i := uint64(1); i <= 3; i++ {
			time.Sleep(10 * travel)
			if f := answer(p); f != nil || requests != 3 {
				t.Errorf("answer %d came early: %v; %d requests reached raft", i, f, requests)
			}
			b.disk.holds(i)
			time.Sleep(10 * travel)
			if f := answer(p); f == nil || f.Error() != nil || a.match.MatchIndex("b") != i {
				t.Errorf("answer %d: %v, match index %d", i, f, a.match.MatchIndex("b"))
			}
		}
	})
}

// TestPipelineIsBounded: no more than InFlight are under way to a near follower, and no fewer, also after a pause. A
// request that has to wait for a place is late by a round trip.
func TestPipelineIsBounded(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.raft(agree)
		p := a.pipe()
		synctest.Wait() // the receiver has found nothing to wait for
		sent := 0
		ended := later(func() {
			for i := uint64(1); i <= 10; i++ {
				if _, err := p.AppendEntries(a.numbered(i), new(raft.AppendEntriesResponse)); err != nil {
					if !errors.Is(err, raft.ErrPipelineShutdown) {
						t.Error(err)
					}
					return
				}
				sent++
			}
		})
		time.Sleep(distantRoundTrip / 2)
		if ended() || sent != inFlightDefault {
			t.Errorf("%d requests were sent", sent)
		}
		b.disk.holds(1)
		<-p.Consumer()
		time.Sleep(10 * travel)
		if ended() || sent != inFlightDefault+1 {
			t.Errorf("%d requests were sent after one answer", sent)
		}
		if err := p.Close(); err != nil || !ended() {
			t.Errorf("Close does not end the sender: %v", err)
		}
	})
}

// TestRefusalEndsThePipeline is the situation of hashicorp/raft#612: requests are under way, the sender is about to
// wait for a place, the first answer is a refusal, and raft's decoder leaves when it reads it. The sender must not
// wait.
func TestRefusalEndsThePipeline(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.disk.holds(1000)
		b.raft(func(rpc raft.RPC) {
			time.Sleep(10 * travel) // so that the sender is ahead
			rpc.Respond(&raft.AppendEntriesResponse{Term: 2, LastLog: 3, NoRetryBackoff: true}, nil)
		})
		p := a.pipe()
		decoded := later(func() {
			for { // as raft's pipelineDecode
				f := <-p.Consumer()
				if !f.Response().Success {
					if f.Error() != nil || f.Response().LastLog != 3 || !f.Response().NoRetryBackoff {
						t.Errorf("the refusal: %+v, %v", f.Response(), f.Error())
					}
					return
				}
			}
		})
		var last error
		sent := later(func() {
			for i := uint64(1); last == nil; i++ {
				_, last = p.AppendEntries(a.numbered(i), new(raft.AppendEntriesResponse))
			}
		})
		time.Sleep(time.Minute)
		if !decoded() || !sent() || !errors.Is(last, raft.ErrPipelineShutdown) {
			t.Errorf("decoder left: %v, sender returned: %v, with %v", decoded(), sent(), last)
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		if a.match.MatchIndex("b") != 0 {
			t.Error("a refusal counted")
		}
	})
}

// TestDecoderThatLeaves: even if nobody reads answers, Close ends everything.
func TestDecoderThatLeaves(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.disk.holds(1000)
		b.raft(agree)
		p := a.pipe()
		sent := later(func() {
			for i := uint64(1); ; i++ {
				if _, err := p.AppendEntries(a.numbered(i), new(raft.AppendEntriesResponse)); err != nil {
					return
				}
			}
		})
		time.Sleep(time.Minute)
		if sent() {
			t.Error("the sender was not held back")
		}
		if err := p.Close(); err != nil || !sent() {
			t.Errorf("the sender goes on after Close: %v", err)
		}
		for i := uint64(1); i <= inFlightDefault; i++ { // none was overwritten while it waited
			if f := answer(p); f.Response().LastLog != i {
				t.Errorf("answer %d is that to %d", i, f.Response().LastLog)
			}
		}
	})
}

// TestPipelineToTheDead: all that is under way fails, the first failure reaches raft's decoder.
func TestPipelineToTheDead(t *testing.T) {
	for name, die := range map[string]func(a, b *wireNode){
		"killed":      func(_, b *wireNode) { b.host.Kill() },
		"powered off": func(_, b *wireNode) { b.host.PowerOff() },
		"cut off":     func(a, b *wireNode) { a.network.Block("b", "a") },
		"stopping":    func(a, _ *wireNode) { go a.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
				a, b := nodes[0], nodes[1]
				b.raft(agree)
				p := a.pipe()
				for i := uint64(1); i <= 3; i++ {
					a.send(p, a.numbered(i))
				}
				time.Sleep(10 * travel)
				start := time.Now()
				die(a, b)
				<-p.(*pipeline).broken
				if took := time.Since(start); took > testTimeout {
					t.Errorf("noticed after %v", took)
				}
				if _, err := p.AppendEntries(a.numbered(4), new(raft.AppendEntriesResponse)); err == nil {
					t.Error("a request after the end")
				}
				if name != "stopping" {
					f := <-p.Consumer()
					if f.Error() == nil || f.Response().Success || f.Request().Entries[0].Index != 1 {
						t.Error("the decoder does not learn of it")
					}
				}
				if err := p.Close(); err != nil {
					t.Error(err)
				}
				a.network.Heal()
				synctest.Wait()
			})
		})
	}
}

// TestLateHeartbeatBreaksPipelines: the pipeline's own deadline is longer, and TCP's heartbeat timeout longer still.
func TestLateHeartbeatBreaksPipelines(t *testing.T) {
	onNet(t, 3, func(t *testing.T, nodes ...*wireNode) {
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		for _, n := range []*wireNode{b, c} {
			n.SetHeartbeatHandler(agree)
			if _, err := a.appendTo(n.id, a.beats()); err != nil {
				t.Fatal(err)
			}
		}
		p := a.pipe()
		other, err := a.AppendEntriesPipeline("c", "c:1")
		if err != nil {
			t.Fatal(err)
		}
		a.send(p, a.numbered(1))
		start := time.Now()
		b.host.Pause()
		if _, err := a.appendTo("b", a.beats()); !isTimeout(err) || time.Since(start) != shortCallTimeoutMax {
			t.Errorf("the heartbeat: %v after %v", err, time.Since(start))
		}
		if f := answer(p); f == nil || f.Error() == nil {
			t.Error("the pipeline goes on")
		}
		if c := a.connections(); c.pipelines != 1 {
			t.Errorf("%+v", c)
		}
		b.host.Resume()
		if err := errors.Join(p.Close(), other.Close()); err != nil {
			t.Error(err)
		}
	})
}

// TestPipelineFailsToOpen: to nobody, to a stranger, on a transport that has none, on a closed one.
func TestPipelineFailsToOpen(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a := nodes[0]
		for _, c := range []struct {
			id   raft.ServerID
			addr raft.ServerAddress
		}{{"c", "c:1"}, {"c", "b:1"}} {
			if p, err := a.AppendEntriesPipeline(c.id, c.addr); err == nil {
				t.Errorf("%v: %v", c, p)
			}
		}
		a.restart(func(o *Options) { o.InFlight = 1 })
		if _, err := a.AppendEntriesPipeline("b", "b:1"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("without pipelines: %v", err)
		}
		a.restart(nil)
		a.stop()
		if p, err := a.AppendEntriesPipeline("b", "b:1"); err == nil {
			t.Errorf("on a closed transport: %v", p)
		}
	})
}

// TestPipelineTrims what does not fit, and says so in the request.
func TestPipelineTrims(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.disk.holds(1000)
		b.raft(agree)
		p := a.pipe()
		r := a.request(EntriesPerMessageMax + 10)
		a.send(p, r)
		if err := (<-p.Consumer()).Error(); err != nil || len(r.Entries) != EntriesPerMessageMax ||
			a.match.MatchIndex("b") != 10+EntriesPerMessageMax {
			t.Errorf("%v, %d entries left, match index %d", err, len(r.Entries), a.match.MatchIndex("b"))
		}
		r = a.request(1)
		r.Entries[0].Data = make([]byte, appendBodyMax)
		if _, err := p.AppendEntries(r, new(raft.AppendEntriesResponse)); err == nil {
			t.Error("an entry that no message can hold was sent")
		}
		if _, err := p.AppendEntries(a.request(1), new(raft.AppendEntriesResponse)); err != nil {
			t.Errorf("and broke the pipeline: %v", err)
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A pipeline without requests notices that its connection has ended, and outlasts any timeout while it has not.
func TestAPipelineWithoutRequests(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.disk.holds(1)
		b.raft(agree)
		p := a.pipe()
		defer p.Close()
		time.Sleep(3*testTimeout - travel) // the answer comes after the receiver's next deadline
		a.send(p, a.numbered(1))
		if f := <-p.Consumer(); f.Error() != nil {
			t.Error(f.Error())
		}
		b.host.Kill()
		time.Sleep(10 * travel)
		if c := a.connections(); c.pipelines != 0 {
			t.Errorf("%+v", c)
		}
	})
}

// The slower follower's answers are of no use to raft, but it must go on from near the last if the pipeline breaks.
func TestAnswersForCommittedEntriesSeldomWakeRaft(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		const count = 101
		a, b := nodes[0], nodes[1]
		a.restart(func(o *Options) { o.Committed = func() uint64 { return count } })
		b.disk.holds(count)
		b.raft(agree)
		p := a.pipe()
		defer p.Close()
		var given []uint64
		send := func(r *raft.AppendEntriesRequest) {
			a.send(p, r)
			time.Sleep(3 * travel)
			for f := answer(p); f != nil; f = answer(p) {
				given = append(given, lastIndex(f.Request().Entries))
			}
		}
		for i := uint64(1); i <= count; i++ {
			send(a.numbered(i))
			if a.match.MatchIndex("b") != i {
				t.Fatalf("match index %d after answer %d", a.match.MatchIndex("b"), i)
			}
		}
		if want := int(count * 3 * travel / withholdMax); len(given) != want {
			t.Errorf("raft was given %v, want %d answers", given, want)
		}
		send(a.request(0))
		if !slices.Contains(given, count) {
			t.Errorf("raft was given %v: not the last before a pause", given)
		}
	})
}

package transport

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestWhatIsKnownIsNotSaidAgain: raft announces the same commit index many times a second, and an idle cluster should
// do nothing.
func TestWhatIsKnownIsNotSaidAgain(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		var said atomic.Int32
		b.raft(func(rpc raft.RPC) { said.Add(1); agree(rpc) })
		p := a.pipe()
		defer p.Close()
		announce := func(commit uint64) {
			t.Helper()
			r := a.request(0)
			r.LeaderCommitIndex = commit
			if _, err := p.AppendEntries(r, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Millisecond)
		}
		a.disk.holds(20)
		for range 100 {
			announce(8)
		}
		if said.Load() != 1 {
			t.Errorf("%d times within half a second", said.Load())
		}
		announce(9)
		if said.Load() != 2 {
			t.Error("news was not told")
		}
		time.Sleep(announceEvery)
		announce(9)
		if said.Load() != 3 {
			t.Error("it was not said again after a while")
		}
	})
}

// A sender with nothing to announce is held, and goes on the moment that there is an entry.
func TestAnIdlePipelineSleeps(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.raft(agree)
		r := a.request(0)
		r.LeaderCommitIndex = r.PrevLogEntry
		a.disk.holds(r.PrevLogEntry)
		a.NoteStored(r.PrevLogEntry)
		p := a.pipe()
		defer p.Close()
		time.AfterFunc(announceEvery/2, func() { a.NoteStored(r.PrevLogEntry + 1) })
		for i, want := range []time.Duration{0, announceEvery / 2, 0} {
			began, own := time.Now(), *r // the pipeline keeps each request
			if _, err := p.AppendEntries(&own, new(raft.AppendEntriesResponse)); err != nil ||
				time.Since(began) != want {
				t.Errorf("announcement %d was held for %v, want %v; %v", i, time.Since(began), want, err)
			}
		}
	})
}

// A reader on a follower should not wait for raft's timer, and a busy cluster should not pay for that.
func TestACommitAfterAPauseIsAnnouncedAtOnce(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		var committed, told atomic.Uint64
		a.restart(func(o *Options) { o.Committed = committed.Load })
		a.disk.holds(20)
		b.disk.holds(20)
		b.raft(func(rpc raft.RPC) {
			told.Store(max(told.Load(), rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex))
			agree(rpc)
		})
		p := a.pipe()
		defer p.Close()
		var sender sync.Mutex // raft has one goroutine for a pipeline
		send := func(index uint64) (ended func() bool) {
			a.NoteStored(index)
			request := a.numbered(index)
			request.LeaderCommitIndex = committed.Load()
			ended = later(func() {
				sender.Lock()
				defer sender.Unlock()
				_, _ = p.AppendEntries(request, new(raft.AppendEntriesResponse))
			})
			ended()
			return ended
		}
		commit := func(index, want uint64, why string) {
			t.Helper()
			time.Sleep(2 * travel)
			committed.Store(index)
			a.NoteCommitted()
			time.Sleep(quietPause + 2*travel)
			for len(p.Consumer()) > 0 {
				<-p.Consumer()
			}
			if told.Load() != want {
				t.Errorf("%s: the follower knows of commit %d, want %d", why, told.Load(), want)
			}
		}
		committed.Store(10)
		send(11)
		commit(10, 10, "not yet committed")
		commit(11, 11, "after a pause")

		first := send(12)
		a.NoteStored(13)
		if !first() || !send(13)() {
			t.Error("the sender is held although entries follow each other")
		}
		commit(13, 11, "in quick succession")

		send(14)
		time.Sleep(quietPause)
		if !send(15)() {
			t.Error("the sender is held, so raft's timer cannot tell of the commit of the entry before")
		}
		commit(15, 13, "behind an entry that was not committed")

		send(16)
		a.match.observe(3)
		commit(16, 15, "committed by another leader")
	})
}

// Without readers a follower is told of commits once in CommitDelay, and with the first reader at once again.
func TestAFollowerWithoutReadersIsToldLessOften(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		const delay = 30 * travel
		a, b := nodes[0], nodes[1]
		var committed, told, changes atomic.Uint64
		var readers atomic.Bool
		a.restart(func(o *Options) { o.Committed, o.CommitDelay = committed.Load, delay })
		b.restart(func(o *Options) { o.ReadersWait = readers.Load })
		a.disk.holds(1000)
		b.disk.holds(1000)
		b.raft(func(rpc raft.RPC) {
			if commit := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex; told.Swap(commit) != commit {
				changes.Add(1)
			}
			agree(rpc)
		})
		p := a.pipe()
		defer p.Close()
		var sender sync.Mutex // raft has one goroutine for a pipeline
		write := func() {
			index := committed.Load() + 1
			a.NoteStored(index)
			synctest.Wait()
			request := a.numbered(index)
			request.LeaderCommitIndex = index - 1
			go func() {
				sender.Lock()
				defer sender.Unlock()
				a.send(p, request)
			}()
			time.Sleep(3 * travel)
			committed.Store(index)
			a.NoteCommitted()
			for answer(p) != nil {
			}
		}
		for range 100 {
			write()
		}
		if n := changes.Load(); n < 10 || n > 11 || told.Load() < 90 {
			t.Errorf("the follower was told %d times in ten delays, last of %d", n, told.Load())
		}

		time.Sleep(delay)
		write()
		time.Sleep(delay / 2)
		if told.Load() != 100 {
			t.Errorf("soon after a lone write the follower knows of %d", told.Load())
		}
		time.Sleep(delay / 2)
		if told.Load() != 101 {
			t.Errorf("a delay after a lone write the follower knows of %d", told.Load())
		}

		readers.Store(true)
		write()
		write()
		time.Sleep(2 * travel)
		if told.Load() != 103 {
			t.Errorf("with readers the follower knows of %d", told.Load())
		}
	})
}

package transport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// An announcer decides when a pipeline's follower learns of a commit. It runs on raft's replication goroutine.
//
// Each new commit index wakes the follower's state machine and its loops, and one that comes without entries costs a
// round trip as well. So the follower says in its answers whether readers wait there:
//
//	                 readers wait            none do
//	entries follow   with the next entries   with entries, once in CommitDelay
//	after a pause    announced at once       announced after CommitDelay
//
// Among entries in quick succession an announcement would only be in the way, and waiting for it would hold back the
// commit of an earlier entry. After the last of them, raft's timer announces.
//
// That timer fires every few milliseconds, whether there is news or not. What a follower knows already is not sent, and
// brings no answer; raft misses none, because it does not count them, and heartbeats keep the contact. When a follower
// knows everything, raft's goroutine is held until there is a new entry, so that its timer does not fire.
type announcer struct {
	p     *pipeline
	wake  chan struct{} // an entry was stored, or committed while awaitsCommit is set
	timer *time.Timer

	awaitsCommit atomic.Bool
	noReaders    atomic.Bool // by the follower's last answer

	lastSent   announcement
	lastSentAt time.Time
	commitAt   time.Time // when the commit index in it last changed
	entriesAt  time.Time // when entries were last sent
}

// announcement is what a request says besides its entries.
type announcement struct{ term, previous, commit uint64 }

// sendEntries sends a request with entries and, after a pause, announces their commit.
func (a *announcer) sendEntries(call appendCall) error {
	t, args := a.p.t, call.request
	if err := a.p.encode(args); err != nil {
		return err
	}
	commit, pause := t.commitToSend(args), quietPause
	earlierCommitted, noReaders := commit == args.PrevLogEntry, a.noReaders.Load()
	if noReaders {
		pause = t.o.CommitDelay
		if call.start.Sub(a.commitAt) < t.o.CommitDelay {
			commit = min(commit, a.lastSent.commit)
		}
	}
	afterPause := earlierCommitted && call.start.Sub(a.entriesAt) >= pause
	a.entriesAt = call.start
	if err := a.send(call, args, commit); err != nil || !afterPause {
		return err
	}
	last := args.Entries[len(args.Entries)-1]
	if last.Type != raft.LogCommand || t.o.Committed == nil { // NoteCommitted does not hear of raft's own entries
		return nil
	}
	if noReaders {
		a.waitWhileLast(last.Index, call.start.Add(t.o.CommitDelay))
	}
	// Once there is a later term, what is committed at that index may be another entry.
	if !a.awaitCommit(last.Index) || t.match.Term() != args.Term || last.Index != t.stored.Load() {
		return nil
	}
	// If this fails, raft learns of it by its next request.
	_ = a.announce(appendCall{start: time.Now(), term: args.Term}, &raft.AppendEntriesRequest{
		RPCHeader: args.RPCHeader, Term: args.Term,
		PrevLogEntry: last.Index, PrevLogTerm: last.Term, LeaderCommitIndex: last.Index,
	})
	a.waitIfCaughtUp()
	return nil
}

// announce sends a request without entries, unless the follower knows what it says.
func (a *announcer) announce(call appendCall, args *raft.AppendEntriesRequest) error {
	commit := a.p.t.commitToSend(args)
	known := announcement{args.Term, args.PrevLogEntry, commit} == a.lastSent
	if known && call.start.Sub(a.lastSentAt) < announceEvery {
		a.waitIfCaughtUp()
		return nil
	}
	if err := a.p.encode(args); err != nil {
		return err
	}
	return a.send(call, args, commit)
}

func (a *announcer) send(call appendCall, args *raft.AppendEntriesRequest, commit uint64) error {
	if commit != a.lastSent.commit {
		a.commitAt = call.start
	}
	a.lastSent, a.lastSentAt = announcement{args.Term, args.PrevLogEntry, commit}, call.start
	return a.p.send(call, commit)
}

// awaitCommit reports whether index was committed before a new entry came.
func (a *announcer) awaitCommit(index uint64) bool {
	a.awaitsCommit.Store(true)
	defer a.awaitsCommit.Store(false)
	for a.p.t.committed() < index {
		if index != a.p.t.stored.Load() || !a.wait(a.lastSentAt.Add(announceEvery)) {
			return false
		}
	}
	return true
}

// waitIfCaughtUp waits for the next entry, if the follower knows that the whole log is committed.
func (a *announcer) waitIfCaughtUp() {
	if a.lastSent.commit != 0 {
		a.waitWhileLast(a.lastSent.commit, a.lastSentAt.Add(announceEvery))
	}
}

// waitWhileLast waits as long as the log ends at index, but not beyond a time.
func (a *announcer) waitWhileLast(index uint64, until time.Time) {
	for index == a.p.t.stored.Load() {
		if !a.wait(until) {
			return
		}
	}
}

// wait reports whether the sender was woken before a time, and before the pipeline broke.
func (a *announcer) wait(until time.Time) bool {
	a.timer.Reset(time.Until(until))
	defer a.timer.Stop()
	select {
	case <-a.wake:
		return true
	case <-a.p.broken:
	case <-a.timer.C:
	}
	return false
}

// NoteStored notes that the log ends at last now. It must be called before raft hears of the entries.
func (t *Transport) NoteStored(last uint64) {
	t.stored.Store(last)
	t.wakeAnnouncers(true)
}

// NoteCommitted notes that Options.Committed has grown.
func (t *Transport) NoteCommitted() { t.wakeAnnouncers(false) }

func (t *Transport) wakeAnnouncers(all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.pipes {
		if !all && !p.announcer.awaitsCommit.Load() {
			continue
		}
		select {
		case p.announcer.wake <- struct{}{}:
		default:
		}
	}
}

func (t *Transport) committed() uint64 {
	if t.o.Committed == nil {
		return 0
	}
	return t.o.Committed()
}

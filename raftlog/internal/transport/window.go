package transport

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A window limits the requests of a pipeline that are under way.
//
// A near follower needs one for each entry that the leader may have in flight. But a request has at most
// EntriesPerMessageMax, so that many in a round trip starve a distant follower. Its window grows while the answers come
// about as fast as ever, and shrinks once they show that requests queue up on the line or for the disk. Beyond the
// first few, it is also limited by bytes.
type window struct {
	least int           // of limit
	freed chan struct{} // wakes the sender

	mu       sync.Mutex
	limit    int
	requests int
	bytes    int
	fastest  time.Duration // of all round trips with entries
}

func newWindow(least int) *window {
	return &window{least: least, limit: least, freed: make(chan struct{}, 1)}
}

// windowBytes is what a message with so many entries counts for. An announcement counts for nothing.
func windowBytes(message []byte, entries int) int {
	if entries == 0 {
		return 0
	}
	return len(message) + entries*entryOverheadBytes
}

// enter waits until a request of that size may be sent. It returns false if broken is closed first.
func (w *window) enter(bytes int, broken <-chan struct{}) bool {
	for !w.tryEnter(bytes) {
		select {
		case <-w.freed:
		case <-broken:
			return false
		}
	}
	return true
}

func (w *window) tryEnter(bytes int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.requests >= w.limit || (w.requests >= inFlightDefault && w.bytes+bytes > windowBytesMax) {
		return false
	}
	w.requests++
	w.bytes += bytes
	return true
}

// leave takes the answer to a request.
func (w *window) leave(bytes int, took time.Duration) {
	w.mu.Lock()
	if bytes > 0 { // an announcement does not wait for the disk, so its time does not compare
		w.adapt(took)
	}
	w.requests--
	w.bytes -= bytes
	w.mu.Unlock()
	select {
	case w.freed <- struct{}{}:
	default:
	}
}

// adapt doubles a window that is in use within one round trip, or takes it back to its least.
func (w *window) adapt(took time.Duration) {
	if w.fastest == 0 || took < w.fastest {
		w.fastest = max(took, 1)
	}
	switch {
	case w.fastest < distantRoundTrip || took >= 2*w.fastest:
		w.limit = max(w.limit-1, w.least)
	case 2*w.requests >= w.limit:
		w.limit = min(w.limit+1, windowRequestsMax)
	}
}

// ErrUsePipeline is no failure. Raft begins a pipeline only once a follower has caught up by single calls, which takes
// a distant one a round trip for each request. But it also does so after an error that follows a success.
var ErrUsePipeline = errors.New("raftlog: the follower catches up through a pipeline")

// logPosition is the end of what a leader has sent in a term.
type logPosition struct{ term, index uint64 }

// singleCalls are those that a follower has accepted in a row, each continuing the one before.
type singleCalls struct {
	end     logPosition
	count   int
	fastest time.Duration
}

// noteAccepted notes how long a follower has taken to accept a single call with entries.
func (t *Transport) noteAccepted(id raft.ServerID, args *raft.AppendEntriesRequest, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	calls := t.accepted[id]
	if calls.end != (logPosition{args.Term, args.PrevLogEntry}) {
		calls = singleCalls{fastest: took}
	}
	end := logPosition{args.Term, lastIndex(args.Entries)}
	t.accepted[id] = singleCalls{end, calls.count + 1, min(calls.fastest, took)}
}

// needsPipeline reports, once, that args continues calls that were all slow, and that more entries follow. One slow
// call proves nothing, and a near follower would lose by it: without new entries, raft is slow to fill a pipeline.
func (t *Transport) needsPipeline(id raft.ServerID, args *raft.AppendEntriesRequest) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	calls := t.accepted[id]
	distant := calls.count > 1 && calls.fastest >= max(distantRoundTrip, 2*t.o.IdleInterval)
	if !distant || calls.end != (logPosition{args.Term, args.PrevLogEntry}) ||
		len(args.Entries) < EntriesPerMessageMax {
		return false
	}
	delete(t.accepted, id)
	return true
}

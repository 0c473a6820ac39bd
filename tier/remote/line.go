package remote

import (
	"container/list"
	"context"
	"strings"
	"time"
)

// All downloads share one network line. If too many were under way, each would be slow, and the one that a reader waits
// for no faster than a guess. So only about a second's worth of bytes is, and the others wait in a queue.
// A topic that has no request under way passes it, so that another topic's slow or hanging ones do not hold it up.

const (
	// requestsMax at a time let a replay of small row groups keep up, at some dozen milliseconds each.
	requestsMax = 64

	// The window is what may be under way: windowBytesMin, and as much as has arrived in the last lineTime.
	windowBytesMin = 4 << 20
	lineTime       = time.Second
)

// download is a range of a file, or with a negative off its last n bytes.
type download struct {
	path   string
	off, n int64
	done   func(answer) // is called without a lock, and must not block

	instead func(context.Context) answer // another request that takes its turn in the same way

	begun   chan struct{} // closed when it leaves the queue
	in      *list.List
	element *list.Element
}

func (d *download) topic() string {
	topic, _, _ := strings.Cut(d.path, "/")
	return topic
}

// edge is where a download begins or ends.
type edge struct {
	path string
	off  int64
}

// line decides which downloads go next. The store's lock guards it.
type line struct {
	windowBytesMax int64 // because footers have no room in the cache while they come

	wanted, guessed list.List // the queue
	starts, ends    map[edge]*download
	queuedBytes     int64

	requests  int            // under way
	byTopic   map[string]int // of those
	owedBytes int64          // of those, that have yet to arrive

	periodBegan              time.Time
	periodBytes, bytesBefore int64 // that have arrived in this lineTime, and in the last

	behindSince time.Time // zero unless there is more to download than the line brings in lineTime
	behindFor   time.Duration
}

func (l *line) init(windowBytesMax int) {
	l.windowBytesMax, l.byTopic = int64(windowBytesMax), map[string]int{}
	l.starts, l.ends = map[edge]*download{}, map[edge]*download{}
}

// recentBytes is what the line has brought in lineTime.
func (l *line) recentBytes() int64 {
	switch age := time.Since(l.periodBegan); {
	case age >= 2*lineTime:
		l.periodBegan = time.Now()
		l.periodBytes, l.bytesBefore = 0, 0
	case age >= lineTime:
		l.periodBegan = l.periodBegan.Add(lineTime)
		l.periodBytes, l.bytesBefore = 0, l.periodBytes
	}
	return max(l.periodBytes, l.bytesBefore)
}

func (l *line) arrived(bytes int64) {
	l.recentBytes()
	l.periodBytes += bytes
}

func (l *line) window() int64 { return min(windowBytesMin+l.recentBytes(), l.windowBytesMax) }

// full reports that the line has enough to do.
func (l *line) full() bool { return l.owedBytes+l.queuedBytes >= l.window() }

func (l *line) push(d *download, to *list.List) {
	d.in, d.element = to, to.PushBack(d)
	l.queuedBytes += d.n
	if d.off >= 0 {
		l.starts[edge{d.path, d.off}], l.ends[edge{d.path, d.off + d.n}] = d, d
	}
}

func (l *line) remove(d *download) {
	d.in.Remove(d.element)
	d.in, d.element = nil, nil
	l.queuedBytes -= d.n
	delete(l.starts, edge{d.path, d.off})
	delete(l.ends, edge{d.path, d.off + d.n})
}

// first returns the download whose turn is next, or nil.
func (l *line) first() *download {
	for _, queue := range []*list.List{&l.wanted, &l.guessed} {
		if e := queue.Front(); e != nil {
			return e.Value.(*download)
		}
	}
	return nil
}

// take removes a download from the queue, with those that adjoin it in its file, as far as they are worth one request.
// A file of many partitions has a small row group of each.
func (l *line) take(d *download) (batch []*download, bytes int64) {
	for d.off >= 0 {
		before := l.ends[edge{d.path, d.off}]
		bytes += d.n
		if before == nil || bytes+before.n > batchBytes {
			break
		}
		d = before
	}
	for bytes = 0; d != nil && (batch == nil || bytes+d.n <= batchBytes); {
		l.remove(d)
		close(d.begun)
		batch, bytes = append(batch, d), bytes+d.n
		if d.off < 0 {
			break
		}
		d = l.starts[edge{d.path, d.off + d.n}]
	}
	return batch, bytes
}

// checkBehind is called when the amounts have changed.
func (l *line) checkBehind() {
	switch behind := l.owedBytes+l.queuedBytes > l.recentBytes(); {
	case behind && l.behindSince.IsZero():
		l.behindSince = time.Now()
	case !behind && !l.behindSince.IsZero():
		l.behindFor += time.Since(l.behindSince)
		l.behindSince = time.Time{}
	}
}

// now is the cache's time, which stands still while the line is behind. What a reader leaves unused while it waits for
// its other row groups is not abandoned, however slow the line is.
func (l *line) now() time.Time {
	if l.behindSince.IsZero() {
		return time.Now().Add(-l.behindFor)
	}
	return l.behindSince.Add(-l.behindFor)
}

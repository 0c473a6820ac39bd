package warn

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	topicsMax   = 256             // that are watched at a time
	refusalsMin = 3               // so that two slips by hand are not reported
	quietAfter  = 2 * time.Minute // without a refusal; shippers wait up to a minute between their attempts
)

// Topics finds the topics whose writes have been mostly refused for a minute. It watches a topic from its first refusal
// on, and has no timer. Times are those of any steady clock. The zero value is ready, and any goroutine may use it.
type Topics struct {
	watched atomic.Pointer[map[string]*topic] // nil if empty; replaced under mu, so that Count takes no lock
	mu      sync.Mutex                        // guards the topics' other fields
}

// topic has the counts of two periods. A period begins with a refusal, and ends with the first that is a minute later.
type topic struct {
	writes  atomic.Int64 // of the current period, with the refused ones
	refused int64
	began   time.Duration

	previous tally
	refusals int // since it has been watched
	lastAt   time.Duration
	reason   string
	exists   bool
}

type tally struct {
	writes, refused int64
	began           time.Duration
}

func (t tally) mostlyRefused() bool { return 2*t.refused > t.writes }

// total covers both periods. Writes that were under way when a period began are missing from its count.
func (t *topic) total() tally {
	writes := max(t.writes.Load(), t.refused)
	return tally{t.previous.writes + writes, t.previous.refused + t.refused, t.previous.began}
}

func (t *topic) isQuiet(now time.Duration) bool { return now-t.lastAt >= quietAfter }

// Count notes a write before its outcome is known. It does not allocate.
func Count[Name string | []byte](ts *Topics, name Name) {
	if watched := ts.watched.Load(); watched != nil {
		if t := (*watched)[string(name)]; t != nil {
			t.writes.Add(1)
		}
	}
}

// Refuse notes that a write which Count was told of has been refused. exists says whether the topic does.
func (ts *Topics) Refuse(name string, exists bool, reason string, now time.Duration) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.all()[name]
	switch {
	case t == nil || t.isQuiet(now):
		if t = ts.watch(name, exists, now); t == nil {
			return
		}
	case now-t.began >= period: // this write moves on to the new period
		t.previous = tally{max(t.writes.Swap(1)-1, t.refused), t.refused, t.began}
		t.refused, t.began = 0, now
	}
	t.refused++
	t.refusals++
	t.lastAt, t.exists = now, exists
	t.reason = strings.Clone(strings.ToValidUTF8(reason[:min(len(reason), reasonBytesMax)], ""))
}

func (ts *Topics) all() map[string]*topic {
	if watched := ts.watched.Load(); watched != nil {
		return *watched
	}
	return nil
}

// watch begins to count a topic's writes, with the one that is being refused. It returns nil if there is no room.
func (ts *Topics) watch(name string, exists bool, now time.Duration) *topic {
	replaced := name
	if all := ts.all(); all[name] == nil && len(all) == topicsMax {
		if replaced = ts.dispensable(exists, now); replaced == "" {
			return nil
		}
	}
	t, next := &topic{began: now}, map[string]*topic{}
	t.writes.Store(1)
	maps.Copy(next, ts.all())
	delete(next, replaced)
	next[strings.Clone(name)] = t
	ts.watched.Store(&next)
	return t
}

// dispensable returns a topic that may give way to another, or "". Names that a client makes up displace no topic that
// is in trouble.
func (ts *Topics) dispensable(forExisting bool, now time.Duration) string {
	for name, t := range ts.all() {
		if t.isQuiet(now) || !t.total().mostlyRefused() || (forExisting && !t.exists) {
			return name
		}
	}
	return ""
}

// RefusedTopic is a topic whose writes are mostly refused.
type RefusedTopic struct {
	Name            string
	Writes, Refused int64
	Covers          time.Duration // the time until now in which they were counted
	Reason          string        // of the last refusal
}

// MostlyRefused lists those topics by name, and stops watching the ones that have been quiet.
func (ts *Topics) MostlyRefused(now time.Duration) (found []RefusedTopic) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	next := maps.Clone(ts.all())
	maps.DeleteFunc(next, func(_ string, t *topic) bool { return t.isQuiet(now) })
	if len(next) == 0 {
		ts.watched.Store(nil)
	} else {
		ts.watched.Store(&next)
	}
	for name, t := range next {
		if all := t.total(); t.previous.mostlyRefused() && all.mostlyRefused() && t.refusals >= refusalsMin {
			found = append(found, RefusedTopic{name, all.writes, all.refused, now - all.began, t.reason})
		}
	}
	slices.SortFunc(found, func(a, b RefusedTopic) int { return cmp.Compare(a.Name, b.Name) })
	return found
}

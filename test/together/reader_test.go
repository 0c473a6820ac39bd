package together

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
)

// retryPause is how long a reader waits before it begins again.
const retryPause = 50 * time.Millisecond

// followed are the first writer's topics that have readers. One has deletions, one retention, and one compaction too.
var followed = []string{"keep", "brief", "table"}

// abilities say what the model may demand of a reader.
type abilities int

const (
	toldOfLosses   abilities = 1 << iota // otherwise it may skip what the floor has passed
	toldOfRestores                       // if one takes back a message behind which it asks to go on
	toldExactly                          // where the log went back to; a Kafka client may choose the offset itself
	keepsPosition                        // in every partition; a member has one only while it is busy with a message
	watchesKeys
)

// reader stays up for a whole trial. Its goroutine notes what it gets, and the test's goroutine judges that.
type reader struct {
	*report
	name      string
	abilities abilities
	topics    []string // by their names in the model
	account   account

	mu      sync.Mutex
	inbox   []arrival
	keys    map[string]string // a watcher's state
	held    chan struct{}     // closed when it may go on; nil unless it is held
	waiting bool              // for that
}

// arrival is a message or a notice. Programs print it as a line of JSON.
type arrival struct {
	Topic             string
	Partition, Offset int
	Value             string

	Reason string // of an event
	Resets []reset
	Error  string
}

type reset struct {
	Topic, Reason       string
	Partition, From, To int
}

func (r *reader) can(a abilities) bool { return r.abilities&a != 0 }

func (r *reader) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *reader) note(a arrival) {
	switch {
	case r.ctx.Err() != nil:
		return
	case strings.Contains(a.Error, "(400 "): // Beginning again would hide that it never commits.
		r.failf("%s has sent what the server does not understand: %s", r.name, a.Error)
		return
	case a.Error != "": // It goes on, and has to get everything all the same.
		r.event("%s fails: %.200s", r.name, a.Error)
		r.counts.add("errors of "+r.name, 1)
		return
	case a.Reason != "" || a.Resets != nil:
		r.event("%s is told: %s %+v", r.name, a.Reason, a.Resets)
	case a.Value == "": // A tombstone has no content by which to tell it from another, and need not be kept.
		return
	}
	r.locked(func() { r.inbox = append(r.inbox, a) })
}

// handle notes an arrival, and is busy with a message for as long as the reader is held.
func (r *reader) handle(a arrival) {
	r.note(a)
	if a.Value != "" {
		r.waitIfHeld(func() {})
	}
}

func (r *reader) takeInbox() (all []arrival) {
	r.locked(func() { all, r.inbox = r.inbox, nil })
	return all
}

// hold takes effect after the reader's next message.
func (r *reader) hold() {
	r.locked(func() {
		if r.held == nil {
			r.event("%s is held", r.name)
			r.held = make(chan struct{})
		}
	})
}

func (r *reader) release() {
	r.locked(func() {
		if r.held != nil {
			close(r.held)
		}
		r.held, r.waiting = nil, false
	})
}

// waitIfHeld calls leave before it waits, and reports whether it has.
func (r *reader) waitIfHeld(leave func()) bool {
	var held chan struct{}
	r.locked(func() { held, r.waiting = r.held, r.held != nil })
	if held == nil {
		return false
	}
	leave()
	select {
	case <-held:
	case <-r.ctx.Done():
	}
	return true
}

func (r *reader) isWaiting() (waiting bool) {
	r.locked(func() { waiting = r.waiting })
	return waiting
}

// again waits a little, and returns false if the trial is over.
func (r *reader) again() bool {
	select {
	case <-r.ctx.Done():
		return false
	case <-time.After(retryPause):
		return true
	}
}

// change applies an event of a watch.
func (r *reader) change(kind, key string, value []byte) {
	r.locked(func() {
		switch kind {
		case "put":
			r.keys[key] = string(value)
		case "delete", "expire":
			delete(r.keys, key)
		case "reset":
			clear(r.keys)
		}
	})
}

// compareKeys returns a difference between a watcher's state and the model's.
func (r *reader) compareKeys(m *model) error {
	var keys map[string]string
	r.locked(func() { keys = maps.Clone(r.keys) })
	for key, want := range m.values {
		if keys[key] != want.value() {
			return fmt.Errorf("its key %s is %.20q, want the value %s", key, keys[key], want.mark())
		}
		delete(keys, key)
	}
	for key, value := range keys {
		return fmt.Errorf("it has the key %s, with %.20q, and the store does not", key, value)
	}
	return nil
}

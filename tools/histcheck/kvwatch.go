package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

// kvEvent is one change as a watcher received it.
type kvEvent struct {
	id    int64
	name  string
	key   string
	cas   uint64
	value uint64 // names the value of a put
}

var errReset = errors.New("the history was compacted")

// kvWatcher reads the namespace's changes as events from one node until that node fails or is stopped, and then resumes
// on another after its last event. At the end, what each watcher saw must match every node's log: every change, once,
// in order. One that falls behind what the nodes have reclaimed ends there.
type kvWatcher struct {
	*world
	dial   func(string) (*testkit.Client, error)
	random *rand.Rand
	events []kvEvent
	resume string       // id of the last event
	last   atomic.Int64 // its number, -1: before all; others wait for it
	reset  atomic.Bool  // it has fallen behind
	broken int          // streams that ended
}

func (w *kvWatcher) run(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		default:
		}
		err := w.follow(w.addresses[w.random.IntN(len(w.addresses))], done, -1)
		if errors.Is(err, errReset) {
			w.reset.Store(true)
			return
		}
		w.broken++
		time.Sleep(pauseRefused)
	}
}

// follow reads events until the stream breaks, done is closed, or the event until was seen. Silence is a fault of the
// stream.
func (w *kvWatcher) follow(address string, done <-chan struct{}, until int64) error {
	c, err := w.dial(address)
	if err != nil {
		return err
	}
	defer c.Close()
	c.Timeout = requestWait
	c.Header += "Last-Event-ID: " + w.resume + "\r\n"
	if err := c.Send(c.AppendRequest(nil, "GET", "/kv/"+group+"?watch=1", nil)); err != nil {
		return err
	}
	if err := c.Conn.SetReadDeadline(time.Now().Add(requestWait)); err != nil {
		return err
	}
	r := bufio.NewReader(c.Conn)
	answer, err := http.ReadResponse(r, nil)
	if err != nil {
		return err
	}
	if answer.StatusCode != 200 {
		return fmt.Errorf("status %d", answer.StatusCode)
	}
	body := bufio.NewReader(answer.Body)
	for w.last.Load() < until || until < 0 {
		select {
		case <-done:
			return nil
		default:
		}
		if err := c.Conn.SetReadDeadline(time.Now().Add(requestWait)); err != nil {
			return err
		}
		if err := w.event(body); err != nil {
			return err
		}
	}
	return nil
}

// event reads one event, or a comment.
func (w *kvWatcher) event(r *bufio.Reader) error {
	e, id := kvEvent{id: -1}, w.resume
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return err
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch name {
		case "id":
			if e.id, err = changeNumber(value); err != nil {
				return err
			}
			id = value
		case "event":
			e.name = value
		case "data":
			if err := w.data(&e, value); err != nil {
				return err
			}
		case "":
			w.resume = id
			return w.take(e)
		}
	}
}

// changeNumber drops the history from an event's id.
func changeNumber(id string) (int64, error) {
	number, _, _ := strings.Cut(id, ".")
	return strconv.ParseInt(number, 10, 64)
}

func (w *kvWatcher) data(e *kvEvent, text string) error {
	var d struct {
		Key   string `json:"key"`
		CAS   uint64 `json:"cas"`
		Value []byte `json:"value"`
	}
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return err
	}
	e.key, e.cas = d.Key, d.CAS
	if e.name == "put" {
		id, err := parseValue(w.seed, d.Value)
		if err != nil {
			w.faults.Addf("event %d: %v", e.id, err)
		}
		e.value = id
	}
	return nil
}

func (w *kvWatcher) take(e kvEvent) error {
	switch {
	case e.name == "reset":
		return errReset
	case e.name == "error":
		return errors.New("the stream ends with an error")
	case e.name == "":
		return nil // a comment
	case e.id <= w.last.Load():
		w.faults.Addf("a watcher is told of %d behind %d", e.id, w.last.Load())
	}
	w.last.Store(e.id)
	w.events = append(w.events, e)
	return nil
}

// newKVWatcher begins before everything.
func newKVWatcher(w *world, dial func(string) (*testkit.Client, error), random *rand.Rand) *kvWatcher {
	k := &kvWatcher{world: w, dial: dial, random: random, resume: "-1"}
	k.last.Store(-1)
	return k
}

// lastChange is the number of the last change that the leader knows of.
func (r *trial) lastChange() (last int64, err error) {
	c := newCaller(r.network.dial, r.faults)
	defer c.close()
	var list struct {
		Last string `json:"last_event_id"`
	}
	if !testkit.Within(recoveryWait, func() bool {
		answer, out := c.ask(r.cluster.nodes[0].Addr(), "GET", "/kv/"+group+"?consistency=leader", nil)
		return out == outcomeOK && json.Unmarshal(answer.Body, &list) == nil
	}) {
		return 0, errors.New("the keys are not listed")
	}
	last, err = changeNumber(list.Last)
	if err != nil || last < 0 {
		return 0, fmt.Errorf("last_event_id %q: %w", list.Last, err)
	}
	return last, nil
}

// finalChanges are the namespace's changes up to last: what the watchers saw, and what every node's log still has from
// its beginning on. They must be the same. Nil if there is nobody who knows.
func (r *trial) finalChanges(last int64) (all []kvEvent, err error) {
	if i := slices.IndexFunc(r.watching, func(w *kvWatcher) bool { return w.last.Load() >= last }); i >= 0 {
		all = r.watching[i].until(last)
	}
	compacted := 0
	for _, n := range r.cluster.nodes {
		w := newKVWatcher(r.world, r.network.dial, nil)
		if !testkit.Within(recoveryWait, func() bool {
			err = w.follow(n.Addr(), nil, last)
			return err == nil || errors.Is(err, errReset)
		}) {
			return nil, fmt.Errorf("changes of %s, of which %d of %d came: %w", n.Addr(), w.last.Load(), last, err)
		}
		if err != nil {
			compacted++
			continue
		}
		if all == nil {
			all = w.until(last)
		}
		if changes := w.until(last); !slices.Equal(all, changes) {
			r.faults.Addf("%s has %d changes, there are %d others", n.Addr(), len(changes), len(all))
		}
	}
	if compacted > 0 {
		fmt.Fprintf(r.out, "%d nodes have given early changes of keys back\n", compacted)
	}
	return all, nil
}

// until is what the watcher saw up to a number.
func (w *kvWatcher) until(last int64) []kvEvent {
	n, _ := slices.BinarySearchFunc(w.events, last+1, func(e kvEvent, id int64) int { return cmp.Compare(e.id, id) })
	return w.events[:n:n]
}

// audit holds what watchers saw against what there was.
func (w *kvWatcher) audit(f *audit.Faults, all []kvEvent) {
	want := all
	for len(want) > 0 && want[len(want)-1].id > w.last.Load() {
		want = want[:len(want)-1]
	}
	if len(all) > 0 && w.last.Load() > all[len(all)-1].id {
		w = &kvWatcher{events: w.until(all[len(all)-1].id)}
		w.last.Store(all[len(all)-1].id)
	}
	if !slices.Equal(w.events, want) {
		at := 0
		for at < min(len(want), len(w.events)) && want[at] == w.events[at] {
			at++
		}
		f.Addf("a watcher saw %d changes up to %d, there are %d; they differ from number %d on",
			len(w.events), w.last.Load(), len(want), at)
	}
}

// auditAckedKV holds the changes that were acknowledged against those that there are.
func auditAckedKV(f *audit.Faults, ops []kvOp, all []kvEvent) {
	cas := make(map[uint64]uint64)
	versions := make(map[string]uint64)
	for _, e := range all {
		if e.name == "put" {
			if cas[e.value] != 0 {
				f.Addf("%s: the value %d was put twice", e.key, e.value)
			}
			cas[e.value] = e.cas
		}
		if e.cas != versions[e.key]+1 {
			f.Addf("%s: cas %d behind %d", e.key, e.cas, versions[e.key])
		}
		versions[e.key] = e.cas
	}
	for _, o := range ops {
		if o.kind > kvSwap || o.outcome == outcomeUnknown {
			continue
		}
		if got := cas[o.id]; o.outcome == outcomeOK && got != o.cas {
			f.Addf("key %d: LOST or changed: put %d had cas %d, now %d", o.key, o.id, o.cas, got)
		} else if o.outcome != outcomeOK && got != 0 {
			f.Addf("key %d: put %d was %s and is there", o.key, o.id, o.outcome)
		}
	}
}

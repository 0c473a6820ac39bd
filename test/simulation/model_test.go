//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ayder/client"
)

// policy is what a topic may delete by itself.
type policy int

const (
	keepsAll        policy = iota
	retention              // by bytes, by age, or what its queue group has finished
	compacted              // with tombstones that soon go
	oftenCompacted         // the same, but it is turned on and off
	keepsTombstones        // compacted, with tombstones that outlast every run
)

func (p policy) compacts() bool { return p >= compacted }

type topic struct {
	policy     policy
	partitions []partition
}

// state is all that one writer owns: as the model has it after some of its writes, or as a server has it.
type state struct {
	topics    map[string]*topic
	values    map[string]*message
	committed int // its consumer group's offset
	acked     int // jobs

	// Only the model has these.
	finished  map[int]bool // jobs, by offset
	discarded []*message   // former values, and the messages of deleted topics
}

func newState() *state {
	return &state{topics: map[string]*topic{}, values: map[string]*message{}, finished: map[int]bool{}}
}

func (s *state) partition(topic string, i int) *partition { return &s.topics[topic].partitions[i] }

func (s *state) deleteValue(key string) {
	if old, there := s.values[key]; there {
		s.discarded = append(s.discarded, old)
	}
	delete(s.values, key)
}

func (s *state) deleteTopic(name string) {
	for _, p := range s.topics[name].partitions {
		s.discarded = append(s.discarded, p.messages...)
	}
	delete(s.topics, name)
}

// newest finds the offset of each key's last message.
func (p *partition) newest(from int) map[string]int {
	offsets := map[string]int{}
	for at := from; at < len(p.messages); at++ {
		offsets[p.messages[at].key] = at
	}
	return offsets
}

// dead returns what is certainly deleted.
func (s *state) dead() []*message {
	dead := slices.Clone(s.discarded)
	for _, t := range s.topics {
		for _, p := range t.partitions {
			newest := p.newest(0)
			for at, m := range p.messages {
				if at < p.floor || (t.policy == compacted && newest[m.key] != at) {
					dead = append(dead, m)
				}
			}
		}
	}
	return dead
}

// read returns what a server has of a writer.
func (w *writer) read(v view) (*state, error) {
	s := newState()
	return s, firstError(
		func() error { return w.readTopics(v, s) },
		func() error { return w.readValues(v, s) },
		func() error { return w.readGroups(v, s) },
	)
}

func (w *writer) readTopics(v view, s *state) error {
	var list struct{ Topics []struct{ Topic string } }
	if err := v.get("/broker/topics", "limit=1000", &list); err != nil {
		return err
	}
	for _, t := range list.Topics {
		if name, own := strings.CutPrefix(t.Topic, w.named("")); own {
			partitions, err := v.topic(t.Topic)
			if err != nil {
				return err
			}
			s.topics[name] = &topic{partitions: partitions}
		}
	}
	return nil
}

func (w *writer) readValues(v view, s *state) error {
	var list struct{ Keys []struct{ Key string } }
	if err := v.get("/kv/"+w.named("kv"), "limit=1000", &list); err != nil {
		return err
	}
	for _, k := range list.Keys {
		var entry client.Entry
		if err := v.get("/kv/"+w.named("kv")+"/"+k.Key, "", &entry); err != nil {
			return err
		}
		s.values[k.Key] = v.identify(entry.Value)
	}
	return nil
}

func (w *writer) readGroups(v view, s *state) error {
	var group struct {
		Partitions []struct {
			Offset int `json:"committed_offset"`
		}
	}
	if err := v.get("/broker/groups/"+w.named(lossyGroup), "", &group); err != nil {
		return err
	}
	for _, p := range group.Partitions {
		s.committed = max(s.committed, p.Offset)
	}
	if s.topics["jobs"] == nil {
		return nil
	}
	var queue struct{ Totals struct{ Acked, Expired int } }
	err := v.get("/broker/queues/"+w.named("jobs")+"/q", "", &queue)
	if queue.Totals.Expired > 0 {
		return fmt.Errorf("%d jobs were deleted before they were finished", queue.Totals.Expired)
	}
	s.acked = queue.Totals.Acked
	return err
}

// match finds the number of writes after which the model is a server's state. It must include all up to an index.
func (w *writer) match(got *state, index uint64) (writes int, err error) {
	model := newState()
	writes, owed := -1, 0
	for owed < len(w.writes) && w.writes[owed].index > 0 && w.writes[owed].index <= index {
		owed++
	}
	for i := 0; i <= len(w.writes); i++ {
		if i >= owed {
			difference := w.compare(model, got)
			if difference == nil {
				writes = i
			} else if i == owed {
				err = fmt.Errorf("%s has no state after %d to %d writes; after the first: %w",
					w.name, owed, len(w.writes), difference)
			}
		}
		if i < len(w.writes) {
			w.writes[i].apply(model)
		}
	}
	if writes < 0 {
		return 0, err
	}
	return writes, nil
}

func (w *writer) compare(want, got *state) error {
	if got.committed != want.committed || got.acked != len(want.finished) {
		return fmt.Errorf("its group is at offset %d and %d jobs are done, want %d and %d",
			got.committed, got.acked, want.committed, len(want.finished))
	}
	if !maps.Equal(got.values, want.values) {
		return fmt.Errorf("its keys are %v, want %v", got.values, want.values)
	}
	for name, t := range got.topics {
		// An attempt to create a topic may arrive late, after the one that was answered and after the deletion.
		if want.topics[name] == nil && !(w.createdTwice[name] && len(t.partitions[0].messages) == 0) {
			return fmt.Errorf("the topic %s should not exist", name)
		}
	}
	for name, t := range want.topics {
		if got.topics[name] == nil || len(got.topics[name].partitions) != len(t.partitions) {
			return fmt.Errorf("the topic %s is lost, or has other partitions", name)
		}
		for i := range t.partitions {
			if err := w.comparePartition(t.policy, &t.partitions[i], got.partition(name, i)); err != nil {
				return fmt.Errorf("%s/%d: %w", name, i, err)
			}
		}
		if key := deletedKeyThatIsBack(t, got.topics[name]); name == "split" && key != "" && !w.repaired {
			return fmt.Errorf("the key %s of %s is back: a value is there, and no later tombstone", key, name)
		}
	}
	return nil
}

// deletedKeyThatIsBack looks at all partitions together, as a query does. The topic's floors must be 0.
func deletedKeyThatIsBack(want, got *topic) string {
	newest, newestThere := map[string]*message{}, map[string]*message{}
	note := func(in map[string]*message, m *message) {
		if in[m.key] == nil || in[m.key].id < m.id {
			in[m.key] = m
		}
	}
	for i, p := range want.partitions {
		for at, m := range p.messages {
			note(newest, m)
			if _, there := got.partitions[i].present[at]; there {
				note(newestThere, m)
			}
		}
	}
	for key, m := range newestThere {
		if newest[key].null && !m.null {
			return key
		}
	}
	return ""
}

func (w *writer) comparePartition(policy policy, want, got *partition) error {
	if len(got.messages) != len(want.messages) {
		return fmt.Errorf("it ends at offset %d, want %d", len(got.messages), len(want.messages))
	}
	if got.floor < want.floor || (got.floor > want.floor && policy != retention) {
		return fmt.Errorf("it begins at offset %d, want %d", got.floor, want.floor)
	}
	for at, m := range want.messages {
		key, there := got.present[at]
		switch {
		case at < got.floor && !m.mayBeGone(time.Now()):
			return fmt.Errorf("%v at offset %d is deleted before its time", m, at)
		case there && (key != m.key || (got.messages[at] != m) != m.null):
			return fmt.Errorf("offset %d has %v with the key %q, want %v", at, got.messages[at], key, m)
		case at >= got.floor && !there && !policy.compacts():
			return fmt.Errorf("%v at offset %d is lost", m, at)
		}
	}
	if policy.compacts() {
		return w.compareHoles(policy, want, got)
	}
	return nil
}

// compareHoles judges what is missing from a compacted partition.
func (w *writer) compareHoles(policy policy, want, got *partition) error {
	newestThere := map[string]int{}
	for at, key := range got.present {
		newestThere[key] = max(at, newestThere[key])
	}
	for key, at := range want.newest(want.floor) {
		switch older, some := newestThere[key]; {
		case some && older == at, want.messages[at].deleted:
		case !want.messages[at].null:
			return fmt.Errorf("offset %d is lost, the newest message of the key %s", at, key)
		case policy == keepsTombstones:
			return errors.New("a tombstone has expired before its time")
		case some && !want.messages[older].null && !w.repaired:
			return fmt.Errorf("the key %s is back: offset %d is there, and its tombstone at %d is not", key, older, at)
		}
	}
	return nil
}

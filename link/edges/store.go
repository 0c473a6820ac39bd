package edges

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/broker"
	"ayder/engine"
)

const silentMark = " silent"

// writer is how an edge is stored. Without a contact, it deletes.
func (k key) writer(c contact) engine.Writer {
	w := engine.Writer{Name: engine.EdgeWriter + k.direction + ":" + k.name}
	if c.ms != 0 {
		w.Position = strconv.FormatUint(c.ms, 10)
	}
	if c.silent {
		w.Position += silentMark
	}
	return w
}

func readWriter(topic uint32, w engine.Writer) (key, contact) {
	direction, name, _ := strings.Cut(strings.TrimPrefix(w.Name, engine.EdgeWriter), ":")
	number, silent := strings.CutSuffix(w.Position, silentMark)
	ms, _ := strconv.ParseUint(number, 10, 64) // only this package writes it
	return key{topic, direction, name}, contact{ms, silent}
}

// Load makes sure that List has the edges of earlier leaders.
func (tb *Table) Load(c *broker.Call) error {
	loaded := false
	tb.withTerm(c.Broker(), func(t *term, _ time.Duration) { loaded = t.loaded })
	if loaded {
		return nil
	}
	tb.storing.Lock()
	defer tb.storing.Unlock()
	_, err := tb.load(c)
	return err
}

// load returns the present term, which reads the log once. The caller holds storing.
func (tb *Table) load(c *broker.Call) (t *term, err error) {
	loaded := false
	tb.withTerm(c.Broker(), func(is *term, _ time.Duration) { t, loaded = is, is.loaded })
	if loaded {
		return t, nil
	}
	if err := c.Confirm(); err != nil { // an earlier leader's last entries may not have been applied
		return nil, err
	}
	found := map[*engine.Partition][]engine.Writer{}
	err = c.Visit(broker.Partitions(slices.Collect(c.Engine.AllTopics())...), func(p *engine.Partition) {
		if writers := p.EdgeWriters(); len(writers) > 0 {
			found[p] = writers
		}
	})
	if err != nil {
		return nil, err
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	for p, writers := range found {
		for _, w := range writers {
			k, stored := readWriter(p.Stream().Topic, w)
			e := cmp.Or(t.entries[k], &entry{lastMs: stored.ms})
			e.stored = stored
			e.partition = p.Stream().Partition
			t.entries[k] = e
		}
		tb.changed.Ring()
	}
	t.loaded = true
	return t, nil
}

// change is a contact on its way to the log.
type change struct {
	key
	contact
}

// store writes the edges whose state has changed, or whose stored contact is more than stale before their last.
func (tb *Table) store(c *broker.Call, stale time.Duration) error {
	tb.storing.Lock()
	defer tb.storing.Unlock()
	t, err := tb.load(c)
	if err != nil {
		return err
	}
	changes := map[*engine.Partition][]change{}
	tb.mu.Lock()
	_, now := tb.clock.Read()
	for k, e := range t.entries {
		p, is := partitionOf(c, k, e), contact{e.lastMs, t.state(e, now) == Silent}
		apart := max(is.ms, e.stored.ms) - min(is.ms, e.stored.ms) // the clock may have been set back
		switch {
		case p == nil:
			delete(t.entries, k)
		case is.silent != e.stored.silent || apart > uint64(stale.Milliseconds()):
			changes[p] = append(changes[p], change{k, is})
		}
	}
	tb.mu.Unlock()
	for p, all := range changes {
		for some := range slices.Chunk(all, perCommit) {
			if failed := tb.write(c, t, p, some); failed != nil {
				err = failed // other topics may still take theirs
				break
			}
		}
	}
	return err
}

// partitionOf returns nil if the edge's topic is gone.
func partitionOf(c *broker.Call, k key, e *entry) *engine.Partition {
	if in := c.Engine.TopicByID(k.topic); in != nil {
		return in.Partition(e.partition)
	}
	return nil
}

func (tb *Table) write(c *broker.Call, t *term, p *engine.Partition, changes []change) error {
	if t.change.Err() != nil {
		return broker.ErrNotLeader
	}
	var writers []engine.Writer
	for _, ch := range changes {
		writers = append(writers, ch.writer(ch.contact))
	}
	if err := c.SetWriters(p, writers); err != nil {
		return err
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	for _, ch := range changes {
		t.entries[ch.key].stored = ch.contact
		if ch.ms == 0 {
			delete(t.entries, ch.key)
		}
	}
	return nil
}

// Forget takes an edge off the list of a topic until it calls again, and reports whether it was there. The positions of
// its link stay.
func (tb *Table) Forget(c *broker.Call, in *engine.Topic, name string) (found bool, err error) {
	tb.storing.Lock()
	defer tb.storing.Unlock()
	t, err := tb.load(c)
	if err != nil {
		return false, err
	}
	for _, k := range []key{{in.ID(), Push, name}, {in.ID(), Pull, name}} {
		var p *engine.Partition
		tb.mu.Lock()
		if e := t.entries[k]; e != nil {
			p = partitionOf(c, k, e)
		}
		tb.mu.Unlock()
		if p != nil && err == nil {
			found, err = true, tb.write(c, t, p, []change{{key: k}})
		}
	}
	return found, err
}

package eval

import (
	"cmp"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query"
)

// tableLoader keeps a lookup's table equal to the newest messages of a topic.
type tableLoader struct {
	*query.LookupTable
	topic   *engine.Topic // nil: it has not begun
	extents []extent      // by partition

	aimedMs  uint64 // the log's time when the extents got their ends
	complete bool   // it has reached such ends before
	// Until this time, compaction removes no tombstone that it has yet to read, unless the topic's settings change.
	safeUntilMs uint64
}

// aim makes what the topic has now the goal of load, and drops the rows that retention or a purge has removed.
func (l *tableLoader) aim(env *Env, topic *engine.Topic) {
	if l.topic == nil || l.topic.ID() != topic.ID() {
		l.restart()
	}
	if l.topic != topic {
		l.topic, l.safeUntilMs = topic, 0
	}
	l.aimedMs = env.Now()
	for n := range topic.Partitions() {
		p := topic.Partition(n)
		if int(n) == len(l.extents) {
			l.extents = append(l.extents, extent{stream: p.Stream(), name: topic.Name()})
		}
		at, st := &l.extents[n], p.Stats()
		at.next, at.end = max(at.next, st.Floor), st.Next
		l.DropBefore(n, st.Floor)
	}
}

func (l *tableLoader) restart() {
	l.Clear()
	*l = tableLoader{LookupTable: l.LookupTable}
}

// load reads a page of messages into the table, and reports whether it had reached its goal before.
func (l *tableLoader) load(env *Env, reader Reader, page *scanPage) (done bool, err error) {
	page.reset()
	for i := range l.extents {
		if at := &l.extents[i]; at.next < at.end {
			return false, l.loadPage(env, reader, page, at)
		}
	}
	l.Settle()
	// Half of the time, because the nodes' clocks may differ.
	l.complete, l.safeUntilMs = true, l.aimedMs+l.topic.Compaction().TombstoneMs/2
	return true, nil
}

func (l *tableLoader) loadPage(env *Env, reader Reader, page *scanPage, at *extent) error {
	from := at.next
	s := scan{Input: &Input{topics: []*engine.Topic{l.topic}}, engine: env.Engine}
	err := page.fill(reader, at, scanPageMessages, scanPageBytes, func() error { return s.skipDeleted(at) })
	if err != nil {
		return err
	}
	var m query.Message
	at.label(&m)
	for i, stored := range page.messages {
		page.get(i, &m)
		m.StoredMs = cmp.Or(stored.frameMs, stored.timeMs) // a rocket topic has no frames
		l.Put(&m)
	}
	if at.next-from == uint64(len(page.messages)) {
		return nil
	}
	// Messages were removed. What has replaced them may lie beyond the goal, and if they were tombstones, the table
	// would keep their keys for ever. Like any consumer's first pass, its own must be shorter than tombstones stay.
	topic := env.Engine.TopicByID(l.topic.ID())
	if topic == nil {
		return s.topicDeleted(at)
	}
	if l.complete && (topic != l.topic || env.Now() >= l.safeUntilMs) {
		l.restart()
	}
	l.aim(env, topic)
	return nil
}

// loadTable reads all of a source's topic into a table, which then counts against the task's memory. It fails if the
// time or the memory does not suffice, because a part of a table would give wrong rows.
func (t *Task) loadTable(source int, w *Worker, table *query.LookupTable) error {
	in := &t.Inputs[source]
	l, limits := tableLoader{LookupTable: table}, t.limits()
	l.aim(t.env, in.Topic())
	reader, page := pausingReader{t.reader(0, w), t.pause}, &w.pages[0]
	for {
		done, err := l.load(t.env, reader, page)
		w.pool.scanned.Add(uint64(len(page.messages)))
		switch {
		case err != nil:
			return err
		case !t.holdMemory(table.MemoryBytes()):
			return t.memoryRefusal(problem.BadQuery.With("table %q does not fit in the query's memory of %d MiB; use "+
				"fewer of its columns, or give the server more memory", l.topic.Name(), t.memory.refusedAtMiB()))
		case done:
			t.reserved, t.heldBytes = t.reserved+table.MemoryBytes(), 0
			in.extents = l.extents // for the progress
			return nil
		case limits.Expired():
			return problem.BadQuery.With("reading table %q exceeds the time limit; raise timeout_ms", l.topic.Name())
		}
	}
}

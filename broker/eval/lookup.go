package eval

import (
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

// openTable is one query's or pipeline's use of a tableIndex. It implements query.TableSource, and must be closed.
type openTable struct {
	env   *Env
	index *tableIndex
	user  indexUser
	topic *engine.Topic

	reader Reader          // of the worker at hand
	round  uint64          // that it waits for; 0: none
	keys   *query.KeyIndex // nil: it has to catch up

	bytes   int // of the index, at the last call of fits
	page    scanPage
	message query.Message
}

func newOpenTable(env *Env, topic *engine.Topic, source *query.Source, by indexUser) *openTable {
	return &openTable{env: env, index: env.Tables.acquire(env, topic, source.Keys, by), user: by, topic: topic}
}

func (t *openTable) close() { t.env.Tables.release(t.env, t.index, t.user) }

// aim makes what the topic has now the goal of load.
func (t *openTable) aim() { t.round, t.keys = t.index.nextRound(), nil }

// load reads a page into the index, unless it has reached the goal, which sets keys.
func (t *openTable) load() (err error) {
	if t.keys == nil {
		t.keys, err = t.index.load(t.env, t.round, t.reader, &t.page)
	}
	return err
}

func (t *openTable) fits() bool {
	t.bytes = int(t.index.memoryBytes())
	return t.env.Tables.charge(t.index, int64(t.bytes))
}

// Keys implements query.TableSource. There is little to read here: its user has loaded the index just before.
func (t *openTable) Keys() (keys *query.KeyIndex, err error) {
	for t.keys == nil && err == nil {
		err = t.load()
	}
	return t.keys, err
}

// Read implements query.TableSource.
func (t *openTable) Read(p query.Place) (*query.Message, error) {
	at := extent{
		stream: record.Stream{Topic: t.topic.ID(), Partition: p.Partition}, name: t.topic.Name(),
		next: p.Offset, end: p.Offset + 1,
	}
	t.page.reset()
	err := t.page.fill(t.env.Cached(t.reader), &at, 1, 1, func() error {
		at.next = at.end
		return nil
	})
	if err != nil || len(t.page.messages) == 0 {
		t.aim()
		return nil, err
	}
	at.label(&t.message)
	t.page.get(0, &t.message)
	return &t.message, nil
}

// openTable brings the index of a topic up to date. It fails if the time or the memory does not suffice, because a part
// of a table would give wrong rows.
func (t *Task) openTable(topic *engine.Topic, source *query.Source) (*openTable, error) {
	table := newOpenTable(t.env, topic, source, indexUser{})
	t.indexes = append(t.indexes, table.index)
	table.reader = pausingReader{t.reader(0, t.worker), t.pause}
	table.aim()
	err := t.catchUp(table)
	table.page = scanPage{}
	if err != nil {
		table.close()
		return nil, err
	}
	return table, nil
}

func (t *Task) catchUp(table *openTable) error {
	for limits := t.limits(); table.fits(); {
		if table.keys != nil {
			return nil
		}
		if limits.Expired() {
			return problem.BadQuery.With("reading the keys of %q exceeds the time limit; run the query again, which "+
				"goes on from there, or raise timeout_ms", table.topic.Name())
		}
		if err := table.load(); err != nil {
			return err
		}
		t.worker.pool.scanned.Add(uint64(len(table.page.messages)))
	}
	t.memory.others = int(t.env.QueryMemory.Used()) - t.memory.bytes
	return t.memoryRefusal(problem.BadQuery.With("the keys of %q do not fit in memory, at about 40 bytes each; give "+
		"the server more (--memory-limit). Its changes need none: read those with the option changes = true",
		table.topic.Name()))
}

package eval

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"ayder/engine"
	"ayder/netpoll"
	"ayder/query"
)

// TableIndexes are those of a node. The zero value has none, and any goroutine may use it.
//
// An index that a pipeline holds is paid for once, from the pipelines' memory. Any other is paid for from the queries'.
// One that nobody uses stays for the next query, until a query needs its memory or tableIdleTime has passed.
type TableIndexes struct {
	mu         sync.Mutex
	all        map[indexName]*tableIndex
	claim      queryClaim // for those that no pipeline holds
	queryBytes int64      // of those
	timer      *time.Timer
}

// indexName has the format of the keys too, since that decides which are spelt alike. Few topics are read in two.
type indexName struct {
	topic     uint32
	keyFormat string
}

// indexShare is the part of a tableIndex that belongs to TableIndexes.
type indexShare struct {
	name               indexName
	queries, pipelines int // that use it
	usedAt             int64
	stateClaim         memoryClaim
	queryBytes         int64
}

// indexUser is a query or a pipeline of a tenant.
type indexUser struct {
	pipeline bool
	tenant   string
}

// indexOf names the index for keys of a format, and returns the format in which that takes them.
func indexOf(topic *engine.Topic, keys *query.Decode) (indexName, *query.Decode) {
	if keys != nil && keys.Type == query.KeysAsText { // a lookup compares the bytes itself
		keys = nil
	}
	format, _ := json.Marshal(keys) // it has only texts and numbers
	return indexName{topic.ID(), string(format)}, keys
}

// acquire returns the index of a topic, which must be released.
func (ts *TableIndexes) acquire(env *Env, topic *engine.Topic, keys *query.Decode, by indexUser) *tableIndex {
	name, keys := indexOf(topic, keys)
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.all == nil {
		ts.all, ts.claim.budget = map[indexName]*tableIndex{}, env.QueryMemory
	}
	x := ts.all[name]
	if x == nil {
		x = &tableIndex{indexShare: indexShare{name: name}, topic: topic, keyFormat: keys}
		ts.all[name] = x
	}
	if !by.pipeline {
		x.queries++
		return x
	}
	if x.pipelines == 0 {
		x.stateClaim = memoryClaim{budget: env.StateMemory, tenant: by.tenant}
	}
	x.pipelines++
	return x
}

func (ts *TableIndexes) release(env *Env, x *tableIndex, by indexUser) {
	bytes := x.memoryBytes()
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if by.pipeline {
		x.pipelines--
	} else {
		x.queries--
	}
	x.usedAt = netpoll.Now()
	if x.pipelines > 0 {
		return
	}
	if x.stateClaim.bytes > 0 {
		x.stateClaim.resize(0)
	}
	if !ts.chargeQueries(x, bytes) && x.queries == 0 {
		ts.drop(x)
	} else if ts.timer == nil {
		ts.timer = time.AfterFunc(tableCheckEvery, func() { ts.check(env) })
	}
}

// charge reserves what an index takes now, and reports whether that fits.
func (ts *TableIndexes) charge(x *tableIndex, bytes int64) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if x.pipelines > 0 {
		return x.stateClaim.resize(bytes) && ts.chargeQueries(x, 0)
	}
	return ts.dropIdleUntil(func() bool { return ts.chargeQueries(x, bytes) })
}

func (ts *TableIndexes) chargeQueries(x *tableIndex, bytes int64) bool {
	total := ts.queryBytes - x.queryBytes + bytes
	if total == 0 {
		ts.claim.release()
	} else if !ts.claim.resize(int(total)) {
		return false
	}
	ts.queryBytes, x.queryBytes = total, bytes
	return true
}

// paidByQueries is what these indexes have of the queries' memory.
func (ts *TableIndexes) paidByQueries(indexes []*tableIndex) (n int) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for i, x := range indexes {
		if !slices.Contains(indexes[:i], x) {
			n += int(x.queryBytes)
		}
	}
	return n
}

// paidByPipelines is what the indexes of these names have of the pipelines' memory.
func (ts *TableIndexes) paidByPipelines(names []indexName) (n int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for i, name := range names {
		if x := ts.all[name]; x != nil && !slices.Contains(names[:i], name) {
			n += x.stateClaim.bytes
		}
	}
	return n
}

// makeRoom drops unused indexes until fits reports true, and reports whether it did.
func (ts *TableIndexes) makeRoom(fits func() bool) bool {
	if fits() {
		return true
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.dropIdleUntil(fits)
}

func (ts *TableIndexes) dropIdleUntil(fits func() bool) bool {
	if fits() {
		return true
	}
	for _, x := range ts.idle() {
		ts.drop(x)
		if fits() {
			return true
		}
	}
	return false
}

// idle has the least recently used first.
func (ts *TableIndexes) idle() (list []*tableIndex) {
	for _, x := range ts.all {
		if x.queries+x.pipelines == 0 {
			list = append(list, x)
		}
	}
	slices.SortFunc(list, func(a, b *tableIndex) int { return cmp.Compare(a.usedAt, b.usedAt) })
	return list
}

func (ts *TableIndexes) drop(x *tableIndex) {
	delete(ts.all, x.name)
	ts.chargeQueries(x, 0)
	x.discard() // scans still point to x
}

// check runs while there are unused indexes. The queries' budget shrinks as clients store more.
func (ts *TableIndexes) check(env *Env) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.timer = nil
	for _, x := range ts.idle() {
		if netpoll.Now()-x.usedAt > int64(tableIdleTime) || env.Engine.TopicByID(x.name.topic) == nil ||
			env.QueryMemory.exceeded() {
			ts.drop(x)
		} else if ts.timer == nil {
			ts.timer = time.AfterFunc(tableCheckEvery, func() { ts.check(env) })
		}
	}
}

// Close drops the unused indexes, and with them the timer.
func (ts *TableIndexes) Close() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.dropIdleUntil(func() bool { return false })
	if ts.timer != nil {
		ts.timer.Stop()
	}
}

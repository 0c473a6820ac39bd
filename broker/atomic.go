package broker

import (
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// AtomicOpsMax limits the operations of an atomic request.
const AtomicOpsMax = 1000

// readersKeys follows the tenant for the idempotency keys of requests that need only the read role. They are kept
// apart, or a token that may not write could have another's write dropped as a duplicate.
const readersKeys = "\x00"

// Atomic is a request whose operations go into one frame, or nowhere. It owns its bytes.
//
// Each loop first checks the operations that it owns, and changes nothing. If all have passed, each encodes its own,
// which cannot fail. A request for a single loop does both in that loop's open batch. Any other takes part in a round.
type Atomic struct {
	Ops  []Op
	Key  []byte // its idempotency key, or nil
	Turn uint32 // selects the partition of messages that have neither one nor a key

	Session Session // of Key

	// The results, besides those in Ops.
	Wrote bool
	First uint64 // if not 0, nothing was done, because the frame of this index has the same Key

	request *Request
	shards  []int // that it concerns, in order
	bytes   int   // the most that it takes in a frame
	refused aof.Shortage
	spread  bool   // the client knows of no operations
	keys    string // whose idempotency keys Key is among

	// The verdict so far. It is that of the first operation that has failed, whichever loop is asked first.
	err      error
	failedAt int
}

// Atomics is a loop's part in atomic requests.
type Atomics struct {
	loop *Loop

	// Only the catalogue's loop has these.
	waiting []*roundRequest // for a round, oldest first
	rounds  []*round        // that are not over, oldest first
}

// Atomics returns the loop's part in atomic requests.
func (l *Loop) Atomics() *Atomics { return &l.atomics }

// Route checks the rights of r, finds what a names, and routes r. If it reports that a needs a round, JoinRound must
// follow, and otherwise Write.
func (as *Atomics) Route(r *Request, a *Atomic) (needsRound bool, _ error) {
	l := as.loop
	if err := a.resolve(l, r); err != nil || a.First != 0 {
		return false, err
	}
	switch most := l.broker.options.FrameBytesMax - batchOverheadMax; {
	case a.bytes > most:
		return false, problem.TooLarge.With("the operations need up to %d bytes, and a frame holds %d", a.bytes, most)
	case len(a.shards) > 1 || a.shards[0] == engine.CatalogueShard:
		return len(a.shards) > 1, l.Route(r, Catalogue)
	}
	return false, l.Route(r, a.Ops[0].stream)
}

// RouteAll is Route for messages without conditions, in sealed partitions of several loops. They take up to size bytes.
// On the loop of the i-th partition, check may refuse them all. If none has, write appends those of that partition, and
// cannot fail.
func (as *Atomics) RouteAll(
	r *Request, partitions []*engine.Partition, size int,
	check func(i int, owner *Loop) error, write func(i int, to Appender),
) (*Atomic, error) {
	l := as.loop
	if size > l.broker.options.FrameBytesMax-batchOverheadMax {
		return nil, errBatchTooLarge
	}
	if err := l.Route(r, Catalogue); err != nil {
		return nil, err
	}
	a := &Atomic{Ops: make([]Op, len(partitions)), bytes: size, refused: aof.NoData, spread: true}
	for i, p := range partitions {
		op := &a.Ops[i]
		op.Kind = opMessages
		op.partition = p
		op.stream = p.Stream()
		op.shard = p.Shard()
		op.admit = func(owner *Loop) error { return check(i, owner) }
		op.write = func(to Appender) { write(i, to) }
		a.concerns(op.shard)
	}
	return a, nil
}

// Write performs a request that concerns only this loop. It returns the batch to Park on, if there is one.
func (as *Atomics) Write(a *Atomic) (*record.Batch, error) {
	if a.First != 0 {
		return nil, nil
	}
	l := as.loop
	c, err := l.batches.batchFor(a.refused, a.bytes)
	if err != nil {
		return nil, err
	}
	l.broker.clock.advance(c.batch)
	l.batches.held = true
	a.check(l, c)
	l.batches.held = false
	if a.err != nil || a.First != 0 {
		return nil, a.err
	}
	a.encode(l, c)
	l.counters.AtomicRequests.Add(1)
	return l.LastBatch(), nil
}

// resolve prepares a run. A missing topic is created only if nothing else is wrong so far.
func (a *Atomic) resolve(l *Loop, r *Request) error {
	*a = Atomic{
		Ops: a.Ops, Key: a.Key, Turn: a.Turn, Session: a.Session,
		request: r, shards: a.shards[:0], refused: aof.NoKeyDeletes,
	}
	for i := range a.Ops {
		if err := a.Ops[i].checkRights(r); err != nil {
			return inOp(i, err)
		}
	}
	if err := r.checkNotReadOnly(); err != nil { // even mere checks store their idempotency key or session
		return err
	}
	setGroupQuotas(r, a.Ops)
	if slices.ContainsFunc(a.Ops, func(op Op) bool { return op.role() == auth.Write }) {
		a.keys = r.As(auth.Write).Tenant()
	} else {
		a.keys = r.As(auth.Read).Tenant() + readersKeys
	}
	var refusal error
	missing := -1
	for i := 0; i < len(a.Ops) && refusal == nil; i++ {
		op := &a.Ops[i]
		if op.Kind == OpProduce && l.broker.options.AutoCreate && l.engine.Topic(op.Topic) == nil {
			if missing < 0 {
				missing = i
			}
		} else {
			refusal = inOp(i, op.resolve(l.broker, r, a.Turn))
		}
	}
	if refusal == nil && missing < 0 {
		a.measure(l.engine)
		return a.compareOps()
	}
	switch err := a.findFirst(l); {
	case err != nil || a.First != 0:
		return err
	case refusal != nil:
		return refusal
	}
	op := &a.Ops[missing]
	return inOp(missing, l.AutoCreate(r, op.Topic, 0, op.refusalInNewTopic(&l.broker.options)))
}

// findFirst sets First for the repeat of a request whose topic has been deleted or replaced since. That does not get
// as far as check: it would be refused as if nothing had been written, or bring the topic back.
func (a *Atomic) findFirst(l *Loop) error {
	if a.Key == nil {
		return nil
	}
	if err := l.Route(a.request, Catalogue); err != nil {
		return err
	}
	if a.First = l.shard.RequestKeys().Stored(a.keys, a.Key, l.broker.clock.now()); a.First != 0 {
		l.counters.Duplicates.Add(1)
		return nil
	}
	return a.checkCall(l)
}

// checkCall judges a Key that was not found, if it is a session's.
func (a *Atomic) checkCall(l *Loop) error {
	if !a.Session.Named {
		return nil
	}
	found, err := l.shard.RequestKeys().FindCall(a.Key)
	return l.broker.judgeCall(a.Session, found, err)
}

// measure finds the shards and the batch space that the request needs. The catalogue's shard is among them if it names
// a topic, because only that shard knows whether the topic is being deleted.
func (a *Atomic) measure(e *engine.Engine) {
	if a.Key != nil {
		a.concerns(engine.CatalogueShard)
		a.bytes, a.refused = commandBytes+len(a.keys)+len(a.Key), aof.NoCommits
	}
	for i := range a.Ops {
		op := &a.Ops[i]
		op.shard = e.ShardOf(op.stream)
		a.concerns(op.shard)
		if op.partition != nil {
			a.concerns(engine.CatalogueShard)
		}
		bytes, refused := op.batchBytes()
		a.bytes, a.refused = a.bytes+bytes, min(a.refused, refused)
	}
	if a.bytes > aof.ShortBatchBytes {
		a.refused = aof.NoData
	}
}

func (a *Atomic) concerns(shard int) {
	if i, found := slices.BinarySearch(a.shards, shard); !found {
		a.shards = slices.Insert(a.shards, i, shard)
	}
}

// compareOps refuses operations whose conditions would depend on each other, and counts each partition's messages.
func (a *Atomic) compareOps() error {
	first, before := map[subject]int{}, map[*engine.Partition]int{}
	for i := range a.Ops {
		op := &a.Ops[i]
		if s, noun := op.subject(); noun != "" {
			if j, twice := first[s]; twice {
				return inOp(i, problem.NamedTwice.With("ops[%d] names the same %s", j, noun))
			}
			first[s] = i
		}
		if op.Kind == OpProduce {
			op.before = before[op.partition]
			before[op.partition]++
		}
	}
	return nil
}

// inOp adds the index to a refusal, but not to what only directs the request.
func inOp(index int, err error) error {
	switch err.(type) {
	case nil, *Wait, WrongLoop:
		return err
	}
	if err == ErrStall || err == ErrNotLeader {
		return err
	}
	return &problem.InOp{Err: err, Index: index}
}

// check adds the verdict of l. c is its open batch, which gets nothing but the expiries of keys.
func (a *Atomic) check(l *Loop, c *pendingBatch) {
	catalogue := l.index == engine.CatalogueShard
	if catalogue && a.Key != nil {
		a.err, a.failedAt = a.checkKey(l, c), -1
	}
	for i := 0; i < len(a.Ops) && a.First == 0 && (a.err == nil || i < a.failedAt); i++ {
		var err error
		op := &a.Ops[i]
		if catalogue && op.partition != nil {
			err = op.checkCatalogue(l, a.request)
		}
		if err == nil && op.shard == l.index {
			err = op.check(l, c)
		}
		if err == nil {
			continue
		}
		a.err = err
		a.failedAt = i
		if !a.spread {
			a.err = inOp(i, err)
		}
	}
}

func (a *Atomic) checkKey(l *Loop, c *pendingBatch) error {
	keys := l.shard.RequestKeys()
	first, pending := keys.Find(c.batch, a.keys, a.Key)
	a.First = first
	switch {
	case first != 0:
		l.counters.Duplicates.Add(1)
		return nil
	case pending != nil:
		return &Wait{batch: pending}
	}
	if err := a.checkCall(l); err != nil || a.Session.Named { // sessions have their own limit
		return err
	}
	return l.broker.MayGrow()
}

// encode adds the operations of l to c. No write has reached the loop's state since check, but for the requests before
// this one in its round.
func (a *Atomic) encode(l *Loop, c *pendingBatch) {
	size := c.batch.Size()
	for i := range a.Ops {
		if op := &a.Ops[i]; op.shard == l.index {
			if err := op.encode(l, c); err != nil {
				panic("bug: an operation that was checked cannot be written: " + err.Error())
			}
		}
	}
	if l.index == engine.CatalogueShard && a.Key != nil {
		l.shard.RequestKeys().Add(c.batch, a.keys, a.Key, a.Session.Named)
	}
	a.Wrote = a.Wrote || c.batch.Size() > size
}

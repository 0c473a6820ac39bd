package broker

import (
	"cmp"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// OpKind says what an operation of an atomic request does.
type OpKind uint8

// The kinds of operations.
const (
	OpProduce OpKind = iota
	OpPut
	OpDelete
	OpCheck
	OpCommit
	OpAck
	opMessages // see RouteAll
)

// Op is one operation of an atomic request. The front end has checked the form of its names and values.
type Op struct {
	Kind OpKind

	// Of a produce, a commit and an ack.
	Topic, Group []byte
	Partition    *uint32 // nil: a produce chooses

	// Of a produce. Stamp gives Message the times that depend on its batch.
	Message  record.Record
	Stamp    func(*record.Record, Appender)
	Expected *uint64
	Move     *Move

	// Of a put, a delete and a check.
	Namespace []byte
	Key       Key
	Value     []byte
	Options   engine.KVOptions

	// Of a commit.
	Offset     uint64
	OrEnd      bool   // an Offset that is one past the end of the partition means the end
	Member     []byte // if not nil, it must own the partition in Generation
	Generation uint64

	Receipt engine.Receipt // of an ack

	History History // of Offset, Options.CAS or Receipt; may be zero

	// Of opMessages.
	admit func(*Loop) error
	write func(Appender)

	Result OpResult

	// Set anew for each run.
	stream    record.Stream
	shard     int
	quota     groupQuota        // of a commit
	partition *engine.Partition // of an ack, its group's host; nil for a key
	before    int               // messages that this request has for that partition before it
}

// OpResult is what an operation has done.
type OpResult struct {
	Partition uint32
	Offset    uint64
	CAS       uint64 // 0: there was nothing to delete

	// Of a commit.
	SameOffset bool // the group was at Offset already
	AtEnd      bool // the partition has no message at Offset yet
}

// roundChangesMax is more changes of keys than a round can hold.
const roundChangesMax = 1 << 16

var errAtomicRocket = problem.NeedsSealed.With("an atomic request cannot name a rocket topic: it is not in the log")

func (op *Op) role() auth.Role {
	if op.Kind == OpProduce || op.Kind == OpPut || op.Kind == OpDelete {
		return auth.Write
	}
	return auth.Read
}

func (op *Op) checkRights(r *Request) error {
	r = r.As(op.role())
	if op.Namespace != nil {
		return cmp.Or(r.CheckRole(), r.CheckName("namespace", op.Namespace))
	}
	if op.Kind == OpCommit || op.Kind == OpAck {
		return cmp.Or(r.CheckRole(), r.CheckGroup(op.Topic, op.Group))
	}
	return cmp.Or(r.CheckRole(), r.CheckTopic(op.Topic))
}

// resolve finds the operation's stream, from what any loop may read.
func (op *Op) resolve(b *Broker, r *Request, turn uint32) error {
	if op.Namespace != nil {
		op.stream = engine.KVStream(op.Key.Bucket)
		return nil
	}
	t, err := b.Topic(op.Topic)
	if err != nil {
		return err
	}
	var n uint32
	switch {
	case t.Partition(0).Rocket():
		return errAtomicRocket
	case op.Kind == OpProduce && t.Compacted() && !op.Message.HasKey:
		return problem.KeyRequired.With("topic %q is compacted, so a message needs a key", t.Name())
	case op.Partition != nil:
		n = *op.Partition
	case op.Message.HasKey:
		n = PartitionOfKey(op.Message.Key, t.Partitions())
		op.Message.Everywhere = b.DeletesEverywhere(t)
	case op.Kind == OpProduce:
		n = turn % t.Partitions()
	}
	if op.partition, err = PartitionOf(t, n); err != nil {
		return err
	}
	op.stream = op.partition.Stream()
	if op.Kind != OpCommit {
		return nil
	}
	progress := Progress{Group: op.Group, Partition: op.partition, Offset: op.Offset, History: op.History}
	if op.Member != nil {
		progress.Generation = &op.Generation
	}
	return b.CheckProgress(r, progress)
}

// refusalInNewTopic is what a produce would get if its topic were created for it.
func (op *Op) refusalInNewTopic(o *Options) error {
	switch {
	case o.DefaultMode == engine.Rocket:
		return errAtomicRocket
	case op.Partition != nil && *op.Partition >= o.DefaultPartitions:
		return problem.UnknownPartition.With(
			"topic %q does not exist, and would have %d partitions", op.Topic, o.DefaultPartitions)
	case op.Expected != nil && *op.Expected != 0:
		return problem.UnexpectedOffset.WithOffsets(0, 0)
	case op.Move != nil && op.Move.From != "":
		return problem.PositionMismatch.WithPosition("")
	}
	return nil
}

// batchBytes is the most that the operation takes in a batch, and the shortage from which on it is refused.
func (op *Op) batchBytes() (bytes int, refused aof.Shortage) {
	const section = 2 * record.SectionHeaderBytes // with its padding
	m := &op.Message
	switch op.Kind {
	case OpProduce:
		bytes = section + record.RecordHeaderBytes + record.DelayBytes + len(m.Key) + len(m.Headers) + len(m.Value)
		if op.Move != nil {
			bytes += op.Move.Bytes()
		}
		return bytes, aof.NoData
	case OpPut:
		return engine.KVChangeBytes(op.Key.Full, op.Value), aof.NoData
	case OpCommit:
		return section + len(op.Group), aof.NoCommits
	case OpAck:
		return section + engine.QueueChangesBytes(1, 0), aof.NoCommits
	}
	return engine.KVChangeBytes(op.Key.Full, nil), aof.NoKeyDeletes
}

// subject is something that an operation changes, or has a condition on.
type subject struct {
	kind    OpKind // OpPut for every key
	stream  record.Stream
	name    string
	receipt engine.Receipt
}

// subject returns the key, receipt or writer that the operation names, and what to call it.
func (op *Op) subject() (_ subject, noun string) {
	switch {
	case op.Namespace != nil:
		return subject{kind: OpPut, name: string(op.Key.Full)}, "key"
	case op.Kind == OpAck:
		return subject{kind: OpAck, stream: op.stream, name: string(op.Group), receipt: op.Receipt}, "receipt"
	case op.Move != nil:
		return subject{kind: OpProduce, stream: op.stream, name: op.Move.Writer}, "writer"
	}
	return subject{}, ""
}

// touch shows what a checked operation's verdict relies on, and what the operation changes.
func (op *Op) touch(visit func(s subject, relies, changes bool)) {
	if s, noun := op.subject(); noun != "" {
		visit(s, op.Namespace == nil || op.Options.HasCAS, op.Kind != OpCheck)
	}
	if op.Kind == OpProduce || op.Kind == opMessages {
		visit(subject{kind: OpProduce, stream: op.stream}, op.Expected != nil, true)
	}
}

// checkCatalogue checks what only the catalogue's loop knows. If the topic is gone or going, the next run decides.
func (op *Op) checkCatalogue(l *Loop, r *Request) error {
	if op.partition.DeletedAt() != 0 {
		return &Wait{loop: l}
	}
	if b := l.shard.Catalogue().Deleting(op.stream.Topic); b != nil {
		return &Wait{batch: b}
	}
	if op.Kind != OpCommit {
		return nil
	}
	group, topic := string(op.Group), string(op.Topic)
	if err := l.broker.CheckUnclaimed(group, topic); err != nil || op.Member == nil {
		return err
	}
	if _, b := l.shard.Memberships().Reading(group, engine.SetOf(topic)); b != nil {
		return &Wait{batch: b}
	}
	return l.members.Fence(r, op.Group, op.Member, op.Generation, op.stream)
}

// check runs on the operation's own loop. It counts what is in flight.
func (op *Op) check(l *Loop, c *pendingBatch) error {
	switch op.Kind {
	case OpProduce:
		return op.checkProduce(l)
	case opMessages:
		if err := op.checkProduce(l); err != nil {
			return err
		}
		return op.admit(l)
	case OpCommit:
		return op.checkCommit(l)
	case OpAck:
		return op.checkAck(l)
	}
	kv := l.shard.KV()
	switch cas := kv.Current(c.batch, op.Key.Bucket, op.Key.Full); {
	case l.broker.HasLost(op.History):
		return LostCAS(cas)
	case op.Options.HasCAS && op.Options.CAS != cas:
		return problem.CASMismatch.WithCAS(cas)
	case op.Kind != OpPut:
	case !kv.HasCapacity(op.Key.Bucket, roundChangesMax): // even one that exists may be gone when it is encoded
		return kvError(engine.ErrKVLimit, engine.KVResult{})
	case cas == 0:
		return l.broker.MayGrow()
	}
	return nil
}

func (op *Op) checkProduce(l *Loop) (err error) {
	if err := l.checkOpen(op.partition); err != nil {
		return err
	}
	p, m := op.partition, &op.Message
	if err = l.broker.MayAddMessages(p); err == nil && m.DeliverAtMs != 0 {
		err = cmp.Or(l.broker.CheckDelay(p), l.broker.MayGrow())
	}
	if err == nil && op.Move != nil {
		err = l.CheckMove(p, *op.Move)
	}
	if err == nil && op.Expected != nil && *op.Expected != p.Assigned()+uint64(op.before) {
		err = problem.UnexpectedOffset.WithOffsets(p.Floor(), p.Assigned())
	}
	return err
}

func (op *Op) checkCommit(l *Loop) error {
	p := op.partition
	if err := cmp.Or(l.checkOpen(p), l.mayCommit(p, op.Group, op.quota)); err != nil {
		return err
	}
	op.Result.Offset = op.Offset
	if op.OrEnd && op.Offset == p.Assigned()+1 {
		op.Result.Offset--
	}
	committed, _ := p.Committed(op.Group)
	op.Result.SameOffset, op.Result.AtEnd = op.Result.Offset == committed, op.Result.Offset >= p.Next()
	return offsetError(p.CheckCommit(op.Group, op.Result.Offset), p)
}

func (op *Op) checkAck(l *Loop) error {
	group := op.partition.Queue(op.Group)
	switch {
	case group == nil:
		return unknownQueue(op.Topic, op.Group)
	case group.Pending() != nil:
		return &Wait{batch: group.Pending()}
	}
	if err := l.queues.of(group).prepare(); err != nil {
		return err
	}
	if group.Dispatcher().Stale(op.Receipt) || l.broker.HasLost(op.History) {
		return problem.StaleReceipt
	}
	return nil
}

// encode has no conditions, so an error is a bug.
func (op *Op) encode(l *Loop, c *pendingBatch) (err error) {
	switch op.Kind {
	case OpProduce, opMessages:
		return op.encodeProduce(Appender{loop: l, pending: c})
	case OpCommit:
		l.shard.Offsets().CommitChecked(c.batch, op.partition, op.Group, op.Result.Offset)
	case OpAck:
		q := l.queues.of(op.partition.Queue(op.Group))
		d, nowMs := q.dispatcher()
		if !d.ApplyVerdict(op.Receipt, engine.Verdict{Kind: engine.Ack}, nowMs) {
			return problem.StaleReceipt
		}
		d.Flush(c.batch)
		q.markDirty()
	case OpPut:
		var got Write
		got, err = l.keys.put(c, op.Key, op.Value, engine.KVOptions{TTLMs: op.Options.TTLMs})
		op.Result.CAS = got.CAS
		l.counters.BytesAppended.Add(uint64(len(op.Key.Full) - len(op.Namespace) - 1 + len(op.Value)))
	case OpDelete:
		var got Write
		got, err = l.keys.delete(c, op.Key, engine.KVOptions{})
		op.Result.CAS = got.CAS
	}
	return err
}

func (op *Op) encodeProduce(to Appender) error {
	p := op.partition
	if op.Kind == opMessages {
		op.write(to)
		return nil
	}
	m := new(op.Message) // a request that was not proposed may be run again
	op.Stamp(m, to)
	got, err := to.Append(p, m, engine.ProduceOptions{})
	if op.Move != nil {
		to.Move(p, *op.Move)
	}
	op.Result = OpResult{Partition: op.stream.Partition, Offset: got.Offset}
	return err
}

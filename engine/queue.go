package engine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var queueKind = stateKind{
	name: "queue groups",
	sections: []handler{
		inPartition(record.SectionQueueSettings, (*Partition).applyQueue, (*Salvager).prepareQueue),
		inPartition(record.SectionQueueDelete, (*Partition).applyQueue, (*Salvager).prepareQueue),
		inPartition(record.SectionQueueChanges, (*Partition).applyQueue, (*Salvager).prepareQueue),
	},
	rollback:    func(s *Shard) { s.queues.rollback() },
	dropDeleted: func(s *Shard) { s.queues.dropDeleted() },
	checkpoint:  &extension{queuesTag, captureQueues, restoreQueues},
	liveness:    needsNoRecords,
	repair:      repair{reserve: (*Salvager).reserveForQueues, giveUp: nothingToGiveUp},
}

// QueueSettings say how a queue group hands out messages.
type QueueSettings struct {
	LeaseMs      uint64
	BackoffMs    uint64 // the wait after the first failed attempt; it doubles with each further one
	BackoffMaxMs uint64
	MaxAttempts  uint32 // 0: no limit
	MaxInFlight  uint32
	Ordered      bool   // messages of one key are handed out one after the other
	DeadTopic    string // where dead letters go
	Paused       bool   // nothing is handed out; leases and verdicts go on
	Dispatch     Dispatch
}

// Dispatch says from which partition a queue group takes its next job. The values are on disk.
type Dispatch uint8

// The ways to dispatch.
const (
	DispatchBatched  Dispatch = iota // jobs that are due, then a run of new messages from each partition
	DispatchPriority                 // the lowest partition that has a job ready
	DispatchFair                     // one job from each partition in turn
)

var dispatchNames = [...]string{"batched", "priority", "fair"}

// MarshalText returns the name that users know.
func (d Dispatch) MarshalText() ([]byte, error) { return []byte(dispatchNames[d]), nil }

// UnmarshalText reads that name.
func (d *Dispatch) UnmarshalText(name []byte) error {
	i := slices.Index(dispatchNames[:], string(name))
	if i < 0 {
		return fmt.Errorf("dispatch must be batched, priority or fair, not %.40q", name)
	}
	*d = Dispatch(i)
	return nil
}

// DefaultQueueSettings are those of a group that a take has created.
func DefaultQueueSettings(topic, group string) QueueSettings {
	return QueueSettings{
		LeaseMs: 30_000, BackoffMs: 1000, BackoffMaxMs: 300_000, MaxAttempts: 5, MaxInFlight: 10_000,
		DeadTopic: deriveDeadTopic(topic, group, ""),
	}
}

// Check says what is wrong with the settings of a group that reads this topic.
func (s *QueueSettings) Check(topic string) error {
	switch {
	case s.LeaseMs < 1 || s.LeaseMs > QueueLeaseMsMax:
		return fmt.Errorf("lease_ms must be from 1 to %d", QueueLeaseMsMax)
	case s.BackoffMs > s.BackoffMaxMs || s.BackoffMaxMs > queueBackoffMsMax:
		return fmt.Errorf("backoff_ms must not exceed backoff_max_ms (%d), which must not exceed %d",
			s.BackoffMaxMs, uint64(queueBackoffMsMax))
	case s.MaxInFlight < 1 || s.MaxInFlight > queueInFlightMax:
		return fmt.Errorf("max_in_flight must be from 1 to %d", queueInFlightMax)
	case !ValidName(s.DeadTopic) || s.DeadTopic == topic:
		return fmt.Errorf("dead_letter_topic must be a valid topic name other than %q", topic)
	}
	return nil
}

// backoff is the wait after the given number of failed attempts.
func (s *QueueSettings) backoff(attempts uint32) uint64 {
	if s.BackoffMs == 0 || s.BackoffMs <= s.BackoffMaxMs>>(attempts-1) {
		return s.BackoffMs << (attempts - 1)
	}
	return s.BackoffMaxMs
}

// The flags in encoded settings. Versions ignore those that they do not know.
const (
	queueOrdered = 1 << iota
	queueFlagged // QueueState.flagged, only in checkpoints
	queuePaused
	queueDispatch // and the next bit
)

func (s *QueueSettings) appendTo(b []byte, flagged bool) []byte {
	for _, n := range [...]uint64{s.LeaseMs, s.BackoffMs, s.BackoffMaxMs} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, s.MaxAttempts), s.MaxInFlight)
	flags := byte(s.Dispatch) * queueDispatch
	if s.Ordered {
		flags |= queueOrdered
	}
	if s.Paused {
		flags |= queuePaused
	}
	if flagged {
		flags |= queueFlagged
	}
	return appendShortName(append(b, flags), s.DeadTopic)
}

func readQueueSettings(d *codec.Reader) (s QueueSettings, flagged bool) {
	s = QueueSettings{
		LeaseMs: d.Uint64(), BackoffMs: d.Uint64(), BackoffMaxMs: d.Uint64(),
		MaxAttempts: d.Uint32(), MaxInFlight: d.Uint32(),
	}
	flags := d.Uint8()
	s.Ordered = flags&queueOrdered != 0
	s.Paused = flags&queuePaused != 0
	s.Dispatch = Dispatch(flags / queueDispatch % 4)
	d.Require(s.Dispatch <= DispatchFair)
	s.DeadTopic = string(readShortName(d))
	return s, flags&queueFlagged != 0
}

func appendShortName(b []byte, name string) []byte {
	return append(append(b, byte(len(name))), name...)
}

// readShortName reads what appendShortName wrote, and fails if it is not a valid name.
func readShortName(d *codec.Reader) []byte {
	name := d.Bytes(uint64(d.Uint8()))
	d.Require(ValidName(name))
	return name
}

// Queues are the queue groups that a shard decides for.
type Queues struct {
	shard *Shard
	hosts map[*Partition]struct{} // partitions that have queue groups
	list  []*Queue                // their groups
	edits uint64                  // see Edits
}

// Queues returns the shard's queue groups.
func (s *Shard) Queues() *Queues { return &s.queues }

// Queue is a queue group: a group that reads a topic message by message.
//
// It belongs to the shard of its topic's partition 0, its host, and all its commands are in that stream. So one loop
// decides for the whole topic. Applying a command looks at no partition, because other shards may be ahead or behind.
type Queue struct {
	Tag any // belongs to whoever drives the shard

	passedOver map[QueueSource]bool // see PassOver

	slot       int // in Queues.list
	host       *Partition
	state      QueueState    // what was applied; its ID is 0 while the creation is in flight
	dispatcher *Dispatcher   // nil unless this node leads and has needed it since
	pending    *record.Batch // the uncommitted batch that creates, changes or deletes the group
	deadTopic  string        // under which Engine.deadTopics lists the group
	charged    int64         // its part of Engine.JobBytes
	trailUse   trailUse      // and of Engine.TrailBytes
	held       []uint32      // the topics of which it is a holder

	expiredAtMs uint64 // see Loss
}

// Queue returns the named queue group of p's topic, or nil. p must be partition 0. The group may be Pending.
func (p *Partition) Queue(name []byte) *Queue { return p.queues[string(name)] }

// All yields the shard's queue groups, in no particular order.
func (qs *Queues) All(yield func(*Queue) bool) {
	for _, q := range qs.list {
		if q.Exists() && !yield(q) {
			return
		}
	}
}

// List returns a copy of the list of groups without looking at any, for a caller that goes through them over many
// turns. Not all of them may exist.
func (qs *Queues) List() []*Queue { return slices.Clone(qs.list) }

// Edits grows when a group is created, configured or deleted, or changed by another leader.
func (qs *Queues) Edits() uint64 { return qs.edits }

// Any reports whether the shard has a queue group.
func (qs *Queues) Any() bool { return len(qs.hosts) > 0 }

// QueueCount is how many queue groups the log has created and not deleted. Any goroutine may ask.
func (e *Engine) QueueCount() int { return int(e.queues.Load()) }

// Host is partition 0 of the group's topic. Any goroutine may ask.
func (q *Queue) Host() *Partition { return q.host }

// Exists reports whether the group's creation was applied, and neither the group nor its topic was deleted since.
func (q *Queue) Exists() bool { return q.state.ID != 0 && q.host.DeletedAt() == 0 }

// Pending is the uncommitted batch that creates, changes or deletes the group, or nil. The group must not be used until
// that batch is committed.
func (q *Queue) Pending() *record.Batch { return q.pending }

// ID tells the group from earlier and later ones of its name.
func (q *Queue) ID() uint64 { return q.state.ID }

// Name is the group's name.
func (q *Queue) Name() string { return q.state.Name }

// Lanes is how many partitions the group has read.
func (q *Queue) Lanes() int { return q.state.laneCount() }

// Settings returns the applied settings.
func (q *Queue) Settings() QueueSettings { return q.state.Settings }

// Snapshot returns a copy of the applied state. Any goroutine may read it.
func (q *Queue) Snapshot() *QueueState {
	q.state.shared = true
	s := q.state
	s.backlogs = keyBacklogs{} // no reader needs them, and the group would have to copy them all
	return &s
}

// Configure adds a command to b that gives a queue group of t these settings, which the caller has checked.
// A new group begins at the floor of each partition, or with latest at the end. Errors: ErrQueueLimit,
// ErrJobMemory.
func (qs *Queues) Configure(b *record.Batch, t *Topic, name string, settings QueueSettings, latest bool) error {
	host := t.partitions[0]
	qs.shard.mustOwnSealed(host)
	body := settings.appendTo(appendShortName(nil, name), false)
	q := host.queues[name]
	if q != nil && settings.Ordered && !q.state.Settings.Ordered && !q.mayOrder() {
		return ErrJobMemory
	}
	isNew := q == nil
	if isNew && (len(host.queues) >= queuesPerTopic || qs.shard.engine.QueueCount() >= queuesMax) {
		return ErrQueueLimit
	}
	q = host.openQueue(name)
	if err := qs.shard.engine.admitQueue(q, t, settings.DeadTopic); err != nil {
		if isNew {
			q.remove()
		}
		return err
	}
	if isNew {
		q.useDeadTopic(settings.DeadTopic) // nobody else may take the name while the group is in flight
		q.holdTopics()
		for _, p := range t.partitions {
			start := p.firstHeld()
			if latest {
				start = p.Next()
			}
			body = binary.AppendUvarint(body, start)
		}
	}
	q.command(b, record.SectionQueueSettings, body)
	return nil
}

// Delete adds a command to b that deletes the group. Its topic and its dead letters stay.
func (q *Queue) Delete(b *record.Batch) {
	q.command(b, record.SectionQueueDelete, appendShortName(nil, q.state.Name))
}

func (q *Queue) command(b *record.Batch, t record.SectionType, body []byte) {
	if q.pending != nil {
		panic("bug: a second command about a queue group in flight")
	}
	b.AppendCommand(t, q.host.stream, q.state.ID, body)
	q.pending = b
}

// openQueue returns the named group. If there is none, it adds one without an id.
func (p *Partition) openQueue(name string) *Queue {
	if p.queues == nil {
		p.queues = map[string]*Queue{}
		p.owner.queues.hosts[p] = struct{}{}
	}
	if p.queues[name] == nil {
		qs := &p.owner.queues
		p.queues[name] = &Queue{slot: len(qs.list), host: p, state: QueueState{Name: name, Topic: p.stream.Topic}}
		qs.list = append(qs.list, p.queues[name])
	}
	return p.queues[name]
}

// create gives the group its first state.
func (q *Queue) create(state QueueState) {
	q.state = state
	if state.Settings.DeadTopic != "" {
		q.useDeadTopic(state.Settings.DeadTopic)
	}
	q.host.owner.engine.queues.Add(1)
	q.holdTopics()
	q.charge()
}

// configure applies new settings. Preparing a dispatcher holds up the workers, so it is kept unless its order changes.
// It has no changes in flight: earlier ones are applied, and none is made while the group is Pending.
func (q *Queue) configure(s QueueSettings) {
	if q.dispatcher != nil && s.Ordered == q.state.Settings.Ordered {
		q.dispatcher.state.Settings = s
	} else {
		q.dispatcher = nil
	}
	q.state.Settings, q.pending = s, nil
	q.useDeadTopic(s.DeadTopic)
}

func (q *Queue) remove() {
	p := q.host
	if q.state.ID != 0 {
		p.owner.engine.queues.Add(-1)
	}
	qs := &p.owner.queues
	last := len(qs.list) - 1
	qs.list[q.slot], qs.list[last].slot = qs.list[last], q.slot
	qs.list = slices.Delete(qs.list, last, last+1)
	qs.edits++
	delete(p.queues, q.state.Name)
	if len(p.queues) == 0 {
		p.queues = nil
		delete(qs.hosts, p)
	}
	q.useDeadTopic("")
	q.releaseTopics(func(uint32) bool { return true })
	q.state = QueueState{}
	q.dispatcher = nil
	q.pending = nil
	q.charge()
}

// applyQueue applies any command about a queue group.
func (p *Partition) applyQueue(sec section) error {
	d := codec.NewReader(sec.Body)
	name := readShortName(&d)
	q := p.Queue(name)
	switch exists := q != nil && q.state.ID != 0; {
	case d.Failed() || p.stream.Partition != 0 || p.rocket != nil:
		return fmt.Errorf("command about queue group %q: %w", name, record.ErrMalformed)
	case !exists && sec.Base == 0 && sec.Type == record.SectionQueueSettings:
		q = p.openQueue(string(name))
		// The section's place in the log is a unique id, even if an earlier group had the same name.
		q.create(QueueState{Name: q.state.Name, Topic: p.stream.Topic, ID: sec.index<<24 | uint64(sec.Pos)>>3})
	case !exists || sec.Base != q.state.ID:
		return fmt.Errorf("queue group %q with id %d does not exist: %w", name, sec.Base, ErrDiverged)
	}
	if !sec.live {
		q.dispatcher, q.pending = nil, nil
	}
	if !sec.live || sec.Type == record.SectionQueueSettings {
		p.owner.queues.edits++
	}
	switch sec.Type {
	case record.SectionQueueDelete:
		q.remove()
	case record.SectionQueueSettings:
		settings, _ := readQueueSettings(&d)
		q.configure(settings)
		for sec.Base == 0 && d.Len() > 0 && len(q.state.lanes) < TopicPartitionsMax {
			q.state.lane(record.Stream{Topic: p.stream.Topic, Partition: uint32(len(q.state.lanes))}).next = d.Uvarint()
		}
	default:
		expired := q.state.Totals.Expired
		for c := range readQueueChanges(&d) {
			if err := q.state.apply(&c); err != nil {
				return fmt.Errorf("queue group %q, change %d at %v: %w", name, c.kind, c.ref, err)
			}
		}
		if q.state.Totals.Expired > expired {
			q.expiredAtMs = sec.timeMs
			p.owner.noteLoss(GroupIn{p, q.state.Name, q})
		}
		q.holdTopics()
		if q.dispatcher != nil {
			q.dispatcher.applied()
		}
	}
	q.charge()
	if !d.Done() {
		return fmt.Errorf("command about queue group %q: %w", name, record.ErrMalformed)
	}
	return nil
}

func (qs *Queues) rollback() {
	for p := range qs.hosts {
		for _, q := range p.queues {
			q.dispatcher = nil
			q.pending = nil
			if q.state.ID == 0 {
				q.remove()
			}
			qs.shard.engine.conflicts.update(q)
			q.charge()
		}
	}
}

func (qs *Queues) dropDeleted() {
	for p := range qs.hosts {
		if p.DeletedAt() != 0 {
			p.beforeChange()
			for _, q := range p.queues {
				q.remove()
			}
		}
	}
}

package engine

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/internal/codec"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// A queue group against a reference that keeps a line for every message and looks at all of them each time. The engine
// chooses which message it hands out; the reference says whether it may, and whether it may say that it has none.

type refState int

const (
	refWaiting refState = iota
	refLeased
	refExhausted
	refOver
)

type refMessage struct {
	ref      QueueRef
	key      string
	state    refState
	atMs     uint64
	attempts uint32

	deliveries uint32
	lapsed     bool // its last lease ran out
	picked     bool // it was redriven singly, so its offset does not tell its place in line
	spared     bool // by a purge, as it was exhausted; a repair that has lost that fact purges it too
}

func (l *refMessage) message() *record.Record {
	return &record.Record{HasKey: l.key != "", Key: []byte(l.key)}
}

type refQueue struct {
	messages []refMessage
	letters  []refMessage // dead, and not given back
	totals   QueueTotals
}

func (r refQueue) clone() refQueue {
	return refQueue{slices.Clone(r.messages), slices.Clone(r.letters), r.totals}
}

func (r *refQueue) find(ref QueueRef) *refMessage {
	if i := slices.IndexFunc(r.messages, func(m refMessage) bool { return m.ref == ref }); i >= 0 {
		return &r.messages[i]
	}
	return nil
}

func (r *refQueue) count(state refState) (n uint64) {
	for _, m := range r.messages {
		if m.state == state {
			n++
		}
	}
	return n
}

type queueModel struct {
	*world
	random   *rand.Rand
	config   Config
	settings QueueSettings
	changes  map[changeKind]int // that takes have made
	gave     int                // the lane that has given the last job, or -1 if the term has changed since
	receipts []Receipt          // all that were ever given, committed or not
	foreign  []QueueRef         // what others have written to the dead-letter topic

	interrupted bool  // the last take has ended between two looks
	squeezed    int64 // memory that other groups have

	ahead, committed refQueue
	inFlight         []refQueue // after each batch that was appended and not applied

	capture   []*Capture // begun, one for each shard
	captureAt int
	saved     []byte // the last complete checkpoint
	savedAt   int
}

func newQueueModel(t *testing.T, seed uint64) *queueModel {
	m := &queueModel{random: rand.New(rand.NewPCG(seed, 24)), changes: map[changeKind]int{}, gave: -1}
	m.config = Config{Shards: 1 + m.random.IntN(4)}
	switch seed / 2 % 3 {
	case 1: // all that waits is deferred, for a while
		m.config.MemoryFull = func() bool { return m.now/200%4 > 0 }
	case 2: // as other groups leave it memory, see squeeze
		m.config.JobBytesMax = 20_000
	}
	m.world = newWorld(t, m.config)
	m.settings = QueueSettings{
		LeaseMs: 60, BackoffMs: 10 * m.random.Uint64N(2), BackoffMaxMs: 25, MaxAttempts: m.random.Uint32N(5),
		MaxInFlight: 1 + m.random.Uint32N(30), Ordered: seed%2 == 0, DeadTopic: "dead",
		Dispatch: Dispatch(seed / 6 % 3),
	}
	m.topic("dead", 1)
	m.configureQueue(m.topic("t", 3), "g", m.settings)
	return m
}

func (w *world) configureQueue(t *Topic, name string, s QueueSettings) *Queue {
	w.t.Helper()
	host := t.Partition(0)
	if err := host.owner.Queues().Configure(w.open[host.Shard()], t, name, s, false); err != nil {
		w.t.Fatal(err)
	}
	w.commit()
	return host.Queue([]byte(name))
}

// decide has f change a queue group in its shard's open batch.
func (w *world) decide(q *Queue, f func(*Dispatcher)) {
	q.Dispatcher().Prepare(math.MaxInt)
	f(q.Dispatcher())
	q.Dispatcher().Flush(w.open[q.host.Shard()])
}

func (m *queueModel) queue() *Queue { return m.e.Topic([]byte("t")).Partition(0).Queue([]byte("g")) }

func (m *queueModel) commitAll() {
	m.commit()
	m.committed, m.inFlight = m.ahead.clone(), nil
}

func (m *queueModel) produceSome() {
	t := m.e.Topic([]byte("t"))
	burst := m.random.IntN(20) == 0 // of one key or two, over more than a block
	first := m.random.Uint32N(12)
	for range 1 + m.random.IntN(map[bool]int{false: 8, true: 100}[burst]) {
		n := m.random.Uint32N(12)
		if burst {
			n = (first + n%2*3) % 12
		}
		p, line := t.Partition(n%t.Partitions()), refMessage{}
		if n < 9 {
			line.key = fmt.Sprint(n % 7) // so some keys are in two partitions
		}
		if m.random.IntN(4) == 0 {
			line.atMs = m.now + m.random.Uint64N(200)
		}
		got, _ := m.produce(p, "v", "")
		line.ref = QueueRef{p.stream, got.Offset}
		m.ahead.messages = append(m.ahead.messages, line)
	}
	m.commitAll()
}

func (m *queueModel) fail(line *refMessage, fromMs uint64) {
	backoff := min(m.settings.BackoffMs<<min(line.attempts-1, 9), m.settings.BackoffMaxMs)
	jittered := m.queue().Dispatcher().backoff(line.ref, job{
		deliveries: line.deliveries, marks: jobMarks(line.deliveries-line.attempts) * markReleased,
	})
	if jittered < backoff*4/5 || jittered > min(backoff*5/4, m.settings.BackoffMaxMs) {
		m.t.Fatalf("a backoff of %d has become %d", backoff, jittered)
	}
	line.state, line.atMs = refWaiting, fromMs+jittered
	if m.settings.MaxAttempts > 0 && line.attempts >= m.settings.MaxAttempts {
		line.state = refExhausted
	}
}

// sweep ends leases and drops what retention has removed.
func (m *queueModel) sweep() {
	m.decide(m.queue(), func(d *Dispatcher) {
		d.Expire(m.now, math.MaxInt)
		for _, ref := range d.Gone(math.MaxInt) {
			d.Drop(ref)
		}
	})
	for i := range m.ahead.messages {
		line := &m.ahead.messages[i]
		if line.state == refLeased && line.atMs <= m.now {
			m.fail(line, line.atMs)
			line.lapsed = line.state == refWaiting
		}
		if line.state == refWaiting && line.ref.Offset < m.e.floorOf(line.ref.Stream) {
			line.state = refOver
			m.ahead.totals.Expired++
		}
	}
	m.ahead.messages = slices.DeleteFunc(m.ahead.messages, func(l refMessage) bool { return l.state == refOver })
}

func (m *queueModel) full() bool {
	return m.ahead.count(refLeased)+m.ahead.count(refExhausted) >= uint64(m.settings.MaxInFlight)
}

// eligible reports whether a message may be handed out, and whether it must. They differ where its key is in two lanes.
func (m *queueModel) eligible(line *refMessage) (may, must bool) {
	if line.state != refWaiting || line.atMs > m.now || m.full() || m.settings.Paused {
		return false, false
	}
	must = true
	for _, other := range m.ahead.messages {
		switch {
		case !m.settings.Ordered || line.key == "" || other.key != line.key || other.ref == line.ref:
		case other.state == refLeased:
			return false, false
		case other.ref.Stream != line.ref.Stream || other.picked || line.picked:
			must = false
		case other.state != refWaiting || other.ref.Offset < line.ref.Offset:
			return false, false
		}
	}
	return true, must
}

// from yields the unfinished messages from ref on, and others in place of the finished.
func (m *queueModel) from(ref QueueRef) iter.Seq[QueueMessage] {
	return func(yield func(QueueMessage) bool) {
		for end := min(m.e.Partition(ref.Stream).Next(), ref.Offset+1+m.random.Uint64N(90)); ref.Offset < end; {
			line := cmp.Or(m.ahead.find(ref), new(refMessage))
			if slices.Contains(m.foreign, ref) || !yield(QueueMessage{Record: line.message(), DueMs: line.atMs}) {
				return
			}
			ref.Offset++
		}
	}
}

// owed returns a message that must be handed out, from one of the lanes that among accepts.
func (m *queueModel) owed(d *Dispatcher, among func(lane int) bool) *refMessage {
	for i := range m.ahead.messages {
		line := &m.ahead.messages[i]
		l := d.state.findLane(line.ref.Stream)
		limited := d.Limit() != "" && l.jobs.get(line.ref.Offset).state == 0 &&
			(l.deferredAt(line.ref.Offset) == nil || !d.mayRecall())
		if !among(d.state.laneIndex(line.ref.Stream)) || limited {
			continue
		}
		if _, must := m.eligible(line); must {
			return line
		}
	}
	return nil
}

// checkTurn is called before a job of a lane is leased.
func (m *queueModel) checkTurn(d *Dispatcher, lane int) {
	earlier := func(other int) bool {
		switch {
		case m.settings.Dispatch == DispatchPriority:
			return other < lane
		case m.settings.Dispatch == DispatchBatched || m.gave < 0 || len(d.state.dead) > 0:
			return false
		}
		place := func(i int) int { return (i - m.gave + 2) % 3 }
		return place(other) < place(lane)
	}
	if line := m.owed(d, earlier); line != nil {
		m.t.Fatalf("at %d lane %d goes before %+v, after lane %d", m.now, lane, *line, m.gave)
	}
}

func (m *queueModel) countChanges(d *Dispatcher, from int) {
	r := codec.NewReader(d.body[from:])
	if from == 0 && r.Len() > 0 {
		readShortName(&r)
	}
	for c := range readQueueChanges(&r) {
		m.changes[c.kind]++
	}
}

// checkBacklogs demands that each blocked message can be found again, and that no trail is left over.
func (m *queueModel) checkBacklogs(d *Dispatcher) {
	for _, line := range m.ahead.messages {
		l := d.state.findLane(line.ref.Stream)
		if l == nil || !l.blocked.has(line.ref.Offset) {
			continue
		}
		if r, _ := d.state.backlog(l, jobKey(line.message())); !r.has(line.ref.Offset) {
			m.t.Fatalf("at %d %+v is outside its key's backlog %v", m.now, line, r)
		}
	}
	var use trailUse
	for stream, s := range d.scans {
		for key, t := range s.trails {
			use = trailUse{use.trails + 1, use.stepBytes + int64(cap(t.steps))}
			l := d.state.findLane(stream)
			if _, ok := d.state.backlog(l, key); !ok || (!t.empty() && d.isFree(l, key)) {
				m.t.Fatalf("at %d nobody will follow the trail %+v", m.now, *t)
			}
		}
	}
	if use != d.trailUse {
		m.t.Fatalf("trails take %+v, and count for %+v", use, d.trailUse)
	}
}

func (m *queueModel) take() {
	m.sweep()
	m.decide(m.queue(), func(d *Dispatcher) {
		d.AllowDeferring(true)
		defer m.countChanges(d, len(d.body))
		defer m.checkBacklogs(d)
		for ref, from, ok := d.Next(m.now); ok; ref, from, ok = d.Next(m.now) {
			if from == SourceSpent {
				d.EndBacklog(ref)
				continue
			}
			if d.Drop(ref) {
				continue
			}
			line := m.ahead.find(ref)
			if line == nil {
				m.t.Fatalf("%v is over, and is looked at again", ref)
			}
			if due := d.Due(m.now, 3); from == SourceJobs && due[0] != ref {
				m.t.Fatalf("%v is next, and %v are listed as due", ref, due)
			}
			if d.Passes(ref, from, QueueMessage{Record: line.message(), DueMs: line.atMs}, m.now) {
				d.Pass(ref, from, m.from(ref), m.now)
				if m.random.IntN(2) == 0 { // the turn's steps are used up, so anything may happen before the next look
					m.interrupted = true
					return
				}
				continue
			}
			lane := d.state.laneIndex(ref.Stream)
			m.checkTurn(d, lane)
			r, leased := d.Offer(ref, line.message(), line.atMs, m.now, m.now+m.settings.LeaseMs)
			if !leased {
				continue
			}
			if may, _ := m.eligible(line); !may || d.Attempt(r) != line.attempts+1 || r.Delivery != line.deliveries+1 {
				m.t.Fatalf("at %d %+v is handed out as %+v", m.now, *line, r)
			}
			line.state = refLeased
			line.atMs = m.now + m.settings.LeaseMs
			line.attempts++
			line.deliveries, line.lapsed = r.Delivery, false
			m.ahead.totals.Delivered++
			m.ahead.totals.Retried += uint64(min(r.Delivery-1, 1))
			m.receipts = append(m.receipts, r)
			m.gave = min(lane, 2)
			return
		}
		if line := m.owed(d, func(int) bool { return true }); line != nil {
			m.t.Fatalf("at %d %+v is kept back", m.now, *line)
		}
	})
}

func (m *queueModel) giveVerdict() {
	if len(m.receipts) == 0 {
		return
	}
	r := m.receipts[len(m.receipts)-1-m.random.IntN(min(len(m.receipts), 6))]
	v := Verdict{Kind: VerdictKind(max(m.random.IntN(8)-3, 0)), Ms: m.random.Uint64N(90), HasMs: m.random.IntN(2) == 0}
	if m.interrupted { // a retry gets in the way of whatever that take has begun
		v, m.interrupted = Verdict{Kind: Release}, false
	}
	line := m.ahead.find(r.QueueRef)
	want := line != nil && line.deliveries == r.Delivery &&
		(line.state == refLeased || (line.state == refWaiting && line.lapsed && (v.Kind != Extend || !m.full())))
	m.decide(m.queue(), func(d *Dispatcher) {
		if want && v.Kind == Extend && d.state.job(r.QueueRef).dueMs == heldMs {
			want = false
		}
		if got := d.ApplyVerdict(r, v, m.now); got != want {
			m.t.Fatalf("at %d %+v about %+v: %v", m.now, v, line, got)
		}
	})
	switch {
	case !want:
		return
	case v.Kind == Ack:
		line.state = refOver
		m.ahead.totals.Acked++
	case v.Kind == Nack:
		m.fail(line, m.now)
	case v.Kind == Extend:
		line.state, line.atMs = refLeased, m.now+m.settings.LeaseMs
	case v.Kind == Release:
		line.state = refWaiting
		line.atMs = m.now
		line.attempts--
	case v.Kind == Reject:
		line.state = refExhausted
	}
	line.lapsed = false
	if v.HasMs {
		line.atMs = m.now + v.Ms
	}
}

func (m *queueModel) move() {
	p := m.e.Topic([]byte("dead")).Partition(0)
	var letters []Receipt
	m.decide(m.queue(), func(d *Dispatcher) {
		d.BeginMove(p)
		for _, exhausted := range d.Exhausted(1 + m.random.IntN(4)) {
			line := m.ahead.find(exhausted.QueueRef)
			if line.state != refExhausted || line.attempts != exhausted.Attempts || exhausted.Reason == "" {
				m.t.Fatalf("%+v is moved as %+v", *line, exhausted)
			}
			letters = append(letters, exhausted.Receipt)
		}
	})
	if m.random.IntN(3) == 0 {
		got, _ := m.produce(p, "v", "")
		m.foreign = append(m.foreign, QueueRef{p.stream, got.Offset})
	}
	first := p.assigned
	for _, r := range letters {
		got, _ := m.produce(p, "v", "")
		line := m.ahead.find(r.QueueRef)
		line.state = refOver
		m.ahead.letters = append(m.ahead.letters, refMessage{ref: QueueRef{p.stream, got.Offset}, key: line.key})
		m.ahead.totals.Dead++
	}
	m.commit()
	m.decide(m.queue(), func(d *Dispatcher) { d.EndMove(letters, first, p.Next()) })
	m.commitAll()
}

func (m *queueModel) redrive() {
	m.decide(m.queue(), func(d *Dispatcher) {
		if n := d.Redrive(); n != uint64(len(m.ahead.letters)) {
			m.t.Fatalf("%d of %d letters are given back", n, len(m.ahead.letters))
		}
	})
	m.ahead.messages, m.ahead.letters = append(m.ahead.messages, m.ahead.letters...), nil
}

// single cancels or redrives one of the newer messages of any partition, whatever has become of it.
func (m *queueModel) single() {
	m.sweep()
	p, redrive := m.e.Topic([]byte("dead")).Partition(0), m.random.IntN(2) == 0
	if m.random.IntN(2) == 0 {
		p = m.e.Topic([]byte("t")).Partition(m.random.Uint32N(3))
	}
	ref := QueueRef{p.stream, p.Next() - m.random.Uint64N(6)}
	if slices.Contains(m.foreign, ref) { // the broker refuses it
		return
	}
	line, letter := m.ahead.find(ref), refMessage{}
	i := slices.IndexFunc(m.ahead.letters, func(l refMessage) bool { return l.ref == ref })
	if i >= 0 {
		letter = m.ahead.letters[i]
		m.ahead.letters = slices.Delete(m.ahead.letters, i, i+1)
	}
	var err error
	m.decide(m.queue(), func(d *Dispatcher) {
		if redrive {
			err = d.RedriveOne(ref, letter.message(), m.now)
		} else {
			err = d.Cancel(ref)
		}
	})
	switch want := i >= 0 || (!redrive && line != nil && line.state != refExhausted); {
	case want != (err == nil):
		m.t.Fatalf("%v, redrive %v, letter %d, %+v: %v", ref, redrive, i, line, err)
	case want && redrive:
		letter.picked = true
		m.ahead.messages = append(m.ahead.messages, letter)
	case want:
		m.ahead.totals.Cancelled++
		if line != nil {
			line.state = refOver
		}
	}
}

func (m *queueModel) purge() {
	m.sweep()
	want := m.ahead.count(refWaiting) + m.ahead.count(refLeased)
	m.decide(m.queue(), func(d *Dispatcher) {
		if n := d.Purge(m.e.Topic([]byte("t"))); n != want {
			m.t.Fatalf("%d of %d messages are purged", n, want)
		}
	})
	m.ahead.totals.Cancelled += want
	m.ahead.messages = slices.DeleteFunc(m.ahead.messages, func(l refMessage) bool { return l.state != refExhausted })
	for i := range m.ahead.messages {
		m.ahead.messages[i].spared = true
	}
}

// pauseOrPurge mostly resumes, so that the group gets on.
func (m *queueModel) pauseOrPurge() {
	m.commitAll()
	m.settings.Paused = m.random.IntN(8) == 0
	m.configureQueue(m.e.Topic([]byte("t")), "g", m.settings)
	if m.random.IntN(8) == 0 {
		m.purge()
	}
}

// squeeze has other groups take so much memory that the group defers all it can, or is at its limit.
func (m *queueModel) squeeze() {
	bytes := m.config.JobBytesMax * []int64{2, 2, 5, 5}[m.random.IntN(4)] / 4
	m.e.jobBytes.Add(bytes - m.squeezed)
	m.squeezed = bytes
}

func (m *queueModel) cut() {
	t := m.e.Topic([]byte("t"))
	p := t.Partition(m.random.Uint32N(t.Partitions()))
	at := p.MarkBelow(p.Floor())
	at.Offset = min(p.Next(), at.Offset+m.random.Uint64N(30))
	if _, err := p.owner.Floors().CutBefore(m.open[p.Shard()], p, at); err != nil {
		m.t.Fatal(err)
	}
	m.commitAll()
}

// deleteFinished expects each floor at the partition's first unfinished message.
func (m *queueModel) deleteFinished() {
	m.compare()
	m.retention(onlyUnfinished("t", true))
	var want []uint64
	for _, p := range m.e.Topic([]byte("t")).partitions {
		first := p.Next()
		for _, line := range m.ahead.messages {
			if line.ref.Stream == p.stream {
				first = min(first, line.ref.Offset)
			}
		}
		want = append(want, max(first, p.Floor()))
	}
	m.floorsAre("by the reference", "t", want...)
}

// propose appends the open batch, or applies the oldest one in flight.
func (m *queueModel) propose() {
	shard := m.queue().host.Shard()
	if m.random.IntN(2) == 0 && m.apply(shard) != nil {
		m.committed, m.inFlight = m.inFlight[0], m.inFlight[1:]
	} else if m.append(shard) != 0 {
		m.inFlight = append(m.inFlight, m.ahead.clone())
	}
}

// lose ends the term. Some of the batches in flight are committed after all.
func (m *queueModel) lose() {
	s := m.queue().host.owner
	kept := m.random.IntN(len(m.inFlight) + 1)
	s.Rollback()
	for i, b := range m.pending[s.number][:kept] {
		if err := s.ApplyCommitted(b.Frame()); err != nil {
			m.t.Fatal(err)
		}
		m.committed = m.inFlight[i]
	}
	m.frames = m.frames[:len(m.frames)-len(m.inFlight)+kept]
	m.ahead, m.inFlight = m.committed.clone(), nil
	m.gave = -1
	m.start(m.e)
}

// checkpointStep takes a fuzzy checkpoint a little further.
func (m *queueModel) checkpointStep() {
	if len(m.capture) == 0 {
		m.captureAt = len(m.frames) - len(m.inFlight)
	}
	if n := len(m.capture); n < m.e.config.Shards {
		m.capture = append(m.capture, m.e.Shard(n).BeginCapture())
		return
	}
	for _, c := range m.capture {
		c.Collect(math.MaxInt)
	}
	m.saved = EncodeCaptures(m.capture)
	m.savedAt = m.captureAt
	m.capture = nil
}

func (m *queueModel) restart() {
	m.lose()
	m.config.Shards = 1 + m.random.IntN(4)
	e := m.recovered(m.config, m.saved, m.savedAt)
	sameState(m.t, m.e, e)
	m.start(e)
	m.capture, m.squeezed = nil, 0
}

func (m *queueModel) compare() {
	m.sweep()
	m.commitAll()
	s, want := m.queue().Snapshot(), &m.ahead
	c := s.Counts(m.e, m.now, 0)
	if s.Totals != want.totals || c.Waiting+c.Delayed != want.count(refWaiting) ||
		c.InFlight != want.count(refLeased) || c.DeadPending != want.count(refExhausted) ||
		c.DeadLetters != uint64(len(want.letters)) {
		m.t.Fatalf("%+v %+v\nwant %+v", s.Totals, c, *want)
	}
}

func runQueueModel(t *testing.T, seed uint64, steps int) *queueModel {
	m := newQueueModel(t, seed)
	var operations []func()
	for _, o := range []struct {
		weight int
		do     func()
	}{
		{5, m.produceSome},
		{40, m.take},
		{45, m.giveVerdict},
		{20, m.propose},
		{8, func() { m.later(m.random.Uint64N(25)) }},
		{4, m.move},
		{1, m.redrive},
		{3, m.squeeze},
		{1, m.cut},
		{1, m.deleteFinished},
		{6, m.single},
		{2, m.pauseOrPurge},
		{3, m.lose},
		{6, m.checkpointStep},
		{1, m.restart},
		{2, m.compare},
	} {
		operations = append(operations, slices.Repeat([]func(){o.do}, o.weight)...)
	}
	for range steps {
		operations[m.random.IntN(len(operations))]()
	}
	m.compare()
	sameState(t, m.e, m.recovered(Config{}, nil, 0))
	return m
}

func TestQueueAgainstModel(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	var sum QueueTotals
	changes := map[changeKind]int{}
	for seed := range testkit.BriefOrLong[uint64](18, 400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := runQueueModel(t, seed, 3000)
			for kind, n := range m.changes {
				changes[kind] += n
			}
			got := m.ahead.totals
			sum = QueueTotals{
				sum.Delivered + got.Delivered, sum.Retried + got.Retried, sum.Acked + got.Acked, sum.Dead + got.Dead,
				sum.Expired + got.Expired, sum.Cancelled + got.Cancelled,
			}
		})
	}
	t.Logf("%+v, with the changes %v", sum, changes)
	if min(sum.Retried, sum.Acked, sum.Dead, sum.Expired, sum.Cancelled) < 100 ||
		min(changes[changeDeferDelayed], changes[changeDeferBlocked], changes[changeBlockDate]) < 10 {
		t.Error("the runs have hardly done anything")
	}
}

// With any frames left out, a repair ends in a state that a server starts from, and no message that is still to be done
// is passed over.
func TestSalvageOfQueues(t *testing.T) {
	t.Parallel()
	for seed := range testkit.BriefOrLong[uint64](10, 20) {
		m := runQueueModel(t, seed, 1000)
		for _, percent := range []int{0, 5, 30} {
			v := NewSalvager(New(Config{}))
			for index := 1; index <= len(m.frames); index++ {
				if index > 2 && m.random.IntN(100) < percent { // the topics keep their names
					continue
				}
				if err := v.Apply(m.frame(index)); err != nil {
					t.Fatalf("seed %d, %d%% missing: %v", seed, percent, err)
				}
			}
			if percent == 0 {
				sameState(t, v.Engine, m.e)
			} else {
				v.damage.Holes = []Hole{{}}
				v.searchAllBlocked()
			}
			again := m.recovered(Config{}, checkpointOf(v.Engine), len(m.frames))
			sameState(t, again, v.Engine)
			topic := again.Topic([]byte("t"))
			s := topic.Partition(0).Queue([]byte("g")).Snapshot()
			for _, line := range m.ahead.messages {
				l := s.findLane(line.ref.Stream)
				if line.ref.Stream.Topic == topic.ID() && l != nil && line.ref.Offset < l.next && !line.spared &&
					line.ref.Offset >= again.floorOf(l.stream) && s.job(line.ref).state == 0 &&
					!s.AwaitsJob(line.ref) {
					t.Fatalf("seed %d, %d%% missing: %+v is lost", seed, percent, line)
				}
			}
		}
	}
}

package query

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
)

// Join is a compiled join request. It is immutable, so any number of runs may share it.
//
// Its rows are all pairs of messages with equal keys and times no further apart than the window, and in an outer join
// the messages without a partner.
type Join struct {
	sides        [2]joinSide
	outer        [2]bool  // messages of the side have a row without a partner
	sizeMs       int64    // how far apart two messages may be
	boundMs      [2]int64 // how much later than a message of the side its partner may be
	latenessMs   int64
	once         bool // each message is in one row at most
	missingEmpty bool // what is missing is left out, and not null
	rows         int
	driverFirst  bool // the driver is read up to its limit first, so that the other side need not be remembered

	program *Program // if it is a statement's
	rules   *rules
}

// JoinResult is the result of a run.
//
// A result that stops early is the join of the messages scanned so far. That differs from the first rows of the whole
// join, because a message near the end may have its partner further on. So there are two positions to continue from.
// Next is just after the last message scanned. Resume is the first message that may still lack a row, and is never past
// Next; a join that continues from there misses no pair within the allowed lateness, but repeats some rows. If one
// side's limit ended the run, the other side is read far enough to find all partners of the limited side's messages
// (join_page.go). The message during which the space for rows ran out counts as not scanned.
type JoinResult struct {
	Truncated   bool   // there was a message that was not looked at, or a row that had no space
	TruncatedBy string // "limit", "rows", "memory", "time", "output"; "" if it is not truncated
	Resume      string // what going on from the sides' Resume gives; "" if it is not truncated
	Left, Right JoinSideResult
	WatermarkMs *int64 // nil: one of the sides had no message with a time
	Once        bool

	text  []byte // rows, in the order in which they were made
	order []placedRow
}

// JoinSideResult is what was found on one side.
type JoinSideResult struct {
	Scanned int // messages that were looked at
	Skipped int // of them, those that do not decode or have no time
	Late    int // of them, those that a pass dropped: none in what Run returns
	Outer   int // rows without a partner

	FirstSkipped Skip
	Fields       FieldCounts

	// Next is, per partition, the offset behind the last message that was looked at; Resume the offset to go on from so
	// that no pair is missed. Only partitions that had a message.
	Next, Resume map[PartitionKey]uint64
}

// placedRow says where a row is in the text, and in which order it belongs.
type placedRow struct {
	at, end int
	timeMs  int64
	sides   [2]rowPlace
}

type rowPlace struct {
	absent    bool
	topic     uint32
	partition uint32
	offset    uint64
}

func (r *joinRun) run(sides ...iter.Seq[*Message]) (*JoinResult, error) {
	for side, messages := range sides {
		next, stop := iter.Pull(messages)
		defer stop()
		r.feeds[side].next = next
	}
	for r.stoppedBy == "" && !r.dropped() && r.step() {
	}
	return r.finish()
}

// dropped reports whether a message was late.
func (r *joinRun) dropped() bool { return r.tallies[leftSide].late+r.tallies[rightSide].late > 0 }

// joinRun is a join in progress.
//
// The side that lags in event time is read next. So both advance together, the horizon follows, and memory is bounded
// by the window rather than by the input. There is no read-ahead: every message read has been joined.
type joinRun struct {
	*joiner
	limits         Limits
	feeds          [2]joinFeed
	render         rowRenderer
	found          JoinResult
	stoppedBy      string
	cut            bool // in the middle of what a message gives
	err            error
	workUntilCheck int // pieces of work after which Expired is asked
	unasked        int // of them, those since then
	unread         int // bytes of messages since then
	work           int // besides reading the last message
	finishing      bool
	fitted         [2]int // bytes of state and of rows, when it last asked for memory

	disordered bool // a side is out of order by more than the request allows
	lastDriver int  // highest ordinal of the driver's messages in rows, the row that had no space included
}

// joinFeed is where the messages of a side come from.
type joinFeed struct {
	next    func() (*Message, bool)
	ended   bool // there is none left
	limited bool // there are, but no more may be looked at
	first   map[PartitionKey]uint64
	after   map[PartitionKey]uint64
	resume  map[PartitionKey]uint64

	// Messages mostly come in runs of one partition, so after lacks the last run until flush.
	partition PartitionKey
	runEnd    uint64 // the offset after it; 0: there is none
}

// note takes a message that was looked at.
func (f *joinFeed) note(m *Message) {
	if key := m.partitionKey(); key != f.partition || f.runEnd == 0 {
		f.flush()
		f.partition = key
		if _, known := f.first[key]; !known {
			f.first[key] = m.Offset
		}
	}
	f.runEnd = m.Offset + 1
}

func (f *joinFeed) flush() {
	if f.runEnd > 0 {
		f.after[f.partition] = f.runEnd
	}
}

func newJoinRun(j *Join, l Limits) *joinRun {
	r := &joinRun{
		joiner: newJoiner(j, l.outputMax()), limits: l, render: newRowRenderer(j), workUntilCheck: expiryMessages,
	}
	r.limits.Rows = least(l.Rows, j.rows)
	for side := range r.feeds {
		r.feeds[side].first = make(map[PartitionKey]uint64)
		r.feeds[side].after, r.feeds[side].resume = make(map[PartitionKey]uint64), make(map[PartitionKey]uint64)
	}
	for side := 0; side < len(r.counted) && j.program == nil; side++ {
		r.counted[side].needTime(j.sides[side].ts, false)
	}
	r.emit = r.addRow
	r.open = func(side uint8, partition PartitionKey, offset uint64) {
		lower(r.feeds[side].resume, partition, offset)
	}
	return r
}

// step looks at one message. False: there is none left that may be looked at.
func (r *joinRun) step() bool {
	side, ok := r.pick()
	if !ok {
		return false
	}
	f := &r.feeds[side]
	m, ok := f.next()
	switch {
	case !ok:
		f.ended, r.closed[side] = true, true
	case r.tallies[side].scanned >= r.sides[side].limit || r.exhausted():
		f.limited, r.closed[side] = true, true
		// Only this message can show that the last one had a wrong time, by which the other side would resume too far
		// on.
		if t, next := &r.tallies[side], r.readers[side]; t.seen && next.read(m) == nil {
			r.disorderMs = max(r.disorderMs, t.latestMs-next.timeMs)
		}
	case r.full(m):
	case r.push(side, m):
		f.note(m)
		r.counted[side].note(r.readers[side].values, false)
		r.work = r.readers[side].work()
	default:
		r.tallies[side].scanned--
		r.cut = true
	}
	return true
}

// pick chooses the side to read next: the one that lags. Where the other may not be read any more, it is read as far as
// it can join what was looked at there.
func (r *joinRun) pick() (side uint8, ok bool) {
	open := [2]bool{!r.closed[leftSide], !r.closed[rightSide]}
	switch {
	case r.driverFirst && open[r.driver()]:
		return r.driver(), true
	case open[leftSide] && open[rightSide]:
		return r.lagging(), true
	case open[leftSide]:
		side = leftSide
	case open[rightSide]:
		side = rightSide
	default:
		return 0, false
	}
	if !r.feeds[1-side].limited {
		return side, true
	}
	this, other := &r.tallies[side], &r.tallies[1-side]
	return side, other.seen && (!this.seen || this.progress.ms <= other.latestMs+r.sizeMs+r.latenessMs)
}

// lagging is the side whose time is behind, of equals the one that was read less.
func (r *joinRun) lagging() uint8 {
	left, right := &r.tallies[leftSide], &r.tallies[rightSide]
	order := cmp.Compare(left.scanned, right.scanned)
	switch {
	case left.seen && right.seen && left.progress.ms != right.progress.ms:
		order = cmp.Compare(left.progress.ms, right.progress.ms)
	case left.seen != right.seen:
		order = 1
		if right.seen {
			order = -1
		}
	}
	if order <= 0 {
		return leftSide
	}
	return rightSide
}

// joinProgress is a side's position in event time: the earliest time among its last few messages. So one message from
// the far future does not stall its side until the other catches up, which would make all its messages late. One from
// the far past just causes a few extra reads.
type joinProgress struct {
	ms    int64
	last  [joinProgressMessages]int64
	count int
}

func (p *joinProgress) note(ms int64) {
	p.last[p.count%len(p.last)] = ms
	p.count++
	p.ms = slices.Min(p.last[:min(p.count, len(p.last))])
}

// exhausted reports whether as many messages were looked at as may be, of both sides together.
func (r *joinRun) exhausted() bool {
	return r.limits.Scanned > 0 && r.tallies[leftSide].scanned+r.tallies[rightSide].scanned >= r.limits.Scanned
}

// full reports whether the run has to stop before m; then stoppedBy says why.
func (r *joinRun) full(m *Message) bool {
	r.unread += len(m.Value) + r.work
	r.work = 0
	r.unasked, r.asked = r.unasked+r.asked, 0
	switch {
	case !r.fits():
		r.stoppedBy = "memory"
	case r.expired():
		r.stoppedBy = "time"
	}
	return r.stoppedBy != ""
}

// fits asks for memory if the run has another size, and now and then for what its driver holds besides.
func (r *joinRun) fits() bool {
	size := [2]int{r.buf.occupied(), 2 * len(r.found.text)}
	if size == r.fitted && (r.tallies[leftSide].scanned+r.tallies[rightSide].scanned)%expiryMessages > 0 {
		return true
	}
	r.fitted = size
	return r.limits.fits(size[0], size[1])
}

// expired asks now and then whether time is up. It is called for every message and every row.
func (r *joinRun) expired() bool {
	r.unasked++
	if r.limits.Expired == nil || (r.unasked <= r.workUntilCheck && r.unread <= expiryBytes) {
		return false
	}
	if r.finishing && r.program == nil { // which is not long, without expressions
		return false
	}
	r.unasked, r.unread = 0, 0
	return r.limits.Expired()
}

// addRow takes a row, if there is space.
func (r *joinRun) addRow(p *pair) bool {
	r.lastDriver = max(r.lastDriver, int(p.sides[r.driver()].ordinal))
	if r.limits.Rows > 0 && len(r.found.order) >= r.limits.Rows {
		r.stoppedBy = "rows"
		return false
	}
	if r.expired() {
		r.stoppedBy = "time"
		return false
	}
	at := len(r.found.text)
	r.found.text = r.render.append(r.found.text, p)
	if end := len(r.found.text); r.limits.OutputBytes > 0 && end+len(r.found.order) > r.limits.OutputBytes {
		r.stoppedBy, r.found.text = "output", r.found.text[:at]
		if at == 0 {
			names := p.names(r.limits.TopicName)
			r.err = &RequestError{"output_too_large", "the row of " + names + " exceeds the response size limit"}
		}
		return false
	}
	r.found.order = append(r.found.order, p.placed(at, len(r.found.text)))
	return true
}

// finish finalizes what waits and makes the result complete.
func (r *joinRun) finish() (*JoinResult, error) {
	r.finishing = true
	r.disordered = r.disorderMs > r.latenessMs
	found := &r.found
	r.unfinished(r.cut)
	if !r.cut && !r.joiner.finish() {
		r.unfinished(true)
	}
	if err := cmp.Or(r.err, r.counted[leftSide].check(), r.counted[rightSide].check()); err != nil {
		return nil, err
	}
	found.TruncatedBy = r.stoppedBy
	if r.stoppedBy == "" && (r.feeds[leftSide].limited || r.feeds[rightSide].limited) {
		found.TruncatedBy = "limit"
	}
	found.Truncated, found.Once = found.TruncatedBy != "", r.once
	found.Left, found.Right = r.sideResult(leftSide), r.sideResult(rightSide)
	if found.Truncated {
		found.Resume = r.resume()
	}
	slices.SortFunc(found.order, placedRow.compare)
	return found, nil
}

func (r *joinRun) sideResult(side uint8) JoinSideResult {
	t, f := &r.tallies[side], &r.feeds[side]
	f.flush()
	for partition, after := range f.after {
		lower(f.resume, partition, after)
	}
	return JoinSideResult{
		Scanned: t.scanned, Skipped: t.skipped, Late: t.late, Outer: t.outer,
		FirstSkipped: t.firstSkipped, Fields: r.fieldCounts(side), Next: f.after, Resume: f.resume,
	}
}

// lower makes the partition's offset the lesser of what it is and this.
func lower(offsets map[PartitionKey]uint64, partition PartitionKey, offset uint64) {
	if known, ok := offsets[partition]; !ok || offset < known {
		offsets[partition] = offset
	}
}

func (p *pair) placed(at, end int) placedRow {
	row := placedRow{at: at, end: end, timeMs: p.timeMs()}
	for side := range p.sides {
		h := &p.sides[side]
		row.sides[side] = rowPlace{!h.present, h.topic, h.partition, h.offset}
	}
	return row
}

// compare orders rows by time, then by the left message, then by the right one; those without are last.
func (p placedRow) compare(q placedRow) int {
	return cmp.Or(cmp.Compare(p.timeMs, q.timeMs), p.sides[leftSide].compare(q.sides[leftSide]),
		p.sides[rightSide].compare(q.sides[rightSide]))
}

func (p rowPlace) compare(q rowPlace) int {
	switch {
	case p.absent != q.absent && p.absent:
		return 1
	case p.absent != q.absent:
		return -1
	}
	return cmp.Or(cmp.Compare(p.topic, q.topic), cmp.Compare(p.partition, q.partition), cmp.Compare(p.offset, q.offset))
}

// names says which messages a row is of.
func (p *pair) names(topicName func(id uint32) string) string {
	var text string
	for side, name := range []string{"left", "right"} {
		if h := &p.sides[side]; h.present {
			m := Message{Topic: h.topic, Partition: h.partition, Offset: h.offset}
			if h.topic != 0 && topicName != nil {
				m.TopicName = topicName(h.topic)
			}
			text += " " + name + " " + m.place()
		}
	}
	return text[1:]
}

// AppendRows appends `"rows":[…]`.
func (r *JoinResult) AppendRows(b []byte) []byte {
	b = append(b, `"rows":[`...)
	for i, row := range r.order {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, r.text[row.at:row.end]...)
	}
	return append(b, ']')
}

// AppendStats appends `"stats":{…}`.
func (r *JoinResult) AppendStats(b []byte) []byte {
	for _, member := range []struct {
		name  string
		count int
	}{
		{`"stats":{"left_scanned":`, r.Left.Scanned},
		{`,"right_scanned":`, r.Right.Scanned},
		{`,"left_skipped":`, r.Left.Skipped},
		{`,"right_skipped":`, r.Right.Skipped},
		{`,"rows":`, len(r.order)},
		{`,"outer_left":`, r.Left.Outer},
		{`,"outer_right":`, r.Right.Outer},
		{`,"late_left":`, r.Left.Late},
		{`,"late_right":`, r.Right.Late},
	} {
		b = strconv.AppendInt(append(b, member.name...), int64(member.count), 10)
	}
	b = r.Left.FirstSkipped.AppendMember(b, "left_first_skipped")
	b = r.Right.FirstSkipped.AppendMember(b, "right_first_skipped")
	b = r.Left.Fields.AppendMembers(b, "left_")
	b = r.Right.Fields.AppendMembers(b, "right_")
	b = append(b, `,"watermark_ms":`...)
	if r.WatermarkMs == nil {
		b = append(b, "null"...)
	} else {
		b = strconv.AppendInt(b, *r.WatermarkMs, 10)
	}
	b = append(b, `,"dedupe_once":`...)
	return append(strconv.AppendBool(b, r.Once), '}')
}

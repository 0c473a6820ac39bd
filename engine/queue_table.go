package engine

import (
	"iter"
	"math"
	"slices"
	"sort"
	"sync"
)

// jobState says where a job stands. The values are on disk.
type jobState uint8

const (
	jobWaiting   jobState = 1 // for its time, or for its key
	jobLeased    jobState = 2
	jobExhausted jobState = 3 // given up, and not yet in the dead-letter topic
)

// job is a message that a queue group has reached and not finished.
type job struct {
	offset     uint64
	atMs       uint64 // waiting: from when it may be taken; leased: when the lease ends
	key        uint64 // a hash of the message's key, 0 without one
	deliveries uint32
	marks      jobMarks
	state      jobState
	reason     string // why it is exhausted

	// dueMs is when the leader looks at the job next, by the log's time, and at most heldMs. It is no part of the
	// state: a change sets it to atMs, and a dispatcher knows better for dates and for jobs that wait for their key.
	dueMs uint64
}

// jobMarks say how a job's deliveries have ended. On disk they are the upper half of its number of deliveries, which
// version 0.2.0 ignores. Without them a release has used an attempt, and a late verdict is stale.
type jobMarks uint32

const (
	markLapsed   jobMarks = 1 // the last lease has run out without a verdict
	markReleased jobMarks = 2 // added for each release
)

// attempts counts the deliveries that were not released.
func (j *job) attempts() uint32 { return j.deliveries - uint32(j.marks/markReleased) }

// history is deliveries and marks, as they are on disk.
func (j *job) history() uint64 { return uint64(j.marks)<<32 | uint64(j.deliveries) }

func (j *job) setHistory(n uint64) { j.deliveries, j.marks = uint32(n), jobMarks(n>>32) }

const (
	neverMs = math.MaxUint64 // there is no such job
	heldMs  = neverMs - 1    // the job waits for its key
)

// storedJob is a job in 16 bytes, and jobExtra is the rest, which many lack.
type (
	storedJob struct {
		atMs       uint64
		deliveries uint32
		place      uint32 // offset, less the leaf's first << 2 | state
	}
	jobExtra struct{ key, lateMs uint64 } // dueMs is atMs + lateMs, which may wrap
)

const jobLeafSpan = 1 << 30 // offsets that fit storedJob.place

// jobTable holds jobs by offset, and knows the earliest of each state. It is a B+ tree, and each node of it. A clone
// shares the nodes until one side changes them, so nothing here takes more than a walk from the root to a leaf.
type jobTable struct {
	first    uint64                   // at most its lowest offset, and above all offsets of earlier nodes
	notDueMs [jobExhausted]uint64     // by state, the complement of the lowest dueMs, so that zero means none
	notAtMs  uint64                   // likewise, of the lowest atMs of the waiting jobs
	jobs     []storedJob              // of a leaf
	extras   []jobExtra               // of its jobs; those that are missing at the end are zero
	reasons  *[queueNodeSize]string   // of its jobs; nil unless one is exhausted
	marks    *[queueNodeSize]jobMarks // of its jobs; nil unless one has had any
	children []jobTable               // of any other node; none is empty
	shared   bool                     // and so is all below it, whatever that says
}

func (t *jobTable) size() int   { return len(t.jobs) + len(t.children) }
func (t *jobTable) empty() bool { return t.size() == 0 }

func (t *jobTable) clone() jobTable {
	t.shared = true
	return *t
}

// own must precede a change of the node.
func (t *jobTable) own() {
	if t.shared {
		t.jobs = slices.Clone(t.jobs)
		t.extras = slices.Clone(t.extras)
		t.children = slices.Clone(t.children)
		t.shared = false
		for i := range t.children {
			t.children[i].shared = true
		}
		if t.reasons != nil {
			t.reasons = new(*t.reasons)
		}
		if t.marks != nil {
			t.marks = new(*t.marks)
		}
	}
}

// put stores the leaf's job number i, or adds it at the end.
func (t *jobTable) put(i int, j job) {
	if i == len(t.jobs) {
		t.jobs = append(t.jobs, storedJob{})
	}
	t.jobs[i] = storedJob{j.atMs, j.deliveries, uint32(j.offset-t.first)<<2 | uint32(j.state)}
	x := (jobExtra{j.key, min(j.dueMs, heldMs) - j.atMs})
	if i < len(t.extras) {
		t.extras[i] = x
	} else if x != (jobExtra{}) {
		t.extras = append(slices.Grow(t.extras, cap(t.jobs)-len(t.extras))[:i], x) // spare capacity is always zero
	}
	if t.reasons == nil && j.reason != "" {
		t.reasons = new([queueNodeSize]string)
	}
	if t.reasons != nil {
		t.reasons[i] = j.reason
	}
	if t.marks == nil && j.marks != 0 {
		t.marks = new([queueNodeSize]jobMarks)
	}
	if t.marks != nil {
		t.marks[i] = j.marks
	}
}

func (t *jobTable) at(i int) job {
	s := t.jobs[i]
	x := t.extra(i)
	marks := jobMarks(0)
	reason := ""
	if t.marks != nil {
		marks = t.marks[i]
	}
	if t.reasons != nil {
		reason = t.reasons[i]
	}
	return job{t.first + uint64(s.place>>2), s.atMs, x.key, s.deliveries, marks, s.state(), reason, s.atMs + x.lateMs}
}

func (s storedJob) state() jobState { return jobState(s.place & 3) }

func (t *jobTable) extra(i int) jobExtra {
	if i < len(t.extras) {
		return t.extras[i]
	}
	return jobExtra{}
}

// childIndex is the index of the one that would have offset.
func (t *jobTable) childIndex(offset uint64) int {
	return max(sort.Search(len(t.children), func(i int) bool { return t.children[i].first > offset })-1, 0)
}

// search is the index of the leaf's first job that is not below offset.
func (t *jobTable) search(offset uint64) int {
	return sort.Search(len(t.jobs), func(i int) bool { return t.first+uint64(t.jobs[i].place>>2) >= offset })
}

// get returns the zero job if there is none at offset.
func (t *jobTable) get(offset uint64) job {
	for t.children != nil {
		t = &t.children[t.childIndex(offset)]
	}
	if i := t.search(offset); i < len(t.jobs) && t.first+uint64(t.jobs[i].place>>2) == offset {
		return t.at(i)
	}
	return job{}
}

// dueMs is the lowest of the jobs in a state, or neverMs.
func (t *jobTable) dueMs(state jobState) uint64 { return ^t.notDueMs[state-1] }

// earliest is the offset of the first job that has dueMs. There must be one.
func (t *jobTable) earliest(state jobState) uint64 {
	ms := t.dueMs(state)
	for t.children != nil {
		t = &t.children[slices.IndexFunc(t.children, func(kid jobTable) bool { return kid.dueMs(state) == ms })]
	}
	for i := 0; ; i++ {
		if j := t.at(i); j.dueMs == ms && j.state == state {
			return j.offset
		}
	}
}

// earliestFrom is earliest and dueMs for the jobs from an offset on. There need not be any.
func (t *jobTable) earliestFrom(state jobState, from uint64) (offset, dueMs uint64) {
	dueMs = neverMs
	for i := t.search(from); i < len(t.jobs); i++ {
		if j := t.at(i); j.state == state && j.dueMs < dueMs {
			offset, dueMs = j.offset, j.dueMs
		}
	}
	var first *jobTable
	for i := t.childIndex(from); i < len(t.children); i++ {
		if kid := &t.children[i]; kid.first < from {
			offset, dueMs = kid.earliestFrom(state, from)
		} else if kid.dueMs(state) < dueMs {
			first, dueMs = kid, kid.dueMs(state)
		}
	}
	if first != nil {
		offset = first.earliest(state)
	}
	return offset, dueMs
}

func (t *jobTable) note(state jobState, atMs, dueMs uint64) {
	if state == jobWaiting {
		t.notAtMs = max(t.notAtMs, ^atMs)
	}
	t.notDueMs[state-1] = max(t.notDueMs[state-1], ^min(dueMs, heldMs))
}

func (t *jobTable) summarize() {
	t.notDueMs, t.notAtMs = [jobExhausted]uint64{}, 0
	for i, s := range t.jobs {
		t.note(s.state(), s.atMs, s.atMs+t.extra(i).lateMs)
	}
	if t.dueMs(jobExhausted) == neverMs {
		t.reasons = nil
	}
	for i := range t.children {
		a, b := &t.notDueMs, &t.children[i].notDueMs
		a[0] = max(a[0], b[0])
		a[1] = max(a[1], b[1])
		a[2] = max(a[2], b[2])
		t.notAtMs = max(t.notAtMs, t.children[i].notAtMs)
	}
}

// push adds a job above all others.
func (t *jobTable) push(j job) {
	if t.empty() {
		t.first = j.offset
	}
	if !t.tryPush(j) {
		*t = parentOf([]jobTable{*t, t.sibling(j)})
	}
}

func (t *jobTable) tryPush(j job) bool {
	if len(t.jobs) == queueNodeSize || (t.children == nil && j.offset-t.first >= jobLeafSpan) {
		return false
	}
	t.own()
	switch {
	case t.children == nil:
		t.put(len(t.jobs), j)
	case t.children[len(t.children)-1].tryPush(j):
	case len(t.children) == queueNodeSize:
		return false
	default:
		t.children = append(t.children, t.children[0].sibling(j))
	}
	t.note(j.state, j.atMs, j.dueMs)
	return true
}

// insert adds a job anywhere.
func (t *jobTable) insert(j job) {
	if t.empty() || j.offset > t.last() {
		t.push(j)
		return
	}
	if t.tryInsert(j) {
		return
	}
	nodes := t.with(j)
	*t = nodes[0]
	if len(nodes) > 1 {
		*t = parentOf(nodes)
	}
}

// last is the highest offset of a table that is not empty.
func (t *jobTable) last() uint64 {
	for t.children != nil {
		t = &t.children[len(t.children)-1]
	}
	return t.first + uint64(t.jobs[len(t.jobs)-1].place>>2)
}

// tryInsert succeeds if the job's leaf has space for it.
func (t *jobTable) tryInsert(j job) bool {
	if j.offset < t.first || len(t.jobs) == queueNodeSize || (t.children == nil && j.offset-t.first >= jobLeafSpan) {
		return false
	}
	t.own()
	if t.children == nil {
		i := t.search(j.offset)
		for n := len(t.jobs); n > i; n-- {
			t.put(n, t.at(n-1))
		}
		t.put(i, j)
	} else if !t.children[t.childIndex(j.offset)].tryInsert(j) {
		return false
	}
	t.note(j.state, j.atMs, j.dueMs)
	return true
}

// with returns the nodes that take the place of t once it has j. It copies a node on each level.
func (t *jobTable) with(j job) (nodes []jobTable) {
	if t.children == nil {
		for i, j := range slices.Insert(slices.Collect(t.all), t.search(j.offset), j) {
			splits := i == queueNodeSize/2 && len(t.jobs) == queueNodeSize
			if i == 0 || splits || !nodes[len(nodes)-1].tryPush(j) {
				nodes = append(nodes, t.sibling(j))
			}
		}
		return nodes
	}
	t.own()
	i := t.childIndex(j.offset)
	kids := slices.Concat(t.children[:i], t.children[i].with(j), t.children[i+1:])
	half := len(kids) / 2
	if len(kids) > queueNodeSize {
		return []jobTable{parentOf(kids[:half]), parentOf(kids[half:])}
	}
	return []jobTable{parentOf(kids)}
}

func parentOf(kids []jobTable) jobTable {
	t := jobTable{first: kids[0].first, children: slices.Clone(kids)}
	t.summarize()
	return t
}

type (
	jobLeaf [queueNodeSize]storedJob
	jobKids [queueNodeSize]jobTable
)

// These keep a group that passes millions of delayed messages from making as much garbage as it keeps.
var (
	spareLeaves = sync.Pool{New: func() any { return new(jobLeaf) }}
	spareKids   = sync.Pool{New: func() any { return new(jobKids) }}
)

// recycle gives up the nodes that no clone has. The table must not be used afterwards.
func (t *jobTable) recycle() {
	if t.shared {
		return
	}
	if cap(t.jobs) == queueNodeSize {
		spareLeaves.Put((*jobLeaf)(t.jobs[:queueNodeSize]))
	}
	for i := range t.children {
		t.children[i].recycle()
	}
	clear(t.children)
	if cap(t.children) >= queueNodeSize {
		spareKids.Put((*jobKids)(t.children[:queueNodeSize]))
	}
}

// sibling makes a node as high as t, with one job.
func (t *jobTable) sibling(j job) jobTable {
	s := jobTable{first: j.offset}
	s.note(j.state, j.atMs, j.dueMs)
	if t.children == nil {
		s.jobs = spareLeaves.Get().(*jobLeaf)[:0]
		s.put(0, j)
	} else {
		s.children = append(spareKids.Get().(*jobKids)[:0], t.children[0].sibling(j))
	}
	return s
}

// replace changes a job that is there. Without a state it is taken out.
func (t *jobTable) replace(j job) {
	t.own()
	switch {
	case t.children != nil:
		i := t.childIndex(j.offset)
		t.children[i].replace(j)
		if t.children[i].empty() || (j.state == 0 && i > 0 && t.children[i-1].absorb(&t.children[i])) {
			t.children = without(t.children, i)
		}
	case j.state == 0:
		i := t.search(j.offset)
		t.jobs, t.extras = without(t.jobs, i), without(t.extras, i)
		if t.reasons != nil {
			_ = slices.Delete(t.reasons[:], i, i+1)
		}
		if t.marks != nil {
			_ = slices.Delete(t.marks[:], i, i+1)
		}
	default:
		t.put(t.search(j.offset), j)
	}
	t.summarize()
}

// remove takes out a job that is there. Nodes shrink and merge, so that stragglers do not each keep whole ones.
func (t *jobTable) remove(offset uint64) {
	for t.replace(job{offset: offset}); len(t.children) == 1; {
		t.own()
		*t = t.children[0]
	}
}

func without[T any](s []T, i int) []T {
	if s = slices.Delete(s, min(i, len(s)), min(i+1, len(s))); cap(s) > 2*len(s)+4 {
		return slices.Clone(s)
	}
	return s
}

// absorb takes over all that the next node has, if both are small.
func (t *jobTable) absorb(next *jobTable) bool {
	if t.size()+next.size() > queueNodeSize/2 ||
		(t.children == nil && next.at(next.size()-1).offset-t.first >= jobLeafSpan) {
		return false
	}
	t.own()
	for i := range next.jobs {
		t.put(len(t.jobs), next.at(i))
	}
	t.children = append(t.children, next.children...)
	t.summarize()
	return true
}

// all yields the jobs in the order of their offsets. The table must not change meanwhile.
func (t *jobTable) all(yield func(job) bool) { t.from(0, 0)(yield) }

// from is like all for the jobs of one state, or with 0 of any, from an offset on.
func (t *jobTable) from(state jobState, offset uint64) iter.Seq[job] {
	return func(yield func(job) bool) {
		hasState := func(node *jobTable) bool { return state == 0 || node.dueMs(state) != neverMs }
		t.walk(offset, hasState, func(j job) bool { return (state != 0 && j.state != state) || yield(j) })
	}
}

// walk yields the jobs from an offset on, but leaves out the nodes that enters refuses.
func (t *jobTable) walk(from uint64, enters func(*jobTable) bool, yield func(job) bool) bool {
	if !enters(t) {
		return true
	}
	for i := t.search(from); i < len(t.jobs); i++ {
		if !yield(t.at(i)) {
			return false
		}
	}
	for i := t.childIndex(from); i < len(t.children); i++ {
		if !t.children[i].walk(from, enters, yield) {
			return false
		}
	}
	return true
}

package slow

import (
	"cmp"
	"slices"
)

// Request is the life of one request, as times that do not decrease:
//
//	Arrived    Read         Complete   Started   Appended   Committed   Answered   Done
//	   |-unread-|-recv_parse-|--queue---|-server--|--commit---|--server--|--send--|
//
// Appended and Committed are 0 if it waited for no commit. Answered is 0 unless sending was slow.
type Request struct {
	Route string
	Topic string // the main one, if it has any
	Token string // its name, and never its secret

	Bytes, ResponseBytes int

	Arrived, Read, Complete, Started, Appended, Committed, Answered, Done int64

	Kind      Kind
	Queued    Wait // what it last waited for before Started
	Forwarded bool // from Started on, another node served it
}

// Wait is what a request waits for before it can be served.
type Wait uint8

// The kinds of waiting.
const (
	ForTurn    Wait = iota // behind other requests
	ForMemory              // for that of its response
	ForLog                 // for earlier commits, or for the followers to confirm their leader
	ForLeader              // for there to be one
	ForCatchUp             // for this node to apply a write
	ForWorker              // for its own body to be decoded
)

// stage indexes the parts of a request's life.
type stage uint8

const (
	unread stage = iota
	recvParse
	queue
	beforeCommit
	commit
	afterCommit
	send

	stageCount = int(send) + 1
)

// stages divides the request's life. Stamps that are out of order give empty stages.
func (r *Request) stages() (stages [stageCount]span) {
	from, answered := r.Arrived, cmp.Or(r.Answered, r.Done)
	for i, to := range [stageCount]int64{r.Read, r.Complete, r.Started, r.Appended, r.Committed, answered, r.Done} {
		to = min(max(to, from), r.Done)
		stages[i], from = span{from, to}, to
	}
	return stages
}

func (r *Request) life() span { return span{r.Arrived, r.Done} }

// longestStage is where the request has spent most of its time.
func (r *Request) longestStage() (longest stage) {
	stages := r.stages()
	for i, s := range stages {
		if s.length() > stages[longest].length() {
			longest = stage(i)
		}
	}
	return longest
}

// group is slow requests that ended in the same turn of a loop, and that are alike. The slowest stands for all.
type group struct {
	Request
	longest stage
	count   uint64
	write   span // of a cluster node's log: the first that began after Appended; zero if that is not known

	follower string // that it has waited for
}

// Recorder collects the slow requests of one loop's turn, so that a thousand which one stall has held up cost one lock.
// It belongs to that loop.
type Recorder struct {
	log     *Log
	afterNs int64
	groups  []group
	tally   tally
}

// NewRecorder returns a recorder for one loop.
func (l *Log) NewRecorder() *Recorder { return &Recorder{log: l, afterNs: int64(l.o.After)} }

// IsSlow reports whether a request that has taken so long is to be recorded.
func (rec *Recorder) IsSlow(ns int64) bool { return ns > rec.afterNs }

// Record notes a slow request.
func (rec *Recorder) Record(r *Request) {
	longest := r.longestStage()
	i := slices.IndexFunc(rec.groups, func(g group) bool {
		return g.Route == r.Route && g.longest == longest && g.Queued == r.Queued && g.Forwarded == r.Forwarded
	})
	if i < 0 {
		rec.groups = append(rec.groups, group{Request: *r, longest: longest, count: 1})
		return
	}
	g := &rec.groups[i]
	g.count++
	if r.life().length() > g.life().length() {
		g.Request = *r
	}
}

// Sent ends a request whose large response was queued at r.Done, and records it if it was slow. at is when the kernel
// took the last byte, or the connection ended.
func (rec *Recorder) Sent(r *Request, at int64) {
	if at-r.Done > rec.afterNs+int64(r.ResponseBytes)*sendNsPerByte {
		r.Answered, r.Done = r.Done, at
	}
	if rec.IsSlow(r.life().length()) {
		rec.Record(r)
	}
}

// EndTurn hands what was recorded to the log.
func (rec *Recorder) EndTurn() {
	if len(rec.groups) > 0 {
		rec.log.submit(rec.groups)
		rec.groups = rec.groups[:0]
	}
}

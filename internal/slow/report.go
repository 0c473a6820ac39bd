package slow

import (
	"cmp"
	"slices"
	"time"
)

// Report is the response of GET /admin/slow.
type Report struct {
	NodeID      string       `json:"node_id,omitempty"` // set by the API
	SlowAfterUs int64        `json:"slow_after_us"`
	NowMs       int64        `json:"now_ms"`
	Causes      []CauseTotal `json:"causes"`
	Slow        []Entry      `json:"slow"` // newest first
}

// CauseTotal is a cause, and how many slow requests it has had since the start.
type CauseTotal struct {
	Cause   string `json:"cause"`
	Count   uint64 `json:"count"`
	Meaning string `json:"meaning"`
	Advice  string `json:"advice"`
}

// Entry is Count requests of one route that one stall has held up. All else is of the slowest. Its names are
// not for every token: see broker.Request.LimitSlowEntry.
type Entry struct {
	AtMs         int64    `json:"at_ms"` // when it arrived
	Route        string   `json:"route"`
	TotalUs      int64    `json:"total_us"`
	Count        uint64   `json:"count"`
	Stages       Stages   `json:"stages"`
	Cause        string   `json:"cause"`
	Housekeeping []string `json:"housekeeping,omitempty"`

	Topic         string `json:"topic,omitempty"`
	RequestBytes  int    `json:"request_bytes,omitempty"`
	ResponseBytes int    `json:"response_bytes,omitempty"`
	Token         string `json:"token,omitempty"`
	Follower      string `json:"follower,omitempty"`
	FilledBy      Fill   `json:"filled_by,omitzero"`
}

// Stages divide Entry.TotalUs.
type Stages struct {
	UnreadUs    int64 `json:"unread_us"`
	RecvParseUs int64 `json:"recv_parse_us"`
	QueueUs     int64 `json:"queue_us"`
	ServerUs    int64 `json:"server_us"`
	CommitUs    int64 `json:"commit_us"`
	SendUs      int64 `json:"send_us,omitempty"`
	*Replication
}

// Replication divides Stages.CommitUs in a cluster.
type Replication struct {
	BatchingUs  int64 `json:"batching_us"`  // until this node's disk began the next write
	OwnDiskUs   int64 `json:"own_disk_us"`  // that write
	FollowersUs int64 `json:"followers_us"` // the rest
}

// Report returns the log. It first judges the requests that had ended by a time, so every loop must have reported its
// stalls until then.
func (l *Log) Report(endedBy int64) Report {
	l.judge(endedBy)
	r := Report{SlowAfterUs: l.o.After.Microseconds(), NowMs: time.Now().UnixMilli(), Slow: []Entry{}}
	for i, count := range l.Counts() {
		r.Causes = append(r.Causes, CauseTotal{causes[i].name, count, causes[i].meaning, causes[i].advice})
	}
	l.judging.Lock()
	defer l.judging.Unlock()
	for e := range l.entries.newestFirst {
		r.Slow = append(r.Slow, e.report())
	}
	slices.SortStableFunc(r.Slow, func(a, b Entry) int { return cmp.Compare(b.AtMs, a.AtMs) })
	return r
}

// report is the one way by which an entry leaves the package, in the slow log and in the history.
func (e *entry) report() Entry {
	return Entry{
		AtMs: e.arrived.UnixMilli(), Route: e.Route, TotalUs: e.life().length() / 1000, Count: e.count,
		Stages: e.stagesUs(), Cause: e.cause.String(), Housekeeping: e.housekeeping.names(),
		Topic: e.Topic, RequestBytes: e.Bytes, ResponseBytes: e.ResponseBytes, Token: e.Token,
		Follower: e.follower, FilledBy: e.fill,
	}
}

func (g *group) stagesUs() Stages {
	us := func(s span) int64 { return s.length() / 1000 }
	all := g.stages()
	stages := Stages{
		UnreadUs: us(all[unread]), RecvParseUs: us(all[recvParse]), QueueUs: us(all[queue]),
		ServerUs: us(all[beforeCommit]) + us(all[afterCommit]), CommitUs: us(all[commit]), SendUs: us(all[send]),
	}
	if g.write != (span{}) {
		c := all[commit]
		batching, own := us(c.within(span{c.from, g.write.from})), us(c.within(g.write))
		stages.Replication = &Replication{batching, own, stages.CommitUs - batching - own}
	}
	return stages
}

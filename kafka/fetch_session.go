package kafka

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/record"
)

// The epochs of a Fetch that names all its partitions. Any later one names only those that the client has changed.
const (
	newSessionEpoch = 0
	noSessionEpoch  = -1
)

// fetchSession remembers a consumer's partitions from one fetch to the next (KIP-227). A fetch in it reads only those
// that may have news, and checks each of them as any fetch does. So a session can delay a record, but never skip one.
//
// It belongs to its connection and ends with it. Clients begin a new one when they connect again.
type fetchSession struct {
	conn  *conn
	id    int32 // never changes, so workers may read it
	epoch int32 // of the next request
	byID  bool

	partitions map[requestedPartition]*broker.Watched[sessionPartition] // nil once it has ended
	watch      broker.Watch[sessionPartition]
	unwatched  []*sessionPartition // not found yet, so every fetch reads them
	bytes      int
	memory     *budget.Claim

	conditions fetchConditions // under which all partitions were last checked
	checkedAt  int64
}

// fetchConditions is what can make a fetch refuse a partition that has not changed.
type fetchConditions struct {
	scope    *auth.Scope
	epoch    int32
	follower bool
	rack     string
}

// sessionPartition is what a session keeps of one partition.
type sessionPartition struct {
	position
	name      string
	partition *engine.Partition // nil: it must be looked up
	stream    record.Stream     // that is watched
	unwatched bool              // it belongs in that list

	seen     engine.Stats // at the last look
	told     engine.Stats // in the last answer, if answered
	answered bool         // the last answer about it was no error
	checked  bool         // it was found in order since its position or the conditions last changed
	served   bool         // only during noteAnswer
}

// enterSession applies a request to the connection's session, and returns the code if that is refused. Afterwards
// f.session is nil if the fetch has none, and must read all that it names.
func (f *fetch) enterSession(req *kmsg.FetchRequest) (code int16) {
	c, s := f.conn, f.conn.session
	known := s != nil && s.id == req.SessionID
	switch {
	case req.SessionEpoch == newSessionEpoch:
		s.end()
		s = c.beginSession(f.byID())
	case req.SessionEpoch == noSessionEpoch && known:
		s.end()
		return 0
	case req.SessionEpoch < 0 || req.SessionID == 0:
		return 0
	case !known:
		return fetchSessionIDNotFound
	case req.SessionEpoch != s.epoch:
		return invalidFetchSessionEpoch
	case f.byID() != s.byID:
		return fetchSessionTopicIDError
	}
	if !s.reserve(f.reads) {
		s.end()
		c.loop.stats.SessionsRefused.Add(1)
		if req.SessionEpoch == newSessionEpoch {
			return 0
		}
		return fetchSessionIDNotFound
	}
	for i := range f.reads {
		s.set(f.reads[i].position)
	}
	if req.SessionEpoch != newSessionEpoch {
		s.forget(req.ForgottenTopics)
	}
	s.memory.Resize(s.bytes)
	s.epoch = s.epoch%math.MaxInt32 + 1
	f.session = s
	return 0
}

func (c *conn) beginSession(byID bool) *fetchSession {
	s := &fetchSession{
		conn: c, id: rand.Int32N(math.MaxInt32) + 1, byID: byID, memory: c.loop.server.sessionMemory.Claim(c.scope),
		partitions: map[requestedPartition]*broker.Watched[sessionPartition]{},
	}
	s.watch = broker.Watch[sessionPartition]{Loop: c.loop.broker, Notify: s.notify}
	c.session = s
	c.loop.stats.Sessions.Add(1)
	return s
}

// end does nothing for a nil session.
func (s *fetchSession) end() {
	if s == nil {
		return
	}
	for _, e := range s.partitions {
		s.watch.Remove(e)
	}
	stats := s.conn.loop.stats
	stats.Sessions.Add(-1)
	stats.SessionPartitions.Add(-int64(len(s.partitions)))
	s.partitions, s.unwatched = nil, nil
	s.memory.Release()
	s.conn.session = nil
}

func (p *requestedPartition) sessionBytes() int { return sessionPartitionBytes + len(p.topic) }

// reserve reports whether there is memory for the partitions that are new. A semaphore grants a lone claim any size, so
// a session has a limit of its own.
func (s *fetchSession) reserve(named []read) bool {
	need := s.bytes
	for i := range named {
		if p := &named[i].requestedPartition; s.partitions[*p] == nil {
			need += p.sessionBytes()
		}
	}
	return need <= s.conn.loop.server.sessionMemory.Stats().Limit/2 && s.memory.Reserve(need, nil)
}

func (s *fetchSession) set(at position) {
	e := s.partitions[at.requestedPartition]
	if e == nil {
		e = &broker.Watched[sessionPartition]{Value: sessionPartition{position: at, name: at.topic, unwatched: true}}
		s.partitions[at.requestedPartition] = e
		s.bytes += at.sessionBytes()
		s.conn.loop.stats.SessionPartitions.Add(1)
		s.unwatched = append(s.unwatched, &e.Value)
	}
	p := &e.Value
	at.topic = p.topic // or the session would keep a copy of the name for each request
	p.position = at
	p.partition = nil // The name may mean another topic by now.
	p.checked = false
	s.watch.List(e)
}

func (s *fetchSession) forget(topics []kmsg.FetchRequestForgottenTopic) {
	for _, t := range topics {
		for _, index := range t.Partitions {
			key := requestedPartition{requestedTopic{t.Topic, t.TopicID}, index}
			if e := s.partitions[key]; e != nil {
				s.watch.Remove(e)
				e.Value.unwatched = false
				delete(s.partitions, key)
				s.bytes -= key.sessionBytes()
				s.conn.loop.stats.SessionPartitions.Add(-1)
			}
		}
	}
}

// selectReads makes the reads of a fetch in a session those that may have news, or else all. Now and then it takes all
// anyway, for what nothing announces: a follower to redirect to, or the floor of a rocket topic.
func (f *fetch) selectReads(all bool) {
	s, l := f.session, f.conn.loop
	if s == nil {
		return
	}
	epoch := leaderEpochs{log: l.server.broker.NumberedEpochs()}.present()
	conditions := fetchConditions{f.request.Scope, epoch, f.request.Follower, f.rack}
	if now := l.net.Now(); all || conditions != s.conditions || now-s.checkedAt >= int64(sessionCheckEvery) {
		s.conditions, s.checkedAt = conditions, now
		f.reads = slices.Grow(f.reads[:0], len(s.partitions))
		for _, e := range s.partitions {
			e.Value.checked = false
			s.watch.List(e)
		}
	}
	f.reads = f.reads[:0]
	s.watch.Sift(func(p *sessionPartition) bool {
		if p.checked && p.partition.DeletedAt() == 0 && p.upToDate(p.partition.Stats()) {
			return false
		}
		f.reads = append(f.reads, p.read())
		return true
	})
	s.unwatched = slices.DeleteFunc(s.unwatched, func(p *sessionPartition) bool { return !p.unwatched })
	for _, p := range s.unwatched {
		f.reads = append(f.reads, p.read())
	}
}

func (p *sessionPartition) read() read {
	return read{position: p.position, name: p.name, partition: p.partition, kept: p}
}

// upToDate reports whether the client has all records, and knows where they begin and end.
func (p *sessionPartition) upToDate(now engine.Stats) bool {
	return p.answered && p.offset == now.Next && p.told.Next == now.Next && p.told.Floor == now.Floor
}

// track watches the partition that a read has just looked at.
func (s *fetchSession) track(r *read) {
	if s == nil || s.partitions == nil {
		return
	}
	p := r.kept
	p.name = r.name
	p.partition = r.partition
	p.seen = r.stats
	if stream := r.partition.Stream(); stream != p.stream {
		e := s.partitions[p.requestedPartition]
		p.stream, p.unwatched = stream, false
		s.watch.Remove(e)
		s.watch.Add(e, stream)
	}
}

// dropUnchanged takes the partitions out of a fetch that were checked, and of which its answer has nothing to say.
func (f *fetch) dropUnchanged() {
	if f.session == nil {
		return
	}
	f.reads = slices.DeleteFunc(f.reads, func(r read) bool {
		r.kept.checked = r.err == nil
		return r.err == nil && r.kept.upToDate(r.stats)
	})
}

// notify is fetch.notify for a session, which is told of changes between its fetches too.
func (s *fetchSession) notify(p *sessionPartition) {
	if f := s.conn.fetch; f != nil && f.session == s && f.waiting && f.idle && p.partition != nil {
		f.notify(p.partition, &p.seen)
	}
}

// noteAnswer remembers what the client is told. A partition that got records goes behind those that got none, so that
// each has its turn if an answer cannot hold all. One with an error is looked up and answered again in the next fetch.
func (s *fetchSession) noteAnswer(reads []read) {
	if s == nil || s.partitions == nil {
		return
	}
	for i := range reads {
		r, p := &reads[i], reads[i].kept
		p.told = r.stats
		p.answered = r.err == nil
		p.served = r.to > r.from
		if r.err != nil {
			p.partition, p.checked = nil, false
		}
	}
	s.watch.Sift(func(p *sessionPartition) bool { return !p.served })
	for i := range reads {
		if p := reads[i].kept; p.served {
			p.served = false
			s.watch.List(s.partitions[p.requestedPartition])
		}
	}
}

package plain

import (
	"math"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

type topicAnswer struct {
	OK         ok     `json:"ok"`
	Topic      string `json:"topic"`
	Partitions uint32 `json:"partitions"`
	Warning    string `json:"warning,omitempty"`
}

// CreateTopic responds 201 once the topic is durable, or 200 if it already exists with the requested settings.
func CreateTopic(r *Request) (any, error) {
	var q struct {
		Name       string  `json:"name"`
		Partitions *uint32 `json:"partitions"`
		Mode       *string `json:"mode"`
		TTLMs      uint64  `json:"ttl_ms"`
		MaxBytes   uint64  `json:"max_bytes"`
		Compact    bool    `json:"compact"`
		Retain     *retain `json:"retain"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	if err := r.CheckTopic([]byte(q.Name)); err != nil {
		return nil, err
	}
	spec := r.Server.Broker.DefaultSpec(q.Name)
	spec.TTLMs, spec.MaxBytes = q.TTLMs, q.MaxBytes
	if q.Compact {
		spec.Mode, spec.Compaction = engine.Sealed, engine.DefaultCompaction()
		spec.Compaction.Retention = q.TTLMs != 0 || q.MaxBytes != 0
	}
	var err error
	if spec.OnlyUnfinished, err = q.Retain.onlyUnfinished(); err != nil {
		return nil, err
	} else if spec.OnlyUnfinished {
		spec.Mode = engine.Sealed
	}
	if q.Partitions != nil {
		spec.Partitions = *q.Partitions
	}
	if q.Mode != nil {
		var known bool
		if spec.Mode, known = engine.ModeOf(*q.Mode); !known {
			return nil, problem.BadJSON.With(`mode must be "sealed" or "rocket"`)
		}
	}
	partitions, created, err := r.CreateTopic(spec)
	a := topicAnswer{Topic: q.Name, Partitions: partitions, Warning: unitWarning(r.Body, "max_bytes", "ttl_ms")}
	return createdIf(created, a), err
}

// GrowTopic adds partitions to a topic.
func GrowTopic(r *Request) (any, error) {
	var q struct {
		Partitions *uint32 `json:"partitions"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	if q.Partitions == nil {
		return nil, problem.BadJSON.With("partitions is required: the new number of partitions")
	}
	t := r.Server.Broker.Engine().Topic([]byte(r.Path["topic"]))
	if t != nil && t.Compacted() && *q.Partitions > t.Partitions() && summarizeTopic(t).Messages > 0 {
		return nil, problem.CompactionConflict.With("topic %q is compacted: with more partitions keys would move, "+
			"and their old values would stay; copy it to a larger topic instead", t.Name())
	}
	return topicAnswer{Topic: r.Path["topic"], Partitions: *q.Partitions}, r.GrowTopic(r.Path["topic"], *q.Partitions)
}

// DeleteTopic removes a topic.
func DeleteTopic(r *Request) (any, error) {
	type answer struct {
		OK      ok     `json:"ok"`
		Topic   string `json:"topic"`
		Deleted bool   `json:"deleted"`
	}
	return answer{Topic: r.Path["topic"], Deleted: true}, r.DeleteTopic(r.Path["topic"])
}

type topicSettings struct {
	Topic      string `json:"topic"`
	Partitions uint32 `json:"partitions"`
	Mode       string `json:"mode"`
	policy
	Retain  retain `json:"retain,omitempty"`
	ID      uint32 `json:"id"`
	Created uint64 `json:"created_batch_id"`
	compactionState
	Closed string `json:"closed,omitempty"`
}

func settingsOf(t *engine.Topic) topicSettings {
	s := t.Spec()
	return topicSettings{
		s.Name, s.Partitions, s.Mode.String(),
		policy{s.TTLMs, s.MaxBytes},
		retainOf(t), t.ID(), t.Created(),
		stateOf(s.Compaction), broker.WhyClosed(t),
	}
}

func byName(a, b *engine.Topic) int { return strings.Compare(a.Name(), b.Name()) }

type topicSummary struct {
	topicSettings
	Messages uint64 `json:"messages"`
	Appended uint64 `json:"appended"`
	Bytes    uint64 `json:"bytes"`
	Evicted  uint64 `json:"evicted_bytes,omitempty"`
}

func summarizeTopic(t *engine.Topic) topicSummary {
	sum := topicSummary{topicSettings: settingsOf(t)}
	for i := range t.Partitions() {
		s := t.Partition(i).Stats()
		sum.Messages += s.Next - s.Floor
		sum.Appended += s.Next
		sum.Bytes += s.Bytes
	}
	return sum
}

var topicFigures = map[string]func(*topicSummary) uint64{
	"partitions": func(t *topicSummary) uint64 { return uint64(t.Partitions) },
	"messages":   func(t *topicSummary) uint64 { return t.Messages },
	"bytes":      func(t *topicSummary) uint64 { return t.Bytes },
}

// ListTopics names the topics that the token reaches: all of them, unless a limit is given.
func ListTopics(r *Request) (any, error) {
	type answer struct {
		OK     ok             `json:"ok"`
		Topics []topicSummary `json:"topics"`
		pageEnd
		role
	}
	list, err := newListing(r, math.MaxInt32, func(t *topicSummary) string { return t.Topic }, topicFigures)
	if err != nil {
		return nil, err
	}
	next := new(topicSummary)
	for t := range r.Topics {
		if !list.takes(t.Name()) {
			continue
		}
		*next = summarizeTopic(t)
		if list.first.add(next) {
			next = new(topicSummary)
		}
	}
	topics, end := list.page()
	if err := r.addEvictedBytes(topics); err != nil {
		return nil, err
	}
	return withItems(r, answer{Topics: []topicSummary{}, pageEnd: end, role: r.role()}, topics)
}

// DescribeTopic returns a topic's settings, each partition's offset range and, given a time, its offset at that time.
func DescribeTopic(r *Request) (any, error) {
	type partition struct {
		Partition uint32  `json:"partition"`
		Earliest  uint64  `json:"earliest_offset"`
		Next      uint64  `json:"next_offset"`
		Messages  uint64  `json:"messages"`
		Bytes     uint64  `json:"bytes"`
		Retention policy  `json:"retention"`
		Own       policy  `json:"own_retention,omitzero"`
		AtTime    *uint64 `json:"offset_at_time,omitempty"`
		evictedPart
	}
	type answer struct {
		OK ok `json:"ok"`
		topicSettings
		List      []partition `json:"partition_list"`
		Default   policy      `json:"default_retention,omitzero"`
		ByPattern policy      `json:"pattern_retention,omitzero"`
		Tiered    *bool       `json:"tiered,omitempty"`
		role
	}
	t, err := r.Topic(r.Path["topic"])
	if err != nil {
		return nil, err
	}
	var atTime map[*engine.Partition]uint64
	if timeMs := r.number("from_ts_ms", -1); timeMs >= 0 {
		if t.Mode() == engine.Rocket && r.Follower { // only the leader has its messages
			return nil, broker.ErrNotLeader
		}
		if atTime, err = r.OffsetsAt(broker.Partitions(t), uint64(timeMs)); err != nil {
			return nil, err
		}
	}
	a := answer{topicSettings: settingsOf(t), Default: policy(r.Server.Broker.Engine().DefaultPolicy()), role: r.role()}
	a.ByPattern = policy(r.Server.Broker.Engine().PolicyByPattern(t.Name()))
	a.Tiered = tieredOf(r.Server.Broker.Engine(), t)
	evicted, err := r.evictedParts(t)
	if err != nil {
		return nil, err
	}
	for i := range t.Partitions() {
		s, retention := t.Partition(i).Stats(), r.Server.Broker.Engine().Retention(t, i)
		own := policy(t.PartitionPolicy(i))
		part := evicted[t.Partition(i)]
		p := partition{i, s.Floor, s.Next, s.Next - s.Floor, s.Bytes, policy(retention), own, nil, part}
		if offset, found := atTime[t.Partition(i)]; found {
			p.AtTime = new(max(offset, s.Floor))
		}
		a.List = append(a.List, p)
	}
	return a, nil
}

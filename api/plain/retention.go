package plain

import (
	"cmp"
	"math"
	"strings"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
)

// policy is the JSON form of an engine.Policy.
type policy struct {
	TTLMs    uint64 `json:"ttl_ms"`
	MaxBytes uint64 `json:"max_bytes"`
}

// retain is the JSON form of engine.TopicSpec.OnlyUnfinished. Responses leave out the default.
type retain string

const retainAll, retainUnfinished retain = "all", "unfinished"

func retainOf(t *engine.Topic) retain {
	if t != nil && t.Spec().OnlyUnfinished {
		return retainUnfinished
	}
	return ""
}

func (r *retain) onlyUnfinished() (bool, error) {
	if r != nil && *r != retainAll && *r != retainUnfinished {
		return false, problem.BadJSON.With(`retain must be "all" or "unfinished"`)
	}
	return r != nil && *r == retainUnfinished, nil
}

var errPartitionRange = problem.BadJSON.With("partition must be an integer from 0 to 2^32-1, or -1 for all")

// DeleteBefore raises the floor of a partition or of all, and reports how much was deleted.
func DeleteBefore(r *Request) (any, error) {
	var q struct {
		Topic     string  `json:"topic"`
		Partition *int64  `json:"partition"` // -1: all
		Before    *uint64 `json:"before_offset"`
	}
	type answer struct {
		OK       ok     `json:"ok"`
		Messages uint64 `json:"deleted_count"`
		Bytes    uint64 `json:"freed_bytes"`
	}
	switch err := wire.DecodeCommand(r.Body, &q); {
	case err != nil:
		return nil, err
	case q.Topic == "":
		return nil, problem.MissingTopic
	case q.Partition == nil:
		return nil, problem.BadJSON.With("partition is required")
	case *q.Partition < -1 || *q.Partition > math.MaxUint32:
		return nil, errPartitionRange
	case q.Before == nil || *q.Before > math.MaxInt64:
		return nil, problem.BadJSON.With("before_offset is required and must be an integer from 0 to 2^63-1")
	}
	if err := r.CheckTopic([]byte(q.Topic)); err != nil {
		return nil, err
	}
	if *q.Partition == -1 {
		messages, bytes, err := r.DeleteAllBefore(q.Topic, *q.Before)
		return answer{Messages: messages, Bytes: bytes}, err
	}
	messages, bytes, err := r.DeleteBefore(q.Topic, uint32(*q.Partition), *q.Before)
	return answer{Messages: messages, Bytes: bytes}, err
}

type retentionRequest struct {
	Topic     string  `json:"topic"` // "*": all
	Pattern   *string `json:"pattern"`
	Partition *int64  `json:"partition"` // nil or -1: all
	TTLMs     *uint64 `json:"ttl_ms"`
	MaxBytes  *uint64 `json:"max_bytes"`
	Retain    *retain `json:"retain"`
}

// SetRetention changes how long messages are kept: in a partition, a topic, the topics of a pattern, or all topics.
func SetRetention(r *Request) (any, error) {
	type answer struct {
		OK        ok      `json:"ok"`
		Topic     string  `json:"topic,omitempty"`
		Pattern   *string `json:"pattern,omitempty"`
		Partition *int64  `json:"partition,omitempty"`
		policy
		Retain      retain `json:"retain,omitempty"`
		TTLApplied  bool   `json:"ttl_applied"`
		SizeApplied bool   `json:"size_applied"`
		Warning     string `json:"warning,omitempty"`
	}
	var q retentionRequest
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	if q.Partition != nil && *q.Partition == -1 {
		q.Partition = nil
	}
	u, err := q.update(r)
	if err != nil {
		return nil, err
	}
	now, err := r.SetRetention(u)
	a := answer{
		Topic: q.Topic, Partition: q.Partition, policy: policy(now), TTLApplied: u.SetTTL, SizeApplied: u.SetMaxBytes,
		Retain: retainOf(r.Server.Broker.Engine().Topic(u.Topic)), Warning: unitWarning(r.Body, "max_bytes", "ttl_ms"),
		Pattern: q.Pattern,
	}
	if q.Pattern != nil && now != (engine.Policy{}) {
		p, _ := r.Pattern(u.Glob)
		a.Warning = cmp.Or(a.Warning, r.hintIfUnmatched(p))
	}
	return a, err
}

// ListRetention lists the policies of the patterns that lie within the token's names, by precedence.
func ListRetention(r *Request) (any, error) {
	type row struct {
		Pattern string `json:"pattern"`
		policy
	}
	type answer struct {
		OK       ok     `json:"ok"`
		Patterns []row  `json:"patterns"`
		Default  policy `json:"default_retention"`
		role
	}
	e := r.Server.Broker.Engine()
	a := answer{Patterns: []row{}, Default: policy(e.DefaultPolicy()), role: r.role()}
	for _, p := range e.PatternPolicies() {
		if r.CoversGlob(p.Glob) {
			a.Patterns = append(a.Patterns, row{p.Glob, policy(p.Policy)})
		}
	}
	return a, nil
}

// checkPattern wants the right to all that the pattern could match, so that a policy does not depend on its token.
func (q *retentionRequest) checkPattern(r *Request) error {
	switch _, err := r.Pattern(*q.Pattern); {
	case q.Topic != "" || q.Partition != nil || q.Retain != nil:
		return problem.BadJSON.With("a pattern takes only ttl_ms and max_bytes, not topic, partition or retain")
	case err != nil:
		return err
	case !strings.Contains(*q.Pattern, "*"):
		return problem.BadTopic.With("a pattern needs a star; name a single topic in topic")
	}
	return r.CheckWholeGlob(*q.Pattern)
}

func (q *retentionRequest) update(r *Request) (u engine.RetentionUpdate, err error) {
	if u.SetTTL = q.TTLMs != nil; u.SetTTL {
		u.TTLMs = *q.TTLMs
	}
	if u.SetMaxBytes = q.MaxBytes != nil; u.SetMaxBytes {
		u.MaxBytes = *q.MaxBytes
	}
	u.SetUnfinished = q.Retain != nil
	if u.OnlyUnfinished, err = q.Retain.onlyUnfinished(); err != nil {
		return u, err
	}
	switch all := q.Topic == "*"; {
	case q.Topic == "" && q.Pattern == nil:
		return u, problem.MissingTopic
	case !u.SetTTL && !u.SetMaxBytes && !u.SetUnfinished:
		return u, problem.BadJSON.With("retain, ttl_ms or max_bytes is required; 0 clears a limit")
	case u.SetUnfinished && (all || q.Partition != nil):
		return u, problem.BadJSON.With(`retain is for one whole topic, not for a partition or "*"`)
	case max(u.TTLMs, u.MaxBytes) > math.MaxInt64:
		return u, problem.BadJSON.With("ttl_ms and max_bytes must be integers from 0 to 2^63-1")
	case q.Pattern != nil:
		u.Scope, u.Glob = engine.ByPattern, *q.Pattern
		return u, q.checkPattern(r)
	case q.Partition != nil && uint64(*q.Partition) > math.MaxUint32:
		return u, errPartitionRange
	case all && q.Partition != nil:
		return u, problem.BadJSON.With(`partition requires a single topic, not "*"`)
	case all && r.HasPrefix():
		return u, problem.Forbidden.With(`the token is limited to a prefix, but "*" affects all topics`)
	case all:
		return u, nil
	}
	u.Scope, u.Topic = engine.OneTopic, []byte(q.Topic)
	if q.Partition != nil {
		u.Scope, u.Partition = engine.OnePartition, uint32(*q.Partition)
	}
	if err := r.CheckTopic(u.Topic); err != nil {
		return u, err
	}
	t := r.Server.Broker.Engine().Topic(u.Topic)
	if t != nil && t.Compacted() && !t.Compaction().Retention && max(u.TTLMs, u.MaxBytes) > 0 {
		return u, problem.CompactionConflict.With(
			`topic %q is compacted, so limits would not apply: first set "retention":true in its compaction`, q.Topic)
	}
	return u, nil
}

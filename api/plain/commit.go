package plain

import (
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// CommitOffsets moves a group's committed offsets forward in several partitions. It ignores --commit-is, which a client
// library cannot know, and which is for programs that are older than this call.
func CommitOffsets(r *Request) (any, error) {
	var q broker.GroupCommit
	err := r.parseText(func() (err error) {
		q, err = readCommit(r)
		return err
	})
	if err != nil {
		return nil, r.FenceLostRights(q, err)
	}
	if ms := r.number("linger_ms", 0); ms > 0 && r.Began != 0 {
		q.LingerUntil = r.Began + int64(ms)*1e6
	}
	return struct {
		OK ok `json:"ok"`
	}{}, r.CommitOffsets(q)
}

func readCommit(r *Request) (q broker.GroupCommit, err error) {
	var body struct {
		Member     *string `json:"member"`
		Generation *uint64 `json:"generation"`
		Offsets    Offsets `json:"offsets"`
	}
	switch err := wire.DecodeOffsets(r.Body, &body); {
	case err != nil:
		return q, err
	case len(body.Offsets) == 0:
		return q, problem.BadJSON.With("offsets must list at least one topic, partition and offset")
	case (body.Member == nil) != (body.Generation == nil):
		return q, problem.BadJSON.With("member and generation must be given together")
	case body.Member != nil && !engine.ValidName(*body.Member):
		return q, wire.ErrBadMemberID
	case body.Member != nil:
		q.Member, q.Generation = *body.Member, *body.Generation
	}
	q.Group = r.Path["group"]
	if q.Offsets, err = body.Offsets.Check(); err != nil {
		return q, err
	}
	for _, o := range q.Offsets {
		if err := r.CheckTopic([]byte(o.Topic)); err != nil {
			return q, err
		}
	}
	return q, nil
}

// Offsets is the list in the body of a group's commit or poll. Each is the next offset to read.
type Offsets []struct {
	Topic     string         `json:"topic"`
	Partition *uint32        `json:"partition"`
	Offset    *uint64        `json:"offset"`
	History   broker.History `json:"history"`
}

// Check returns the offsets, unless one is incomplete.
func (list Offsets) Check() ([]broker.PartitionOffset, error) {
	const incomplete = "offsets[%d] needs a topic, a partition and an offset from 0 to 2^63-1"
	checked := make([]broker.PartitionOffset, len(list))
	for i, o := range list {
		if o.Topic == "" || o.Partition == nil || o.Offset == nil || *o.Offset >= 1<<63 {
			return nil, problem.BadJSON.With(incomplete, i)
		}
		checked[i] = broker.PartitionOffset{
			Topic: o.Topic, Partition: *o.Partition, Offset: *o.Offset, History: o.History,
		}
	}
	return checked, nil
}

package api

import (
	"errors"
	"strconv"

	"ayder/api/ops"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// commitOffset moves a group's committed offset forward. A commit without a member is accepted even if the group has
// HTTP members, since it may come from an operator's tool or a consumer that predates them.
func commitOffset(l *loop, x *exchange) (reply, error) {
	q, err := x.commitRequest()
	if err != nil {
		return reply{}, err
	}
	p, err := l.server.broker.Partition([]byte(q.Topic), *q.Partition)
	if err != nil {
		return reply{}, err
	}
	if err := l.server.broker.CheckUnclaimed(q.Group, q.Topic); err != nil {
		return reply{}, err
	}
	group := []byte(q.Group)
	if q.Member != nil && x.pin != p.Stream() {
		err := l.broker.Members().Fence(&x.Request, group, []byte(*q.Member), *q.Generation, p.Stream())
		if err != nil {
			return reply{}, err
		}
		if p.Shard() != l.index { // or it would be sent back and forth
			x.pin = p.Stream()
		}
	}
	next := l.server.options.CommitIsLast.In(*q.Offset)
	if err := l.broker.Route(&x.Request, p.Stream()); err != nil {
		return reply{}, err
	}
	progress := broker.Progress{Group: group, Partition: p, Offset: next, History: q.History, Generation: q.Generation}
	if err := l.server.broker.CheckProgress(&x.Request, progress); err != nil {
		return reply{}, err
	}
	got, err := l.broker.CommitOffset(&x.Request, p, group, next)
	if next != *q.Offset && errors.Is(err, problem.OffsetOutOfRange) {
		// The client may have committed the end itself. The message that gets that offset must not be skipped.
		got, err = l.broker.CommitOffset(&x.Request, p, group, *q.Offset)
	}
	if err != nil {
		return reply{}, err
	}
	w := broker.Waiter{Target: p}
	if got.Changed {
		w.Concern = l.broker.CommandConcern()
	}
	a := ack{kind: ackCommit, duplicate: !got.Changed}
	if x.args.lingerMs > 0 {
		a.lingerUntil = x.complete + x.args.lingerMs*1e6
	}
	return l.acks.acknowledge(x, got.Batch, &a, w)
}

// commitRequest reads and checks the body.
func (x *exchange) commitRequest() (q ops.Commit, err error) {
	if err := wire.DecodeCommand(x.body, &q); err != nil {
		return q, err
	}
	if err := q.Check(); err != nil {
		return q, err
	}
	return q, x.CheckGroup([]byte(q.Topic), []byte(q.Group))
}

// heartbeat reports that a member is alive, and which generation it is acting on. A heartbeat without a generation
// acknowledges nothing: its sender may be in the middle of its work, or have missed the last response.
func heartbeat(l *loop, x *exchange) (reply, error) {
	var q struct {
		Member     string `json:"member"`
		Generation uint64 `json:"generation"`
	}
	if err := wire.DecodeCommand(x.body, &q); err != nil {
		return reply{}, err
	}
	if !engine.ValidName(q.Member) {
		return reply{}, wire.ErrBadMemberID
	}
	if err := l.broker.Members().FollowRights(&x.Request, x.args.group, []byte(q.Member)); err != nil {
		return reply{}, err
	}
	a, err := l.broker.Members().Heartbeat(&x.Request, x.args.group, []byte(q.Member), q.Generation, true)
	if err != nil {
		return reply{}, err
	}
	b := jsonscan.AppendString(append(l.body[:0], `{"ok":true,"group":`...), x.args.group)
	b = jsonscan.AppendString(append(b, `,"member":`...), []byte(q.Member))
	b = jsonscan.AppendUintMember(b, "session_ms", uint64(a.Member.SessionMs))
	if x.wantsChanges(a) {
		b = jsonscan.AppendUintMember(appendGeneration(b, a), "rebalanced", a.Group.Rebalanced())
	} else {
		b = appendAssignment(b, a)
	}
	l.body = append(b, '}')
	return reply{status: 200, body: l.body}, nil
}

// appendGeneration tells a member when to call again, and with which generation.
func appendGeneration(b []byte, a broker.Assignment) []byte {
	b = jsonscan.AppendUintMember(b, "heartbeat_ms", a.HeartbeatMs())
	return jsonscan.AppendUintMember(b, "generation", a.Group.Generation())
}

// appendAssignment also tells it which partitions to handle.
func appendAssignment(b []byte, a broker.Assignment) []byte {
	b = appendShares(append(appendGeneration(b, a), `,"assigned":[`...), a.Group, a.Index, true)
	b = appendShares(append(b, `],"revoked":[`...), a.Group, a.Index, false)
	return append(b, ']')
}

// appendShares renders either the partitions that a member keeps or those that it does not.
func appendShares(b []byte, m *engine.Membership, member int, kept bool) []byte {
	n := 0
	m.Assigned(member, func(topic string, s record.Stream, k bool) {
		if k != kept {
			return
		}
		n++
		if n > 1 {
			b = append(b, ',')
		}
		b = append(appendPlace(append(b, '{'), topic, s.Partition), '}')
	})
	return b
}

// appendPlace renders `"topic":"t","partition":0`.
func appendPlace(b []byte, topic string, partition uint32) []byte {
	b = append(b, `"topic":`...)
	b = jsonscan.AppendString(b, []byte(topic))
	b = append(b, `,"partition":`...)
	return strconv.AppendUint(b, uint64(partition), 10)
}

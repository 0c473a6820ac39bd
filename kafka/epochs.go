package kafka

import (
	"errors"
	"math"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// A leader epoch (KIP-320) is the number of a log epoch plus the topic's. A consumer keeps the epoch of its last
// record. When a fetch is fenced it asks where that epoch has ended, and goes back there if it has read further.
//
// A topic that is made anew has a higher number. So the epochs of its predecessor pass for those of an earlier log
// epoch, which ended before the topic was created, and their consumers go back to its start.

// leaderEpoch returns what a log epoch's number is in a topic.
func leaderEpoch(number int32, topic uint32) int32 {
	return int32(min(int64(number)+int64(topic), math.MaxInt32))
}

var (
	errFencedLeaderEpoch  = refuse(fencedLeaderEpoch, "the leader has a later epoch")
	errUnknownLeaderEpoch = refuse(unknownLeaderEpoch,
		"the client knows a later leader epoch than this log has: if that lasts, restart the client")
)

// leaderEpochs are those of a topic. While there are none, records have no epoch and no request's is checked.
type leaderEpochs struct {
	log   []broker.LogEpoch // see Broker.NumberedEpochs
	topic uint32
}

// epochsOfRecords returns the epochs of p's records. Those of a rocket topic are in no frame, so they have none.
func epochsOfRecords(log []broker.LogEpoch, p *engine.Partition) leaderEpochs {
	if p.Rocket() {
		return leaderEpochs{}
	}
	return leaderEpochs{log, p.Stream().Topic}
}

// numberedEpochs returns the log's epochs once the present one is among them, if this node leads and can log it.
func (c *call) numberedEpochs() []broker.LogEpoch {
	b := c.server.broker
	// A node that has just been elected has no epoch until it has applied the earlier terms.
	if c.LogEpochs() == nil && len(b.NumberedEpochs()) > 0 && c.Confirm() == nil {
		c.LogEpochs()
	}
	return b.NumberedEpochs()
}

// number returns that of an epoch. All that was written before the oldest counts as one more, with the index -1.
func (e leaderEpochs) number(index int) int32 {
	switch {
	case len(e.log) == 0:
		return none
	case index < 0:
		return leaderEpoch(e.log[0].Number-1, e.topic)
	}
	return leaderEpoch(e.log[index].Number, e.topic)
}

func (e leaderEpochs) present() int32 { return e.number(len(e.log) - 1) }

// ofFrame returns the epoch that has written a frame.
func (e leaderEpochs) ofFrame(timeMs uint64) int32 {
	return e.number(sort.Search(len(e.log), func(i int) bool { return e.log[i].AfterMs >= timeMs }) - 1)
}

// check compares the epoch that a client takes for the present one.
func (e leaderEpochs) check(current int32) error {
	switch {
	case len(e.log) == 0 || current < 0 || current == e.present():
		return nil
	case current < e.present():
		return errFencedLeaderEpoch
	}
	return errUnknownLeaderEpoch
}

// checkEpoch must follow the look at the partition's end, so that no record of a later epoch is served.
func (f *fetch) checkEpoch(r *read) error {
	b := f.conn.loop.server.broker
	epochs := leaderEpochs{b.NumberedEpochs(), r.partition.Stream().Topic}
	err := epochs.check(r.epoch)
	switch {
	case err == errUnknownLeaderEpoch && !f.request.Follower && !b.EpochIsDue():
		f.conn.warn("epoch", "Fetch: "+err.Error())
	case err == nil && r.epoch == epochs.present() && r.epoch >= 0 && r.offset > r.stats.Next && b.EpochIsDue():
		// This start may have lost the epoch's end. If the offset were out of range, the client might skip to the end.
		return errFencedLeaderEpoch
	}
	return err
}

// storedRange is all that p has now.
func (c *call) storedRange(r broker.Reader, p *engine.Partition) broker.StoredRange {
	held := p.Stats()
	return broker.StoredRange{
		Broker: c.server.broker, Reader: r, Stream: p.Stream(), Earliest: held.Floor, Next: held.Next,
	}
}

// epochAt returns the epoch of the record at an offset, or else of the next that is or will be there. Only if there is
// a record will the answer stay the same.
func (e leaderEpochs) epochAt(stored broker.StoredRange, offset uint64) (epoch int32, hasRecord bool) {
	if len(e.log) == 0 {
		return none, false
	}
	switch found, frameMs, err := stored.FirstMessageFrom(offset); {
	case err != nil:
		return none, false
	case found < stored.Next:
		return e.ofFrame(frameMs), true
	}
	return e.present(), false
}

// offsetForLeaderEpoch tells a consumer how far this log has what it has read.
func offsetForLeaderEpoch(c *call, req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	failed, log := c.Confirm(), []broker.LogEpoch(nil)
	if failed == nil {
		log = c.numberedEpochs()
	}
	for _, t := range req.Topics {
		topic, find := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}, c.partitions(t.Topic, failed)
		for _, asked := range t.Partitions {
			r := kmsg.OffsetForLeaderEpochResponseTopicPartition{
				Partition: asked.Partition, LeaderEpoch: none, EndOffset: none,
			}
			p, err := find(asked.Partition)
			if err == nil {
				err = leaderEpochs{log, p.Stream().Topic}.check(asked.CurrentLeaderEpoch)
			}
			if err == nil && asked.LeaderEpoch >= 0 {
				r.LeaderEpoch, r.EndOffset, err = c.endOfEpoch(epochsOfRecords(log, p), p, asked.LeaderEpoch)
			}
			r.ErrorCode = codeOf(err)
			topic.Partitions = append(topic.Partitions, r)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// endOfEpoch returns the highest known epoch that is not above the one asked for, and where it has ended. It never says
// that there is none, because clients would then follow auto.offset.reset, which skips by default.
func (c *call) endOfEpoch(e leaderEpochs, p *engine.Partition, asked int32) (epoch int32, end int64, err error) {
	if len(e.log) == 0 {
		return asked, int64(p.Next()), nil
	}
	later := e.after(asked, c.server.broker.RestoreWithin(broker.RestoreRemembered))
	if later == len(e.log) {
		return e.present(), int64(p.Next()), nil
	}
	next := &e.log[later]
	fork, err := c.ForkOffset(p, next.Start())
	var first uint64 // the job may outlive a call that is cancelled
	if err == nil {
		// A consumer may have read records that compaction has removed since. It must not take that for a truncation.
		err = c.OffloadRead(broker.ShortRead, func(r broker.Reader) error {
			stored := c.storedRange(r, p)
			found, frameMs, damage := stored.FirstMessageFrom(fork)
			switch {
			case errors.Is(damage, problem.TierUnavailable): // the client asks again
				return damage
			case damage == nil && (found == stored.Next || frameMs > next.AfterMs):
				first = found
			case next.RestoredMs != 0: // A fetch will tell of the damage, if the consumer has yet to read there.
				first = max(fork, p.Floor())
			default: // Damage has misled the search, and is no sign of a truncation either.
				first = stored.Next
			}
			return nil
		})
	}
	if err != nil {
		return none, none, err
	}
	return min(asked, e.number(later-1)), int64(first), nil
}

// after returns the index of the first epoch that a consumer cannot have read, if it has read the one asked for.
func (e leaderEpochs) after(asked int32, restore *broker.LogEpoch) int {
	later := sort.Search(len(e.log), func(i int) bool { return e.number(i) > asked })
	if restore == nil || later == 0 || e.number(later-1) == asked {
		return later
	}
	// An unknown epoch that is above a recent restore's is of another restore, which this one has taken back.
	return min(later, sort.Search(len(e.log), func(i int) bool { return e.log[i].Number >= restore.Number }))
}

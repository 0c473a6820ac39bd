package kafka

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
)

// The special timestamps for a partition's end, start and highest time, and the value for no offset or time.
const (
	latest   = -1
	earliest = -2
	newest   = -3
	none     = -1
)

var errTimestamp = refuse(unsupportedVersion, "this version has no such special timestamp")

func listOffsets(c *call, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	const newestFrom = 7 // the first version that may ask for it
	type search struct {
		partition *engine.Partition
		atMs      int64
	}
	failed, done := c.Confirm(), map[search]kmsg.ListOffsetsResponseTopicPartition{}
	for _, t := range req.Topics {
		topic, find := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}, c.partitions(t.Topic, failed)
		for _, asked := range t.Partitions {
			p, err := find(asked.Partition)
			if at := asked.Timestamp; err == nil && (at < newest || (at == newest && req.Version < newestFrom)) {
				err = errTimestamp
			}
			r, repeated := done[search{p, asked.Timestamp}] // a search may read the disk
			if !repeated || err != nil {
				r.Default()
				if err == nil {
					var found listedOffset
					found, err = c.offsetAt(p, asked.Timestamp)
					r.Offset, r.Timestamp = found.offset, found.timeMs
					r.LeaderEpoch = found.epoch
					c.noteGiven(p, found.offset)
				}
				r.Partition, r.ErrorCode = asked.Partition, codeOf(err)
				done[search{p, asked.Timestamp}] = r
			}
			topic.Partitions = append(topic.Partitions, r)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// listedOffset is an answer of ListOffsets.
type listedOffset struct {
	offset, timeMs int64
	epoch          int32
}

var noOffset = listedOffset{none, none, none}

// offsetAt finds the first record that is not older than a time, or that has the highest.
func (c *call) offsetAt(p *engine.Partition, atMs int64) (listedOffset, error) {
	stats := p.Stats()
	epochs := epochsOfRecords(c.server.broker.NumberedEpochs(), p)
	switch atMs {
	case earliest: // No epoch ends below the floor, so the oldest will do.
		return listedOffset{int64(stats.Floor), none, epochs.number(-1)}, nil
	case latest:
		return c.latestOffset(p, epochs)
	}
	found := noOffset // the job may outlive a call that is cancelled
	err := c.Offload(func(r broker.Reader) (err error) {
		var offset, timeMs uint64
		if atMs == newest {
			offset, timeMs, err = broker.Newest(r, p.Stream(), stats.Floor, stats.Next)
		} else {
			offset, timeMs, err = broker.FirstSince(r, p.Stream(), stats.Floor, stats.Next, uint64(atMs))
		}
		if err != nil {
			return broker.ReadProblem(err)
		}
		if offset < stats.Next {
			epoch, _ := epochs.epochAt(c.storedRange(r, p), offset)
			found = listedOffset{int64(offset), int64(min(timeMs, math.MaxInt64)), epoch}
		}
		return nil
	})
	if err != nil {
		return noOffset, err
	}
	return found, nil
}

// beginCommit checks that the commit moves no other member's offsets, and keeps HTTP members out until it is done.
// recheck must precede each write, since the member's successor may have committed by then.
func (c *call) beginCommit(req *kmsg.OffsetCommitRequest) (claim *broker.GroupClaim, recheck *commitCheck, err error) {
	err = c.checkCoordinator(req.Group)
	var topics []string
	for _, t := range req.Topics {
		if c.CanAccess(t.Topic) {
			topics = append(topics, t.Topic)
		}
	}
	slices.Sort(topics)
	co := &c.server.groups
	recheck = &commitCheck{co: co, req: req, from: c.tenant(), topics: topics, checkedChanges: co.changes.Load()}
	if err == nil {
		err = c.checkCommit(req, topics)
	}
	if err == nil {
		claim, err = c.claim(req.Group, topics, false, errUnknownMember)
	}
	return claim, recheck, err
}

// offsetSetter is Call.SetOffsets.
type offsetSetter func(
	group []byte, offsets map[*engine.Partition]broker.Committed, recheck func() error,
) (map[*engine.Partition]error, error)

// commit calls set until every offset is set or refused. It empties offsets.
func (k *commitCheck) commit(
	set offsetSetter, offsets map[*engine.Partition]broker.Committed,
) (map[*engine.Partition]error, error) {
	all := map[*engine.Partition]error{}
	for {
		refused, err := set([]byte(k.req.Group), offsets, k.try)
		maps.DeleteFunc(offsets, func(p *engine.Partition, _ broker.Committed) bool { return refused[p] != errLocked })
		maps.DeleteFunc(refused, func(_ *engine.Partition, why error) bool { return why == errLocked })
		maps.Copy(all, refused)
		if err != nil || len(offsets) == 0 {
			return all, err
		}
		k.await()
	}
}

var errMetadata = refuse(offsetMetadataTooLarge, "a commit's metadata may have %d bytes", broker.MetadataBytesMax)

func offsetCommit(c *call, req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	claim, recheck, failed := c.beginCommit(req)
	if failed == nil {
		defer claim.Release()
	}
	recreated := c.server.groups.recreatedTopics(req, c.tenant())
	offsets, codes := map[*engine.Partition]broker.Committed{}, map[*int16]*engine.Partition{}
	for _, t := range req.Topics {
		results := make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		find := c.partitions(t.Topic, cmp.Or(failed, recreated[t.Topic]))
		for i, asked := range t.Partitions {
			p, err := find(asked.Partition)
			metadata := text(asked.Metadata)
			if err == nil && len(metadata) > broker.MetadataBytesMax {
				err = errMetadata
			}
			offset, counts := uint64(0), asked.Offset >= 0 // some clients commit -1 for what they have not read yet
			if err == nil && counts {
				err = c.checkProgress(req, p, asked)
			}
			if err == nil && counts {
				offset, err = c.offsetInThisLog(req, p, asked)
			}
			results[i].Partition, results[i].ErrorCode = asked.Partition, groupCode(err)
			if err == nil && counts {
				offsets[p] = broker.Committed{Offset: offset, Metadata: metadata}
				codes[&results[i].ErrorCode] = p
			}
		}
		resp.Topics = append(resp.Topics, kmsg.OffsetCommitResponseTopic{Topic: t.Topic, Partitions: results})
	}
	refused, err := recheck.commit(c.SetOffsets, offsets)
	if err == nil && len(refused) > 0 {
		err = c.afterSave(req.Group, nil) // a member is told that it is out only once the log has that
	}
	for code, p := range codes {
		*code = groupCode(cmp.Or(err, refused[p]))
	}
}

func offsetFetch(c *call, req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	const severalGroups = 8 // the version from which on a request has a list of them
	if req.Version >= severalGroups {
		for _, g := range distinct(req.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group }) {
			resp.Groups = append(resp.Groups, c.groupOffsets(req, g))
		}
		return
	}
	asked := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	if req.Topics != nil {
		asked.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	g := c.groupOffsets(req, asked)
	resp.ErrorCode = g.ErrorCode
	for _, t := range g.Topics {
		topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
				ErrorCode: p.ErrorCode,
			})
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// groupOffsets returns what a group has committed: in the partitions that are asked for, or else in all.
func (c *call) groupOffsets(
	req *kmsg.OffsetFetchRequest, asked kmsg.OffsetFetchRequestGroup,
) kmsg.OffsetFetchResponseGroup {
	var committed commits
	err := c.checkCoordinator(asked.Group)
	if id := text(asked.MemberID); err == nil && id != "" && asked.MemberEpoch >= 0 {
		who := identity{id, nil, c.tenant()}
		if err = c.server.groups.checkOffsetFetch(asked.Group, who, asked.MemberEpoch); err != nil {
			err = c.afterSave(asked.Group, err)
			return kmsg.OffsetFetchResponseGroup{Group: asked.Group, ErrorCode: groupCode(err)}
		}
	}
	if err == nil {
		committed, err = c.committed(asked, req.Version)
	}
	if asked.Topics == nil {
		for _, name := range slices.Sorted(maps.Keys(committed)) {
			asked.Topics = append(asked.Topics,
				kmsg.OffsetFetchRequestGroupTopic{Topic: name, Partitions: slices.Sorted(maps.Keys(committed[name]))})
		}
	}
	g := kmsg.OffsetFetchResponseGroup{Group: asked.Group, ErrorCode: groupCode(err)}
	seen := map[topicPartition]bool{}
	for _, t := range asked.Topics {
		topic, code := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}, g.ErrorCode
		if code == 0 && !c.CanAccess(t.Topic) {
			code = topicAuthorizationFailed
		}
		for _, index := range t.Partitions {
			if seen[topicPartition{t.Topic, index}] { // or four bytes could ask for four thousand, again and again
				continue
			}
			seen[topicPartition{t.Topic, index}] = true
			at, has := committed[t.Topic][index]
			offset := int64(at.Offset)
			if !has {
				offset, at.epoch = none, none
			}
			p := kmsg.OffsetFetchResponseGroupTopicPartition{
				Partition: index, Offset: offset, LeaderEpoch: at.epoch, Metadata: &at.Metadata, ErrorCode: code,
			}
			if needsUnstable(req, code) {
				p.Offset, p.ErrorCode = storedOffset, unstableOffsetCommit
			}
			topic.Partitions = append(topic.Partitions, p)
		}
		g.Topics = append(g.Topics, topic)
	}
	return g
}

// storedOffset is librdkafka's value for an offset that it has yet to ask for. It keeps the offset of a partition that
// is unstable if its assignment has changed meanwhile, and with -1 it would follow auto.offset.reset.
const storedOffset = -1000

// needsUnstable reports whether the partitions of a group that has this code must be called unstable. After such a code
// librdkafka looks for the coordinator, but asks again only for unstable partitions, and never reads the others. Other
// clients go by the group's code, except Sarama. That sends at most version 8, and by default without RequireStable.
func needsUnstable(req *kmsg.OffsetFetchRequest, code int16) bool {
	passing := code == notCoordinator || code == coordinatorNotAvailable || code == coordinatorLoadInProgress
	return passing && (req.Version >= 9 || (req.Version == 7 && req.RequireStable))
}

// errArriving has a client ask again. If it were told that there is no offset, it would reread or skip messages.
var errArriving = refuse(coordinatorLoadInProgress, "the topic is still being moved here")

// commits is a group's, by topic and partition.
type commits map[string]map[int32]commit

type commit struct {
	broker.Committed
	epoch int32
}

func (c *call) committed(asked kmsg.OffsetFetchRequestGroup, version int16) (commits, error) {
	const epochsFrom = 5 // the first version whose response has a place for them
	topics := map[*engine.Partition]string{}
	if asked.Topics == nil {
		_, err := c.Positions(asked.Group, func(at broker.Position) { topics[at.Partition] = at.Topic })
		if err != nil {
			return nil, err
		}
	}
	for _, t := range asked.Topics {
		if c.CanAccess(t.Topic) && isArriving(c.server.broker.Engine().Topic([]byte(t.Topic))) {
			return nil, errArriving
		}
		for _, index := range t.Partitions {
			if p, err := c.server.broker.Partition([]byte(t.Topic), uint32(index)); err == nil && c.CanAccess(t.Topic) {
				topics[p] = t.Topic
			}
		}
	}
	all, group := commits{}, []byte(asked.Group)
	err := c.Visit(slices.Collect(maps.Keys(topics)), func(p *engine.Partition) {
		if offset, has := p.Committed(group); has {
			if all[topics[p]] == nil {
				all[topics[p]] = map[int32]commit{}
			}
			at := broker.Committed{Offset: offset, Metadata: p.Metadata(group)}
			all[topics[p]][int32(p.Stream().Partition)] = commit{at, none}
		}
	})
	if err == nil && asked.Topics != nil { // No consumer asks for all of its group's partitions.
		c.noteOffsetResets(asked.Group, topics, all)
		c.noteGivenCommits(topics, all)
		if version >= epochsFrom {
			err = c.findEpochs(topics, all)
		}
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

// findEpochs gives each commit the epoch of the record before it. With an earlier one a client would see a truncation,
// and with a later one librdkafka would commit nothing until it has read records of that epoch.
func (c *call) findEpochs(topics map[*engine.Partition]string, all commits) error {
	log := c.server.broker.NumberedEpochs()
	if len(log) == 0 || len(all) == 0 {
		return nil
	}
	return c.OffloadRead(broker.ShortRead, func(r broker.Reader) error {
		for p, topic := range topics {
			index := int32(p.Stream().Partition)
			if at, has := all[topic][index]; has {
				epochs, stored := epochsOfRecords(log, p), c.storedRange(r, p)
				// Monitors of lag must not wait for the tier store. A commit without an epoch only goes unchecked.
				if offset := max(max(at.Offset, 1)-1, stored.Earliest); offset < p.FirstLocal() {
					at.epoch, _ = c.server.epochs.get(p.Stream(), offset, epochs.present())
				} else {
					at.epoch = c.server.epochs.find(epochs, stored, offset)
				}
				all[topic][index] = at
			}
		}
		return nil
	})
}

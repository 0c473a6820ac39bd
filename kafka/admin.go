package kafka

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
)

// describeLogDirs gives the partitions' sizes. All share one log, whose path is no business of a tenant.
func describeLogDirs(c *call, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	if !c.permitted() {
		resp.ErrorCode = clusterAuthorizationFailed
		return
	}
	dir, asked := kmsg.DescribeLogDirsResponseDir{Dir: "/ayder"}, map[topicPartition]bool{}
	var topics []*engine.Topic
	if req.Topics == nil {
		topics = slices.Collect(c.Topics)
	}
	for _, named := range req.Topics {
		if t := c.server.broker.Engine().Topic([]byte(named.Topic)); t != nil && c.CanAccess(named.Topic) {
			topics = append(topics, t)
		}
		for _, index := range named.Partitions {
			asked[topicPartition{named.Topic, index}] = true
		}
	}
	for _, t := range distinct(topics, (*engine.Topic).Name) {
		sizes, err := c.sizesOnDisk(t)
		if err != nil {
			dir.ErrorCode, dir.Topics = kafkaStorageError, nil
			break
		}
		topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Name()}
		for i := range t.Partitions() {
			if req.Topics == nil || asked[topicPartition{t.Name(), int32(i)}] {
				topic.Partitions = append(topic.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{
					Partition: int32(i), Size: int64(sizes[i]),
				})
			}
		}
		if topic.Partitions != nil {
			dir.Topics = append(dir.Topics, topic)
		}
	}
	resp.Dirs = append(resp.Dirs, dir)
}

// sizesOnDisk leaves out what is only in the tier store, as Kafka does.
func (c *call) sizesOnDisk(t *engine.Topic) ([]uint64, error) {
	sizes := make([]uint64, t.Partitions())
	if c.server.broker.Engine().Manifest(t.ID()).HasEvicted() {
		note := func(p *engine.Partition) { sizes[p.Stream().Partition] = p.LocalBytes() }
		return sizes, c.Visit(broker.PartitionsOf(t), note)
	}
	for i := range t.Partitions() {
		sizes[i] = t.Partition(i).Stats().Bytes
	}
	return sizes, nil
}

// describeACLs answers as a Kafka without an authorizer does, at which consoles hide their page of ACLs.
func describeACLs(_ *call, _ *kmsg.DescribeACLsRequest, resp *kmsg.DescribeACLsResponse) {
	resp.ErrorCode, resp.ErrorMessage = securityDisabled, new("Ayder has no ACLs: a token has roles and a prefix")
}

// listReassignments finds none, because every node has every partition.
func listReassignments(*call, *kmsg.ListPartitionReassignmentsRequest, *kmsg.ListPartitionReassignmentsResponse) {
}

// offsetDelete deletes a group's offsets in the partitions of topics that none of its members reads.
func offsetDelete(c *call, req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse) {
	if resp.ErrorCode = groupCode(c.checkCoordinator(req.Group)); resp.ErrorCode != 0 {
		return
	}
	doomed, checked := map[*engine.Partition]bool{}, map[string]error{}
	for _, t := range req.Topics {
		topic, find := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}, c.partitions(t.Topic, nil)
		for _, asked := range t.Partitions {
			p, err := find(asked.Partition)
			if _, done := checked[t.Topic]; err == nil && !done {
				checked[t.Topic] = c.CheckNotSubscribed(req.Group, t.Topic)
			}
			r := kmsg.OffsetDeleteResponseTopicPartition{Partition: asked.Partition}
			switch r.ErrorCode = groupCode(cmp.Or(err, checked[t.Topic])); r.ErrorCode {
			case 0:
				doomed[p] = true
			case codeOf(problem.GroupActive):
				r.ErrorCode = groupSubscribedToTopic
			}
			topic.Partitions = append(topic.Partitions, r)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	found, err := c.DeleteOffsets(req.Group, maps.Keys(doomed))
	if err == nil && !found && len(doomed) > 0 {
		err = c.checkGroupExists(req.Group)
	}
	resp.ErrorCode = groupCode(err)
	if err != nil {
		resp.Topics = nil
	}
}

// checkGroupExists looks for offsets or members that the token may see.
func (c *call) checkGroupExists(name string) error {
	found := false
	memberships, err := c.Positions(name, func(broker.Position) { found = true })
	c.GroupMembers(name, memberships, func(broker.GroupMember) { found = true })
	if err == nil && !found {
		return errNoGroup
	}
	return err
}

// describeProducers lists the idempotent producers that partitions remember. None is in a transaction.
func describeProducers(c *call, req *kmsg.DescribeProducersRequest, resp *kmsg.DescribeProducersResponse) {
	type active = kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	failed, places := c.Confirm(), map[*engine.Partition]*kmsg.DescribeProducersResponseTopicPartition{}
	for _, t := range req.Topics {
		results := make([]kmsg.DescribeProducersResponseTopicPartition, 0, len(t.Partitions))
		find := c.partitions(t.Topic, failed)
		for _, index := range t.Partitions {
			if p, err := find(index); places[p] == nil {
				r := kmsg.DescribeProducersResponseTopicPartition{Partition: index, ErrorCode: codeOf(err)}
				results = append(results, r)
				if err == nil {
					places[p] = &results[len(results)-1]
				}
			}
		}
		resp.Topics = append(resp.Topics, kmsg.DescribeProducersResponseTopic{Topic: t.Topic, Partitions: results})
	}
	known := map[*engine.Partition]iter.Seq2[engine.Sequence, uint64]{}
	err := c.Visit(slices.Collect(maps.Keys(places)), func(p *engine.Partition) { known[p] = p.Producers() })
	for p, r := range places {
		r.ErrorCode = codeOf(err)
		if err != nil || known[p] == nil {
			continue
		}
		for last, timeMs := range known[p] {
			r.ActiveProducers = append(r.ActiveProducers, active{
				ProducerID: int64(last.Producer), ProducerEpoch: int32(last.Epoch), LastTimestamp: int64(timeMs),
				LastSequence:     int32((last.First + last.Count - 1) & math.MaxInt32),
				CoordinatorEpoch: none, CurrentTxnStartOffset: none,
			})
		}
	}
}

// quorumTopic is the name by which clients ask for the Raft log of Kafka's controllers. Here that is the only log.
const quorumTopic = "__cluster_metadata"

// describeQuorum returns how far each node has the log. Only the leader knows.
func describeQuorum(c *call, _ *kmsg.DescribeQuorumRequest, resp *kmsg.DescribeQuorumResponse) {
	if !c.permitted() {
		resp.ErrorCode = clusterAuthorizationFailed
		return
	}
	st, r := c.server.broker.Status(), kmsg.NewDescribeQuorumResponseTopicPartition()
	view, ids := c.clusterOf(st), nodeIDs(st)
	r.LeaderID = view.leaderID()
	r.LeaderEpoch = view.epochOf(0)
	r.HighWatermark = int64(st.CommitIndex) + 1
	if st.Leader != st.NodeID {
		r.ErrorCode = notLeaderOrFollower
	}
	for i, m := range st.Members {
		node := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		node.ReplicaID, node.LogEndOffset = ids[i], int64(m.Match)+1
		if m.Voter {
			r.CurrentVoters = append(r.CurrentVoters, node)
		} else {
			r.Observers = append(r.Observers, node)
		}
	}
	topic := kmsg.DescribeQuorumResponseTopic{Topic: quorumTopic}
	topic.Partitions = append(topic.Partitions, r)
	resp.Topics = append(resp.Topics, topic)
}

// Sets of what a token may do, with a bit for each of Kafka's operations.
const (
	mayDescribe = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationDescribeConfigs
	mayManage   = 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationAlter |
		1<<kmsg.ACLOperationAlterConfigs
)

// topicOperations returns what the token may do with a topic that it can describe.
func (c *call) topicOperations(topic string) int32 {
	operations := int32(mayDescribe)
	if c.As(auth.Read).CanAccess(topic) {
		operations |= 1 << kmsg.ACLOperationRead
	}
	if c.As(auth.Write).CanAccess(topic) {
		operations |= 1 << kmsg.ACLOperationWrite
	}
	if c.As(auth.Admin).CanAccess(topic) {
		operations |= mayManage
	}
	return operations
}

// clusterOperations returns what the token may do with the cluster.
func (c *call) clusterOperations() int32 {
	operations := int32(mayDescribe)
	if c.As(auth.Write).HasRole() {
		operations |= 1 << kmsg.ACLOperationIdempotentWrite
	}
	if c.As(auth.Admin).HasRole() {
		operations |= 1 << kmsg.ACLOperationCreate
	}
	return operations
}

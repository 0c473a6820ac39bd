package compat

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These calls are about topic ids, and about groups with group.protocol=consumer, whose members use those ids.

// topicID is hexadecimal in a file.
type topicID [16]byte

func (id topicID) String() string { return hex.EncodeToString(id[:]) }

func (id *topicID) UnmarshalText(text []byte) error {
	if hex.DecodedLen(len(text)) != len(id) {
		return fmt.Errorf("%q is not a topic id", text)
	}
	_, err := hex.Decode(id[:], text)
	return err
}

// ownedPartitions is [topic id, partitions] in a file.
type ownedPartitions kmsg.ConsumerGroupHeartbeatRequestTopic

func (o *ownedPartitions) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &[]any{(*topicID)(&o.TopicID), &o.Partitions})
}

func (n node) topicID(a kafkaArgs) map[string]any {
	r := askKafka[*kmsg.MetadataResponse](n, &kmsg.MetadataRequest{
		Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &a.Topic}},
	}).Topics[0]
	return map[string]any{"error": r.ErrorCode, "id": topicID(r.TopicID).String()}
}

// endByID fetches by a topic's id, and returns the end of the partition.
func (n node) endByID(a kafkaArgs) map[string]any {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.PartitionMaxBytes = a.Partition, 1
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes = 13, 1
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: a.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	r := askKafka[*kmsg.FetchResponse](n, req).Topics[0].Partitions[0]
	if r.ErrorCode != 0 {
		return map[string]any{"error": r.ErrorCode, "end": nil}
	}
	return map[string]any{"error": r.ErrorCode, "end": r.HighWatermark}
}

// consumerHeartbeat lists the assignment, if the answer has one, as [topic id, partitions] for each topic.
func (n node) consumerHeartbeat(a kafkaArgs) map[string]any {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: a.Group, MemberID: a.Member, MemberEpoch: a.Epoch, InstanceID: a.Instance, RackID: a.Rack,
		SubscribedTopicNames: a.Topics, SubscribedTopicRegex: a.Pattern, ServerAssignor: a.Assignor,
		RebalanceTimeoutMillis: int32((30 * time.Minute).Milliseconds()),
		Topics:                 []kmsg.ConsumerGroupHeartbeatRequestTopic{}, // nil would mean "as before"
	}
	for _, owned := range a.Owned {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic(owned))
	}
	r := askKafka[*kmsg.ConsumerGroupHeartbeatResponse](n, req)
	var assignment []any
	if r.Assignment != nil {
		assignment = []any{}
		for _, t := range r.Assignment.Topics {
			slices.Sort(t.Partitions)
			assignment = append(assignment, []any{topicID(t.TopicID).String(), t.Partitions})
		}
		sortByFirst(assignment)
	}
	return map[string]any{"error": r.ErrorCode, "epoch": r.MemberEpoch, "assignment": assignment}
}

// describeConsumers lists each member as [id, instance, rack, epoch, topics, pattern, assignment], and the assignment
// as [topic id, topic, partitions] for each topic.
func (n node) describeConsumers(a kafkaArgs) map[string]any {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{a.Group}}
	g := askKafka[*kmsg.ConsumerGroupDescribeResponse](n, req).Groups[0]
	members := []any{}
	for _, m := range g.Members {
		assignment := []any{}
		for _, t := range m.Assignment.TopicPartitions {
			slices.Sort(t.Partitions)
			assignment = append(assignment, []any{topicID(t.TopicID).String(), t.Topic, t.Partitions})
		}
		sortByFirst(assignment)
		members = append(members, []any{
			m.MemberID, m.InstanceID, m.RackID, m.MemberEpoch,
			append([]string{}, m.SubscribedTopics...), m.SubscribedTopicRegex, assignment,
		})
	}
	sortByFirst(members)
	return map[string]any{"error": g.ErrorCode, "state": g.State, "assignor": g.AssignorName, "members": members}
}

func (n node) commitInEpoch(a kafkaArgs) map[string]any {
	r := askKafka[*kmsg.OffsetCommitResponse](n, &kmsg.OffsetCommitRequest{
		Version: 9, Group: a.Group, Generation: a.Epoch, MemberID: a.Member,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: a.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{
				{Partition: a.Partition, Offset: a.Offset, LeaderEpoch: -1, Metadata: new(string)},
			},
		}},
	}).Topics[0].Partitions[0]
	return map[string]any{"error": r.ErrorCode}
}

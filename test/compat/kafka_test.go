package compat

import (
	"encoding/json"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// kafkaArgs are the arguments of all calls.
type kafkaArgs struct {
	Topic, Group string
	Partition    int32
	Offset       int64
	TimeMs       int64 `json:"ts_ms"`
	Producer     int64
	Epoch        int32 // of a producer, a member or a leader
	Current      int32 // the leader epoch that the client takes for the present one
	Sequence     int32
	Records      []kafkaRecord
	Names        []string // of configs
	Generation   int32
	Member       string
	Instance     *string

	ID                      topicID
	Topics                  []string
	Pattern, Assignor, Rack *string
	Owned                   []ownedPartitions
}

// kafkaRecord is [key, value, headers] in a file, and each header [name, value].
type kafkaRecord kmsg.Record

func (r *kafkaRecord) UnmarshalJSON(text []byte) error {
	var headers [][2]latin1
	err := json.Unmarshal(text, &[]any{(*latin1)(&r.Key), (*latin1)(&r.Value), &headers})
	for _, h := range headers {
		r.Headers = append(r.Headers, kmsg.Header{Key: string(h[0]), Value: h[1]})
	}
	return err
}

// askKafka logs in on a connection of its own, and sends one request.
func askKafka[R kmsg.Response](n node, req kmsg.Request) R {
	conn, err := net.Dial("tcp", n.kafka)
	testkit.Must(n.t, err)
	defer conn.Close()
	testkit.Must(n.t, conn.SetDeadline(time.Now().Add(testkit.HangGuard)))
	for _, login := range []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
		&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00compat\x00dev")},
	} {
		_, err = kafkawire.Ask[kmsg.Response](conn, login)
		testkit.Must(n.t, err)
	}
	resp, err := kafkawire.Ask[R](conn, req)
	testkit.Must(n.t, err)
	return resp
}

// kafkaCall makes a call about one partition, topic or group, in a fixed version of its request.
func (n node) kafkaCall(call string, args []byte) map[string]any {
	a := kafkaArgs{Producer: -1, Epoch: -1, Current: -1, Sequence: -1, Generation: -1}
	testkit.Must(n.t, unmarshalStrictly(args, &a))
	switch call {
	case "produce":
		return n.produce(a)
	case "fetch":
		return n.fetch(a)
	case "offset":
		r := askKafka[*kmsg.ListOffsetsResponse](n, &kmsg.ListOffsetsRequest{
			Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
				Topic:      a.Topic,
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: a.Partition, Timestamp: a.TimeMs}},
			}},
		}).Topics[0].Partitions[0]
		return map[string]any{"error": r.ErrorCode, "offset": r.Offset}
	case "committed":
		r := askKafka[*kmsg.OffsetFetchResponse](n, &kmsg.OffsetFetchRequest{
			Version: 1, Group: a.Group,
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: a.Topic, Partitions: []int32{a.Partition}}},
		}).Topics[0].Partitions[0]
		return map[string]any{"error": r.ErrorCode, "offset": r.Offset, "metadata": orEmpty(r.Metadata)}
	case "commit":
		r := askKafka[*kmsg.OffsetCommitResponse](n, &kmsg.OffsetCommitRequest{
			Version: 2, Group: a.Group, Generation: a.Generation, MemberID: a.Member, RetentionTimeMillis: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: a.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{
					{Partition: a.Partition, Offset: a.Offset, Metadata: new(string)},
				},
			}},
		}).Topics[0].Partitions[0]
		return map[string]any{"error": r.ErrorCode}
	case "heartbeat":
		r := askKafka[*kmsg.HeartbeatResponse](n, &kmsg.HeartbeatRequest{
			Version: 3, Group: a.Group, Generation: a.Generation, MemberID: a.Member, InstanceID: a.Instance,
		})
		return map[string]any{"error": r.ErrorCode}
	case "sync":
		r := askKafka[*kmsg.SyncGroupResponse](n, &kmsg.SyncGroupRequest{
			Version: 3, Group: a.Group, Generation: a.Generation, MemberID: a.Member, InstanceID: a.Instance,
		})
		return map[string]any{"error": r.ErrorCode, "assignment": append(latin1{}, r.MemberAssignment...)}
	case "describe":
		return n.describeGroup(a)
	case "configs":
		return n.topicConfigs(a)
	case "topic_id":
		return n.topicID(a)
	case "end_by_id":
		return n.endByID(a)
	case "beat":
		return n.consumerHeartbeat(a)
	case "consumers":
		return n.describeConsumers(a)
	case "commit_in_epoch":
		return n.commitInEpoch(a)
	case "record_epoch":
		return n.recordEpoch(a)
	case "epoch_end":
		return n.epochEnd(a)
	}
	n.t.Fatalf("unknown call %q", call)
	return nil
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// sortByFirst orders lists by the text that each begins with.
func sortByFirst(lists []any) {
	sortBy(lists, func(l any) string { return list(l)[0].(string) })
}

// describeGroup lists each member as [id, instance, client, metadata, assignment].
func (n node) describeGroup(a kafkaArgs) map[string]any {
	req := &kmsg.DescribeGroupsRequest{Version: 4, Groups: []string{a.Group}}
	g := askKafka[*kmsg.DescribeGroupsResponse](n, req).Groups[0]
	members := []any{}
	for _, m := range g.Members {
		members = append(members, []any{
			m.MemberID, orEmpty(m.InstanceID), m.ClientID,
			append(latin1{}, m.ProtocolMetadata...), append(latin1{}, m.MemberAssignment...),
		})
	}
	sortByFirst(members)
	return map[string]any{
		"error": g.ErrorCode, "state": g.State, "kind": g.ProtocolType, "protocol": g.Protocol, "members": members,
	}
}

func (n node) topicConfigs(a kafkaArgs) map[string]any {
	r := askKafka[*kmsg.DescribeConfigsResponse](n, &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: a.Topic, ConfigNames: a.Names},
		},
	}).Resources[0]
	configs := map[string]string{}
	for _, c := range r.Configs {
		configs[c.Name] = orEmpty(c.Value)
	}
	return map[string]any{"error": r.ErrorCode, "configs": configs}
}

func (n node) produce(a kafkaArgs) map[string]any {
	var records []kmsg.Record
	for _, r := range a.Records {
		records = append(records, kmsg.Record(r))
	}
	batch := kafkawire.EncodeBatch(kmsg.RecordBatch{
		FirstTimestamp: a.TimeMs, MaxTimestamp: a.TimeMs,
		ProducerID: a.Producer, ProducerEpoch: int16(a.Epoch), FirstSequence: a.Sequence,
	}, records...)
	r := askKafka[*kmsg.ProduceResponse](n, &kmsg.ProduceRequest{
		Version: 3, Acks: -1, TimeoutMillis: int32(testkit.HangGuard.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: a.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: a.Partition, Records: batch}},
		}},
	}).Topics[0].Partitions[0]
	return map[string]any{"error": r.ErrorCode, "offset": r.BaseOffset}
}

func (n node) fetchOnce(a kafkaArgs) kmsg.FetchResponseTopicPartition {
	return askKafka[*kmsg.FetchResponse](n, &kmsg.FetchRequest{
		Version: 4, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{{
			Topic: a.Topic, Partitions: []kmsg.FetchRequestTopicPartition{
				{Partition: a.Partition, FetchOffset: a.Offset, PartitionMaxBytes: 1 << 20},
			},
		}},
	}).Topics[0].Partitions[0]
}

// fetch lists the records from an offset to the end as [offset, time, key, value, headers], however they are batched.
func (n node) fetch(a kafkaArgs) map[string]any {
	for all := []any{}; ; {
		r := n.fetchOnce(a)
		records, err := kafkawire.DecodeBatches(r.RecordBatches)
		testkit.Must(n.t, err)
		from := a.Offset
		for _, m := range records {
			headers := [][2]latin1{}
			for _, h := range m.Headers {
				headers = append(headers, [2]latin1{latin1(h.Key), h.Value})
			}
			if m.Offset >= from {
				all = append(all, []any{m.Offset, m.TimeMs, latin1(m.Key), latin1(m.Value), headers})
				a.Offset = m.Offset + 1
			}
		}
		if a.Offset == from || a.Offset >= r.HighWatermark {
			return map[string]any{"error": r.ErrorCode, "end": r.HighWatermark, "records": all}
		}
	}
}

package integration

import (
	"encoding/json"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit/kafkawire"
)

// What every call of both protocols requires, and a request that succeeds. The server's own tables say which entries
// there must be. A call that takes names in several ways has a row for each.

// expectation is a row. Its request takes its names from a tenant (see nameKinds), so that each can be made foreign.
type expectation struct {
	needs  string // roles joined by "+", anybody, or someToken
	traits rowTrait

	http  string // method, the route's own path, query, a space and the body; further lines are headers
	kafka func(n names) kmsg.Request

	version int // of Kafka's request, set by the walk: 0 is the newest that is served, 1 the oldest
}

const anybody, someToken = "anybody", "token"

type rowTrait int

const (
	wholeServer   rowTrait = 1 << iota // a token with a prefix is refused
	shared                             // among all tokens that reach some topic
	listing                            // a token without a prefix sees the other tenant in the answer
	filtering                          // a foreign name is not refused, but matches nothing
	emptyRefusal                       // without the role the answer is empty
	clustered                          // 404 and 409 count as served: they speak of the cluster's members
	needsLoss                          // 409 counts as served: no file is lost
	makesQueue                         // a missing queue group is created before the receipt is found stale
	endless                            // the answer is a stream of events
	anyNode                            // Kafka's clients send it to followers too
	newestOnly                         // older versions of the request cannot express this
	oldestOnly                         // newer ones cannot
	groupOptional                      // it is served even if the token may not use its group
)

func route(needs, request string, traits ...rowTrait) expectation {
	e := expectation{needs: needs, http: request}
	for _, t := range traits {
		e.traits |= t
	}
	return e
}

const (
	queueRoute = "/broker/queues/{topic}/{group}"
	pausedPush = `/push {"remote":"{remote}","paused":true}`
	pausedLink = `{"remote":"unlisted","push":"{topic}","paused":true}`
	someSender = `{"link":"l","history":"h","partitions":1}`
	someSchema = `{"schema":"\"string\""}`
	leapDays   = `{"cron":"0 0 29 2 *","topic":"{topic}"}`
	asJSON     = "\nContent-Type: application/json"
	joined     = `{"left":{"topic":"{topic}"},"right":{"topic":"{topic2}"},"on":{"left_key":"n","right_key":"n"}}`
)

var httpRights = []expectation{
	route("write", `POST /broker/topics/{topic}/produce?idempotency_key={idempotencyKey}&partition=0 {}`),
	route("write", `POST /broker/topics/{topic}/produce-ndjson {}`),
	route("write", `POST /cloudevents/{topic} {"specversion":"1.0","id":"1","type":"t","source":"/s"}`+
		"\nContent-Type: application/cloudevents+json"),
	route("read", `GET /broker/consume/{topic}/{group}/{partition}?offset=0`, groupOptional),
	route("read", `GET /broker/consume/{topic}/{group}/{partition}?limit=1`+
		"\nAccept: text/event-stream\nLast-Event-ID: {feedCursor}", endless, groupOptional),
	route("read", `GET /broker/consume?pattern={topic}*&until=end`),
	route("read", `GET /broker/consume/{topic}/{group}`, groupOptional),
	route("read", `GET /broker/consume/{topic}/{group}?cursor={cursor}`, groupOptional),
	route("read", `GET /broker/consume/{topic}/{group}?limit=1`+
		"\nAccept: text/event-stream\nLast-Event-ID: {cursor}", endless, groupOptional),
	route("read", `GET /cloudevents/{topic}?partition=0&offset=0`),
	route("read", `GET /feed/{topic}`),
	route("read", `GET /feed/{topic}?token={feedToken}&partition=0&cursor={feedCursor}`),
	route("read", `GET /feed/{topic}/events?n=1&cursor0={feedCursor}`),

	route("admin", `POST /broker/topics {"name":"{topic}","partitions":1}`),
	route("admin", `POST /broker/topics {"name":"{topic}-new"}`),
	route("read", `GET /broker/topics`, listing),
	route("read", `GET /broker/topics?search={topic}&sort=bytes`, filtering),
	route("read", `GET /broker/topics?after={topic}`, filtering),
	route("read", `GET /broker/topics/{topic}?from_ts_ms=0`),
	route("admin", `DELETE /broker/topics/{topic}`),
	route("admin", `POST /broker/topics/{topic}/partitions {"partitions":2}`),
	route("admin", `POST /broker/topics/{topic}/compaction {"compact":false}`),
	route("admin", `PUT /broker/topics/{topic}/tier {"upload_ms":"1h"}`),
	route("admin", `PUT /broker/topics/{topic}*/tier`),
	route("read", `GET /broker/topics/{topic}/tier`),
	route("admin", `DELETE /broker/topics/{topic}/tier`),
	route("admin", `POST /broker/topics/{topic}/tier/resume`, wholeServer),
	route("admin", `POST /broker/topics/{topic}/tier/prune`, wholeServer),
	route("admin", `POST /broker/topics/{topic}/tier/give-up {"file":"f"}`, wholeServer, needsLoss),
	route("read", `GET /broker/tiers`),
	route("write", `GET /broker/topics/{topic}/writers`),
	route("write", `DELETE /broker/topics/{topic}/writers?name=w`),
	route("admin", `POST /broker/delete-before {"topic":"{topic}","partition":0,"before_offset":1}`),
	route("admin", `POST /broker/retention {"topic":"{topic}","max_bytes":1000000}`),
	route("admin", `POST /broker/retention {"topic":"*","max_bytes":0}`, wholeServer),
	route("admin", `POST /broker/retention {"pattern":"{topic}*","max_bytes":1000000}`),
	route("read", `GET /broker/retention`),
	route("admin", `GET /broker/delete-topics?pattern={topic}*`),
	route("admin", `POST /broker/delete-topics {"pattern":"{topic}*","confirm":"{confirm}"}`),

	route("read", `POST /broker/commit {"topic":"{topic}","group":"{group}","partition":0,"offset":2}`),
	route("read", `POST /broker/commit {"topic":"{topic}","group":"{group}","partition":0,"offset":2,`+
		`"member":"{member}","generation":{generation}}`),
	route("write", `POST /broker/atomic {"ops":[{"produce":{"topic":"{topic}","value":1}}]}`),
	route("write", `POST /broker/atomic {"ops":[{"put":{"namespace":"{ns}","key":"{key}","value":1}}]}`),
	route("write", `POST /broker/atomic {"ops":[{"delete":{"namespace":"{ns}","key":"{key}"}}]}`),
	route("read", `POST /broker/atomic {"ops":[{"check":{"namespace":"{ns}","key":"absent","cas":0}}]}`),
	route("read", `POST /broker/atomic {"ops":[{"commit":{"topic":"{topic}","group":"{group}","partition":0,`+
		`"offset":2}}]}`),
	route("read", `POST /broker/atomic {"ops":[{"ack":{"topic":"{topic}","group":"{group}","receipt":"{receipt}"}}]}`),
	route("read", `POST /broker/groups/{group}/commit {"offsets":[{"topic":"{topic}","partition":0,"offset":2}]}`),
	route("read", `POST /broker/groups/{group}/join {"member":"{member}","topics":["{topic}","{topic2}"],`+
		`"session_ms":300000}`),
	route("read", `POST /broker/groups/{group}/join {"member":"{member}","pattern":"{topic}*","session_ms":300000}`),
	route("read", `POST /broker/groups/{group}/heartbeat {"member":"{member}","generation":{generation}}`),
	route("read", `GET /broker/groups/{group}/poll?member={member}&generation={generation}`),
	route("read", `POST /broker/groups/{group}/poll?member={member}&generation={generation} {"offsets":[]}`),
	route("read", `POST /broker/groups/{group}/leave {"member":"{member}"}`),
	route("read", `GET /broker/groups`, listing),
	route("read", `GET /broker/groups?topic={topic}`, filtering),
	route("read", `GET /broker/groups?search={group}`, groupOptional),
	route("read", `GET /broker/groups/{group}`),
	route("admin", `POST /broker/groups/{group}/reset {"topic":"{topic}","to":"earliest"}`),
	route("admin", `POST /broker/groups/{group}/reset {"topic":"{topic}","to":"earliest","dry_run":true}`),
	route("admin", `POST /broker/groups/{group}/reset {"pattern":"{topic}*","to":"earliest"}`),
	route("admin", `DELETE /broker/groups/{group}?topic={topic}`),
	route("admin", `DELETE /broker/groups/{group}`),

	route("read", `POST `+queueRoute+`/take?lease_ms=3600000`),
	route("read", `POST `+queueRoute+`/take?lease_ms=3600000&ack={receipt}`, makesQueue),
	route("read+write", `POST `+queueRoute+`/take?lease_ms=3600000&{newQueue}`),
	route("read", `POST `+queueRoute+`/ack?receipt={receipt}`),
	route("read", `POST `+queueRoute+`/ack {"receipts":["{receipt}"]}`),
	route("read", `POST `+queueRoute+`/nack?receipt={receipt}&delay_ms=3600000`),
	route("read", `POST `+queueRoute+`/release?receipt={receipt}&delay_ms=3600000`),
	route("read", `POST `+queueRoute+`/extend?receipt={receipt}&lease_ms=3600000`),
	route("read", `POST `+queueRoute+`/reject?receipt={receipt}`),
	route("read", `GET /broker/queues`, listing),
	route("read", `GET `+queueRoute),
	route("admin", `PUT `+queueRoute+` {"dead_letter_topic":"{topic2}"}`),
	route("admin", `DELETE `+queueRoute),
	route("read+admin", `PUT `+queueRoute+pausedPush),
	route("admin", `GET `+queueRoute+`/push?{endpoint}`),
	route("admin", `DELETE `+queueRoute+`/push?{endpoint}`),
	route("admin", `POST `+queueRoute+`/redrive`),
	route("admin", `POST `+queueRoute+`/pause`),
	route("admin", `POST `+queueRoute+`/resume`),
	route("admin", `POST `+queueRoute+`/purge`),
	route("admin", `POST `+queueRoute+`/cancel {"topic":"{topic}","partition":0,"offset":1}`),
	route("read", `GET `+queueRoute+`/jobs`),

	route("write", `POST /kv/{ns}/{key...} v`),
	route("write", `PUT /kv/{ns}/{key...} v`),
	route("write", `DELETE /kv/{ns}/{key...}`),
	route("read+write", `PATCH /kv/{ns}/{key...}?increment=1&{noKey}`),
	route("read", `GET /kv/{ns}/{key...}`),
	route("read", `GET /kv/{ns}/{key...}/meta`),
	route("read", `GET /kv/{ns}`),
	route("read", `GET /kv/{ns}?prefix={key}`),
	route("read", `GET /kv/{ns}?watch=1`+"\nLast-Event-ID: 0", endless),

	route("write", `PUT /v1/stream/{stream...}`+asJSON),
	route("read+write", `PUT /v1/stream/{stream...}?{newStream}`+
		"\nStream-Forked-From: /v1/stream/{source}\nStream-Fork-Offset: {sourceOffset}"),
	route("write", `POST /v1/stream/{stream...} 1`+asJSON),
	route("read", `GET /v1/stream/{stream...}?offset={streamOffset}`),
	route("write", `DELETE /v1/stream/{stream...}`),
	route("read", `GET /broker/streams`, listing),
	route("read", `GET /broker/streams?prefix={stream}`, filtering),
	route("read", `GET /broker/streams?after={stream}&limit=1`, filtering),
	route("read", `GET /broker/streams/{stream...}`),
	route("read", `GET /broker/streams/{stream...}?{forkOfForeign}`),

	route("read", `POST /broker/query {"source":{"topic":"{topic}","group":"{group}"}}`),
	route("read", `POST /broker/join `+joined),
	route("read", `POST /broker/search {"topic":"{topic}"}`),
	route("read", `POST /broker/query {"source":{"pattern":"{topic}*","group":"{group}"}}`),
	route("read", `POST /broker/join {"left":{"pattern":"{topic}*"},"right":{"pattern":"{topic2}*"},`+
		`"on":{"left_key":"n","right_key":"n"}}`),
	route("read", `POST /broker/search {"pattern":"{topic}*"}`),
	route("read", `POST /broker/sql SELECT * FROM "{topic}"`),
	route("read", `POST /broker/sql SELECT * FROM "{topic}*" a JOIN "{topic2}" b ON a.n = b.n AND `+
		`b._time BETWEEN a._time AND a._time + INTERVAL '1 second'`),
	route("read+write+admin", `POST /broker/sql CREATE PIPELINE "{newName}" INTO "{topic2}-new" `+
		`WITH (dead_letter_topic = '{topic3}-new') AS SELECT * FROM "{topic}"`),
	route("admin", `POST /broker/sql DROP PIPELINE "{pipeline}"`),
	route("read+write+admin", `POST /broker/pipelines {"name":"{newName}","into":"{topic2}-new",`+
		`"sql":"SELECT * FROM \"{topic}\""}`),
	route("write", `POST /broker/schemas {"type":"avro","schema_text":"\"long\""}`, shared),
	route("read", `GET /broker/schemas`, shared),
	route("read", `GET /broker/schemas/{schema}`, shared),
	route("read+write+admin", `POST /broker/pipelines {"name":"{pipeline}","join":`+joined+`,"into":"{topic3}"}`),
	route("read+write+admin", `POST /broker/pipelines {"name":"{newName}","into":"{topic2}-new",`+
		`"query":{"source":{"topic":"{topic}","group":"{group}"}}}`),
	route("read+write+admin", `POST /broker/pipelines {"name":"{newName}","into":"{topic2}-new",`+
		`"query":{"source":{"pattern":"{topic}*"}},"dead_letter_topic":"{topic3}-new"}`),
	route("read+write+admin", `PUT /broker/pipelines/{pipeline} {"join":`+joined+`,"into":"{topic3}"}`),
	route("admin", `POST /broker/pipelines/{pipeline}/pause`),
	route("admin", `POST /broker/pipelines/{pipeline}/resume`),
	route("read", `GET /broker/pipelines`, listing),
	route("read", `GET /broker/pipelines/{pipeline}`),
	route("admin", `DELETE /broker/pipelines/{pipeline}`),

	route("write+admin", `PUT /broker/schedules/{schedule} `+leapDays),
	route("read", `GET /broker/schedules/{schedule}`),
	route("write+admin", `POST /broker/schedules/{schedule}/run`),
	route("admin", `DELETE /broker/schedules/{schedule}`),
	route("read", `GET /broker/schedules`, listing),
	route("read", `GET /broker/runners`, listing),
	route(someToken, `GET /broker/routes?check=1`),
	route(someToken, `GET /broker/token`),

	route("read+write+admin", `PUT /broker/links/{link} `+pausedLink, wholeServer),
	route("read", `GET /broker/links/{link}`),
	route("admin", `POST /broker/links/{link}/resume`, wholeServer),
	route("admin", `DELETE /broker/links/{link}`, wholeServer),
	route("read", `GET /broker/links`, listing),
	route("read", `GET /broker/edges`),
	route("admin", `DELETE /broker/topics/{topic}/edges?name=l`),
	route("admin", `GET /broker/topics/{topic}/move`),
	route("admin", `POST /broker/topics/{topic}/move {"step":"reopen"}`),
	route("read", `POST /broker/topics/{topic}/link-read {}`),
	route("write", `POST /broker/topics/{topic}/link-open `+someSender),
	route("write", `POST /broker/topics/{topic}/link-write {"sender":`+someSender+`}`),

	route("read", `GET /registry/schemas/types`, shared),
	route("read", `GET /registry/schemas/ids/{schema}`, shared),
	route("read", `GET /registry/schemas/ids/{schema}/schema`, shared),
	route("read", `GET /registry/schemas/ids/{schema}/subjects`, shared),
	route("read", `GET /registry/schemas/ids/{schema}/versions`, shared),
	route("read", `GET /registry/subjects`, shared),
	route("read", `POST /registry/subjects/{subject} `+someSchema, shared),
	route("admin", `DELETE /registry/subjects/{subject}`, shared),
	route("read", `GET /registry/subjects/{subject}/versions`, shared),
	route("write", `POST /registry/subjects/{subject}/versions `+someSchema, shared),
	route("read", `GET /registry/subjects/{subject}/versions/{version}`, shared),
	route("admin", `DELETE /registry/subjects/{subject}/versions/{version}`, shared),
	route("read", `GET /registry/subjects/{subject}/versions/{version}/schema`, shared),
	route("read", `POST /registry/compatibility/subjects/{subject}/versions `+someSchema, shared),
	route("read", `POST /registry/compatibility/subjects/{subject}/versions/{version} `+someSchema, shared),
	route("read", `GET /registry/config`, shared),
	route("admin", `PUT /registry/config {"compatibility":"NONE"}`, wholeServer),
	route("admin", `DELETE /registry/config`, wholeServer),
	route("read", `GET /registry/config/{subject}`, shared),
	route("admin", `PUT /registry/config/{subject} {"compatibility":"NONE"}`, shared),
	route("admin", `DELETE /registry/config/{subject}`, shared),

	// The walk also asks for a ticket for each URL that is refused.
	route("read", `POST /broker/tickets {"url":"/kv/{ns}/{key}","ttl_ms":0}`),
	route("write", `POST /broker/tickets {"url":"/v1/stream/{stream}","method":"POST","ttl_ms":0}`),

	route("read", `GET /metrics`, listing),
	route("read", `GET /metrics_ha`),
	route("read", `GET /admin/slow`),
	route("read", `GET /admin/history`),
	route("read", `GET /admin/timing`),
	route("read+admin", `GET /admin/timing?reset=1`, wholeServer),
	route("read", `GET /admin/problems`),
	route("read", `GET /admin/host`, wholeServer),
	route("read", `GET /admin/sealed/status`),
	route("admin", `POST /admin/compact`, wholeServer),
	route("admin", `POST /admin/sealed/gc {}`, wholeServer),
	route("admin", `POST /admin/erase`, wholeServer),
	route("admin", `POST /admin/sealed/release`, wholeServer),
	route("admin", `GET /admin/backup`, wholeServer),
	route("admin", `GET /admin/backup/{piece}?max_bytes=100`, wholeServer),
	route("admin", `GET /debug/pprof`, wholeServer),
	route("admin", `GET /debug/pprof/{profile}`, wholeServer),
	route("admin", `GET /ha/membership`, wholeServer, clustered),
	route("admin", `POST /ha/membership/add {"node_id":"{leader}","advertise_addr":"{raftAddr}"}`,
		wholeServer, clustered),
	route("admin", `POST /ha/membership/promote {"node_id":"{leader}"}`, wholeServer, clustered),
	route("admin", `POST /ha/membership/remove {"node_id":"gone"}`, wholeServer, clustered),
	route("admin", `POST /ha/transfer {"node_id":"{leader}"}`, wholeServer, clustered),

	route(anybody, `GET /health`),
	route(anybody, `GET /ready`),
	route(anybody, `GET /leader`),
	route(anybody, `GET /openapi.json`),
	route(anybody, `GET /`),
	route(anybody, `GET /docs`),
	route(anybody, `GET /docs/{page}`),
	route(anybody, `GET /docs/errors`),
	route(anybody, `GET /console`),
	route(anybody, `GET /console/{file}`),
}

func request(needs string, traits rowTrait, f func(n names) kmsg.Request) expectation {
	return expectation{needs: needs, traits: traits, kafka: f}
}

// kafkaLogin are the requests without a row. Every other row sends them first.
var kafkaLogin = []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate}

var kafkaRights = []expectation{
	request(anybody, anyNode, func(names) kmsg.Request { return &kmsg.ApiVersionsRequest{} }),
	request(someToken, anyNode, func(names) kmsg.Request { return &kmsg.DescribeClusterRequest{EndpointType: 1} }),
	request(someToken, 0, func(names) kmsg.Request { return &kmsg.ShareGroupHeartbeatRequest{} }),
	request(someToken, 0, func(names) kmsg.Request { return &kmsg.StreamsGroupHeartbeatRequest{} }),
	request(someToken, anyNode|listing, func(names) kmsg.Request { return &kmsg.MetadataRequest{} }),
	request(someToken, anyNode, func(n names) kmsg.Request {
		return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(n("topic"))}}}
	}),
	request(someToken, anyNode|newestOnly, func(n names) kmsg.Request {
		return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: idOf(n("topicID"))}}}
	}),
	request("write", anyNode|emptyRefusal, func(n names) kmsg.Request {
		topics := []kmsg.MetadataRequestTopic{{Topic: new(n("topic") + "-new")}}
		return &kmsg.MetadataRequest{Topics: topics, AllowAutoTopicCreation: true}
	}),

	request("write", 0, func(names) kmsg.Request { return &kmsg.InitProducerIDRequest{} }),
	request("write", 0, func(n names) kmsg.Request { return produceRequest(n("topic"), n("producer"), 1) }),
	request("read", oldestOnly, func(n names) kmsg.Request { return fetchRequest(n("topic"), [16]byte{}) }),
	request("read", newestOnly, func(n names) kmsg.Request { return fetchRequest("", idOf(n("topicID"))) }),
	request("read", 0, func(n names) kmsg.Request {
		partitions := []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}
		return &kmsg.ListOffsetsRequest{
			Topics: []kmsg.ListOffsetsRequestTopic{{Topic: n("topic"), Partitions: partitions}},
		}
	}),
	request("read", 0, func(n names) kmsg.Request {
		partitions := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}
		return &kmsg.OffsetForLeaderEpochRequest{
			Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: n("topic"), Partitions: partitions}},
		}
	}),

	request("read", anyNode|groupOptional, func(n names) kmsg.Request {
		return &kmsg.FindCoordinatorRequest{CoordinatorKey: n("group"), CoordinatorKeys: []string{n("group")}}
	}),
	request("read", newestOnly, func(n names) kmsg.Request { return joinRequest(n("group"), n("topic"), n("topic2")) }),
	request("read", 0, func(n names) kmsg.Request {
		return &kmsg.SyncGroupRequest{Group: n("kafkaGroup"), MemberID: n("kafkaMember"), Generation: generationOf(n)}
	}),
	request("read", 0, func(n names) kmsg.Request {
		return &kmsg.HeartbeatRequest{Group: n("kafkaGroup"), MemberID: n("kafkaMember"), Generation: generationOf(n)}
	}),
	request("read", 0, func(n names) kmsg.Request {
		members := []kmsg.LeaveGroupRequestMember{{MemberID: n("kafkaMember")}}
		return &kmsg.LeaveGroupRequest{Group: n("kafkaGroup"), MemberID: n("kafkaMember"), Members: members}
	}),
	request("read", 0, func(n names) kmsg.Request { return commitRequest(n("group"), n("topic"), "", -1) }),
	request("read", 0, func(n names) kmsg.Request {
		return commitRequest(n("kafkaGroup"), n("topic"), n("kafkaMember"), generationOf(n))
	}),
	request("read", 0, func(n names) kmsg.Request {
		group := n("group")
		topic := n("topic")
		partitions := []int32{0}
		return &kmsg.OffsetFetchRequest{
			Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: partitions}},
			Groups: []kmsg.OffsetFetchRequestGroup{
				{Group: group, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: partitions}}},
			},
		}
	}),
	request("read", newestOnly, func(n names) kmsg.Request {
		return &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: n("group")}}}
	}),
	request("read", 0, func(n names) kmsg.Request { return consumerJoinRequest(n("group"), n("topic"), n("topic2")) }),
	request("read", 0, func(n names) kmsg.Request { return consumerJoinRequest(n("consumerGroup"), n("topic")) }),
	request("read", 0, func(n names) kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{n("consumerGroup")}}
	}),
	request("read", 0, describeRequest),
	request("read", listing|emptyRefusal, func(names) kmsg.Request { return &kmsg.ListGroupsRequest{} }),
	request("admin", 0, func(n names) kmsg.Request {
		return &kmsg.DeleteGroupsRequest{Groups: []string{n("group")}}
	}),
	request("admin", 0, func(n names) kmsg.Request {
		partitions := []kmsg.OffsetDeleteRequestTopicPartition{{}}
		topic := kmsg.OffsetDeleteRequestTopic{Topic: n("topic"), Partitions: partitions}
		return &kmsg.OffsetDeleteRequest{Group: n("group"), Topics: []kmsg.OffsetDeleteRequestTopic{topic}}
	}),

	request("read", anyNode|listing|newestOnly, func(names) kmsg.Request { return &kmsg.DescribeLogDirsRequest{} }),
	request(someToken, anyNode, func(names) kmsg.Request { return &kmsg.DescribeACLsRequest{} }),
	request("read", anyNode, func(names) kmsg.Request { return &kmsg.DescribeQuorumRequest{} }),
	request("read", 0, func(n names) kmsg.Request {
		topic := kmsg.DescribeProducersRequestTopic{Topic: n("topic"), Partitions: []int32{0}}
		return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{topic}}
	}),
	request(someToken, anyNode, func(names) kmsg.Request { return &kmsg.ListPartitionReassignmentsRequest{} }),

	request("admin", anyNode, func(n names) kmsg.Request {
		return &kmsg.CreateTopicsRequest{
			Topics: []kmsg.CreateTopicsRequestTopic{
				{Topic: n("topic") + "-new", NumPartitions: 1, ReplicationFactor: -1},
			},
		}
	}),
	request("admin", anyNode, func(n names) kmsg.Request {
		topics := []kmsg.DeleteTopicsRequestTopic{{Topic: new(n("topic"))}}
		return &kmsg.DeleteTopicsRequest{TopicNames: []string{n("topic")}, Topics: topics}
	}),
	request("admin", anyNode|newestOnly, func(n names) kmsg.Request {
		return &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: idOf(n("topicID"))}}}
	}),
	request("admin", anyNode, func(n names) kmsg.Request {
		return &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: n("topic"), Count: 2}}}
	}),
	request("admin", 0, func(n names) kmsg.Request {
		partitions := []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}
		return &kmsg.DeleteRecordsRequest{
			Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: n("topic"), Partitions: partitions}},
		}
	}),
	request(someToken, anyNode, func(n names) kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: n("topic")},
		}}
	}),
	request(someToken, anyNode, func(names) kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "0"},
		}}
	}),
	request("admin", anyNode, func(n names) kmsg.Request {
		return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: n("topic"),
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.bytes", Value: new("1000000")}},
		}}}
	}),
	request("admin", anyNode, func(n names) kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: n("topic"),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "retention.bytes", Value: new("1000000")},
			},
		}}}
	}),
}

func consumerJoinRequest(group string, topics ...string) kmsg.Request {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Group: group, MemberID: "m", SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

func describeRequest(n names) kmsg.Request {
	return &kmsg.DescribeGroupsRequest{Groups: []string{n("kafkaGroup")}}
}

func idOf(text string) (id [16]byte) {
	_ = json.Unmarshal([]byte(text), &id) // it is empty while the walk asks which names a row takes
	return id
}

func fetchRequest(topic string, id [16]byte) kmsg.Request {
	partitions := []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}
	topics := []kmsg.FetchRequestTopic{{Topic: topic, TopicID: id, Partitions: partitions}}
	return &kmsg.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1, Topics: topics}
}

func generationOf(n names) int32 {
	generation, _ := strconv.Atoi(n("kafkaGeneration"))
	return int32(generation)
}

// produceRequest is an idempotent producer's first batch of an epoch, which fences the epochs before it.
func produceRequest(topic, producer string, epoch int16) kmsg.Request {
	id, _ := strconv.ParseInt(producer, 10, 64)
	batch := kafkawire.EncodeBatch(
		kmsg.RecordBatch{ProducerID: id, ProducerEpoch: epoch, FirstTimestamp: -1}, kmsg.Record{Value: []byte("{}")})
	return &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
}

// joinRequest is that of a static member, which needs no id first. It must not time out, which would move the log.
func joinRequest(group string, topics ...string) kmsg.Request {
	subscription := (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)
	return &kmsg.JoinGroupRequest{
		Group: group, InstanceID: new("i"), SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 1_800_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
	}
}

func commitRequest(group, topic, member string, generation int32) kmsg.Request {
	return &kmsg.OffsetCommitRequest{
		Group: group, MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 2}}},
		},
	}
}

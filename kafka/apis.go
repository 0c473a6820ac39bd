package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/internal/auth"
)

// api is a kind of request.
type api struct {
	key      kmsg.Key
	min, max int16
	role     auth.Role // 0: any token will do
	access   broker.Access
	serve    handler // nil: it is served on the loop
}

// handler serves a request on a goroutine, by filling in the answer.
type handler func(*call, kmsg.Request, kmsg.Response)

func handle[Q kmsg.Request, A kmsg.Response](f func(*call, Q, A)) handler {
	return func(c *call, req kmsg.Request, resp kmsg.Response) { f(c, req.(Q), resp.(A)) }
}

// apis is every request that is served. The versions end before those of transactions. Only Fetch, Metadata and
// DeleteTopics go on to those that name topics by id: no client needs that of the others.
var apis = []api{
	{key: kmsg.Produce, min: 0, max: 11, role: produceRole},
	{key: kmsg.Fetch, min: 4, max: 18, role: fetchRole},
	{kmsg.ListOffsets, 1, 7, auth.Read, broker.Coordinated, handle(listOffsets)},
	{kmsg.Metadata, 0, 12, 0, broker.LeaderOnly, handle(metadata)},
	{kmsg.OffsetCommit, 1, 9, auth.Read, broker.Coordinated, handle(offsetCommit)},
	{kmsg.OffsetFetch, 1, 9, auth.Read, broker.Coordinated, handle(offsetFetch)},
	{kmsg.FindCoordinator, 0, 4, auth.Read, broker.Anywhere, handle(findCoordinator)},
	{kmsg.JoinGroup, 0, 9, auth.Read, broker.Coordinated, handle(joinGroup)},
	{kmsg.Heartbeat, 0, 4, auth.Read, broker.Coordinated, handle(heartbeat)},
	{kmsg.LeaveGroup, 0, 5, auth.Read, broker.Coordinated, handle(leaveGroup)},
	{kmsg.SyncGroup, 0, 5, auth.Read, broker.Coordinated, handle(syncGroup)},
	{kmsg.DescribeGroups, 0, 5, auth.Read, broker.Coordinated, handle(describeGroups)},
	{kmsg.ListGroups, 0, 5, auth.Read, broker.Coordinated, handle(listGroups)},
	{kmsg.ConsumerGroupHeartbeat, 0, 1, auth.Read, broker.Coordinated, handle(consumerHeartbeat)},
	{kmsg.ConsumerGroupDescribe, 0, 1, auth.Read, broker.Coordinated, handle(describeConsumerGroups)},
	{key: kmsg.SASLHandshake, min: 0, max: 1},
	{key: kmsg.ApiVersions, min: 0, max: 4},
	{kmsg.CreateTopics, 0, 7, auth.Admin, broker.LeaderOnly, handle(createTopics)},
	{kmsg.DeleteTopics, 0, 6, auth.Admin, broker.LeaderOnly, handle(deleteTopics)},
	{kmsg.DeleteRecords, 0, 2, auth.Admin, broker.LeaderOnly, handle(deleteRecords)},
	{kmsg.InitProducerID, 0, 4, auth.Write, broker.Anywhere, handle(initProducerID)},
	{kmsg.OffsetForLeaderEpoch, 0, 4, auth.Read, broker.Coordinated, handle(offsetForLeaderEpoch)},
	{kmsg.DescribeACLs, 0, 3, 0, broker.Anywhere, handle(describeACLs)},
	{kmsg.DescribeConfigs, 0, 4, 0, broker.Local, handle(describeConfigs)},
	{kmsg.AlterConfigs, 0, 2, auth.Admin, broker.LeaderOnly, handle(alterConfigs)},
	{kmsg.DescribeLogDirs, 0, 3, auth.Read, broker.Local, handle(describeLogDirs)},
	{key: kmsg.SASLAuthenticate, min: 0, max: 2},
	{kmsg.CreatePartitions, 0, 3, auth.Admin, broker.LeaderOnly, handle(createPartitions)},
	{kmsg.DeleteGroups, 0, 2, auth.Admin, broker.Coordinated, handle(deleteGroups)},
	{kmsg.IncrementalAlterConfigs, 0, 1, auth.Admin, broker.LeaderOnly, handle(incrementalAlterConfigs)},
	{kmsg.ListPartitionReassignments, 0, 0, 0, broker.Anywhere, handle(listReassignments)},
	{kmsg.OffsetDelete, 0, 0, auth.Admin, broker.Coordinated, handle(offsetDelete)},
	{kmsg.DescribeQuorum, 0, 0, auth.Read, broker.Anywhere, handle(describeQuorum)},
	{kmsg.DescribeCluster, 0, 1, 0, broker.Anywhere, handle(describeCluster)},
	{kmsg.DescribeProducers, 0, 0, auth.Read, broker.Coordinated, handle(describeProducers)},
	{kmsg.ShareGroupHeartbeat, 0, 1, 0, broker.Anywhere, handle(shareHeartbeat)},
	{kmsg.StreamsGroupHeartbeat, 0, 1, 0, broker.Anywhere, handle(streamsHeartbeat)},
}

// The roles of the requests that are served on the loop.
const produceRole, fetchRole = auth.Write, auth.Read

// produceVersionMin is the first version with record batches. Those before it are listed, as Kafka lists them, or
// librdkafka would not compress. Each of their writes is refused.
const produceVersionMin = 3

// findAPI returns nil for a request that is not served. ApiVersions is answered in any version.
func findAPI(h header) *api {
	for i := range apis {
		if a := &apis[i]; a.key == h.key && (a.serves(h.version) || a.key == kmsg.ApiVersions) {
			return a
		}
	}
	return nil
}

func (a *api) serves(version int16) bool { return a.min <= version && version <= a.max }

// anyNode reports whether clients send this request to any node, although its response depends on the leader.
func (a *api) anyNode() bool {
	switch a.key {
	case kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeCluster, kmsg.DescribeConfigs, kmsg.AlterConfigs,
		kmsg.IncrementalAlterConfigs, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DescribeQuorum:
		return true
	}
	return false
}

// namesLeader reports whether the response to this request tells a client which node leads.
func (a *api) namesLeader() bool {
	return a.key == kmsg.Metadata || a.key == kmsg.FindCoordinator || a.key == kmsg.DescribeCluster
}

// changesState reports whether a request that is served on a goroutine could undo a later one.
func (a *api) changesState() bool {
	return a.role == auth.Admin || a.key == kmsg.OffsetCommit || a.key == kmsg.ConsumerGroupHeartbeat
}

// audited reports whether a request is administrative or destructive. askedBy and resultsOf must know each of those.
func (a *api) audited() bool { return a.role == auth.Admin }

// waitsForGroup reports whether the response to a request comes when the group's other members have asked too.
func waitsForGroup(key kmsg.Key) bool { return key == kmsg.JoinGroup || key == kmsg.SyncGroup }

// keepsMembership reports whether a member needs a request to stay in its group. Requests are served in order, so that
// goes for all that clients send on the connection of their heartbeats.
func keepsMembership(key kmsg.Key) bool {
	switch key {
	case kmsg.Heartbeat, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.LeaveGroup, kmsg.OffsetCommit, kmsg.OffsetFetch,
		kmsg.FindCoordinator, kmsg.Metadata, kmsg.ConsumerGroupHeartbeat:
		return true
	}
	return isLogin(key)
}

// apiVersions lists what is served. To a version that is too new it answers in version 0, with the ones to ask in.
func apiVersions(version int16) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	if findAPI(header{key: kmsg.ApiVersions}).serves(version) {
		resp.Version = version
	} else {
		resp.ErrorCode = unsupportedVersion
	}
	for _, a := range apis {
		if resp.ErrorCode == 0 || a.key == kmsg.ApiVersions {
			resp.ApiKeys = append(resp.ApiKeys,
				kmsg.ApiVersionsResponseApiKey{ApiKey: int16(a.key), MinVersion: a.min, MaxVersion: a.max})
		}
	}
	return resp
}

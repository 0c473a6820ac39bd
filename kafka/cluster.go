package kafka

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/auth"
)

// cluster is the view of the nodes that clients are given.
type cluster struct {
	id       string
	nodes    []node // those that it can reach, by the kind of listener that it came to
	leader   *node  // nil: there is none among them
	term     int32  // of the leader
	replicas []int32
	inSync   []int32
	offline  []int32

	log []broker.LogEpoch // empty while there is no leader; see Broker.NumberedEpochs

	operations func(topic string) int32 // that the token may do with a topic, if it has asked
}

type node struct {
	id         int32
	addr, host string
	port       int32
	rack       *string
	self       bool
}

// noNode stands for the id of a node where there is none, and for an epoch that is not known.
const noNode = -1

func (c *call) cluster() *cluster { return c.clusterOf(c.server.broker.Status()) }

func (c *call) clusterOf(st *broker.Status) *cluster {
	view := &cluster{id: cmp.Or(st.Cluster, "ayder"), term: noNode, offline: []int32{}}
	ids, leader := nodeIDs(st), -1
	// Only the leader hears from all. If it hears from nobody it is about to step down, and clients need the others.
	knows := false
	for _, m := range st.Members {
		knows = knows || (st.Leader == st.NodeID && m.ID != st.NodeID && m.Connected)
	}
	for i, m := range st.Members {
		n := node{id: ids[i], addr: c.listener.addrAt(&c.server.options, st, i), self: m.ID == st.NodeID}
		if m.KafkaRack != "" {
			n.rack = new(m.KafkaRack)
		}
		up := m.Connected || !knows
		if m.Voter {
			view.replicas = append(view.replicas, n.id)
		}
		if m.Voter && up {
			view.inSync = append(view.inSync, n.id)
		} else if m.Voter {
			view.offline = append(view.offline, n.id)
		}
		host, port, err := net.SplitHostPort(n.addr)
		number, _ := strconv.ParseUint(port, 10, 16)
		if up && err == nil {
			n.host, n.port = host, int32(number)
			if m.ID == st.Leader {
				leader = len(view.nodes)
			}
			view.nodes = append(view.nodes, n)
		}
	}
	if leader >= 0 {
		view.leader, view.term = &view.nodes[leader], int32((st.Term-1)&math.MaxInt32)
		view.log = c.server.broker.NumberedEpochs()
	}
	return view
}

// nodeIDs numbers the members alike on every node: by the numbers that their names end in, as in n1, n2 and n3, or if
// those do not tell them apart, by a hash of their names.
func nodeIDs(st *broker.Status) []int32 {
	ids := make([]int32, len(st.Members))
	for i, m := range st.Members {
		n, err := strconv.ParseInt(m.ID[len(strings.TrimRight(m.ID, "0123456789")):], 10, 32)
		if err != nil && len(ids) == 1 {
			return []int32{1}
		}
		if ids[i] = int32(n); err != nil || slices.Contains(ids[:i], ids[i]) {
			for i, m := range st.Members {
				ids[i] = int32(crc32.ChecksumIEEE([]byte(m.ID)) >> 2)
			}
			break
		}
	}
	return ids
}

func (view *cluster) leaderID() int32 {
	if view.leader == nil {
		return noNode
	}
	return view.leader.id
}

// epochOf returns a topic's present leader epoch.
func (view *cluster) epochOf(topic uint32) int32 {
	if len(view.log) == 0 {
		return view.term // which is below any log epoch's number
	}
	return leaderEpochs{view.log, topic}.present()
}

// topicID is unique among the topics that a cluster has ever had. It follows from the log alone, and must not change:
// clients take another id from another node, or from another release, for a new topic. With a tag, no other log
// gives it to a topic of another name.
func topicID(t *engine.Topic) (id [16]byte) {
	copy(id[:], "aydr")
	binary.BigEndian.PutUint64(id[4:], cmp.Or(t.Tag(), t.Created()))
	binary.BigEndian.PutUint32(id[12:], t.ID())
	return id
}

var errUnknownTopicID = refuse(unknownTopicID, "there is no topic with this id")

// topicWithID returns nil if this node knows of no such topic. Ids can be guessed, so a topic that r cannot access is
// treated as one that does not exist.
func topicWithID(r *broker.Request, e *engine.Engine, id [16]byte) *engine.Topic {
	if t := e.TopicByID(binary.BigEndian.Uint32(id[12:])); t != nil && topicID(t) == id && r.CanAccess(t.Name()) {
		return t
	}
	return nil
}

// topicByID finds a topic that the token can access. Only a leader that has caught up says that there is none.
func (c *call) topicByID(id [16]byte) (*engine.Topic, error) {
	e := c.server.broker.Engine()
	if t := topicWithID(&c.Request, e, id); t != nil {
		return t, nil
	}
	if err := c.Confirm(); err != nil {
		return nil, err
	}
	if t := topicWithID(&c.Request, e, id); t != nil {
		return t, nil
	}
	return nil, errUnknownTopicID
}

// asksByID reports whether a topic is named by its id. Java then sends an empty name, and other clients send none.
func asksByID(t kmsg.MetadataRequestTopic) bool {
	return t.Topic == nil || (*t.Topic == "" && t.TopicID != [16]byte{})
}

func allTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0)
}

func metadata(c *call, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	view := c.cluster()
	if view.leader != nil && view.leader.self {
		view.log = c.numberedEpochs()
	}
	resp.ClusterID, resp.ControllerID = &view.id, view.leaderID()
	view.operations = func(string) int32 { return math.MinInt32 }
	if req.IncludeTopicAuthorizedOperations {
		view.operations = c.topicOperations
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = c.clusterOperations()
	}
	for _, n := range view.nodes {
		resp.Brokers = append(resp.Brokers,
			kmsg.MetadataResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
	if allTopics(req) {
		for t := range c.Topics {
			if !isArriving(t) {
				resp.Topics = append(resp.Topics, view.describe(t))
			}
		}
		return
	}
	key := func(t kmsg.MetadataRequestTopic) string {
		if asksByID(t) {
			return string(t.TopicID[:])
		}
		return *t.Topic
	}
	for _, asked := range distinct(req.Topics, key) {
		t, err := c.metadataTopic(asked, req.Version < 4 || req.AllowAutoTopicCreation)
		if err == nil {
			resp.Topics = append(resp.Topics, view.describe(t))
			continue
		}
		if asksByID(asked) && asked.Topic != nil {
			// Java's consumer throws at a topic without a name, and never asks for metadata again. It would take an
			// empty name for the topic's. Its admin client reports a missing id as unknown, with or without this entry.
			continue
		}
		missing := kmsg.NewMetadataResponseTopic()
		missing.Topic = asked.Topic
		missing.TopicID = asked.TopicID
		missing.ErrorCode = codeOf(err)
		if missing.ErrorCode == notLeaderOrFollower || missing.ErrorCode == requestTimedOut {
			missing.ErrorCode = leaderNotAvailable
		}
		resp.Topics = append(resp.Topics, missing)
	}
}

// metadataTopic finds a topic, and creates it where a write over HTTP would.
func (c *call) metadataTopic(asked kmsg.MetadataRequestTopic, create bool) (*engine.Topic, error) {
	if asksByID(asked) {
		return c.topicByID(asked.TopicID)
	}
	b, name := c.server.broker, *asked.Topic
	if t := b.Engine().Topic([]byte(name)); t != nil && c.CanAccess(name) { // any node may tell
		return t, nil
	}
	t, err := c.topic(name)
	c.noteDeniedProducer(name, create, err)
	create = create && b.Options().AutoCreate && c.As(auth.Write).CanAccess(name)
	if codeOf(err) != unknownTopicOrPartition || !create {
		return t, err
	}
	if name == offsetsTopic {
		return nil, c.unsupported(errOffsetsTopic)
	}
	if _, _, err := c.CreateTopic(b.DefaultSpec(name)); err != nil && codeOf(err) != topicAlreadyExists {
		return nil, err
	}
	return c.Topic(name)
}

func (view *cluster) describe(t *engine.Topic) kmsg.MetadataResponseTopic {
	topic, p := kmsg.NewMetadataResponseTopic(), kmsg.NewMetadataResponseTopicPartition()
	topic.Topic = new(t.Name())
	topic.TopicID = topicID(t)
	topic.AuthorizedOperations = view.operations(t.Name())
	p.Leader, p.LeaderEpoch = view.leaderID(), view.epochOf(t.ID())
	p.Replicas = view.replicas
	p.ISR = view.inSync
	p.OfflineReplicas = view.offline
	if view.leader == nil {
		p.ErrorCode = leaderNotAvailable
	}
	for p.Partition = range int32(t.Partitions()) {
		topic.Partitions = append(topic.Partitions, p)
	}
	return topic
}

func describeCluster(c *call, req *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse) {
	const brokers = 1
	if req.Version > 0 && req.EndpointType != brokers {
		resp.ErrorCode, resp.ErrorMessage = unsupportedEndpointType, new("Ayder has no separate controllers")
		return
	}
	view := c.cluster()
	resp.ClusterID, resp.ControllerID = view.id, view.leaderID()
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = c.clusterOperations()
	}
	for _, n := range view.nodes {
		resp.Brokers = append(resp.Brokers,
			kmsg.DescribeClusterResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
}

// findCoordinator names the leader, for every group.
func findCoordinator(c *call, req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	const ofGroup, ofTransaction = 0, 1
	var err error
	leader := c.cluster().leader
	switch {
	case req.CoordinatorType == ofTransaction && req.Version <= 2:
		// librdkafka asks in these versions, and gives up only at this code. Java would drop its message.
		err = refuse(transactionalIDAuthorizationFailed, "%v", c.unsupported(errTransactions))
	case req.CoordinatorType == ofTransaction:
		err = c.unsupported(errTransactions)
	case req.CoordinatorType != ofGroup:
		err = refuse(invalidRequest, "Ayder has no coordinators of type %d", req.CoordinatorType)
	case !c.permitted():
		err = errGroupRole
	case leader == nil:
		err = refuse(coordinatorNotAvailable, "the cluster currently has no leader with a Kafka address")
	}
	if err != nil {
		leader = &node{id: noNode, port: -1}
	}
	resp.ErrorCode, resp.ErrorMessage = codeOf(err), messageOf(err)
	resp.NodeID = leader.id
	resp.Host = leader.host
	resp.Port = leader.port
	for _, key := range distinct(req.CoordinatorKeys, itself) {
		resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
			Key: key, NodeID: leader.id, Host: leader.host, Port: leader.port,
			ErrorCode: resp.ErrorCode, ErrorMessage: resp.ErrorMessage,
		})
	}
}

package kafka

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
)

// consumerProtocol is the protocol type of groups whose members read topics.
const consumerProtocol = "consumer"

// The types of groups, which are the values of the clients' group.protocol.
const typeClassic, typeConsumer = "classic", "consumer"

var (
	errGroupRole   = refuse(groupAuthorizationFailed, "the token lacks the role for this request in this group")
	errNoGroup     = refuse(groupIDNotFound, "there is no such group")
	errGroupAccess = refuse(groupAuthorizationFailed, "the token has no access to some of the group's topics")
)

// checkCoordinator reports whether this node coordinates a group, and whether the token may use it. From then on the
// call is in that group, so this must precede any question about its topics or its tenant.
func (c *call) checkCoordinator(name string) error {
	if c.SetGroup([]byte(name)) != nil {
		warnIfDenied(c.warn, "group", name, errGroupRole)
		return errGroupRole
	}
	if !engine.ValidGroup(name) {
		return refuse(invalidGroupID, "%s", problem.BadGroup.Message)
	}
	err := c.Confirm()
	if err == nil {
		c.term, err = c.server.groups.currentTerm()
	}
	return err
}

// afterSave returns the coordinator's verdict about a group once it would outlast this leader.
func (c *call) afterSave(name string, result error) error {
	return cmp.Or(c.server.groups.save(c.Call, name, c.term), result)
}

// checkCommit checks whether a request may commit offsets in topics, which are sorted.
func (c *call) checkCommit(req *kmsg.OffsetCommitRequest, topics []string) error {
	err := c.server.groups.checkOffsets(req, c.tenant(), topics)
	if err != nil || req.Generation < 0 {
		return c.afterSave(req.Group, err)
	}
	return nil
}

// subscribed is the sorted topics of a member that joins. If there are none, it is a name that no topic has, and that
// decides who may use the group: for another protocol than the consumers' the group's, and else the token's prefix.
func subscribed(req *kmsg.JoinGroupRequest, prefix string) (topics []string) {
	for _, p := range req.Protocols {
		r := reader{rest: p.Metadata}
		r.take(2) // the version: all begin with the topics
		for count := r.length(4); count > 0 && !r.failed; count-- {
			topics = append(topics, string(r.take(r.length(2))))
		}
		if r.failed || req.ProtocolType != consumerProtocol {
			return []string{req.Group + broker.NoTopic}
		}
	}
	if len(topics) == 0 {
		return []string{prefix + broker.NoTopic}
	}
	slices.Sort(topics)
	return slices.Clone(slices.Compact(topics))
}

// eachAssigned visits the partitions in a consumer's assignment.
func eachAssigned(assignment []byte, visit func(topic string, partition uint32, kept bool)) {
	var a kmsg.ConsumerMemberAssignment
	_ = a.ReadFrom(assignment) // the group's leader may have sent anything
	for _, t := range a.Topics {
		for _, n := range t.Partitions {
			visit(t.Topic, uint32(n), true)
		}
	}
}

// claim is ClaimGroup, with the error that a client expects if the group has HTTP members on these topics.
func (c *call) claim(group string, topics []string, isMember bool, taken error) (*broker.GroupClaim, error) {
	claim, err := c.ClaimGroup(group, topics, isMember)
	if errors.Is(err, problem.GroupActive) {
		err = taken
	}
	return claim, err
}

// awaitGroup waits for the other members, which can take minutes. So it empties req first and gives back its share of
// the budget for uploads: the coordinator has what it needs, and counts that itself.
func awaitGroup[Q, A any](c *call, req *Q, answer <-chan A) A {
	*req = *new(Q)
	c.release()
	return <-answer
}

func joinGroup(c *call, req *kmsg.JoinGroupRequest, resp *kmsg.JoinGroupResponse) {
	err := c.checkCoordinator(req.Group)
	topics := subscribed(req, c.Tenant())
	protocolType := req.ProtocolType
	if err == nil && !c.CanAccessAll(topics) {
		err = errGroupAccess
	}
	name, from := req.Group, client{id: c.client, host: c.host, topics: topics}
	if err == nil {
		from.jointName = c.server.broker.Engine().JointName(topics)
		from.claim, err = c.claim(req.Group, topics, true, errHTTPMembers)
	}
	got := joined{err: err, member: req.MemberID}
	if err == nil {
		got = awaitGroup(c, req, c.server.groups.join(req, c.tenant(), from))
		got.err = c.afterSave(name, got.err)
	}
	c.warnOfRefusal(name, got.err)
	resp.ErrorCode = groupCode(got.err)
	resp.MemberID = got.member
	resp.Generation = none
	if got.err == nil {
		resp.Generation = got.generation
		resp.ProtocolType = &protocolType
		resp.Protocol = &got.protocol
		resp.LeaderID = got.leader
		resp.Members = got.members
		resp.SkipAssignment = got.skip
	}
}

func syncGroup(c *call, req *kmsg.SyncGroupRequest, resp *kmsg.SyncGroupResponse) {
	name, got := req.Group, synced{err: c.checkCoordinator(req.Group)}
	if got.err == nil {
		got = awaitGroup(c, req, c.server.groups.sync(req, c.tenant()))
		got.err = c.afterSave(name, got.err)
	}
	resp.ErrorCode = groupCode(got.err)
	if got.err == nil {
		resp.ProtocolType = &got.protocolType
		resp.Protocol = &got.protocol
		resp.MemberAssignment = got.assignment
	}
}

func heartbeat(c *call, req *kmsg.HeartbeatRequest, resp *kmsg.HeartbeatResponse) {
	err := c.checkCoordinator(req.Group)
	if err == nil {
		err = c.server.groups.heartbeat(req.Group, identity{req.MemberID, req.InstanceID, c.tenant()}, req.Generation)
		if err != nil {
			err = c.afterSave(req.Group, err)
		}
	}
	resp.ErrorCode = groupCode(err)
}

func leaveGroup(c *call, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	const severalMembers = 3 // the version from which on a request has a list of them
	err := c.checkCoordinator(req.Group)
	if err != nil {
		resp.ErrorCode = groupCode(err)
		return
	}
	if req.Version < severalMembers {
		err = c.server.groups.leave(req.Group, identity{req.MemberID, nil, c.tenant()})
	}
	for _, m := range req.Members {
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{
			MemberID: m.MemberID, InstanceID: m.InstanceID,
			ErrorCode: groupCode(c.server.groups.leave(req.Group, identity{m.MemberID, m.InstanceID, c.tenant()})),
		})
	}
	if resp.ErrorCode = groupCode(c.afterSave(req.Group, err)); resp.ErrorCode != 0 {
		resp.Members = nil
	}
}

// groupsWithOffsets returns the groups that have committed in a topic which the token can access.
func (c *call) groupsWithOffsets() (map[string]bool, error) {
	c.SetToken(c.Scope, auth.Read) // out of the group that checkCoordinator has set
	names := map[string]bool{}
	_, err := c.Positions("", func(at broker.Position) { names[at.Group] = true })
	return names, err
}

func describeGroups(c *call, req *kmsg.DescribeGroupsRequest, resp *kmsg.DescribeGroupsResponse) {
	var withOffsets map[string]bool // looked for once, and only if a group has no members
	for _, name := range distinct(req.Groups, itself) {
		g := kmsg.NewDescribeGroupsResponseGroup()
		err := c.checkCoordinator(name)
		if err == nil && !c.server.groups.describe(name, c.tenant(), &g) {
			if withOffsets == nil {
				withOffsets, err = c.groupsWithOffsets()
			}
			g.State = stateDead
			if withOffsets[name] {
				g.State, g.ProtocolType = stateEmpty, consumerProtocol
			}
		}
		g.Group, g.ErrorCode = name, groupCode(err)
		if err == nil && req.IncludeAuthorizedOperations {
			g.AuthorizedOperations = c.groupOperations()
		}
		resp.Groups = append(resp.Groups, g)
	}
}

// groupOperations is what the token may do with a group that it can describe.
func (c *call) groupOperations() int32 {
	operations := int32(1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDescribe)
	if c.As(auth.Admin).HasRole() {
		operations |= 1 << kmsg.ACLOperationDelete
	}
	return operations
}

// listGroups is asked of every node. Only the leader has groups.
func listGroups(c *call, req *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
	passes := func(filter []string, value string) bool {
		return len(filter) == 0 ||
			slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
	}
	if !c.permitted() || c.Confirm() != nil {
		return
	}
	names, err := c.groupsWithOffsets()
	resp.ErrorCode = groupCode(err)
	live := c.server.groups.list(c.tenantIn)
	for name := range live {
		names[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		g, has := live[name]
		if !has {
			g.Group = name
			g.ProtocolType = consumerProtocol
			g.GroupState = stateEmpty
			g.GroupType = typeClassic
		}
		if passes(req.TypesFilter, g.GroupType) && passes(req.StatesFilter, g.GroupState) {
			resp.Groups = append(resp.Groups, g)
		}
	}
}

func deleteGroups(c *call, req *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse) {
	for _, name := range distinct(req.Groups, itself) {
		resp.Groups = append(resp.Groups,
			kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: groupCode(c.deleteGroup(name))})
	}
}

func (c *call) deleteGroup(name string) error {
	if !c.permitted() {
		return refuse(groupAuthorizationFailed, "the token lacks the admin role")
	}
	switch err := c.Confirm(); {
	case err != nil:
		return err
	case !engine.ValidGroup(name):
		return errNoGroup
	}
	found, err := c.DeleteGroup(name)
	if err == nil && !found {
		return errNoGroup
	}
	return err
}

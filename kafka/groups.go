package kafka

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// consumerProtocol is the protocol type of groups whose members read topics.
const consumerProtocol = "consumer"

var (
	errGroupRole  = refuse(groupAuthorizationFailed, "the token lacks the read role")
	errGroupReach = refuse(groupAuthorizationFailed, "the token has no access to some of the group's topics")
)

// enterGroup tells whether this node coordinates a group, and whether the token may have to do with it.
func (c *call) enterGroup(name string) error {
	switch {
	case !c.permitted():
		return errGroupRole
	case !engine.ValidName(name):
		return refuse(invalidGroupID, "%s", problem.BadGroup.Message)
	case !c.reachesGroup(name):
		return errGroupReach
	}
	return c.Confirm()
}

// reachesGroup keeps a token for some topics out of the groups of others, whose assignments it could decide.
func (c *call) reachesGroup(name string) bool {
	return !c.HasPrefix() || c.ReachesAll(c.server.groups.topics(name))
}

// subscribed is the topics of a member that joins. If it does not say, they are a name that no prefix reaches.
func subscribed(req *kmsg.JoinGroupRequest) (topics []string) {
	for _, p := range req.Protocols {
		r := reader{rest: p.Metadata}
		r.take(2) // the version: all begin with the topics
		for count := r.length(4); count > 0 && !r.failed; count-- {
			topics = append(topics, string(r.take(r.length(2))))
		}
		if r.failed || req.ProtocolType != consumerProtocol {
			return []string{""}
		}
	}
	return distinct(topics, itself)
}

// awaitGroup waits for the other members, which can take minutes. So it empties req first and gives back its share of
// the budget for uploads: the coordinator has what it needs, and counts that itself.
func awaitGroup[Q, A any](c *call, req *Q, answer <-chan A) A {
	*req = *new(Q)
	c.release()
	return <-answer
}

func joinGroup(c *call, req *kmsg.JoinGroupRequest, resp *kmsg.JoinGroupResponse) {
	err, topics, protocolType := c.enterGroup(req.Group), subscribed(req), req.ProtocolType
	if err == nil && !c.ReachesAll(topics) {
		err = errGroupReach
	}
	got := joined{err: err, member: req.MemberID}
	if err == nil {
		got = awaitGroup(c, req, c.server.groups.join(req, client{c.client, c.host, topics}))
	}
	resp.ErrorCode, resp.MemberID, resp.Generation = groupCode(got.err), got.member, none
	if got.err == nil {
		resp.Generation, resp.ProtocolType, resp.Protocol = got.generation, &protocolType, &got.protocol
		resp.LeaderID, resp.Members = got.leader, got.members
	}
}

func syncGroup(c *call, req *kmsg.SyncGroupRequest, resp *kmsg.SyncGroupResponse) {
	got := synced{err: c.enterGroup(req.Group)}
	if got.err == nil {
		got = awaitGroup(c, req, c.server.groups.sync(req))
	}
	if resp.ErrorCode = groupCode(got.err); got.err == nil {
		resp.ProtocolType, resp.Protocol, resp.MemberAssignment = &got.protocolType, &got.protocol, got.assignment
	}
}

func heartbeat(c *call, req *kmsg.HeartbeatRequest, resp *kmsg.HeartbeatResponse) {
	err := c.enterGroup(req.Group)
	if err == nil {
		err = c.server.groups.heartbeat(req.Group, identity{req.MemberID, req.InstanceID}, req.Generation)
		c.server.broker.UseGroup([]byte(req.Group))
	}
	resp.ErrorCode = groupCode(err)
}

func leaveGroup(c *call, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	const severalMembers = 3 // the version from which on a request has a list of them
	err := c.enterGroup(req.Group)
	if err == nil && req.Version < severalMembers {
		err = c.server.groups.leave(req.Group, identity{id: req.MemberID})
	}
	if resp.ErrorCode = groupCode(err); err != nil {
		return
	}
	for _, m := range req.Members {
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{
			MemberID: m.MemberID, InstanceID: m.InstanceID,
			ErrorCode: groupCode(c.server.groups.leave(req.Group, identity{m.MemberID, m.InstanceID})),
		})
	}
}

// groupsWithOffsets returns the groups that have committed in a topic which the token reaches.
func (c *call) groupsWithOffsets() (map[string]bool, error) {
	names := map[string]bool{}
	_, err := c.Positions("", func(at broker.Position) { names[at.Group] = true })
	return names, err
}

func describeGroups(c *call, req *kmsg.DescribeGroupsRequest, resp *kmsg.DescribeGroupsResponse) {
	var withOffsets map[string]bool // looked for once, and only if a group has no members
	for _, name := range distinct(req.Groups, itself) {
		g := kmsg.NewDescribeGroupsResponseGroup()
		err := c.enterGroup(name)
		if err == nil && !c.server.groups.describe(name, &g) {
			if withOffsets == nil {
				withOffsets, err = c.groupsWithOffsets()
			}
			if g.State = "Dead"; withOffsets[name] {
				g.State, g.ProtocolType = stateEmpty, consumerProtocol
			}
		}
		g.Group, g.ErrorCode = name, groupCode(err)
		resp.Groups = append(resp.Groups, g)
	}
}

// listGroups is asked of every node. Only the leader has groups.
func listGroups(c *call, req *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
	const kind = "classic"
	passes := func(filter []string, value string) bool {
		return len(filter) == 0 ||
			slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
	}
	if !c.permitted() || !passes(req.TypesFilter, kind) || c.Confirm() != nil {
		return
	}
	names, err := c.groupsWithOffsets()
	resp.ErrorCode = groupCode(err)
	live := c.server.groups.list()
	for name := range live {
		names[name] = c.reachesGroup(name)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		g, has := live[name]
		if !has {
			g = kmsg.ListGroupsResponseGroup{Group: name, ProtocolType: consumerProtocol, GroupState: stateEmpty}
		}
		if g.GroupType = kind; names[name] && passes(req.StatesFilter, g.GroupState) {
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
	notFound := refuse(groupIDNotFound, "there is no such group")
	if !c.permitted() || c.HasPrefix() {
		return refuse(groupAuthorizationFailed, "an admin token without a prefix is required")
	}
	switch err := c.Confirm(); {
	case err != nil:
		return err
	case !engine.ValidName(name):
		return notFound
	case c.server.groups.hasMembers(name):
		return problem.GroupActive
	}
	found, err := c.DeleteGroup(name)
	if err == nil && !found {
		return notFound
	}
	return err
}

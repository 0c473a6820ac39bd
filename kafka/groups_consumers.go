package kafka

import (
	"cmp"
	"crypto/rand"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
)

var (
	errNoConsumers = refuse(groupIDNotFound, "no member of such a group has group.protocol=consumer")
	errTopicAccess = refuse(topicAuthorizationFailed, "the token has no access to some of the subscribed topics")
	errHTTPMembers = refuse(inconsistentGroupProtocol, "HTTP members read one of these topics in this group")
)

func consumerHeartbeat(c *call, req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) {
	// librdkafka repeats a refused heartbeat in full, at the group's pace, until it has found the next leader. Each
	// refusal doubles a delay which each commit starts again, so after about ten it may never send another.
	if isFullRequest(req) {
		c.awaitElection()
	}
	result := heartbeatResult{err: cmp.Or(c.checkCoordinator(req.Group), checkHeartbeat(req))}
	co, who := &c.server.groups, identity{cmp.Or(req.MemberID, rand.Text()), req.InstanceID, c.tenant()}
	var update *subscriptionUpdate
	if result.err == nil {
		if update = co.subscriptionUpdateFor(req, who); update != nil {
			result.err = c.resolveSubscription(req.Group, update)
		}
	}
	if result.err == nil {
		result = co.consumerHeartbeat(req, who, client{id: c.client, host: c.host}, update)
	}
	if result.mustSave {
		result.err = c.afterSave(req.Group, result.err)
	}
	if result.err != nil {
		if req.MemberID == "" && result.epoch > 0 { // It will not learn its id, and will try again with another.
			co.consumerHeartbeat(&kmsg.ConsumerGroupHeartbeatRequest{Group: req.Group, MemberEpoch: epochLeave}, who,
				client{}, nil)
		}
		resp.ErrorCode, resp.ErrorMessage = groupCode(result.err), messageOf(result.err)
		c.warnOfRefusal(req.Group, result.err)
		return
	}
	resp.MemberID, resp.MemberEpoch = &who.id, result.epoch
	resp.HeartbeatIntervalMillis = int32(result.interval.Milliseconds())
	if result.assigned != nil {
		resp.Assignment = new(kmsg.ConsumerGroupHeartbeatResponseAssignment)
		for _, t := range byTopic(result.assigned).TopicPartitions {
			resp.Assignment.Topics = append(resp.Assignment.Topics,
				kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
}

// checkHeartbeat refuses what no state of the group could make valid.
func checkHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	const ownIDVersionMin = 1 // from which on the client generates its member id (KIP-1082)
	joins, assignor := req.MemberEpoch == epochJoin, *cmp.Or(req.ServerAssignor, new(assignorUniform))
	switch {
	case req.MemberID == "" && (req.Version >= ownIDVersionMin || !joins):
		return refuse(invalidRequest, "the member id is missing")
	case req.InstanceID != nil && *req.InstanceID == "":
		return refuse(invalidRequest, "the instance id is empty")
	case max(len(req.MemberID), len(text(req.InstanceID)), len(text(req.RackID))) > clientIDMax:
		return refuse(invalidRequest, "a member's id, instance id and rack may have %d bytes each", clientIDMax)
	case req.MemberEpoch < epochStaticLeave, req.MemberEpoch == epochStaticLeave && req.InstanceID == nil:
		return refuse(invalidRequest, "the member epoch is below -2, or is -2 without an instance id")
	case joins && (!isFullRequest(req) || len(req.Topics) > 0):
		return refuse(invalidRequest, "a join needs a rebalance timeout, topics and an empty list of partitions")
	case assignor != assignorUniform && assignor != assignorRange:
		return refuse(unsupportedAssignor, "group.remote.assignor must be %s or %s", assignorUniform, assignorRange)
	}
	return nil
}

// resolveSubscription finds the topics of an update by name and by pattern. If they are new to the member, it claims
// them against HTTP members of the group.
func (c *call) resolveSubscription(group string, update *subscriptionUpdate) error {
	if !c.CanAccessAll(update.topicNames) {
		return errTopicAccess
	}
	e, topics := c.server.broker.Engine(), update.topicNames
	if update.pattern != "" {
		pattern, err := compilePattern(update.pattern)
		if err != nil {
			return err
		}
		update.lastMatch.topicChanges, topics = e.TopicChanges(), slices.Clone(topics)
		tried := 0
		for t := range e.AllTopics() {
			tried++
			if c.CanAccess(t.Name()) && pattern.MatchString(t.Name()) {
				topics = append(topics, t.Name())
			}
		}
		update.lastMatch.notBefore = time.Now().Add(time.Duration(tried/1000) * patternPausePerThousand)
		slices.Sort(topics)
		topics = slices.Compact(topics)
	}
	if len(topics) == 0 {
		topics = []string{c.Tenant() + broker.NoTopic}
	}
	if slices.Equal(topics, update.resolvedTopics) {
		return nil
	}
	claim, err := c.claim(group, topics, true, errHTTPMembers)
	if err == nil {
		update.resolvedTopics, update.claim = topics, claim
	}
	return err
}

// compilePattern returns a matcher of whole names.
func compilePattern(pattern string) (*regexp.Regexp, error) {
	tooLarge := refuse(invalidRegularExpression, "the pattern is too large")
	if len(pattern) > patternSizeMax {
		return nil, tooLarge
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, refuse(invalidRegularExpression, "the pattern is not RE2: %v", err)
	}
	if expandedSize(tree) > patternSizeMax {
		return nil, tooLarge
	}
	whole, err := regexp.Compile(`^(?:` + tree.String() + `)$`)
	if err != nil {
		return nil, tooLarge
	}
	return whole, nil
}

// expandedSize is about the size of a pattern with its counted repeats written out, which is what matching costs.
func expandedSize(re *syntax.Regexp) int {
	size := max(1, len(re.Rune))
	for _, sub := range re.Sub {
		size += expandedSize(sub)
	}
	return size * max(1, re.Min, re.Max)
}

// warnOfRefusal logs why a member cannot be in its group, unless that is part of the protocol's normal course. Several
// clients show only the code.
func (c *call) warnOfRefusal(group string, err error) {
	select {
	case <-c.Cancelled(): // The client has hung up.
		return
	default:
	}
	switch code := groupCode(err); code {
	case 0, notCoordinator, unknownMemberID, fencedMemberEpoch, memberIDRequired, rebalanceInProgress:
	default:
		c.warn(errorName(code), "group "+strconv.Quote(group)+": "+*messageOf(err))
	}
}

// describeConsumerGroups knows only groups with members. Clients then ask DescribeGroups, which has the empty ones.
func describeConsumerGroups(c *call, req *kmsg.ConsumerGroupDescribeRequest, resp *kmsg.ConsumerGroupDescribeResponse) {
	for _, name := range distinct(req.Groups, itself) {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		err := c.checkCoordinator(name)
		if err == nil && !c.server.groups.describeConsumers(name, c.tenant(), &g) {
			err = errNoConsumers
		}
		g.Group = name
		g.ErrorCode = groupCode(err)
		g.ErrorMessage = messageOf(err)
		if err == nil && req.IncludeAuthorizedOperations {
			g.AuthorizedOperations = c.groupOperations()
		}
		resp.Groups = append(resp.Groups, g)
	}
}

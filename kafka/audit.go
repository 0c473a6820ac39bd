package kafka

import (
	"cmp"
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/audit"
)

// A request gets an audit line for each thing that it names, because each has its own outcome. The node that serves it
// writes them. A follower tells the leader the client's address, over the nodes' own connection.

// auditSubject is what one line is about.
type auditSubject struct{ group, topic, partition, resource string }

// auditAsked is what a request asks for, in its order.
type auditAsked struct {
	subjects []auditSubject
	settings map[auditSubject][]audit.Field
}

// auditResult is a subject's error code in a response.
type auditResult struct {
	auditSubject
	code int16
}

// serveAudited is a.serve with the request's audit lines, if it gets any.
func (c *call) serveAudited(a *api, req kmsg.Request, resp kmsg.Response) {
	if !a.audited() {
		a.serve(c, req, resp)
		return
	}
	asked := askedBy(req) // A handler may change its request.
	a.serve(c, req, resp)
	results := resultsOf(req, resp)
	if len(results) == 0 {
		results = asked.all(firstError(resp))
	}
	c.writeAudit(a, asked, results)
}

// auditUnanswered is for a request that was forwarded, and to which the leader has not responded.
func (c *call) auditUnanswered(a *api, req kmsg.Request) {
	if a.audited() {
		asked := askedBy(req)
		c.writeAudit(a, asked, asked.all(requestTimedOut))
	}
}

// auditUnread is for a request that ends its connection before it is decoded.
func (c *conn) auditUnread(a *api, code int16) {
	if a.audited() {
		c.loop.server.audit.Write(&audit.Line{
			Outcome: audit.Refused, Token: c.scope.Name(), Client: c.net.RemoteAddr(), Call: auditName(a),
			Error: errorName(code),
		})
	}
}

func auditName(a *api) string { return "Kafka " + a.key.Name() }

// errorNames has the codes that audited requests get, as Kafka's clients print them.
var errorNames = map[int16]string{
	unknownServerError: "UNKNOWN_SERVER_ERROR", offsetOutOfRange: "OFFSET_OUT_OF_RANGE",
	unknownTopicOrPartition: "UNKNOWN_TOPIC_OR_PARTITION", leaderNotAvailable: "LEADER_NOT_AVAILABLE",
	notLeaderOrFollower: "NOT_LEADER_OR_FOLLOWER", requestTimedOut: "REQUEST_TIMED_OUT",
	coordinatorNotAvailable: "COORDINATOR_NOT_AVAILABLE", notCoordinator: "NOT_COORDINATOR",
	invalidTopic: "INVALID_TOPIC_EXCEPTION", notEnoughReplicas: "NOT_ENOUGH_REPLICAS",
	notEnoughReplicasAfterAppend: "NOT_ENOUGH_REPLICAS_AFTER_APPEND", invalidGroupID: "INVALID_GROUP_ID",
	topicAuthorizationFailed: "TOPIC_AUTHORIZATION_FAILED", groupAuthorizationFailed: "GROUP_AUTHORIZATION_FAILED",
	topicAlreadyExists: "TOPIC_ALREADY_EXISTS", invalidPartitions: "INVALID_PARTITIONS",
	invalidReplicationFactor: "INVALID_REPLICATION_FACTOR", invalidReplicaAssignment: "INVALID_REPLICA_ASSIGNMENT",
	invalidConfig: "INVALID_CONFIG", notController: "NOT_CONTROLLER", invalidRequest: "INVALID_REQUEST",
	policyViolation: "POLICY_VIOLATION", kafkaStorageError: "KAFKA_STORAGE_ERROR",
	saslAuthenticationFailed: "SASL_AUTHENTICATION_FAILED", nonEmptyGroup: "NON_EMPTY_GROUP",
	groupIDNotFound: "GROUP_ID_NOT_FOUND", groupSubscribedToTopic: "GROUP_SUBSCRIBED_TO_TOPIC",
	unknownTopicID: "UNKNOWN_TOPIC_ID",
}

func errorName(code int16) string { return cmp.Or(errorNames[code], strconv.Itoa(int(code))) }

func (c *call) writeAudit(a *api, asked *auditAsked, results []auditResult) {
	for _, r := range results {
		line := audit.Line{
			Outcome: c.outcomeOf(r.code), Token: c.Scope.Name(), Client: c.address, Call: auditName(a),
			Settings: asked.settings[r.auditSubject],
			Names: []audit.Field{
				{Name: "group", Value: r.group},
				{Name: "topic", Value: r.topic},
				{Name: "partition", Value: r.partition},
				{Name: "resource", Value: r.resource},
			},
		}
		if r.code != 0 {
			line.Error = errorName(r.code)
		}
		if line.Outcome != audit.Refused {
			line.Before = c.RestorePoint()
		}
		c.server.audit.Write(&line)
	}
}

// outcomeOf judges by the call too, because the same codes refuse a write and report one that has failed.
func (c *call) outcomeOf(code int16) audit.Outcome {
	switch code {
	case 0:
		return audit.Done
	case unknownServerError, requestTimedOut, kafkaStorageError, notEnoughReplicasAfterAppend, notLeaderOrFollower,
		notController, notCoordinator, coordinatorNotAvailable:
		if c.uncertain || c.RestorePoint().TimeMs > 0 {
			return audit.Unknown
		}
	}
	return audit.Refused
}

func (a *auditAsked) add(s auditSubject, settings ...audit.Field) {
	if _, known := a.settings[s]; !known {
		a.subjects = append(a.subjects, s)
	}
	a.settings[s] = append(a.settings[s], settings...)
}

// all gives every subject the same code. A request that names nothing gets one line.
func (a *auditAsked) all(code int16) (results []auditResult) {
	if len(a.subjects) == 0 {
		return []auditResult{{code: code}}
	}
	for _, s := range a.subjects {
		results = append(results, auditResult{s, code})
	}
	return results
}

// validates notes that the request is to change nothing, if that is so.
func (a *auditAsked) validates(only bool) {
	for i := 0; only && i < len(a.subjects); i++ {
		s := a.subjects[i] // It comes first, because the end of a long list is cut off.
		a.settings[s] = append([]audit.Field{{Name: "validate_only", Value: "true"}}, a.settings[s]...)
	}
}

func askedBy(req kmsg.Request) *auditAsked {
	a := &auditAsked{settings: map[auditSubject][]audit.Field{}}
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range req.Topics {
			a.add(auditSubject{topic: t.Topic}, numberField("partitions", int64(t.NumPartitions)))
			for _, e := range t.Configs {
				a.add(auditSubject{topic: t.Topic}, configField(edit{Name: e.Name, Value: e.Value}))
			}
		}
		a.validates(req.ValidateOnly)
	case *kmsg.DeleteTopicsRequest:
		for _, name := range req.TopicNames {
			a.add(auditSubject{topic: name})
		}
		for _, t := range req.Topics {
			a.add(topicSubject(t.Topic, t.TopicID))
		}
	case *kmsg.DeleteRecordsRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				a.add(partitionSubject("", t.Topic, p.Partition), numberField("before_offset", p.Offset))
			}
		}
	case *kmsg.CreatePartitionsRequest:
		for _, t := range req.Topics {
			a.add(auditSubject{topic: t.Topic}, numberField("partitions", int64(t.Count)))
		}
		a.validates(req.ValidateOnly)
	case *kmsg.AlterConfigsRequest:
		for _, r := range req.Resources {
			a.add(resourceSubject(r.ResourceType, r.ResourceName))
			for _, e := range r.Configs {
				a.add(resourceSubject(r.ResourceType, r.ResourceName), configField(edit{Name: e.Name, Value: e.Value}))
			}
		}
		a.validates(req.ValidateOnly)
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, r := range req.Resources {
			a.add(resourceSubject(r.ResourceType, r.ResourceName))
			for _, e := range r.Configs {
				a.add(resourceSubject(r.ResourceType, r.ResourceName), configField(e))
			}
		}
		a.validates(req.ValidateOnly)
	case *kmsg.DeleteGroupsRequest:
		for _, name := range req.Groups {
			a.add(auditSubject{group: name})
		}
	case *kmsg.OffsetDeleteRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				a.add(partitionSubject(req.Group, t.Topic, p.Partition))
			}
		}
	}
	return a
}

func resultsOf(req kmsg.Request, resp kmsg.Response) (results []auditResult) {
	add := func(s auditSubject, code int16) { results = append(results, auditResult{s, code}) }
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range resp.Topics {
			add(auditSubject{topic: t.Topic}, t.ErrorCode)
		}
	case *kmsg.DeleteTopicsResponse:
		for _, t := range resp.Topics {
			add(topicSubject(t.Topic, t.TopicID), t.ErrorCode)
		}
	case *kmsg.DeleteRecordsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(partitionSubject("", t.Topic, p.Partition), p.ErrorCode)
			}
		}
	case *kmsg.CreatePartitionsResponse:
		for _, t := range resp.Topics {
			add(auditSubject{topic: t.Topic}, t.ErrorCode)
		}
	case *kmsg.AlterConfigsResponse:
		for _, r := range resp.Resources {
			add(resourceSubject(r.ResourceType, r.ResourceName), r.ErrorCode)
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, r := range resp.Resources {
			add(resourceSubject(r.ResourceType, r.ResourceName), r.ErrorCode)
		}
	case *kmsg.DeleteGroupsResponse:
		for _, g := range resp.Groups {
			add(auditSubject{group: g.Group}, g.ErrorCode)
		}
	case *kmsg.OffsetDeleteResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(partitionSubject(req.(*kmsg.OffsetDeleteRequest).Group, t.Topic, p.Partition), p.ErrorCode)
			}
		}
	}
	return distinct(results, func(r auditResult) auditResult { return r })
}

func topicSubject(name *string, id [16]byte) auditSubject {
	if name == nil {
		return auditSubject{resource: "topic id " + base64.RawURLEncoding.EncodeToString(id[:])}
	}
	return auditSubject{topic: *name}
}

func partitionSubject(group, topic string, partition int32) auditSubject {
	return auditSubject{group: group, topic: topic, partition: strconv.Itoa(int(partition))}
}

func resourceSubject(kind kmsg.ConfigResourceType, name string) auditSubject {
	if kind == kmsg.ConfigResourceTypeTopic {
		return auditSubject{topic: name}
	}
	return auditSubject{resource: strings.ToLower(kind.String()) + " " + cmp.Or(name, "default")}
}

func numberField(name string, n int64) audit.Field {
	return audit.Field{Name: name, Value: strconv.FormatInt(n, 10)}
}

// configField shows only a value that a topic can have. Clients also send the configs of Kafka's brokers, with their
// passwords.
func configField(e edit) audit.Field {
	value := strings.TrimSpace(text(e.Value))
	switch {
	case e.Op == kmsg.IncrementalAlterConfigOpDelete || e.Value == nil:
		value = "(default)"
	case checkConfig(e.Name, value) != nil && checkConfig(e.Name, strings.ToLower(value)) != nil:
		value = audit.Hidden
	case e.Op == kmsg.IncrementalAlterConfigOpAppend:
		value = "+" + value
	case e.Op == kmsg.IncrementalAlterConfigOpSubtract:
		value = "-" + value
	}
	return audit.Field{Name: e.Name, Value: value}
}

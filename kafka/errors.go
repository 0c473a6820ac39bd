package kafka

import (
	"errors"
	"fmt"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/recordbatch"
)

// Kafka's error codes, by their names in the protocol.
const (
	unknownServerError                 = -1
	offsetOutOfRange                   = 1
	corruptMessage                     = 2
	unknownTopicOrPartition            = 3
	leaderNotAvailable                 = 5
	notLeaderOrFollower                = 6
	requestTimedOut                    = 7
	messageTooLarge                    = 10
	offsetMetadataTooLarge             = 12
	coordinatorLoadInProgress          = 14
	coordinatorNotAvailable            = 15
	notCoordinator                     = 16
	invalidTopic                       = 17
	notEnoughReplicas                  = 19
	notEnoughReplicasAfterAppend       = 20
	invalidRequiredAcks                = 21
	illegalGeneration                  = 22
	inconsistentGroupProtocol          = 23
	invalidGroupID                     = 24
	unknownMemberID                    = 25
	invalidSessionTimeout              = 26
	rebalanceInProgress                = 27
	topicAuthorizationFailed           = 29
	groupAuthorizationFailed           = 30
	clusterAuthorizationFailed         = 31
	invalidTimestamp                   = 32
	unsupportedSASLMechanism           = 33
	illegalSASLState                   = 34
	unsupportedVersion                 = 35
	topicAlreadyExists                 = 36
	invalidPartitions                  = 37
	invalidReplicationFactor           = 38
	invalidReplicaAssignment           = 39
	invalidConfig                      = 40
	notController                      = 41
	invalidRequest                     = 42
	policyViolation                    = 44
	outOfOrderSequenceNumber           = 45
	invalidProducerEpoch               = 47
	transactionalIDAuthorizationFailed = 53
	securityDisabled                   = 54
	kafkaStorageError                  = 56
	saslAuthenticationFailed           = 58
	unknownProducerID                  = 59
	nonEmptyGroup                      = 68
	groupIDNotFound                    = 69
	fetchSessionIDNotFound             = 70
	invalidFetchSessionEpoch           = 71
	fencedLeaderEpoch                  = 74
	unknownLeaderEpoch                 = 75
	memberIDRequired                   = 79
	groupMaxSizeReached                = 81
	fencedInstanceID                   = 82
	groupSubscribedToTopic             = 86
	invalidRecord                      = 87
	unstableOffsetCommit               = 88
	unknownTopicID                     = 100
	fetchSessionTopicIDError           = 106
	fencedMemberEpoch                  = 110
	unreleasedInstanceID               = 111
	unsupportedAssignor                = 112
	staleMemberEpoch                   = 113
	unsupportedEndpointType            = 115
	invalidRegularExpression           = 128
)

// refusal is an error that already has its Kafka error code.
type refusal struct {
	code    int16
	message string
}

func (r *refusal) Error() string { return r.message }

func refuse(code int16, format string, args ...any) error {
	return &refusal{code, fmt.Sprintf(format, args...)}
}

// codes translates the errors of other packages. The first that matches counts.
var codes = []struct {
	err  error
	code int16
}{
	{broker.ErrNotLeader, notLeaderOrFollower},
	{problem.NoLeader, notLeaderOrFollower},
	{problem.LeadershipLost, notLeaderOrFollower},
	{problem.NodeRemoved, notLeaderOrFollower},
	{problem.Starting, notLeaderOrFollower},
	{problem.CommitTimeout, requestTimedOut},
	{problem.Overloaded, requestTimedOut},
	{problem.NotUpgraded, notEnoughReplicas},
	{problem.StorageFailed, kafkaStorageError},
	{problem.DiskFull, kafkaStorageError},
	{problem.MemoryFull, policyViolation},
	{problem.Damaged, kafkaStorageError},
	{problem.TierUnavailable, kafkaStorageError},
	{problem.UnknownTopic, unknownTopicOrPartition},
	{problem.UnknownPartition, unknownTopicOrPartition},
	{problem.MissingTopic, invalidTopic},
	{problem.BadTopic, invalidTopic},
	{problem.Forbidden, topicAuthorizationFailed},
	{problem.TopicExists, topicAlreadyExists},
	{problem.BadPartitions, invalidPartitions},
	{problem.FewerPartitions, invalidPartitions},
	{problem.BadCompaction, invalidConfig},
	{problem.CompactionConflict, invalidConfig},
	{problem.KeyRequired, invalidRecord},
	{problem.LimitReached, policyViolation},
	{problem.TopicClosed, policyViolation},
	{problem.TwoClusters, invalidTopic},
	{problem.RoutesDiffer, leaderNotAvailable},
	{problem.OffsetGone, offsetOutOfRange},
	{problem.OffsetOutOfRange, offsetOutOfRange},
	{problem.Diverged, illegalGeneration},
	{problem.GroupActive, nonEmptyGroup},
	{problem.TooLarge, messageTooLarge},
	{broker.ErrSequence, outOfOrderSequenceNumber},
	{broker.ErrNoProducer, unknownProducerID},
	{broker.ErrStaleEpoch, invalidProducerEpoch},
	{recordbatch.ErrCorrupt, corruptMessage},
	{recordbatch.ErrInvalid, invalidRecord},
	{recordbatch.ErrTooLarge, messageTooLarge},
}

// codeOf is the code for err in an answer about a partition.
func codeOf(err error) int16 {
	if err == nil {
		return 0
	}
	if r, ok := err.(*refusal); ok {
		return r.code
	}
	if e, ok := err.(*problem.Error); ok && e.Acked > 0 {
		return notEnoughReplicasAfterAppend
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return unknownServerError
}

// The first versions that know KAFKA_STORAGE_ERROR.
const produceKnowsStorage, fetchKnowsStorage = 4, 6

// partitionCode is codeOf for Fetch. Java's consumer throws an exception at a code that it does not expect there.
func partitionCode(err error, knowsStorage bool) int16 {
	if code := writeCode(err, knowsStorage); code != requestTimedOut && code != leaderNotAvailable {
		return code
	}
	return notLeaderOrFollower
}

// writeCode is codeOf for Produce. Older clients would give up at a code that they do not know.
func writeCode(err error, knowsStorage bool) int16 {
	if code := codeOf(err); code != kafkaStorageError || knowsStorage {
		return code
	}
	return notLeaderOrFollower
}

// turnsAway reports whether err refuses a client for its rights or for a limit.
func turnsAway(err error) bool {
	e, ok := errors.AsType[*problem.Error](err)
	return (ok && problem.TurnsAway(e.Code)) || errors.Is(err, recordbatch.ErrTooLarge)
}

// groupCode is codeOf for an answer of a group's coordinator, from which clients expect other codes.
func groupCode(err error) int16 {
	switch code := codeOf(err); code {
	case notLeaderOrFollower:
		return notCoordinator
	case requestTimedOut, kafkaStorageError, notEnoughReplicas:
		return coordinatorNotAvailable
	default:
		return code
	}
}

// adminError is the code and the message for an answer of the controller.
func (c *call) adminError(err error) (int16, *string) {
	c.uncertain = c.uncertain || errors.Is(err, problem.LeadershipLost)
	if code := codeOf(err); code != notLeaderOrFollower {
		return code, messageOf(err)
	}
	return notController, messageOf(err)
}

func messageOf(err error) *string {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*problem.Error](err); ok {
		return &e.Message
	}
	return new(err.Error())
}

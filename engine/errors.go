package engine

import (
	"errors"
	"fmt"
)

// Errors that a client's request can cause. Package api gives each its status and text.
var (
	ErrTopicName   = errors.New("topic name must be 1 to 249 characters of A-Z a-z 0-9 . _ - and not one or two dots")
	ErrPartitions  = errors.New("a topic must have 1 to 1024 partitions")
	errMode        = errors.New("unknown topic mode")
	ErrTopicExists = errors.New("topic exists with different settings")
	ErrTopicLimit  = errors.New("topic or partition limit reached: delete a topic first")
	ErrNoTopic     = errors.New("the topic does not exist")
	ErrNoPartition = errors.New("the topic has no such partition")
	ErrShrink      = errors.New("a topic's partition count cannot be reduced")
	errGroupName   = errors.New("group name must be 1 to 249 bytes of printable UTF-8, and not one or two dots")
	ErrGroupLimit  = errors.New("a partition keeps the offsets of at most 10000 groups: delete unused ones first")
	errIdemKey     = errors.New("idempotency key must be 1 to 1020 bytes")
	errCount       = errors.New("a batch must have at least one record")
	ErrOffset      = errors.New("expected offset is not the partition's next one")
	ErrOffsetAbove = errors.New("offset is past the end of the partition")
	ErrOffsetBelow = errors.New("offset is below the partition's floor")

	errMemberName   = errors.New("member id must be 1 to 249 characters of A-Z a-z 0-9 . _ - and not one or two dots")
	errMemberTopics = errors.New("a member must subscribe to 1 to 64 distinct topics")
	ErrMemberLimit  = errors.New("the member cannot join")
	errSession      = errors.New("a session must last 1000 to 300000 milliseconds")
	ErrNoMember     = errors.New("no such member in the group")
	ErrFenced       = errors.New("the partition belongs to another member or was reassigned")
	ErrCAS          = errors.New("the key's cas does not match")
	ErrKVLimit      = errors.New("key limit reached in this part of the key-value store")
	ErrNotInteger   = errors.New("the key does not hold a decimal integer of 64 bits")
	ErrOverflow     = errors.New("the sum does not fit 64 bits")
	errSchemaType   = errors.New("a schema's type must be avro, proto or json")
	ErrSchemaSize   = errors.New(
		"a schema must have 1 byte to 256 KiB of text and descriptors, and a message name of at most 1024 bytes")
	ErrPipelineName = errors.New(
		"pipeline name must be 1 to 249 characters of A-Z a-z 0-9 . _ - and not one or two dots")
	ErrPipelineText        = errors.New("a pipeline's definition must be 1 byte to 1 MiB")
	ErrPipelineInputs      = errors.New("a pipeline must read one or two topics and write to a different one")
	ErrPipelineExists      = errors.New("pipeline exists with a different definition")
	ErrPipelineLimit       = errors.New("pipeline limit reached: 1000 pipelines, or 64 MiB of definitions")
	errPipelineStarts      = fmt.Errorf("%w, or a pattern that starts in over 200,000 partitions", ErrPipelineLimit)
	errPipelineDeadLetters = fmt.Errorf("%w, and so for its dead letters", ErrPipelineInputs)
	errNotSealed           = errors.New("a pipeline must read and write sealed topics")
	ErrNoPipeline          = errors.New("the pipeline does not exist")
	errStale               = errors.New("the step does not continue from the pipeline's position")
	ErrQueueLimit          = errors.New("queue group limit reached: 256 per topic, 10000 in total")
	ErrJobMemory           = errors.New("the group has too many jobs to keep their keys in memory")
	ErrCompaction          = errors.New("invalid compaction settings")
	ErrCompactRocket       = errors.New("a rocket topic keeps its messages in memory only, and cannot be compacted")
	ErrSubjectLimit        = errors.New("limit reached: 10000 subjects, 1000 versions of one, or 100000 of all; " +
		"the last quarter is for tokens without a prefix")
	ErrSchemaLimit = errors.New("schema limit reached: 10000 schemas, or 64 MiB in total")
)

// What stored bytes can be wrong about. Both mean that the engine which met them must not be used further.
var (
	ErrDiverged   = errors.New("log is inconsistent with the preceding state")
	errCheckpoint = errors.New("cannot decode checkpoint")
)

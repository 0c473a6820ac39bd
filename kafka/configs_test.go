package kafka_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const (
	offsetMetadataTooLarge       = 12
	notEnoughReplicasAfterAppend = 20
	invalidTimestamp             = 32
	invalidConfig                = 40
)

// topicWith is a topic of one partition. Each config is name=value.
func topicWith(name string, configs ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: -1}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	return t
}

func (p peer) createAll(topics ...kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	p.t.Helper()
	return ask[*kmsg.CreateTopicsResponse](p, &kmsg.CreateTopicsRequest{Topics: topics}).Topics
}

func (p peer) createWith(name string, configs ...string) int16 {
	p.t.Helper()
	return p.createAll(topicWith(name, configs...))[0].ErrorCode
}

// altering has an edit for each of name=value, name+=item and name-=item. A name alone is deleted.
func altering(topic string, edits ...string) *kmsg.IncrementalAlterConfigsRequest {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for _, edit := range edits {
		name, value, sets := strings.Cut(edit, "=")
		e := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: strings.TrimRight(name, "+-"), Value: &value}
		switch {
		case !sets:
			e.Op, e.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		case strings.HasSuffix(name, "+"):
			e.Op = kmsg.IncrementalAlterConfigOpAppend
		case strings.HasSuffix(name, "-"):
			e.Op = kmsg.IncrementalAlterConfigOpSubtract
		}
		r.Configs = append(r.Configs, e)
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
}

func (p peer) alter(topic string, edits ...string) int16 {
	p.t.Helper()
	return ask[*kmsg.IncrementalAlterConfigsResponse](p, altering(topic, edits...)).Resources[0].ErrorCode
}

func describing(topics ...string) *kmsg.DescribeConfigsRequest {
	req := &kmsg.DescribeConfigsRequest{}
	for _, name := range topics {
		req.Resources = append(req.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	return req
}

// ownConfigs lists those that are not defaults.
func ownConfigs(r kmsg.DescribeConfigsResponseResource) string {
	var own []string
	for _, c := range r.Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own = append(own, c.Name+"="+*c.Value)
		}
	}
	return strings.Join(own, " ")
}

func (p peer) configs(topic string) string {
	p.t.Helper()
	return ownConfigs(ask[*kmsg.DescribeConfigsResponse](p, describing(topic)).Resources[0])
}

func committing(group string, offset int64, metadata string) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, Metadata: &metadata}}},
	}}
}

// commitWith commits in partition 0 of "t".
func (p peer) commitWith(group string, offset int64, metadata string) int16 {
	p.t.Helper()
	return ask[*kmsg.OffsetCommitResponse](p, committing(group, offset, metadata)).Topics[0].Partitions[0].ErrorCode
}

func fetchingOffset(group string) *kmsg.OffsetFetchRequest {
	topics := []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	return &kmsg.OffsetFetchRequest{Version: 7, Group: group, Topics: topics}
}

// committed is offset:metadata in partition 0 of "t".
func (p peer) committed(group string) string {
	p.t.Helper()
	got := ask[*kmsg.OffsetFetchResponse](p, fetchingOffset(group)).Topics[0].Partitions[0]
	return fmt.Sprint(got.Offset, ":", *got.Metadata)
}

func keyed(value string) []byte {
	return batchOf(record.Record{TimeMs: 1000, HasKey: true, Key: []byte(value), Value: []byte(value)})
}

func TestConfigsAreDescribedAsTheyWereSet(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.createWith("t", "segment.ms=5", "retention.ms=-1"), 0)
	const compacted = "cleanup.policy=compact segment.ms=5"
	for _, step := range []struct {
		edits string
		code  int16
		then  string
	}{
		{"no.such.config", 0, "retention.ms=-1 segment.ms=5"},
		{"retention.ms cleanup.policy+=compact", 0, "cleanup.policy=delete,compact segment.ms=5"},
		{"cleanup.policy-=delete", 0, compacted},
		{"cleanup.policy-=compact", invalidConfig, compacted},
		{"retention.ms=7 no.such.config=1", invalidConfig, compacted},
		{"segment.ms=soon", invalidConfig, compacted},
		{"segment.ms+=1", invalidConfig, compacted},
		{"min.insync.replicas=0", invalidConfig, compacted},
		{"min.cleanable.dirty.ratio=NaN", invalidConfig, compacted},
		{"message.format.version=1\nflush.ms=1", invalidConfig, compacted},
		{"message.timestamp.type=LogAppendTime", invalidConfig, compacted},
		{"segment.ms preallocate=TRUE", 0, "cleanup.policy=compact preallocate=true"},
	} {
		want(t, step.edits, p.alter("t", strings.Split(step.edits, " ")...), step.code)
		want(t, "after "+step.edits, p.configs("t"), step.then)
	}
	trial := altering("t", "preallocate")
	trial.ValidateOnly = true
	want(t, "a trial", ask[*kmsg.IncrementalAlterConfigsResponse](p, trial).Resources[0].ErrorCode, 0)
	want(t, "after it", p.configs("t"), "cleanup.policy=compact preallocate=true")

	ask[*kmsg.AlterConfigsResponse](p, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "flush.ms", Value: new("1")}},
	}}})
	want(t, "after all were replaced", p.configs("t"), "flush.ms=1")
	want(t, "a write without a key", p.produce("t", values("v")).ErrorCode, 0)

	ask[*kmsg.DeleteTopicsResponse](p, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}})
	s.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"t","compact":true}`)
	want(t, "of a new topic of that name, from HTTP", p.configs("t"), "cleanup.policy=compact")
}

func TestConfigsLimitBatches(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.createWith("t", "max.message.bytes=200", "min.insync.replicas=2",
		"message.timestamp.before.max.ms=3600000", "message.timestamp.after.max.ms=3600000"), 0)
	write := func(shift time.Duration, size int) int16 {
		r := record.Record{TimeMs: uint64(s.Now().Add(shift).UnixMilli()), Value: make([]byte, size)}
		return p.produce("t", batchOf(r)).ErrorCode
	}
	want(t, "within the limits, on the only node", write(0, 100), 0)
	want(t, "too large", write(0, 200), messageTooLarge)
	want(t, "too old", write(-2*time.Hour, 1), invalidTimestamp)
	want(t, "too new", write(2*time.Hour, 1), invalidTimestamp)
	want(t, "records", len(p.valuesIn("t", 0)), 1)
}

func TestMetadataBelongsToItsCommit(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a", "b", "c"), 0)
	for _, step := range []struct {
		offset   int64
		metadata string
	}{{2, "first"}, {2, "same offset"}, {1, "back"}, {1, ""}, {2, strings.Repeat("m", 4096)}, {2, "last"}} {
		want(t, "a commit", p.commitWith("g", step.offset, step.metadata), 0)
		want(t, "what is stored", p.committed("g"), fmt.Sprint(step.offset, ":", step.metadata))
	}
	want(t, "too much", p.commitWith("g", 3, strings.Repeat("m", 4097)), offsetMetadataTooLarge)
	want(t, "past the end", p.commitWith("g", 4, "m"), offsetOutOfRange)
	want(t, "after the refusals", p.committed("g"), "2:last")
	testkit.Must(t, s.Connect(t).Commit("t", "g", 0, 3))
	want(t, "after a commit over HTTP", p.committed("g"), "3:")

	old := committing("g", 1, "old")
	old.Version = 1
	ask[*kmsg.OffsetCommitResponse](p, old)
	want(t, "after a commit in version 1", p.committed("g"), "1:old")
}

func TestConfigsAndMetadataSurvive(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		const group, configs = "team/search: é", "cleanup.policy=compact retention.ms=-1 segment.ms=6"
		s := run(t, o)
		p := dial(t, s.kafka)
		want(t, "creation", p.createWith("t", "cleanup.policy=compact", "segment.ms=5", "flush.ms=1"), 0)
		p.wantOffset("a write", keyed("word-0"), 0)
		want(t, "a commit", p.commitWith(group, 1, "first-note"), 0)
		want(t, "a change", p.alter("t", "flush.ms=424242"), 0)
		want(t, "a change", p.alter("t", "flush.ms", "segment.ms=6", "retention.ms=-1"), 0)
		want(t, "a commit", p.commitWith(group, 1, "note"), 0)
		p.wantOffset("a write", keyed("word-1"), 1)
		copied, restored := t.TempDir(), t.TempDir()
		clitest.Must(t, s.Addr, "", "backup", copied)
		check := func(after string) {
			s.Start()
			p := dial(t, s.kafka)
			want(t, "configs after "+after, p.configs("t"), configs)
			want(t, "the commit after "+after, p.committed(group), "1:note")
		}
		testkit.Must(t, s.PowerCut())
		check("a power cut")
		testkit.Must(t, s.Stop())
		check("a checkpoint")
		testkit.Must(t, s.Stop())

		s.rot("word-0", "first-note", "424242")
		s.repair(t, backup.Repair{Cut: true, Apply: true})
		check("a repair")
		testkit.Must(t, s.Kill())

		_, err := backup.Restore(aof.OS(), copied, restored, backup.Target{})
		testkit.Must(t, err)
		s.LoadDir(os.DirFS(restored))
		check("a restore")
	})
}

func TestEachOfManyTopicsHasItsConfigs(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := run(t, servertest.Options{})
	var names []string
	var topics []kmsg.CreateTopicsRequestTopic
	own := func(i int) string { return fmt.Sprintf("retention.ms=%d segment.ms=%d", 1_000_000+i, i) }
	for i := range 1001 {
		names = append(names, fmt.Sprint("t", i))
		topics = append(topics, topicWith(names[i], strings.Fields(own(i))...))
	}
	p := dial(t, s.kafka)
	for _, r := range p.createAll(topics...) {
		want(t, "errors of "+r.Topic, [2]int16{r.ErrorCode, r.ConfigErrorCode}, [2]int16{})
	}
	testkit.Must(t, p.Close()) // the stop would wait for it
	testkit.Must(t, s.Stop())
	s.Start()
	described := ask[*kmsg.DescribeConfigsResponse](dial(t, s.kafka), describing(names...)).Resources
	for i, name := range names {
		want(t, name, ownConfigs(described[i]), own(i))
	}
}

func TestMinInSyncReplicasAboveAMajority(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 3,
		servertest.Options{Args: []string{cluster.IgnorePriorities, patient, "--commit-timeout=300ms"}})
	addrs := map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	var batch []byte
	withLeader(c, func(leader *cluster.Node) error {
		p := dial(t, addrs[leader])
		batch = from(ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID, 0, values("v"))
		p.createAll(topicWith("t"), topicWith("two"))
		return errors.Join(
			differs("a change", p.alter("t", "min.insync.replicas=3"), 0),
			differs("a change", p.alter("two", "min.insync.replicas=2"), 0),
			differs("configs", p.configs("t"), "min.insync.replicas=3"),
			differs("an idempotent write", p.produce("two", batch).ErrorCode, 0))
	})
	absent := c.Follower()
	c.Crash(absent)
	withLeader(c, func(leader *cluster.Node) error {
		p := dial(t, addrs[leader])
		first, retry := p.produce("t", batch).ErrorCode, p.produce("t", batch).ErrorCode
		want(t, "a write or its retry succeeds without a node", first == 0 || retry == 0, false)
		return errors.Join(
			differs("a write and its retry", [2]int16{first, retry},
				[2]int16{notEnoughReplicasAfterAppend, notEnoughReplicasAfterAppend}),
			differs("a write that needs two", p.produce("two", values("v")).ErrorCode, 0))
	})
	c.Start(absent)
	withLeader(c, func(leader *cluster.Node) error {
		p := dial(t, addrs[leader])
		return errors.Join(
			differs("the retry with all nodes", p.produce("t", batch).ErrorCode, 0),
			differs("records", listed(t, p.fetch("t", 0, 0)), "0:v "))
	})
}

func TestConfigsWhileANodeIsSilent(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{Args: []string{cluster.IgnorePriorities, patient}})
	addrs := map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	alters := func(edit string, code int16) {
		withLeader(c, func(leader *cluster.Node) error {
			p := dial(t, addrs[leader])
			p.createWith("t")
			return differs(edit, p.alter("t", edit), code)
		})
	}
	c.Start(c.Nodes[:2]...)
	alters("min.insync.replicas=2", 0)
	alters("min.insync.replicas=3", 0)
	alters("cleanup.policy=compact", 0)
}

func TestATrialOfCompactionMeetsItsConflicts(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.createWith("t"), 0)
	trial := altering("t", "cleanup.policy=compact")
	trial.ValidateOnly = true
	try := func() int16 { return ask[*kmsg.IncrementalAlterConfigsResponse](p, trial).Resources[0].ErrorCode }
	want(t, "a trial", try(), 0)
	s.Connect(t).MustDo(t, "PUT", "/broker/queues/t/g", "{}")
	want(t, "a trial with a queue group", try(), invalidConfig)
}

func TestConfigsLeaveRetainAlone(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p, c := dial(t, s.kafka), s.Connect(t)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"t","retain":"unfinished"}`)
	want(t, "compaction", p.alter("t", "cleanup.policy=compact"), invalidConfig)
	ask[*kmsg.AlterConfigsResponse](p, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.bytes", Value: new("7")}},
	}}})
	r := c.MustDo(t, "GET", "/broker/topics/t", "")
	want(t, "after all were replaced", strings.Contains(string(r.Body), `"max_bytes":7,"retain":"unfinished"`), true)
}

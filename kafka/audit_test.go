package kafka_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// ordinaryRequests leave no audit line. Every other request has a row in TestEveryRequestSaysWhetherItIsAudited.
var ordinaryRequests = strings.Fields(`
	Produce Fetch ListOffsets Metadata OffsetCommit OffsetFetch FindCoordinator JoinGroup Heartbeat LeaveGroup SyncGroup
	DescribeGroups ListGroups ConsumerGroupHeartbeat ConsumerGroupDescribe SASLHandshake ApiVersions InitProducerID
	OffsetForLeaderEpoch DescribeACLs DescribeConfigs DescribeLogDirs SASLAuthenticate ListPartitionReassignments
	DescribeQuorum DescribeCluster DescribeProducers ShareGroupHeartbeat StreamsGroupHeartbeat`)

// audited returns the lines that name p's address, without that.
func (p peer) audited(log string) (lines []string) {
	for line := range strings.Lines(log) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), " msg=audit ")
		if front, back, is := strings.Cut(line, "client="+p.LocalAddr().String()+" "); is {
			lines = append(lines, front+back)
		}
	}
	return lines
}

// leaves sends a request, and wants its lines to match the patterns.
func (p peer) leaves(log func() string, req kmsg.Request, patterns ...string) {
	p.t.Helper()
	before := len(p.audited(log()))
	ask[kmsg.Response](p, req)
	lines := p.audited(log())[before:]
	matches := func(line, pattern string) bool { return regexp.MustCompile("^" + pattern + "$").MatchString(line) }
	if !slices.EqualFunc(lines, patterns, matches) {
		p.t.Errorf("got %q\nwant %q", lines, patterns)
	}
}

const restorePoint = ` restore_time=2\S+ restore_index=\d+`

func TestEveryRequestSaysWhetherItIsAudited(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:reader-secret@read"}})
	root, reader := dial(t, s.kafka), dial(t, s.kafka)
	root.logIn("dev")
	reader.logIn("reader-secret")
	root.create("t", 1)
	root.produce("t", values("a", "b"))
	root.commit("g", "t", 1)
	root.commit("h", "t", 1)
	const topic = kmsg.ConfigResourceTypeTopic
	said := slices.Clone(ordinaryRequests)
	for _, row := range []struct {
		req  kmsg.Request
		what string
	}{
		{&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "u", NumPartitions: 2, ReplicationFactor: -1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}},
		}}}, `topic=u settings="partitions=2 cleanup.policy=compact"`},
		{
			&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 3}}},
			`topic=t settings="partitions=3"`,
		},
		{&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: topic, ResourceName: "t",
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.bytes", Value: new("9000000")}},
		}}}, `topic=t settings="retention.bytes=9000000"`},
		{&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: topic, ResourceName: "t",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.bytes"}},
		}}}, `topic=t settings="retention.bytes=\(default\)"`},
		{&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}},
		}}}, `topic=t partition=0 settings="before_offset=1"`},
		{&kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{
			Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}},
		}}}, `group=g topic=t partition=0`},
		{&kmsg.DeleteGroupsRequest{Groups: []string{"h"}}, `group=h`},
		{&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}}, `topic=t`},
	} {
		name := kmsg.NameForKey(row.req.Key())
		said = append(said, name)
		call := ` call="Kafka ` + name + `" `
		reader.leaves(s.Log, row.req, `outcome=refused token=#2@read`+call+row.what+` error=\w+_AUTHORIZATION_FAILED`)
		root.leaves(s.Log, row.req, `outcome=done token=#1\S*`+call+row.what+restorePoint)
		stranger := dial(t, s.kafka)
		stranger.send(row.req)
		stranger.wantEnd(name)
		want(t, "the line without a login", strings.Join(stranger.audited(s.Log()), "\n"),
			"outcome=refused token=none"+call+"error=SASL_AUTHENTICATION_FAILED")
	}
	for _, served := range ask[*kmsg.ApiVersionsResponse](root, &kmsg.ApiVersionsRequest{}).ApiKeys {
		if name := kmsg.NameForKey(served.ApiKey); !slices.Contains(said, name) {
			t.Errorf("%s must have a row here, or be in ordinaryRequests; see api.audited", name)
		}
	}

	root.leaves(s.Log, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"u", "none"}},
		`outcome=done .* topic=u`+restorePoint, `outcome=refused .* topic=none error=UNKNOWN_TOPIC_OR_PARTITION`)
	root.leaves(s.Log, &kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "ssl.key.password", Value: new("secret")}},
	}}}, `.* resource="broker 1" settings="validate_only=true ssl.key.password=\(hidden\)" error=INVALID_REQUEST`)
	if strings.Contains(s.Log(), "secret") {
		t.Error(s.Log())
	}
}

func TestTheLeaderAuditsAForwardedRequestWithItsClient(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 2, servertest.Options{Args: []string{patient}})
	addrs := map[string]string{}
	for _, n := range c.Nodes {
		addrs[n.ID] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	leader, follower := c.Leader(), c.Follower()
	p := dial(t, addrs[follower.ID])
	testkit.Eventually(t, "the follower knows its leader", func() bool { return p.metadata(false).ControllerID >= 0 })
	p.leaves(leader.Server.Log, &kmsg.CreateTopicsRequest{
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: -1}},
	}, `outcome=done .* topic=t settings="partitions=1"`+restorePoint)
	want(t, "lines of the follower", len(p.audited(follower.Server.Log())), 0)
}

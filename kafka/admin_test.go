package kafka_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const (
	unsupportedVersion       = 35
	invalidReplicaAssignment = 39
	securityDisabled         = 54
	kafkaStorageError        = 56
	groupIDNotFound          = 69
	groupSubscribedToTopic   = 86
)

func deletingOffset(group string) *kmsg.OffsetDeleteRequest {
	topic := kmsg.OffsetDeleteRequestTopic{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}
	return &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{topic}}
}

// deleteOffset returns the errors of the group, and of partition 0 of "t".
func (p peer) deleteOffset(group string) [2]int16 {
	p.t.Helper()
	resp := ask[*kmsg.OffsetDeleteResponse](p, deletingOffset(group))
	if resp.ErrorCode != 0 {
		return [2]int16{resp.ErrorCode}
	}
	return [2]int16{0, resp.Topics[0].Partitions[0].ErrorCode}
}

func TestOffsetDelete(t *testing.T) {
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		o.Args = append(o.Args, noJoinDelay)
		s := run(t, o)
		p := dial(t, s.kafka)
		p.createAll(topicWith("t"), topicWith("other"))
		want(t, "commits", [3]int16{p.commitWith("g", 0, ""), p.commitWith("h", 0, "note"), p.commit("h", "other", 0)},
			[3]int16{})
		_, err := p.enter(600_000)
		testkit.Must(t, err)
		want(t, "under a member", p.deleteOffset("g"), [2]int16{0, groupSubscribedToTopic})
		want(t, "of no group", p.deleteOffset("nobody"), [2]int16{groupIDNotFound, 0})
		want(t, "of an idle group", p.deleteOffset("h"), [2]int16{})
		testkit.Must(t, s.PowerCut())
		s.Start()
		p = dial(t, s.kafka)
		want(t, "offsets", p.committed("g")+" "+p.committed("h"), "0: -1:")
		want(t, "again, while it has another offset", p.deleteOffset("h"), [2]int16{})
	})
}

func describingProducers(partitions ...int32) *kmsg.DescribeProducersRequest {
	topic := kmsg.DescribeProducersRequestTopic{Topic: "t", Partitions: partitions}
	return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{topic}}
}

func TestWhatConsolesAsk(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{Args: []string{"--loops", "4"}}).kafka)
	want(t, "creation", p.create("t", 2), 0)
	id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
	p.wantOffset("a write", from(id, 0, values("a", "b", strings.Repeat("c", 1000))), 0)

	want(t, "ACLs", ask[*kmsg.DescribeACLsResponse](p, &kmsg.DescribeACLsRequest{}).ErrorCode, securityDisabled)
	moves := ask[*kmsg.ListPartitionReassignmentsResponse](p, &kmsg.ListPartitionReassignmentsRequest{})
	want(t, "error and number of reassignments", [2]int{int(moves.ErrorCode), len(moves.Topics)}, [2]int{})

	sizes := func(topics []kmsg.DescribeLogDirsRequestTopic) (kB []int64) {
		resp := ask[*kmsg.DescribeLogDirsResponse](p, &kmsg.DescribeLogDirsRequest{Topics: topics})
		for _, t := range resp.Dirs[0].Topics {
			for _, r := range t.Partitions {
				kB = append(kB, r.Size/1000)
			}
		}
		return kB
	}
	want(t, "kB of all", fmt.Sprint(sizes(nil)), "[1 0]")
	some := []kmsg.DescribeLogDirsRequestTopic{{Topic: "t"}, {Topic: "none"}, {Topic: "t", Partitions: []int32{1, 9}}}
	want(t, "kB of some", fmt.Sprint(sizes(some)), "[0]")

	got := ask[*kmsg.DescribeProducersResponse](p, describingProducers(0, 1, 2)).Topics[0].Partitions
	want(t, "numbers of producers", [2]int{len(got[0].ActiveProducers), len(got[1].ActiveProducers)}, [2]int{1, 0})
	last := got[0].ActiveProducers[0]
	want(t, "id and last sequence", [2]int64{last.ProducerID, int64(last.LastSequence)}, [2]int64{id, 2})
	want(t, "a missing partition", got[2].ErrorCode, unknownTopicOrPartition)
}

func TestAFollowerDescribesTheQuorum(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{Args: []string{patient}})
	c.Produce("t", 0, []byte("v"))
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		resp, err := try[*kmsg.DescribeQuorumResponse](c.dial(c.Others(leader)[0]), &kmsg.DescribeQuorumRequest{})
		if err != nil {
			return err
		}
		q := resp.Topics[0].Partitions[0]
		for _, v := range q.CurrentVoters {
			err = errors.Join(err, differs("a voter's end", v.LogEndOffset, q.HighWatermark))
		}
		return errors.Join(err, differs("error, leader and voters",
			[3]int{int(q.ErrorCode), int(q.LeaderID), len(q.CurrentVoters)},
			[3]int{0, slices.Index(c.Nodes, leader) + 1, 3}))
	})
}

func TestAuthorizedOperationsFollowTheRoles(t *testing.T) {
	t.Parallel()
	s := tenants{run(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=root:reader@read"}}), t}
	want(t, "creation", s.as("root").create("t", 1), 0)
	const (
		read   = 1 << kmsg.ACLOperationRead
		write  = 1 << kmsg.ACLOperationWrite
		remove = 1 << kmsg.ACLOperationDelete
	)
	for token, may := range map[string]int32{"root": read | write | remove, "reader": read} {
		resp := ask[*kmsg.MetadataResponse](s.as(token), &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true})
		want(t, token, resp.Topics[0].AuthorizedOperations&(read|write|remove), may)
	}
}

func TestAssignedReplicas(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	create := func(ids ...int32) [2]int32 {
		topic := topicWith("t")
		topic.NumPartitions = -1
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{
			{Partition: 0, Replicas: []int32{1}}, {Partition: 1, Replicas: ids},
		}
		r := p.createAll(topic)[0]
		return [2]int32{int32(r.ErrorCode), r.NumPartitions}
	}
	want(t, "on a missing node", create(2), [2]int32{invalidReplicaAssignment, -1})
	want(t, "twice on a node", create(1, 1), [2]int32{invalidReplicaAssignment, -1})
	want(t, "on the node", create(1), [2]int32{0, 2})
}

func TestListOffsetsFindsTheHighestTime(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	want(t, "creation", p.create("t", 1), 0)
	highest := func(version int16) [3]int64 {
		r := ask[*kmsg.ListOffsetsResponse](p, &kmsg.ListOffsetsRequest{
			Version: version, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -3}}},
			},
		}).Topics[0].Partitions[0]
		return [3]int64{int64(r.ErrorCode), r.Offset, r.Timestamp}
	}
	want(t, "without records", highest(7), [3]int64{0, -1, -1})
	for i, ms := range []uint64{20, 50, 50, 30} {
		p.wantOffset("a write", batchOf(record.Record{TimeMs: ms}), int64(i))
	}
	want(t, "error, offset and time", highest(7), [3]int64{0, 1, 50})
	want(t, "in an earlier version", highest(6), [3]int64{unsupportedVersion, -1, -1})
}

// Older clients retry NOT_LEADER_OR_FOLLOWER, and give up at a code that they do not know.
func TestStorageErrorOnlyInVersionsThatKnowIt(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("word-0"), 0)
	for i := range int64(12) {
		p.wantOffset("a write that pushes it out of memory", values(strings.Repeat("v", 500_000)), 1+i)
	}
	s.rot("word-0")
	for version, code := range map[int16]int16{5: notLeaderOrFollower, 6: kafkaStorageError} {
		req := fetching("t", 0, 0, 0)
		req.Version = version
		want(t, fmt.Sprint("Fetch ", version), ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions[0].ErrorCode, code)
	}
	s.Disk().SetSpace(0)
	write := func(version int16) int16 {
		req := producing("t", values(strings.Repeat("v", 200_000)))
		req.Version = version
		return ask[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[0].ErrorCode
	}
	testkit.Eventually(t, "Produce 4 finds the disk full", func() bool { return write(4) == kafkaStorageError })
	want(t, "Produce 3", write(3), notLeaderOrFollower)
}

func TestRepeatsCostNoMoreThanOne(t *testing.T) {
	t.Parallel()
	const repeats = 500
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	for i := range 20 {
		id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
		p.wantOffset("a write", from(id, 0, values(make([]string, repeats/20)...)), int64(i*repeats/20))
	}
	commit := committing("g", 1, "")
	offset := fetchingOffset("g")
	deletion := deletingOffset("g")
	change := altering("t")
	trim := &kmsg.DeleteRecordsRequest{}
	grow := &kmsg.CreatePartitionsRequest{}
	create := &kmsg.CreateTopicsRequest{}
	commit.Topics = slices.Repeat(commit.Topics, repeats)
	offset.Topics, deletion.Topics = slices.Repeat(offset.Topics, repeats), slices.Repeat(deletion.Topics, repeats)
	for i := range repeats {
		commit.Topics[i] = committing("g", int64(i), "note").Topics[0]
		change.Resources = append(change.Resources, altering("t", fmt.Sprint("segment.ms=", i)).Resources...)
		create.Topics = append(create.Topics, topicWith("u", "segment.ms=1"))
		grow.Topics = append(grow.Topics, kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: int32(2 + i/100)})
		trim.Topics = append(trim.Topics, kmsg.DeleteRecordsRequestTopic{
			Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(i)}},
		})
	}
	for _, req := range []kmsg.Request{
		commit, committing("g", 1, strings.Repeat("m", 4096)), offset, deletion, change, create, grow, trim,
		describing(slices.Repeat([]string{"t"}, repeats)...), describingProducers(make([]int32, repeats)...),
	} {
		name, before := kmsg.NameForKey(req.Key()), s.Broker().Applied()
		size := len(ask[kmsg.Response](p, req).AppendTo(nil))
		if entries := s.Broker().Applied() - before; entries > 2 || size > 2*len(encode(req))+5000 {
			t.Errorf("%s: %d entries in the log, and a response of %d bytes", name, entries, size)
		}
	}
	want(t, "configs", p.configs("t"), fmt.Sprint("segment.ms=", repeats-1))
	want(t, "partitions", len(p.metadata(false, "t").Topics[0].Partitions), 6)
	want(t, "the first offset", p.fetch("t", 0, repeats).LogStartOffset, repeats-1)
}

func TestThePackageDocNamesEveryCall(t *testing.T) {
	t.Parallel()
	doc, err := os.ReadFile("doc.go")
	testkit.Must(t, err)
	p := dial(t, run(t, servertest.Options{}).kafka)
	for _, a := range ask[*kmsg.ApiVersionsResponse](p, &kmsg.ApiVersionsRequest{}).ApiKeys {
		call := strings.TrimSuffix(fmt.Sprint(kmsg.NameForKey(a.ApiKey), " ", a.MinVersion, "–", a.MaxVersion), "–0")
		want(t, call, regexp.MustCompile(`(?i) `+call+`[,. ]`).Match(doc), true)
	}
}

func TestEachSpecialTreatmentNamesItsCodeAndItsTest(t *testing.T) {
	t.Parallel()
	read := func(pattern string) (all string) {
		paths, err := filepath.Glob(pattern)
		testkit.Must(t, err)
		for _, path := range paths {
			text, err := os.ReadFile(path)
			testkit.Must(t, err)
			all += string(text)
		}
		return all
	}
	_, list, found := strings.Cut(read("doc.go"), "# Special treatment of clients")
	want(t, "the package doc has the list", found, true)
	code := regexp.MustCompile(`//.*`).ReplaceAllString(read("*.go")+read("../tools/kafka/*.go"), "")
	for _, entry := range strings.Split(list, "//   - ")[1:] {
		pairs := regexp.MustCompile(`\((\w+),[\s/]+(Test\w+)\)`).FindAllStringSubmatch(entry, -1)
		want(t, "code and a test are named by "+entry, len(pairs) > 0, true)
		for _, pair := range pairs {
			want(t, pair[1]+" exists", strings.Contains(code, pair[1]), true)
			want(t, pair[2]+" exists", strings.Contains(code, "func "+pair[2]+"("), true)
		}
	}
}

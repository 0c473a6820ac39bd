package kafka_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	illegalGeneration  = 22
	fencedLeaderEpoch  = 74
	unknownLeaderEpoch = 75
)

func (p peer) leaderEpoch() int32 { return p.metadata(false, "t").Topics[0].Partitions[0].LeaderEpoch }

// fetchInEpoch fetches from partition 0 of "t" as a client that knows this leader epoch.
func (p peer) fetchInEpoch(epoch int32, offset int64) kmsg.FetchResponseTopicPartition {
	req := fetching("t", 0, offset, 0)
	req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
	return ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions[0]
}

// batchesOf lists the first offset and the epoch of each batch.
func batchesOf(t *testing.T, encoded []byte) string {
	var all []int64
	for len(encoded) > 0 {
		var b kmsg.RecordBatch
		testkit.Must(t, b.ReadFrom(encoded))
		all = append(all, b.FirstOffset, int64(b.PartitionLeaderEpoch))
		encoded = encoded[12+b.Length:]
	}
	return fmt.Sprint(all)
}

func (p peer) wantEpochEnd(what string, asked, epoch int32, end int64) {
	p.t.Helper()
	got := ask[*kmsg.OffsetForLeaderEpochResponse](p, &kmsg.OffsetForLeaderEpochRequest{
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic:      "t",
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: asked}},
		}},
	}).Topics[0].Partitions[0]
	want(p.t, what, fmt.Sprint(got.ErrorCode, got.LeaderEpoch, got.EndOffset), fmt.Sprint(0, epoch, end))
}

// offsetAndEpoch asks ListOffsets about partition 0 of "t".
func (p peer) offsetAndEpoch(atMs int64) string {
	got := ask[*kmsg.ListOffsetsResponse](p, &kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: atMs}}},
	}}).Topics[0].Partitions[0]
	return fmt.Sprint(got.Offset, got.LeaderEpoch)
}

// commitAndEpoch asks OffsetFetch about partition 0 of "t".
func (p peer) commitAndEpoch(group string) string {
	got := ask[*kmsg.OffsetFetchResponse](p, &kmsg.OffsetFetchRequest{
		Version: 7, Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}},
	}).Topics[0].Partitions[0]
	return fmt.Sprint(got.Offset, got.LeaderEpoch)
}

// commitInEpoch commits in partition 0 of "t" as a member of "g".
func (p peer) commitInEpoch(m *kmsg.HeartbeatRequest, offset int64, epoch int32) int16 {
	return ask[*kmsg.OffsetCommitResponse](p, &kmsg.OffsetCommitRequest{
		Group: "g", MemberID: m.MemberID, Generation: m.Generation, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: epoch}}},
		},
	}).Topics[0].Partitions[0].ErrorCode
}

func (p peer) commitWithoutEpoch(m *kmsg.HeartbeatRequest, offset int64) int16 {
	return p.commitInEpoch(m, offset, -1)
}

func (s server) restart(t *testing.T) peer {
	testkit.Must(t, s.Kill())
	s.Start()
	return dial(t, s.kafka)
}

// backUp returns a function that takes the node back to now.
func (s server) backUp(t *testing.T) (restore func() peer) {
	copied, restored := t.TempDir(), t.TempDir()
	clitest.Must(t, s.Addr, "", "backup", copied)
	return func() peer {
		testkit.Must(t, s.Kill())
		_, err := backup.Restore(aof.OS(), copied, restored, backup.Target{})
		testkit.Must(t, err)
		s.LoadDir(os.DirFS(restored))
		s.Start()
		return dial(t, s.kafka)
	}
}

func TestLeaderEpochsShowWhereARestoreLeftTheLog(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a", "b"), 0)
	want(t, "a commit", p.commit("g", "t", 2), 0)
	first, restore := p.leaderEpoch(), s.backUp(t)
	p.wantOffset("a write that will be lost", values("c"), 2)

	p = s.restart(t)
	lost := p.leaderEpoch()
	p.wantOffset("another", values("d"), 3)
	p.wantEpochEnd("the end of an epoch after a restart", first, first, 3)

	p = restore()
	p.wantOffset("a write after the restore", values("C", "D", "E"), 2)
	now := p.leaderEpoch()
	want(t, "epochs rise", 0 < first && first < lost && lost < now, true)
	want(t, "a fetch in a lost epoch", p.fetchInEpoch(lost, 4).ErrorCode, fencedLeaderEpoch)
	want(t, "a fetch in a later one", p.fetchInEpoch(now+1, 4).ErrorCode, unknownLeaderEpoch)
	p.wantEpochEnd("an epoch that was cut", first, first, 2)
	p.wantEpochEnd("an epoch that was lost", lost, first, 2)
	p.wantEpochEnd("an epoch of another restore", now+7, first, 2)
	p.wantEpochEnd("the present epoch", now, now, 5)
	p.wantEpochEnd("an epoch before all", 0, 0, 0)
	want(t, "the latest offset", p.offsetAndEpoch(-1), fmt.Sprint(5, now))
	want(t, "an offset by its time", p.offsetAndEpoch(1), fmt.Sprint(0, first))

	want(t, "a commit of lost records", p.commit("g", "t", 4), illegalGeneration)
	want(t, "the group's offset", p.commitAndEpoch("g"), fmt.Sprint(2, first))
	want(t, "the same commit, after someone has asked for that", p.commit("g", "t", 4), illegalGeneration)
	want(t, "batches", batchesOf(t, p.fetchInEpoch(now, 0).RecordBatches), fmt.Sprint([]int32{0, first, 2, now}))
	want(t, "the same commit, after it has read them anew", p.commit("g", "t", 4), 0)

	ask[*kmsg.DeleteRecordsResponse](p, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}},
	}})
	p.wantEpochEnd("an epoch whose end is deleted", lost, first, 3)
}

// A consumer that assigns partitions itself fetches its offsets only once, and no node knows of that after a restart.
func TestAGroupWithoutMembersIsRefusedOnlyAtItsFirstCommitBeyondARestore(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	p = s.backUp(t)()
	p.wantOffset("a write after the restore", values("b", "c"), 1)
	want(t, "a commit beyond the restore", p.commit("g", "t", 2), illegalGeneration)
	want(t, "the same with a new epoch", p.commitInEpoch(&kmsg.HeartbeatRequest{Generation: -1}, 2, p.leaderEpoch()), 0)
	want(t, "another group's, up to the restore", p.commit("other", "t", 1), 0)

	p = s.restart(t)
	want(t, "the next commit, after a restart", p.commit("g", "t", 3), 0)
	want(t, "the other group's first beyond the restore", p.commit("other", "t", 3), illegalGeneration)
	s.Pass(time.Minute)
	want(t, "the same, when it has read nothing for long", p.commit("other", "t", 3), 0)
}

func TestAConsumerThatBeginsInTheRestoredLogCommitsAtOnce(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	s.backUp(t)().wantOffset("a write after the restore", values("b", "c"), 1)
	const ( // Any other step is the offset of a fetch.
		listsEnd = -1 - iota
		listsStart
		anotherReads
		connects // with the same client id
		resumes  // asks for the offset of a group that has committed in the restored log
	)
	for name, tt := range map[string]struct {
		steps []int64
		code  int16
	}{
		"from the restored end":      {[]int64{1, 3}, 0},
		"from the latest offset":     {[]int64{listsEnd, 3}, 0},
		"from a lost offset":         {[]int64{listsEnd, 2, 3}, illegalGeneration},
		"reset from beyond the end":  {[]int64{9, listsEnd, 3}, illegalGeneration},
		"without a fetch":            {[]int64{listsEnd}, illegalGeneration},
		"after asking for both ends": {[]int64{listsEnd, listsStart, 3}, 0},
		"after one with its id":      {[]int64{0, connects, 2}, illegalGeneration},
		"before one with its id":     {[]int64{2, connects, 0}, illegalGeneration},
		"beside one that resumes":    {[]int64{0, resumes, connects, 3}, 0},
		"beside a new client":        {[]int64{anotherReads, 2}, illegalGeneration},
	} {
		p = s.restart(t)
		for _, step := range tt.steps {
			switch step {
			case listsEnd:
				p.offsetAndEpoch(-1)
			case listsStart:
				p.offsetAndEpoch(-2)
			case connects:
				p = dial(t, s.kafka)
			case resumes:
				want(t, "its commit", p.commit("resumed", "t", 3), 0)
				p.commitAndEpoch("resumed")
			case anotherReads:
				req := fetching("t", 0, 0, 0)
				req.Version = 11
				_, err := p.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("new")).AppendRequest(nil, req, 7))
				testkit.Must(t, err)
				receive[*kmsg.FetchResponse](p, req)
			default:
				p.fetchInEpoch(-1, step)
			}
		}
		if code := dial(t, s.kafka).commit(name, "t", 3); code != tt.code {
			t.Errorf("%s: %d, want %d", name, code, tt.code)
		}
	}

	stale, restarted := s.restart(t), dial(t, s.kafka)
	stale.fetchInEpoch(-1, 2)
	testkit.Must(t, stale.Close())
	restarted.offsetAndEpoch(-1)
	restarted.fetchInEpoch(-1, 3)
	groups := 0 // Each try has its own, because a group's refusals end by themselves.
	testkit.Eventually(t, "a commit once the stale client has left", func() bool {
		groups++
		return restarted.commit(fmt.Sprint("g", groups), "t", 3) == 0
	})
}

func TestTheEpochsOfADeletedTopicEndAtTheStartOfItsSuccessor(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	old := p.leaderEpoch()
	clitest.Must(t, s.Addr, "", "topic", "delete", "t")
	want(t, "the next creation", p.create("t", 1), 0)
	p.wantOffset("a write beyond the consumer's offset", values("A", "B"), 0)
	now := p.leaderEpoch()
	want(t, "a fetch in the deleted topic's epoch", p.fetchInEpoch(old, 1).ErrorCode, fencedLeaderEpoch)
	p.wantEpochEnd("that epoch", old, old, 0)

	p = s.restart(t)
	p.wantEpochEnd("that epoch after a restart", old, old, 0)
	p.wantEpochEnd("the new topic's first", now, now, 2)
}

// OFFSET_OUT_OF_RANGE would have the consumer follow auto.offset.reset.
func TestAConsumerBeyondTheEndOfACopiedDirectoryIsFenced(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	epoch := p.leaderEpoch()
	p = s.restart(t)
	want(t, "a fetch before any write", p.fetchInEpoch(epoch, 2).ErrorCode, fencedLeaderEpoch)
	want(t, "one in the new epoch", p.fetchInEpoch(p.leaderEpoch(), 2).ErrorCode, offsetOutOfRange)
	p.wantEpochEnd("the end", epoch, epoch, 1)
}

// A member commits before it gives up a partition, which may be before its first fetch from the copy.
func TestACommitOfALostEpochCountsUpToTheCopysEnd(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	m, err := p.enter(600_000)
	testkit.Must(t, err)
	kept := p.leaderEpoch()
	testkit.Must(t, s.Kill())
	s.Pass(time.Minute) // The numbers of epochs follow the clock, so those in between are free.
	s.Start()
	p = dial(t, s.kafka)
	p.wantOffset("a write to the copy", values("b", "c", "d"), 1)
	now := p.leaderEpoch()
	commit := func(offset int64, epoch int32) string {
		want(t, "a commit", p.commitInEpoch(m, offset, epoch), 0)
		stored, _, _ := strings.Cut(p.commitAndEpoch("g"), " ")
		return stored
	}
	want(t, "after a commit of a lost epoch", commit(3, now-1), "1")
	want(t, "of an earlier one that is kept", commit(2, kept), "2")
	want(t, "of the present one", commit(3, now), "3")
	want(t, "of none", commit(4, -1), "4")
}

// A member that finds its topic made anew commits before it joins again, which may be before its first fetch.
func TestACommitOfADeletedTopicsEpochSkipsNothingInItsSuccessor(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	m, err := p.enter(600_000)
	testkit.Must(t, err)
	old := p.leaderEpoch()
	clitest.Must(t, s.Addr, "", "topic", "delete", "t")
	want(t, "the next creation", p.create("t", 1), 0)
	p.wantOffset("a write beyond the member's offset", values("A", "B"), 0)
	want(t, "a commit in the deleted topic's epoch", p.commitInEpoch(m, 1, old), 0)
	want(t, "the group's offset", p.committed("g"), "0:")
	want(t, "a commit with the epoch left at zero", p.commitInEpoch(m, 2, 0), 0)
	want(t, "the group's offset then", p.committed("g"), "2:")
}

func TestRecordsThatAreGoneFromAnEpochsEndAreNoTruncation(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("word-0"), 0)
	p.wantOffset("the epoch's last", values("word-1"), 1)
	epoch := p.leaderEpoch()
	p = s.restart(t)
	p.wantOffset("the next epoch's first", values("word-2"), 2)
	testkit.Must(t, p.Close())
	testkit.Must(t, s.Stop())
	s.rot("word-1")
	s.repair(t, backup.Repair{Cut: true, Apply: true})
	s.Start()
	dial(t, s.kafka).wantEpochEnd("the end", epoch, epoch, 2)
}

func TestAMemberThatCommitsAcrossARestoreIsExpelled(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	m, err := p.enter(600_000)
	testkit.Must(t, err)
	p = s.backUp(t)()
	p.wantOffset("a write after the restore", values("b", "c"), 1)
	restored := p.leaderEpoch()

	p = s.restart(t)
	want(t, "a heartbeat before the commit", p.beat(m), 0)
	want(t, "a commit", p.commitWithoutEpoch(m, 2), unknownMemberID)
	want(t, "a heartbeat", p.beat(m), unknownMemberID)
	m, err = p.enter(600_000)
	testkit.Must(t, err)
	now := p.leaderEpoch()
	want(t, "the latest offset", p.offsetAndEpoch(-1), fmt.Sprint(3, now))
	want(t, "the group's offset", p.commitAndEpoch("g"), "-1 -1")
	want(t, "the latest for a member that has found none", p.offsetAndEpoch(-1), fmt.Sprint(1, restored))
	want(t, "a commit of the member that has joined again", p.commitWithoutEpoch(m, 2), 0)
	p = s.restart(t)
	want(t, "its next, after another restart", p.commitWithoutEpoch(m, 3), 0)
}

// A quiet partition has its first commit, and so its member's expulsion, long after the restore.
func TestAMemberThatIsExpelledLateBeginsAtTheRestore(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	m, err := p.enter(600_000)
	testkit.Must(t, err)
	p = s.backUp(t)()
	p.wantOffset("a write after the restore", values("b", "c"), 1)
	s.Pass(time.Hour)
	want(t, "a commit", p.commitWithoutEpoch(m, 3), unknownMemberID)
	_, err = p.enter(600_000)
	testkit.Must(t, err)
	want(t, "the group's offset", p.commitAndEpoch("g"), "-1 -1")
	want(t, "the latest offset", p.offsetAndEpoch(-1), fmt.Sprint(1, p.leaderEpoch()))
}

// kafka-python 2 commits the epoch of its last record, without ever having checked its position.
func TestANewEpochInACommitDoesNotSpareAMember(t *testing.T) {
	t.Parallel()
	for name, backupHasMember := range map[string]bool{"in the backup": true, "of the log's first group": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := run(t, servertest.Options{Args: []string{noJoinDelay}})
			p := dial(t, s.kafka)
			want(t, "creation", p.create("t", 1), 0)
			p.wantOffset("a write", values("a"), 0)
			restore := s.backUp(t)
			m, err := p.enter(600_000)
			testkit.Must(t, err)
			if backupHasMember {
				restore = s.backUp(t)
			}
			p = restore()
			p.wantOffset("a write after the restore", values("b", "c"), 1)
			want(t, "a commit", p.commitInEpoch(m, 3, p.leaderEpoch()), unknownMemberID)
			want(t, "the group's offset", p.commitAndEpoch("g"), "-1 -1")
			m, err = p.enter(600_000)
			testkit.Must(t, err)
			want(t, "a commit after it has joined again", p.commitInEpoch(m, 3, p.leaderEpoch()), 0)
		})
	}
}

// With a cooperative assignor, a member keeps its positions through a rebalance.
func TestARebalanceDoesNotSpareAMember(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	m, err := p.enter(600_000)
	testkit.Must(t, err)
	p = s.backUp(t)()
	p.wantOffset("a write after the restore", values("b", "c"), 1)
	m, err = p.enterAs(m.MemberID, 600_000)
	testkit.Must(t, err)
	want(t, "a commit", p.commitWithoutEpoch(m, 3), unknownMemberID)
}

func TestAMonitorIsNotTakenForAConsumer(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	p = s.backUp(t)()
	p.wantOffset("a write after the restore", values("b", "c"), 1)

	want(t, "an HTTP group's offset", p.commitAndEpoch("h"), "-1 -1")
	commit := []byte(`{"topic":"t","group":"h","partition":0,"offset":3}`)
	stale, err := s.Connect(t).Do("POST", "/broker/commit", commit)
	testkit.Must(t, err)
	want(t, "its commit of lost messages", stale.Status, http.StatusConflict)

	join := kafka.Joining("", "t")
	join.Version, join.InstanceID = 5, new("host")
	_, err = p.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("member")).AppendRequest(nil, join, 7))
	testkit.Must(t, err)
	want(t, "another client's join", receive[*kmsg.JoinGroupResponse](p, join).ErrorCode, 0)
	want(t, "its group's offset", p.commitAndEpoch("g"), "-1 -1")
	want(t, "the latest offset for the monitor", p.offsetAndEpoch(-1), fmt.Sprint(3, p.leaderEpoch()))
}

func TestAMonitorDoesNotKeepTheLogBeingRead(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	var epochs []int32 // of each record
	for range 2 {
		p = s.restart(t)
		for range 3 {
			p.wantOffset("a write", values("v"), int64(len(epochs)))
			epochs = append(epochs, p.leaderEpoch())
			want(t, "a commit", p.commit(fmt.Sprint("g", len(epochs)), "t", int64(len(epochs))), 0)
		}
	}
	for range 9 { // Only a full segment leaves the memory.
		want(t, "a large write", p.produce("t", values(strings.Repeat("x", 512<<10))).ErrorCode, 0)
	}
	testkit.Must(t, p.Close()) // the stop would wait for it
	testkit.Must(t, s.Stop())
	s.Start()
	p = dial(t, s.kafka)
	s.HoldBackground()
	bytesRead := func(do func()) int64 {
		before := s.Disk().Traffic()
		do()
		return s.Disk().Traffic().Sub(before).ReadBytes
	}
	want(t, "bytes read for a version without epochs", bytesRead(func() {
		ask[*kmsg.OffsetFetchResponse](p, &kmsg.OffsetFetchRequest{
			Version: 4, Group: "g1", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}},
		})
	}), 0)
	round := func() {
		for i, epoch := range epochs {
			want(t, "an offset and its epoch", p.commitAndEpoch(fmt.Sprint("g", i+1)), fmt.Sprint(i+1, epoch))
		}
	}
	want(t, "the first round reads the log", bytesRead(round) > 0, true)
	want(t, "bytes read by the second", bytesRead(round), 0)
}

package kafka

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

type consumerScene struct {
	*lastingScene
	consumers []*testConsumer // those that are running
}

// testConsumer models a client. It reads what it owns, and gives up partitions only when the test calls revoke.
type testConsumer struct {
	who      identity
	topics   []string
	assignor string
	epoch    int32
	owned    []assignedPartition
	assigned []assignedPartition // the last assignment
	sendFull bool                // its next heartbeat is a full request
	reported []assignedPartition // what it last said that it owns
	mustAck  bool                // it was told an assignment since
}

func newConsumerScene(t *testing.T, topics map[string]uint32) *consumerScene {
	s := &consumerScene{lastingScene: newLastingScene(t)}
	s.session = time.Hour
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		s.resize(name, topics[name])
	}
	return s
}

// resize creates or grows a topic, or deletes it if it is to have no partitions.
func (s *consumerScene) resize(name string, partitions uint32) {
	s.t.Helper()
	var err error
	b := record.NewBatch()
	catalogue := s.engine.Shard(engine.CatalogueShard).Catalogue()
	switch {
	case partitions == 0:
		_, err = catalogue.DeleteTopic(b, []byte(name))
	case s.engine.Topic([]byte(name)) == nil:
		_, err = catalogue.CreateTopic(b, engine.TopicSpec{Name: name, Partitions: partitions})
	default:
		_, err = catalogue.GrowTopic(b, []byte(name), partitions)
	}
	testkit.Must(s.t, err)
	s.frames++
	b.Seal(record.Header{Kind: record.KindBatch, Index: s.frames}, 1)
	testkit.Must(s.t, s.engine.Shard(engine.CatalogueShard).Apply(b.Frame()))
}

func (s *consumerScene) addConsumer(id string, topics ...string) *testConsumer {
	p := &testConsumer{who: identity{id: id}, topics: topics, assignor: assignorUniform}
	s.consumers = append(s.consumers, p)
	return p
}

func (p *testConsumer) request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: p.who.id, InstanceID: p.who.instance, MemberEpoch: p.epoch, RebalanceTimeoutMillis: none,
	}
	all := p.epoch == epochJoin || p.sendFull
	if all {
		req.RebalanceTimeoutMillis = 600_000
		req.SubscribedTopicNames = p.topics
		req.ServerAssignor = &p.assignor
	}
	if all || p.mustAck || !slices.Equal(p.owned, p.reported) {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range byTopic(p.owned).TopicPartitions {
			req.Topics = append(req.Topics,
				kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return req
}

// serve is consumerHeartbeat without a broker.
func (s *consumerScene) serve(req *kmsg.ConsumerGroupHeartbeatRequest, who identity) heartbeatResult {
	r := s.subscriptionUpdateFor(req, who)
	if r != nil && !slices.Equal(r.resolvedTopics, r.topicNames) {
		s.claims++
		r.resolvedTopics, r.claim = r.topicNames, s.scene
	}
	got := s.consumerHeartbeat(req, who, client{id: "c"}, r)
	if got.mustSave {
		if err := s.save(s, "g", s.term); err != nil {
			got.err = err
		}
	}
	return got
}

// send sends a heartbeat. The consumer starts to read what it is given at once.
func (s *consumerScene) send(p *testConsumer) int16 {
	got := s.serve(p.request(), p.who)
	p.sendFull = got.err != nil
	p.reported = p.owned
	p.mustAck = got.assigned != nil
	switch groupCode(got.err) {
	case 0:
		p.epoch = got.epoch
		if got.assigned != nil {
			p.assigned = got.assigned
			both := slices.Concat(p.owned, p.assigned)
			p.owned = slices.Compact(slices.SortedFunc(slices.Values(both), comparePartitions))
		}
	case fencedMemberEpoch, unknownMemberID:
		p.epoch = epochJoin
		p.owned = nil
		p.assigned = nil
	}
	return groupCode(got.err)
}

// revoke gives up what the consumer is not to keep, and returns how much that is.
func (p *testConsumer) revoke() (stopped int) {
	stopped, p.owned = len(p.owned)-len(p.assigned), p.assigned
	return stopped
}

func (s *consumerScene) quit(p *testConsumer, epoch int32) int16 {
	s.consumers = slices.DeleteFunc(s.consumers, func(other *testConsumer) bool { return other == p })
	p.epoch, p.owned = epoch, nil
	return s.send(p)
}

// stabilize goes on until the group is stable, and returns how many partitions were stopped for that.
func (s *consumerScene) stabilize() (stopped int) {
	s.t.Helper()
	for range 5 {
		for _, p := range s.consumers {
			s.send(p)
			s.checkOwners()
			stopped += p.revoke()
		}
	}
	for g := range s.each {
		want(s.t, "the state", g.state, stateStable)
	}
	testkit.Must(s.t, s.save(s, "g", s.term))
	return stopped
}

func (s *consumerScene) checkOwners() map[topicPartition]*testConsumer {
	s.t.Helper()
	owners := map[topicPartition]*testConsumer{}
	for _, p := range s.consumers {
		for _, o := range p.owned {
			if other := owners[o.topicPartition]; other != nil && other != p {
				s.t.Fatalf("%v is read by %s and %s", o.topicPartition, other.who.id, p.who.id)
			}
			owners[o.topicPartition] = p
		}
	}
	return owners
}

// checkBalance wants every partition read by a subscriber, and no subscriber to have two fewer than that one.
func (s *consumerScene) checkBalance() {
	s.t.Helper()
	owners := s.checkOwners()
	load := func(p *testConsumer, topic string) int {
		if p.assignor == assignorUniform {
			return len(p.owned)
		}
		return len(slices.DeleteFunc(slices.Clone(p.owned), func(o assignedPartition) bool { return o.topic != topic }))
	}
	for _, p := range s.consumers {
		for _, o := range p.owned {
			want(s.t, "a partition of a subscribed topic that exists",
				slices.Contains(p.topics, o.topic) && o.id == topicMetadataOf(s.engine, o.topic).id, true)
		}
		for _, topic := range p.topics {
			for index := range topicMetadataOf(s.engine, topic).partitions {
				owner := owners[topicPartition{topic, index}]
				if owner == nil || load(owner, topic) > load(p, topic)+1 {
					s.t.Fatalf("%s %d is read by %+v, and not by %+v", topic, index, owner, p)
				}
			}
		}
	}
}

func (s *consumerScene) commitAt(p *testConsumer, epoch int32, at assignedPartition) int16 {
	return groupCode(s.checkOffsets(&kmsg.OffsetCommitRequest{
		Version: 9, Group: "g", MemberID: p.who.id, Generation: epoch, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: at.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: at.index}}},
		},
	}, p.who.tenant, []string{at.topic}))
}

func (p *testConsumer) String() string {
	var all []string
	for _, o := range p.owned {
		all = append(all, fmt.Sprint(o.topic, o.index))
	}
	return strings.Join(all, " ")
}

// Members come, go and change their minds, answers get lost, leaders die within a change, and topics change.
func TestConsumersAgainstAModel(t *testing.T) {
	testkit.Slow(t)
	random := testkit.Random(t)
	for range testkit.BriefOrLong(60, 3000) {
		s := newConsumerScene(t, map[string]uint32{"a": 6, "b": 6, "c": 1})
		assignor := []string{assignorUniform, assignorRange}[random.IntN(2)]
		for step := range 200 {
			s.step(random, fmt.Sprint("m", step), assignor)
			s.checkOwners()
		}
		s.stabilize()
		s.checkBalance()
		want(t, "claims that are left", s.claims, 0)

		frames := s.frames
		s.failOver()
		want(t, "partitions that a failover stops", s.stabilize(), 0)
		want(t, "commands for it", s.frames, frames)
		for len(s.consumers) > 0 {
			s.quit(s.consumers[0], epochLeave)
		}
		want(t, "what is left", s.bytes+s.count+len(s.unsaved)+len(s.engine.KafkaGroups().All()), 0)
	}
}

func (s *consumerScene) step(random *rand.Rand, newID, assignor string) {
	subscribe := func(p *testConsumer) {
		p.topics = [][]string{{"a", "b"}, {"a", "b", "c"}, {"a"}, {"b"}, {"c", "d"}}[random.IntN(5)]
		p.sendFull = true
	}
	if len(s.consumers) == 0 || random.IntN(len(s.consumers)*8) == 0 {
		p := s.addConsumer(newID)
		p.assignor = assignor
		if random.IntN(2) == 0 {
			p.who.instance = new(newID)
		}
		subscribe(p)
	}
	switch p, chance := s.consumers[random.IntN(len(s.consumers))], random.IntN(100); {
	case chance < 50:
		if code := s.send(p); code != 0 {
			s.t.Fatalf("a member that has followed the rules got %d", code)
		}
	case chance < 70:
		p.revoke()
	case chance < 78: // The answer is lost, and only some clients notice.
		s.serve(p.request(), p.who)
		p.sendFull = p.sendFull || random.IntN(2) == 0
	case chance < 84:
		s.lostAt = s.frames + 1 + uint64(random.IntN(3))
		s.send(p)
		s.failOver()
	case chance < 87:
		s.quit(p, epochLeave)
	case chance < 90 && p.who.instance != nil:
		s.quit(p, epochStaticLeave)
		back := s.addConsumer(newID+"-back", p.topics...)
		back.who.instance, back.assignor = p.who.instance, assignor
		want(s.t, "a static member's return", s.send(back), 0)
	case chance < 93:
		subscribe(p)
	case chance < 96:
		name := []string{"a", "c", "d"}[random.IntN(3)]
		size := uint32(topicMetadataOf(s.engine, name).partitions) + 1 + uint32(random.IntN(3))
		if s.engine.Topic([]byte(name)) != nil && random.IntN(2) == 0 {
			size = 0
		}
		s.resize(name, size)
	default:
		for _, o := range p.owned {
			want(s.t, "the commit of an owner", s.commitAt(p, p.epoch, o), 0)
		}
	}
}

func TestOnlyThePartitionsThatMoveStop(t *testing.T) {
	for _, assignor := range []string{assignorUniform, assignorRange} {
		s := newConsumerScene(t, map[string]uint32{"a": 30, "b": 30})
		for i := range 10 {
			p := s.addConsumer(fmt.Sprint(i), "a", "b")
			p.assignor = assignor
			stopped := s.stabilize()
			if i > 0 {
				want(t, assignor+": partitions stopped for a newcomer", stopped, len(p.owned))
			}
			s.checkBalance()
		}
		s.quit(s.consumers[3], epochLeave)
		want(t, assignor+": partitions stopped when one leaves", s.stabilize(), 0)
		s.checkBalance()
		owners := s.checkOwners()
		for index := int32(0); index < 30 && assignor == assignorRange; index++ {
			want(t, "one owner in both topics", owners[topicPartition{"a", index}], owners[topicPartition{"b", index}])
		}
	}
}

func TestAChangeWritesOnlyTheConsumersThatItConcerns(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 202})
	for i := range 100 {
		s.addConsumer(fmt.Sprint(i), "t")
	}
	s.stabilize()
	frames := s.frames
	s.stabilize()
	want(t, "commands while nothing changes", s.frames, frames)
	s.addConsumer("new", "t")
	want(t, "partitions stopped", s.stabilize(), 2)
	want(t, "a join, and twice a revocation and a release, and up to two grants", s.frames-frames <= 7, true)
}

func TestAConsumerCommitsOnlyWhileItOwns(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 2})
	a := s.addConsumer("a", "t")
	s.stabilize()
	first := a.epoch
	kept := a.owned[0]
	moved := a.owned[1]
	b := s.addConsumer("b", "t")
	s.send(b)
	s.send(a)
	s.failOver()
	s.send(b)
	want(t, "before the owner has let go", a.String()+"|"+b.String(), "t0 t1|")
	want(t, "its last commit", s.commitAt(a, first, moved), 0)
	s.stabilize()
	want(t, "afterwards", a.String()+"|"+b.String(), "t0|t1")
	want(t, "commits that have crossed a heartbeat",
		[3]int16{s.commitAt(a, first, kept), s.commitAt(a, first, moved), s.commitAt(b, b.epoch-1, moved)},
		[3]int16{0, staleMemberEpoch, staleMemberEpoch})
	want(t, "an epoch to come", s.commitAt(a, a.epoch+1, kept), staleMemberEpoch)
	want(t, "a stranger", s.commitAt(new(testConsumer), -1, kept), unknownMemberID)
	want(t, "fetches of offsets", [3]error{
		s.checkOffsetFetch("g", a.who, a.epoch), s.checkOffsetFetch("g", a.who, first),
		s.checkOffsetFetch("g", identity{id: "x"}, first),
	}, [3]error{nil, errStaleEpoch, errUnknownMember})

	before := a.epoch
	a.epoch = first
	a.owned = []assignedPartition{kept, moved}
	a.sendFull = true
	want(t, "a heartbeat from the past", s.send(a), fencedMemberEpoch)
	want(t, "partitions stopped by its new join", s.stabilize(), 0)
	want(t, "its former self", s.commitAt(a, before, kept), staleMemberEpoch)
}

func TestConsumersThatAreSilentOrSlowAreExpelled(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 2})
	a := s.addConsumer("a", "t")
	s.stabilize()
	b := s.addConsumer("b", "t")
	s.send(b)
	s.send(a)
	s.after(9 * time.Minute)
	want(t, "within the rebalance timeout", s.commitAt(a, a.epoch, a.owned[0]), 0)
	s.after(11 * time.Minute)
	want(t, "after it", [2]int16{s.commitAt(a, a.epoch, a.owned[0]), s.send(a)},
		[2]int16{unknownMemberID, unknownMemberID})
	s.send(b)
	want(t, "the other", b.String(), "t0 t1")
	s.after(2 * time.Hour)
	s.failOver()
	want(t, "after its session", s.send(b), unknownMemberID)
	want(t, "sessions that are counted as expired", s.expired, 1)
}

func TestAStaticConsumerKeepsItsPartitions(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 4})
	a, b := s.addConsumer("a", "t"), s.addConsumer("b", "t")
	a.who.instance = new("host")
	s.stabilize()
	had := a.String()
	epoch := a.epoch
	first := a.owned[0]
	back := &testConsumer{who: identity{id: "back", instance: a.who.instance}, topics: a.topics, assignor: a.assignor}
	want(t, "a second of its instance", s.send(back), unreleasedInstanceID)
	want(t, "its leave", s.quit(a, epochStaticLeave), 0)
	s.failOver()
	want(t, "its commit while it is away", s.commitAt(a, epoch, first), staleMemberEpoch)
	s.stabilize()
	want(t, "the other's partitions meanwhile", len(b.owned), 2)
	s.consumers = append(s.consumers, back)
	want(t, "partitions stopped by its return", s.stabilize(), 0)
	want(t, "its partitions", back.String(), had)
	a.epoch = epoch
	want(t, "its former self", s.send(a), fencedInstanceID)

	want(t, "an operator's removal", s.leave("g", identity{instance: a.who.instance}), nil)
	s.send(b)
	want(t, "the other's partitions then", len(b.owned), 4)
}

func TestTenantsConsumerGroupsShareNamesAndCanBeMerged(t *testing.T) {
	for lostAfter := range uint64(4) {
		s := newConsumerScene(t, map[string]uint32{"shop.a": 2, "bank.a": 2})
		for _, prefix := range []string{"shop.", "bank."} {
			s.addConsumer("same", prefix+"a").who.tenant = tenantOf(prefix)
			s.addConsumer("second", prefix+"a").who.tenant = tenantOf(prefix)
		}
		root := s.addConsumer("root", "other")
		s.stabilize()
		s.failOver()
		want(t, "groups", s.count, 3)
		root.topics = []string{"bank.a", "shop.a"}
		root.sendFull = true
		s.lostAt = s.frames + 1 + lostAfter
		s.send(root)
		s.failOver()
		s.stabilize()
		s.checkBalance()
		want(t, "groups once they are merged", s.count, 1)
		late := &testConsumer{
			who: identity{id: "late", tenant: tenantOf("shop.")}, topics: []string{"shop.a"}, assignor: assignorRange,
		}
		want(t, "a tenant that joins beside foreign topics", s.send(late), groupAuthorizationFailed)
	}
}

func TestATopicStaysInItsGroupUntilItIsGivenUp(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 1})
	a := s.addConsumer("a", "t")
	s.stabilize()
	a.topics, a.sendFull = []string{"tt"}, true
	s.send(a)
	s.failOver()
	b := s.addConsumer("b", "t")
	b.who.tenant = tenantOf("t")
	s.send(b)
	want(t, "before it is given up", b.String(), "")
	s.stabilize()
	want(t, "afterwards", b.String(), "t0")
}

func TestARepairFencesConsumers(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 2})
	a := s.addConsumer("a", "t")
	s.addConsumer("b", "t")
	s.stabilize()
	_, err := engine.NewSalvager(s.engine).Finish(engine.Damage{End: s.frames, EndUnknown: true})
	testkit.Must(t, err)
	s.failOver()
	s.lostAt = s.frames + 2
	s.failOver()
	for _, p := range s.consumers {
		want(t, "a commit, whose member may have left", s.commitAt(p, p.epoch, p.owned[0]), staleMemberEpoch)
	}
	want(t, "a heartbeat", s.send(a), fencedMemberEpoch)
	s.stabilize()
	s.checkBalance()
}

func TestConsumersThatCannotBeKeptAreRefused(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 1000})
	a := s.addConsumer("a", "t")
	s.memberBytesMax = 1000
	want(t, "too many partitions for a command", s.send(a), groupMaxSizeReached)
	s.memberBytesMax, s.bytesMax = requestBytesMax, 100_000
	want(t, "and for the memory", s.send(a), groupMaxSizeReached)
	want(t, "what is left", s.bytes+s.count+s.claims+len(s.unsaved)+len(s.engine.KafkaGroups().All()), 0)
}

// The log refuses a full disk, for one.
func TestConsumersThatDoNotChangeGoOnWhileTheLogRefuses(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 2})
	a, b := s.addConsumer("a", "t"), s.addConsumer("b", "t")
	s.stabilize()
	s.lostAt = s.frames
	want(t, "a join, and the others", [3]int16{s.send(s.addConsumer("c", "t")), s.send(a), s.send(b)},
		[3]int16{notCoordinator, 0, 0})
}

func TestPatternsMatchWholeNamesAndAreBounded(t *testing.T) {
	for pattern, matches := range map[string]bool{`a|b\.c`: true, `b`: false, `\Qb.c`: true, `(?i)B.*`: true} {
		re, err := compilePattern(pattern)
		testkit.Must(t, err)
		want(t, pattern, re.MatchString("b.c"), matches)
	}
	for _, pattern := range []string{`a)|(b`, `(?!a)`, strings.Repeat(`a{1000}`, 20)} {
		_, err := compilePattern(pattern)
		want(t, pattern, codeOf(err), invalidRegularExpression)
	}
}

func TestAConsumerThatCannotBeToldIsNotExpelledAsSlow(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 2})
	a := s.addConsumer("a", "t")
	s.stabilize()
	b := s.addConsumer("b", "t")
	s.send(b)
	s.lostAt = s.frames
	want(t, "a heartbeat while the log refuses", s.send(a), notCoordinator)
	s.after(11 * time.Minute)
	want(t, "its commit after the rebalance timeout", s.commitAt(a, a.epoch, a.owned[0]), 0)
	s.lostAt = math.MaxUint64
	want(t, "a heartbeat once the log takes commands", s.send(a), 0)
	s.after(22 * time.Minute)
	want(t, "after it has had its time", s.send(a), unknownMemberID)
}

func TestPartitionsThatMoveNeedNoMoreMemory(t *testing.T) {
	for _, prefix := range []string{"", "t"} {
		s := newConsumerScene(t, map[string]uint32{"t": 300, "tt": 1000})
		s.bytesMax = (len(prefix) + 1) * 360 * partitionBytes // A tenant gets half.
		for i := range 3 {
			s.addConsumer(fmt.Sprint(i), "t").who.tenant = tenantOf(prefix)
			s.stabilize()
		}
		s.quit(s.consumers[0], epochLeave)
		s.failOver()
		s.stabilize()
		s.checkBalance()
		before := s.bytes
		greedy := &testConsumer{who: identity{"greedy", nil, tenantOf(prefix)}, topics: []string{"t", "tt"}}
		want(t, "a join with more than fits, and what it leaves", [2]int{int(s.send(greedy)), max(s.bytes, before)},
			[2]int{int(groupMaxSizeReached), before})
		s.resize("t", 1000)
		want(t, "more partitions than fit", s.send(s.consumers[0]), groupMaxSizeReached)
	}
}

// busyLog runs its first step while somebody else has the coordinator's lock.
type busyLog struct {
	*consumerScene
	steps int
}

// onLoop runs what an event loop would. If that waits for the lock, the test fails.
func (l *busyLog) onLoop(f func()) {
	l.steps++
	if l.steps > 1 {
		f()
		return
	}
	l.mu.Lock()
	stuck := time.AfterFunc(10*time.Second, l.mu.Unlock)
	f()
	if !stuck.Stop() {
		l.t.Fatal("an event loop has waited for the coordinator")
	}
	l.mu.Unlock()
}

func (l *busyLog) WriteKafkaGroup(step broker.KafkaStep) (err error) {
	l.onLoop(func() { err = l.consumerScene.WriteKafkaGroup(step) })
	return err
}

func TestNoLoopWaitsForTheCoordinator(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"t": 2})
	a := s.addConsumer("a", "t")
	s.stabilize()
	commit := func() (written int, refused map[*engine.Partition]error) {
		log, topic := &busyLog{consumerScene: s}, s.engine.Topic([]byte("t"))
		set := func(_ []byte, offsets map[*engine.Partition]broker.Committed, may func() error) (
			map[*engine.Partition]error, error,
		) {
			refused := map[*engine.Partition]error{}
			for p := range offsets {
				log.onLoop(func() { refused[p] = may() })
				if refused[p] == nil {
					delete(refused, p)
					written++
				}
			}
			return refused, nil
		}
		check := commitCheck{co: &s.coordinator, topics: a.topics, req: &kmsg.OffsetCommitRequest{
			Version: 9, Group: "g", MemberID: "a", Generation: a.epoch,
		}}
		refused, err := check.commit(set,
			map[*engine.Partition]broker.Committed{topic.Partition(0): {}, topic.Partition(1): {}})
		testkit.Must(t, err)
		return written, refused
	}
	written, refused := commit()
	want(t, "a member's offsets, written and refused", [2]int{written, len(refused)}, [2]int{2, 0})

	s.after(2 * time.Hour)
	testkit.Must(t, s.save(&busyLog{consumerScene: s}, "g", s.term))
	want(t, "groups in the log and unsaved", len(s.engine.KafkaGroups().All())+len(s.unsaved), 0)
	written, refused = commit()
	want(t, "offsets of one that is expelled", written, 0)
	want(t, "why", refused[s.engine.Topic([]byte("t")).Partition(0)], errUnknownMember)
}

func TestConsumersThatWaitForTooLargeATopicLeaveNothing(t *testing.T) {
	s := newConsumerScene(t, nil)
	s.bytesMax = 100 * partitionBytes
	a, b := s.addConsumer("a", "late"), s.addConsumer("b", "late")
	s.stabilize()
	s.resize("late", 1000)
	want(t, "their heartbeats", [2]int16{s.send(a), s.send(b)}, [2]int16{groupMaxSizeReached, groupMaxSizeReached})
	want(t, "the memory that they keep from other groups", s.bytes, 0)
}

func TestAFailoverLeavesNoTopicToBothProtocols(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"ta": 1, "tb": 1})
	a := s.addConsumer("a", "tb")
	a.who.tenant = tenantOf("t")
	s.stabilize()
	classic, other := s.pair(joining("", "ta"))
	testkit.Must(t, s.save(s, "g", s.term))
	s.mu.Lock()
	consumers, _ := s.consumerOf("g", a.who)
	s.unsaved["g"] = []*group{consumers} // The log takes its next command first, and then no more.
	expelled := s.groupOf("g", identity{id: classic.member}, false)
	expelled.remove(func(*member) bool { return true }, time.Now())
	s.updateGroup(expelled)
	s.mu.Unlock()
	a.topics, a.sendFull = []string{"ta", "tb"}, true
	s.lostAt = s.frames + 2
	s.send(a)
	s.failOver()
	want(t, "a classic member that was expelled", s.beat(classic), unknownMemberID)
	want(t, "the leave of one that reads another topic", s.leave("g", identity{id: other.member}), nil)
	s.stabilize()
	want(t, "the consumer", a.String(), "ta0 tb0")
	want(t, "its commit", s.commitAt(a, a.epoch, a.owned[0]), 0)
}

package kafka

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// lastingScene is a scene whose log commits at once. Every member takes a command of its own.
type lastingScene struct {
	*scene
	frames uint64
	lostAt uint64 // the first frame that is lost with the leadership
}

func newLastingScene(t *testing.T) *lastingScene {
	return &lastingScene{scene: newScene(t), lostAt: math.MaxUint64}
}

func (s *lastingScene) WriteKafkaGroup(step broker.KafkaStep) error {
	b := record.NewBatch()
	if err := step(func(int) (*record.Batch, error) { return b, nil }, 1); err != nil || b.Empty() {
		return err
	}
	if s.frames+1 >= s.lostAt {
		return broker.ErrNotLeader
	}
	s.frames++
	b.Seal(record.Header{Kind: record.KindBatch, Index: s.frames}, 1)
	return s.engine.ApplyReplay(b.Frame())
}

// failOver has another leader take over.
func (s *lastingScene) failOver() {
	s.t.Helper()
	err := s.save(s, "g", s.term)
	if s.lostAt == math.MaxUint64 {
		testkit.Must(s.t, err)
	}
	s.EndTerm()
	s.mu.Lock()
	s.lostAt = math.MaxUint64
	s.mu.Unlock()
	s.BeginTerm()
}

func (s *lastingScene) commit(m joined) int16 {
	return groupCode(s.checkCommit("g", identity{id: m.member}, m.generation, []string{"t"}))
}

func TestMembersOutlastTheLeader(t *testing.T) {
	s := newLastingScene(t)
	a, b := s.pair(joining("", "t"))
	s.failOver()
	frames := s.frames
	want(t, "heartbeats and a commit", [3]int16{s.beat(a), s.beat(b), s.commit(b)}, [3]int16{})
	want(t, "a join unchanged", ready(t, s.enter(joining(b.member, "t"))).leader, a.member)
	want(t, "the assignment", string(ready(t, s.assign(b)).assignment), b.member)
	s.after(time.Minute)
	s.failOver()
	want(t, "frames while the group is stable", s.frames, frames)

	newcomer := s.enter(joining("", "t"))
	s.after(2 * firstJoinDelay)
	want(t, "answers while the owners have not joined", len(newcomer), 0)
	want(t, "a leave in the rebalance", s.leave("g", identity{id: a.member}), nil)
	s.failOver()
	want(t, "the commit of who has left", s.commit(a), unknownMemberID)
	want(t, "the other", [2]int16{s.beat(b), s.commit(b)}, [2]int16{rebalanceInProgress, 0})

	s.after(time.Hour)
	s.failOver()
	want(t, "the commit of who was expelled", s.commit(b), unknownMemberID)
	want(t, "groups in the log and here", len(s.engine.KafkaGroups().All())+len(s.groups)+len(s.unsaved), 0)
	next, _ := s.pair(joining("", "t"))
	want(t, "the generation after an empty group", next.generation, b.generation+1)
}

func TestAnExpelledMemberLeavesNothingBehind(t *testing.T) {
	s := newLastingScene(t)
	a, _ := s.pair(joining("", "t"))
	s.after(time.Hour)
	want(t, "the commit of who was expelled", s.commit(a), unknownMemberID)
	tenant := s.enterAs("shop.", joining("", "shop.a"))
	s.after(firstJoinDelay)
	want(t, "a tenant's first generation under that name", ready(t, tenant).generation, 1)
}

func TestAChangeThatIsCutShortCausesARebalance(t *testing.T) {
	s := newLastingScene(t)
	a, _ := s.pair(joining("", "t"))
	term := s.term
	s.lostAt = 2
	s.failOver()
	want(t, "the member that is in the log", s.beat(a), rebalanceInProgress)
	want(t, "an answer of the last term", s.save(s, "g", term), broker.ErrNotLeader)
}

func TestLinkedGroupsStayOneInTheLog(t *testing.T) {
	s := newLastingScene(t)
	s.enterAs("shop.", joining("", "shop.a"))
	s.enterAs("bank.", joining("", "bank.a"))
	s.after(firstJoinDelay)
	s.failOver()
	want(t, "groups", s.count, 2)
	s.enter(joining("", "bank.a", "shop.a"))
	s.failOver()
	want(t, "groups and members", [2]int{s.count, len(s.groups["g"][0].members)}, [2]int{1, 2})
}

func TestStaticMembersOutlastTheLeader(t *testing.T) {
	s := newLastingScene(t)
	static := joining("", "t")
	static.Version, static.InstanceID = 9, new("host-1")
	a, b := s.pair(static)
	s.failOver()
	back := ready(t, s.enter(static))
	want(t, "leads, skips, members", [3]any{back.leader, back.skip, len(back.members)}, [3]any{back.member, true, 2})
	s.failOver()
	want(t, "its assignment", string(ready(t, s.assign(back)).assignment), a.member)
	want(t, "its former self", s.heartbeat("g", identity{a.member, static.InstanceID, tenant{}}, 1), errFenced)
	want(t, "the other", ready(t, s.enter(joining(b.member, "t"))).leader, back.member)

	again := s.enter(joining(b.member, "t", "u"))
	s.after(301 * time.Second)
	b = ready(t, again)
	want(t, "the rebalance that it misses", [2]any{b.leader, len(b.members)}, [2]any{b.member, 2})
	ready(t, s.assign(b, b, back))
	want(t, "within its session", s.beat(back), illegalGeneration)
	s.after(601 * time.Second)
	want(t, "after it", s.beat(back), unknownMemberID)
}

func TestWhatCannotBeLoggedIsRefused(t *testing.T) {
	s := newLastingScene(t)
	large := joining("", "t")
	large.Protocols[0].Metadata = append(encodeSubscription("t"), make([]byte, s.memberBytesMax)...)
	want(t, "a large join", ready(t, s.enter(large)).err, errMemberSize)
	one, two := s.enter(joining("", "t")), s.enter(joining("", "t"))
	s.after(firstJoinDelay)
	a, b := ready(t, one), ready(t, two)
	waiting, assignment := s.assign(b), bytes.Repeat([]byte{1}, s.memberBytesMax)
	leader := s.sync(&kmsg.SyncGroupRequest{
		Group: "g", MemberID: a.member, Generation: a.generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: b.member, MemberAssignment: assignment}},
	}, tenant{})
	want(t, "a large assignment", [2]error{ready(t, leader).err, ready(t, waiting).err},
		[2]error{errMemberSize, errMemberSize})
	s.bytesMax = s.bytes
	s.enter(joining(a.member, "t"))
	again := s.enter(joining(b.member, "t"))
	s.after(firstJoinDelay)
	want(t, "members go on while memory is full", ready(t, again).generation, 2)
}

func TestARepairHasMembersJoinAgain(t *testing.T) {
	s := newLastingScene(t)
	a, _ := s.pair(joining("", "t"))
	s.failOver()
	_, err := engine.NewSalvager(s.engine).Finish(engine.Damage{End: s.frames, EndUnknown: true})
	testkit.Must(t, err)
	s.failOver()
	want(t, "a commit, whose member may have left", s.commit(a), illegalGeneration)
}

// Clients keep trying for as long as the disk is full, or the log has stopped.
func TestNothingPilesUpWhileTheLogRefuses(t *testing.T) {
	s := newLastingScene(t)
	static := joining("", "t")
	static.InstanceID = new("host-1")
	s.pair(static)
	s.failOver()
	for range 10 {
		ready(t, s.enter(static))
	}
	want(t, "ids to remove from the log", len(s.groups["g"][0].logged.gone), 1)
	for range 10 {
		s.after(time.Hour)
		s.pair(static)
	}
	want(t, "groups to save: the one in the log, and the present one", len(s.unsaved["g"]), 2)
	s.failOver()
	want(t, "groups and members", [2]int{s.count, len(s.groups["g"][0].members)}, [2]int{1, 2})
}
